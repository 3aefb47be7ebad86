//! A core without Raft: each node has a map of its own, so `capsize simulate` finds stale reads at once.
//! Put your library in its place at (1) to (5).

#[allow(dead_code)] // until your library uses all of it
mod protocol;

use protocol::{Boot, Core, Out, serve};
use serde_json::json;
use std::collections::HashMap;

#[derive(Default)]
struct Node {
    now: u64,
    values: HashMap<String, String>,
}

/// (1) Start your library with `b.members`, or after a crash with what `b.disk()` has.
fn boot(_b: &Boot, _now: u64, _out: &mut Out) -> Node {
    Node::default()
}

impl Core for Node {
    /// (2) Let the library's time pass: call its tick as often as due.
    fn tick(&mut self, now: u64) {
        self.now = now;
    }

    /// (3) Give the message to the library.
    fn message(&mut self, _from: u64, _data: &[u8]) {}

    /// (4) Propose a write, and reply "ok" when it is applied; reply "fail" if the library refuses it.
    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, out: &mut Out) {
        if f == "write" {
            self.values.insert(key.into(), value.into());
            out.reply(id, "ok", "null");
        } else {
            out.reply(id, "ok", self.values.get(key).map_or("null", String::as_str));
        }
    }

    fn synced(&mut self, _token: u64, _ok: bool, _out: &mut Out) {}

    /// (5) Write what the library wants to keep, then sync, then send its messages, then apply what is committed.
    fn finish(&mut self, out: &mut Out) {
        out.wake = self.now + 25_000;
        out.state = json!({"role": "follower"}).to_string();
    }
}

fn main() {
    // fresh_numbers: if you add the request "members", a removed member never returns under its old number.
    serve(&json!({"protocol": 1, "name": "my-raft", "requests": ["read", "write"], "fresh_numbers": true}), boot);
}
