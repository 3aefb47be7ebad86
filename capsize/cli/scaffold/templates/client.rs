//! A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.

use std::io::{BufRead, Error, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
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
    address: SocketAddr,
    timeout: Duration,
}

impl Server {
    /// Return the outcome. ok: it happened. fail: it did not and never will. info: unknown.
    /// An error that you do not know is "info", with every server: after a wrong "fail", capsize blames your Raft.
    fn answer(&self, f: &str, key: &str, value: &str) -> Result<String, Error> {
        if f == "open" {
            self.connect(self.address)?;
            return Ok(ok("null"));
        }
        let Some((method, path, body)) = request_for(f, key, value) else {
            return Ok(error("fail", &format!("unknown operation {f}")));
        };
        let (status, text) = self.exchange(self.address, method, &path, body, 3)?;
        Ok(match (f, status) {
            // @IF SPEC@
            // If your application refuses with a status of its own, such as 409 for "sold out", that is an "ok" answer, too.
            (_, 200..=299) if !text.trim().is_empty() => ok(&text.replace(['\r', '\n'], " ")),
            // @ELSE@
            ("read", 404) => ok("null"),
            ("read" | "status" | "members" | "replica" | "cas", 200..=299) => ok(text.trim()),
            // @END@
            (_, 200..=299) => ok("null"),
            (_, 408 | 429 | 499) => error("info", &format!("{status} {text}")), // some servers answer these although they apply the write
            // this node is not the leader; set not_leader for every refusal of that kind
            (_, 300..=399 | 421) => error("fail", &format!("{status} {text}")) + r#", "not_leader": true"#,
            (_, 400..=499) => error("fail", &format!("{status} {text}")),
            _ => error("info", &format!("{status} {text}")),
        })
    }

    fn connect(&self, address: SocketAddr) -> Result<TcpStream, Error> {
        let stream = TcpStream::connect_timeout(&address, self.timeout)?;
        stream.set_read_timeout(Some(self.timeout))?;
        Ok(stream)
    }

    /// Send one HTTP/1.0 request, after which the server closes the connection. For more, use an HTTP crate.
    fn exchange(&self, host: SocketAddr, method: &str, path: &str, body: &str, redirects: u8) -> Result<(u16, String), Error> {
        let mut stream = self.connect(host)?;
        let length = body.len();
        write!(stream, "{method} {path} HTTP/1.0\r\nHost: {host}\r\nContent-Length: {length}\r\n\r\n{body}")?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        let status = reply.split(' ').nth(1).and_then(|word| word.parse().ok());
        let (head, text) = reply.split_once("\r\n\r\n").unwrap_or_default();
        if let (Some(301 | 302 | 307 | 308), 1..) = (status, redirects) {
            // a follower may name the leader
            let mut headers = head.lines().filter_map(|line| line.split_once(": http://"));
            let place = headers.find(|(name, _)| name.eq_ignore_ascii_case("location")).map_or("", |(_, place)| place);
            let (leader, path) = place.split_once('/').unwrap_or_default();
            if let Ok(leader) = leader.parse() {
                return self.exchange(leader, method, &format!("/{path}"), body, redirects - 1);
            }
        }
        status.map(|status| (status, text.to_string())).ok_or(Error::new(ErrorKind::UnexpectedEof, "no answer"))
    }
}

fn ok(result: &str) -> String {
    format!(r#""type": "ok", "result": {result}"#)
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
    let address = std::env::args().nth(1).expect("host:port").parse().expect("host:port");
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
