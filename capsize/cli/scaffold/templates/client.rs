//! A client for capsize. It reads one JSON request per line from stdin, and answers each with a line on stdout.
//! Requests run at the same time, each in a thread. To get one program for each client instead, remove "concurrent" below.

use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// What your server's replies mean, one per line; `capsize doctor` prints the lines. Example: not-leader 503 ask *
/// ok: a success, or the application's refusal. absent: a read found no key. fail: it did nothing, and never will.
/// not-leader: the same, from a follower. info: it may still take effect. * is any text; the longest pattern wins.
const REPLIES: &str = r#"
"#;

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
        let (status, body) = self.exchange(&self.address, method, &path, body, 3)?;
        let text = format!("{status} {body}").split_whitespace().collect::<Vec<_>>().join(" ");
        let usual = usual_meaning(f, key, value, status, &body);
        Ok(match listed_meaning(f, &text).or(usual) {
            // @IF SPEC@
            Some("ok") if status >= 300 => ok(&format!(r#"{{"error": {status}}}"#)),
            Some("ok") if !body.trim().is_empty() => ok(&value_of(&body)),
            // @ELSE@
            Some("ok") if status >= 300 && (method == "GET" || f == "cas") => ok("false"),
            Some("ok") if f == "cas" && !is_json(&body) => ok("true"),
            Some("ok") if (method == "GET" || f == "cas") && !body.trim().is_empty() => ok(&value_of(&body)),
            // @END@
            Some("ok" | "absent") => ok("null"),
            Some("not-leader") => error("fail", &text) + r#", "not_leader": true"#,
            Some(kind @ ("fail" | "info")) => error(kind, &text),
            _ => error("info", &text) + r#", "unlisted": "client.rs""#,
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

/// Return what REPLIES says about a reply; None if no line matches.
fn listed_meaning(f: &str, text: &str) -> Option<&'static str> {
    let lines = REPLIES.lines().rev().filter_map(|line| line.trim().split_once(' '));
    let matching = lines.filter(|(meaning, pattern)| matches(pattern.trim(), text) && (*meaning != "absent" || f == "read"));
    matching.max_by_key(|(_, pattern)| pattern.trim().len()).map(|(meaning, _)| meaning)
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(inner) = text.strip_prefix(start).and_then(|text| text.strip_suffix(end)) else { return false };
    middle.split('*').try_fold(inner, |left, part| left.split_once(part).map(|(_, after)| after)).is_some()
}

/// Return what a reply means with every server; None if only REPLIES can tell.
// @IF SPEC@
fn usual_meaning(f: &str, key: &str, _value: &str, status: u16, content: &str) -> Option<&'static str> {
// @ELSE@
fn usual_meaning(f: &str, key: &str, value: &str, status: u16, content: &str) -> Option<&'static str> {
// @END@
    let body = &content.to_lowercase();
    let compact = body.replace(char::is_whitespace, "").replace(r#""err":"#, r#""error":"#);
    let is_set = |rest: &str| !rest.starts_with(r#""""#) && rest.starts_with(|sign| matches!(sign, '"' | '{' | 't' | '1'..='9' | '-'));
    let reports_error = compact.split(r#""error":"#).skip(1).any(is_set) || compact.contains(r#""success":false"#);
    match status {
        301 | 302 | 307 | 308 | 421 => Some("not-leader"),
        401 | 405 | 415 => Some("fail"),
        _ if f == "remove_member" && (status == 202 || body.contains("leader") || body.contains("false")) => None, // perhaps not committed
        _ if key != "null" && (status == 202 || body.contains("leader")) => None,
        // @IF SPEC@
        _ if key != "null" && !body.trim().is_empty() && !is_json(content) => None,
        // @ELSE@
        404 if f == "read" => Some("absent"),
        _ if matches!(f, "read" | "get" | "cas") && !is_json(content) => None,
        _ if f == "write" && has_unknown_word(body, &format!("ok success true null {key} {value}").to_lowercase()) => None,
        // @END@
        200..=299 if !reports_error => Some("ok"),
        _ => None,
    }
}

// @IF SPEC@
// @ELSE@
/// Any word but a field's name may be a refusal, as in {"committed": false}.
fn has_unknown_word(body: &str, known: &str) -> bool {
    let is_gap = |sign: char| !sign.is_ascii_lowercase();
    let parts = body.split('"').zip(body.split('"').skip(1).chain([""]));
    let mut words = parts.filter(|(_, next)| !next.trim_start().starts_with(':')).flat_map(|(part, _)| part.split(is_gap));
    words.any(|word| !word.is_empty() && !known.split(is_gap).any(|each| each == word))
}

// @END@
fn is_json(body: &str) -> bool {
    after_value(body, 0) == Some("")
}

/// Return what follows the JSON value at the start of a text, and its spaces; None if no value is there.
fn after_value(text: &str, depth: u8) -> Option<&str> {
    const SPACE: [char; 4] = [' ', '\t', '\r', '\n'];
    let (first, mut rest) = text.trim_start_matches(SPACE).split_at_checked(1)?;
    match first {
        "\"" => loop {
            (_, rest) = rest.split_at(rest.find(|sign| matches!(sign, '"' | '\\' | '\0'..='\x1f'))?);
            rest = match rest.as_bytes() {
                [b'"', ..] => return Some(rest[1..].trim_start_matches(SPACE)),
                [b'\\', b'u', hex @ ..] if hex.get(..4)?.iter().all(u8::is_ascii_hexdigit) => &rest[6..],
                [b'\\', sign, ..] if br#""\/bfnrt"#.contains(sign) => &rest[2..],
                _ => return None,
            };
        },
        "[" | "{" => {
            let (end, mut separator) = (if first == "[" { ']' } else { '}' }, "");
            while !rest.trim_start_matches(SPACE).starts_with(end) {
                rest = rest.strip_prefix(separator)?.trim_start_matches(SPACE);
                if first == "{" {
                    rest = after_value(rest, depth.checked_add(1)?).filter(|_| rest.starts_with('"'))?.strip_prefix(':')?;
                }
                (rest, separator) = (after_value(rest, depth.checked_add(1)?)?, ",");
            }
            Some(rest.trim_start_matches(SPACE)[1..].trim_start_matches(SPACE))
        }
        _ => {
            let text = text.trim_start_matches(SPACE);
            let (word, rest) = text.split_at(text.find([',', ']', '}', ' ', '\t', '\r', '\n']).unwrap_or(text.len()));
            let digits = word.strip_prefix('-').unwrap_or(word);
            let starts_well = |part: &str| part.starts_with(|sign: char| sign.is_ascii_digit());
            let is_number = word.parse::<f64>().is_ok() && digits.split('.').all(starts_well) && !digits.strip_prefix('0').is_some_and(starts_well);
            (is_number || matches!(word, "true" | "false" | "null")).then(|| rest.trim_start_matches(SPACE))
        }
    }
}

/// Return the JSON value in a body, or else its text.
fn value_of(body: &str) -> String {
    if is_json(body) { body.to_string() } else { quoted(&body.trim().replace(char::is_whitespace, " ")) }
}

fn quoted(text: &str) -> String {
    format!(r#""{}""#, text.replace(char::is_control, "\u{fffd}").replace('\\', "\\\\").replace('"', "\\\""))
}

fn ok(result: &str) -> String {
    format!(r#""type": "ok", "result": {}"#, result.replace(['\r', '\n'], " "))
}

fn error(kind: &str, why: &str) -> String {
    format!(r#""type": "{kind}", "error": {}"#, quoted(why))
}

/// Parse a request into id, timeout, f, key and value. Its keys always come in this order, so no JSON crate is needed.
fn parts(line: &str) -> Option<(&str, Option<&str>, &str, &str, &str)> {
    let (head, rest) = line.strip_prefix(r#"{"id": "#)?.split_once(r#", "f": ""#)?;
    let timeout = head.split_once(r#""timeout_s": "#).map(|(_, seconds)| seconds);
    let (f, rest) = rest.split_once(r#"", "key": "#)?;
    let (key, value) = rest.strip_suffix('}')?.split_once(r#", "value": "#)?;
    Some((head.split(',').next()?, timeout, f, key.trim_matches('"'), value))
}

fn serve(line: &str) {
    let (id, timeout, f, key, value) = parts(line).expect("a request");
    let seconds = timeout.map(String::from).or_else(|| std::env::var("CAPSIZE_TIMEOUT_S").ok());
    let timeout = Duration::from_secs_f64(seconds.and_then(|text| text.parse().ok()).unwrap_or(2.0));
    let server = Server { address: std::env::args().nth(1).expect("host:port"), timeout };
    let outcome = server.answer(f, key, value).unwrap_or_else(|lost| {
        error(if lost.kind() == ErrorKind::ConnectionRefused { "fail" } else { "info" }, &lost.to_string())
    });
    println!("{{\"id\": {id}, \"concurrent\": true, {outcome}}}");
}

fn main() {
    std::thread::scope(|threads| {
        for line in std::io::stdin().lines() {
            threads.spawn(|| serve(&line.expect("a line")));
        }
    });
}
