//! A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.

use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// (2) HOW TO ASK YOUR SERVER: return method, path and body.
/// `answer` reads the reply: change it if values are wrapped, as in {"value": 5}.
/// To use your own client library, call it in `answer`, with its retries switched off.
fn request_for<'a>(f: &str, key: &str, value: &'a str) -> Option<(&'static str, String, &'a str)> {
    match f {
        // @IF SPEC@
        // @ELSE@
        "read" => Some(("GET", format!("/kv/{key}"), "")), // a value is a number or a text, here as JSON
        "write" => Some(("PUT", format!("/kv/{key}"), value)),
        // @END@
        "status" => Some(("GET", "/status".into(), "")), // with `status = true` in system.toml; answers {"role": "leader", "term": 4, "leader": "n2"}
        // Each of these allows more faults. Switch it on under [client] in system.toml. `value` names the node: "n2".
        "members" | "replica" => Some(("GET", format!("/{f}"), "")), // answer ["n1", "n2", "n3"], the voters; and [applied index, "digest of the data"]
        "snapshot" | "transfer" | "add_member" | "remove_member" => Some(("POST", format!("/{f}"), value)), // answer a removal only when it is committed
        // @IF SPEC@
        // `f` is a method of the class in spec.py, `key` names the object, and `value` holds the arguments by name.
        _ => Some(("POST", format!("/{key}/{f}"), value)),
        // @ELSE@
        // Compare-and-set finds more bugs. `value` is [old, new]: write new only if the key has old, in one step. Answer true,
        // or false if it had another value. Then remove "cas" from `lacks` in system.toml.
        // "cas" => Some(("POST", format!("/kv/{key}/cas"), value)),
        _ => None,
        // @END@
    }
}

struct Server {
    address: String,
    timeout: Duration,
}

impl Server {
    /// Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.
    /// An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
    fn answer(&self, f: &str, key: &str, value: &str) -> Result<String, Error> {
        if f == "open" {
            self.connect(&self.address)?;
            return Ok(ok("null"));
        }
        let Some((method, path, body)) = request_for(f, key, value) else {
            return Ok(error("fail", &format!("unknown operation {f}")));
        };
        let (status, text) = self.exchange(&self.address, method, &path, body, 3)?;
        Ok(match (f, status) {
            // @IF SPEC@
            // If your application refuses with a status of its own, such as 409 for "sold out", that is an "ok" answer, too.
            (_, 200..=299) if !text.trim().is_empty() => ok(&text),
            // @ELSE@
            ("read", 404) => ok("null"),
            ("read" | "status" | "members" | "replica" | "cas", 200..=299) => ok(&text),
            // @END@
            (_, 200..=299) => ok("null"),
            (_, 303 | 408 | 429 | 499) => error("info", &format!("{status} {text}")), // some servers answer these although they apply the write
            // Set not_leader for every refusal that means "this node is not the leader".
            (_, 300..=399 | 421) => error("fail", &format!("{status} {text}")) + r#", "not_leader": true"#,
            (_, 400..=499) => error("fail", &format!("{status} {text}")),
            _ => error("info", &format!("{status} {text}")),
        })
    }

    fn connect(&self, host: &str) -> Result<TcpStream, Error> {
        let mut stream = Err(Error::new(ErrorKind::NotFound, "the host has no address"));
        for address in host.to_socket_addrs()? {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&address, self.timeout));
        }
        let stream = stream?;
        stream.set_read_timeout(Some(self.timeout))?;
        Ok(stream)
    }

    /// Send one HTTP/1.0 request, and follow redirects: a follower may name the leader. For more, use an HTTP crate.
    fn exchange(&self, host: &str, method: &str, path: &str, body: &str, redirects: u8) -> Result<(u16, String), Error> {
        let mut stream = self.connect(host)?;
        let json = if body.is_empty() { "" } else { "Content-Type: application/json\r\n" };
        let length = body.len();
        let request = format!("{method} {path} HTTP/1.0\r\nHost: {host}\r\n{json}Content-Length: {length}\r\n\r\n{body}");
        stream.write_all(request.as_bytes())?;
        let (mut reply, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            if reply.read_line(&mut head)? == 0 {
                return Err(Error::new(ErrorKind::UnexpectedEof, "no answer"));
            }
        }
        let header = |wanted: &str| {
            let mut headers = head.lines().filter_map(|line| line.split_once(':'));
            headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
        };
        let status = head.split_whitespace().nth(1).and_then(|word| word.parse().ok());
        let status = status.ok_or(Error::new(ErrorKind::InvalidData, "the answer is not HTTP"))?;
        if let (301 | 302 | 307 | 308, Some(location), 1..) = (status, header("location"), redirects) {
            let (leader, path) = match location.strip_prefix("http://") {
                Some(url) => url.split_at(url.find('/').unwrap_or(url.len())),
                None => (host, location),
            };
            return self.exchange(leader, method, path, body, redirects - 1);
        }
        let mut text = Vec::new();
        if let Some(length) = header("content-length").and_then(|word| word.parse().ok()) {
            text.resize(length, 0);
            reply.read_exact(&mut text)?;
        } else {
            reply.read_to_end(&mut text)?;
        }
        Ok((status, String::from_utf8_lossy(&text).into_owned()))
    }
}

fn ok(result: &str) -> String {
    format!(r#""type": "ok", "result": {}"#, result.replace(['\r', '\n'], " "))
}

fn error(kind: &str, why: &str) -> String {
    let plain = why.replace(|sign: char| sign.is_control() || sign == '"' || sign == '\\', " ");
    format!(r#""type": "{kind}", "error": "{plain}""#)
}

/// Parse a request. Its keys always come in this order, so no JSON crate is needed.
fn parts(line: &str) -> Option<(&str, &str, &str, &str)> {
    let (id, rest) = line.strip_prefix(r#"{"id": "#)?.split_once(r#", "f": ""#)?;
    let (f, rest) = rest.split_once(r#"", "key": "#)?;
    let (key, value) = rest.strip_suffix('}')?.split_once(r#", "value": "#)?;
    Some((id, f, key.trim_matches('"'), value))
}

fn main() {
    let seconds = std::env::var("CAPSIZE_TIMEOUT_S").ok().and_then(|text| text.parse().ok()).unwrap_or(2.0);
    let address = std::env::args().nth(1).expect("host:port");
    let server = Server { address, timeout: Duration::from_secs_f64(seconds) };
    for line in std::io::stdin().lock().lines() {
        let line = line.expect("a line");
        let (id, f, key, value) = parts(&line).expect("a request");
        let outcome = server.answer(f, key, value).unwrap_or_else(|lost| {
            error(if lost.kind() == ErrorKind::ConnectionRefused { "fail" } else { "info" }, &lost.to_string())
        });
        println!("{{\"id\": {id}, {outcome}}}");
    }
}
