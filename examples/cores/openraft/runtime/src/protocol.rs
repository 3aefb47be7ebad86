//! The protocol of `capsize simulate --core`, the same for every core in Rust: a line of events in, answers out.

use base64::{Engine, prelude::BASE64_STANDARD as BASE64};
use serde_json::{Value, json, value::RawValue};
use std::collections::{BTreeMap, HashMap};
use std::fmt::{Arguments, Write as _};
use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};
use std::sync::Mutex;

/// One node. It reads no clock, starts no thread, and draws no randomness but from `Boot::seed`.
pub trait Core {
    fn tick(&mut self, now: u64); // the time in µs; called before every other event, too
    fn message(&mut self, from: u64, data: &[u8]); // from another node
    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, out: &mut Out); // a client's; all but `f` are JSON
    fn synced(&mut self, token: u64, ok: bool, out: &mut Out); // the result of `sync_later`
    fn rare(&mut self, _probabilities: BTreeMap<String, f64>) {} // the rare answers that are on from now
    fn finish(&mut self, out: &mut Out); // called after every event: write, sync, send, apply, reply
}

/// What a node starts with. All that it knew before a crash is on its disk, which is empty the first time.
#[derive(serde::Deserialize)]
pub struct Boot {
    pub name: u64,
    pub members: Vec<u64>, // empty if the node joins a cluster that exists
    pub seed: u64,
    pub settings: Value,
    #[serde(default)]
    #[allow(dead_code)]
    pub addresses: BTreeMap<u64, u64>, // if the core accepts them; otherwise a node's address is its number
    disk: BTreeMap<String, String>,
}

impl Boot {
    pub fn disk(&self) -> impl Iterator<Item = (&str, Vec<u8>)> {
        self.disk.iter().map(|(key, data)| (key.as_str(), BASE64.decode(data).unwrap()))
    }
}

/// What a node does. The simulator does it in this order, and may crash the node between any two steps.
#[derive(Default)]
pub struct Out {
    pub wake: u64,     // when the node wants its next tick, in µs
    pub state: String, // facts for the checkers: {"role": "leader", "term": 3, "commit": 17, "applied": 17}
    script: String,
}

#[allow(dead_code)] // few cores need every step
impl Out {
    /// Writes a batch; `None` deletes a key. It is atomic, but durable only after the next sync.
    pub fn write(&mut self, batch: &BTreeMap<String, Option<Vec<u8>>>) {
        let batch: BTreeMap<_, _> = batch.iter().map(|(k, d)| (k, d.as_ref().map(|d| BASE64.encode(d)))).collect();
        self.add(format_args!(r#""write",{}"#, json!(batch)));
    }
    /// Reports the last entry of the log that the next write has.
    pub fn logged(&mut self, index: u64, term: u64) {
        self.add(format_args!(r#""logged",{index},{term}"#));
    }
    /// Waits until everything written before is durable; `sync_later` does not wait, and `Core::synced` follows.
    pub fn sync(&mut self) {
        self.add(format_args!(r#""sync""#));
    }
    pub fn sync_later(&mut self, token: u64) {
        self.add(format_args!(r#""sync",{token}"#));
    }
    /// Sends a message. Its kind is its type, for faults and for the reader.
    pub fn send(&mut self, to: u64, data: &[u8], kind: &str) {
        self.add(format_args!(r#""send",{to},"{}","{kind}""#, BASE64.encode(data)));
    }
    /// Answers a client: "ok" with a result in JSON, "fail" (it certainly did not happen) or "info" (unknown).
    pub fn reply(&mut self, id: &str, outcome: &str, result: &str) {
        self.add(format_args!(r#""reply",{id},"{outcome}",{result}"#));
    }
    /// Reports an entry that was carried out, and `restored` a snapshot that replaced everything.
    pub fn applied(&mut self, index: u64, term: u64, data: &[u8]) {
        self.add(format_args!(r#""applied",{index},{term},{}"#, crc32fast::hash(data)));
    }
    pub fn restored(&mut self, index: u64, term: u64) {
        self.add(format_args!(r#""restored",{index},{term}"#));
    }
    /// Reports a vote that this node has just sent, or got as a candidate.
    pub fn vote(&mut self, term: u64, voter: u64, candidate: u64) {
        self.add(format_args!(r#""vote",{term},{voter},{candidate}"#));
    }
    /// Reports the configuration, after boot and at each change. `outgoing` has the old voters of a joint one.
    pub fn members(&mut self, voters: &[u64], learners: &[u64], outgoing: &[u64]) {
        self.add(format_args!(r#""members",{voters:?},{learners:?},{outgoing:?}"#));
    }
    /// Reports that the library got this rare answer.
    pub fn rare(&mut self, name: &str) {
        self.add(format_args!(r#""rare","{name}""#));
    }
    /// Reports a broken rule, such as "one-vote", with what was seen and what to do. The run ends at this step.
    /// Each cause is a message of this run: sender, receiver and data.
    pub fn violation(&mut self, name: &str, sentence: &str, advice: &str, causes: &[(u64, u64, &[u8])]) {
        let causes = causes.iter().map(|(from, to, data)| json!({"from": from, "to": to, "data": BASE64.encode(data)}));
        let causes = Value::from_iter(causes);
        self.add(format_args!(r#""violation",{},{},{},{causes}"#, json!(name), json!(sentence), json!(advice)));
    }
    fn add(&mut self, step: Arguments) {
        write!(self.script, "{}[{step}]", if self.script.is_empty() { "" } else { "," }).unwrap();
    }
}

static LAST_WORDS: Mutex<String> = Mutex::new(String::new());

/// Answers lines of events until stdin ends. `hello` says what the core can do.
pub fn serve<C: Core>(hello: &Value, boot: impl Fn(&Boot, u64, &mut Out) -> C) {
    set_hook(Box::new(|panic| *LAST_WORDS.lock().unwrap() = panic.to_string()));
    let mut nodes = HashMap::new();
    for line in std::io::stdin().lines().map(Result::unwrap) {
        let events: Vec<Vec<&RawValue>> = serde_json::from_str(&line).unwrap();
        let answers = events.iter().map(|event| -> String {
            if event[2].get() == r#""hello""# {
                return hello.to_string();
            }
            catch_unwind(AssertUnwindSafe(|| step(&mut nodes, event, &boot)))
                .unwrap_or_else(|_| json!({"died": *LAST_WORDS.lock().unwrap()}).to_string())
        });
        let answers: Vec<String> = answers.collect();
        writeln!(std::io::stdout(), "[{}]", answers.join(",")).unwrap();
    }
}

fn step<C: Core>(nodes: &mut HashMap<u64, C>, event: &[&RawValue], boot: &dyn Fn(&Boot, u64, &mut Out) -> C) -> String {
    let text = |i: usize| event[i].get().trim_matches('"');
    let number = |i: usize| text(i).parse::<u64>().unwrap();
    let (node, now, mut out) = (number(0), number(1), Out::default());
    if text(2) == "boot" {
        let core = boot(&serde_json::from_str(event[3].get()).unwrap(), now, &mut out);
        nodes.insert(node, core);
    }
    let core = nodes.get_mut(&node).unwrap();
    core.tick(now);
    match text(2) {
        "message" => {
            (3..event.len()).step_by(2).for_each(|i| core.message(number(i), &BASE64.decode(text(i + 1)).unwrap()))
        }
        "request" => core.request(event[3].get(), text(4), event[5].get(), event[6].get(), &mut out),
        "synced" | "failed" => core.synced(number(3), text(2) == "synced", &mut out),
        "rare" => core.rare(serde_json::from_str(event[3].get()).unwrap()),
        _ => {}
    }
    core.finish(&mut out);
    if text(2) == "end" {
        nodes.remove(&node);
    }
    format!(r#"{{"do":[{}],"wake":{},"state":{}}}"#, out.script, out.wake, out.state)
}
