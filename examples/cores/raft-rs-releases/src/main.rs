//! Older releases of raft-rs as a core. The protocol, the map and its clients are those of ../raft-rs.

#[path = "../../raft-rs/src/clients.rs"]
#[allow(dead_code)]
mod clients;
#[path = "../../raft-rs/src/map.rs"]
mod map;
#[path = "../../raft-rs/src/protocol.rs"]
#[allow(dead_code)]
mod protocol;
mod store;
#[path = "../../raft-rs/src/timeouts.rs"]
mod timeouts;

use clients::Clients;
use map::Command;
use protobuf::Message as _;
use protocol::{Boot, Core, Out, serve};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use serde_json::{Value, json};
use store::Store;

const TICK_US: u64 = 25_000;
const ELECTION_TICKS: u64 = 10;

struct Node {
    raw: RawNode<Store>,
    seed: u64,
    settings: Value,
    ticked: u64,
    clients: Clients,
}

fn boot(b: &Boot, now: u64, out: &mut Out) -> Node {
    let (store, batch) = Store::load(b);
    if !batch.is_empty() {
        out.write(&batch);
        out.sync();
    }
    let on = |name: &str| b.settings[name] == true || b.settings[name] == "upgrade" && b.disk().next().is_some();
    let config = Config {
        id: b.name,
        election_tick: ELECTION_TICKS as usize,
        heartbeat_tick: 2,
        applied: store.applied,
        max_size_per_msg: 1 << 16,
        max_inflight_msgs: 64,
        pre_vote: on("pre_vote"),
        check_quorum: on("check_quorum"),
        ..Default::default()
    };
    let raw = RawNode::new(&config, store, vec![]).unwrap();
    Node { raw, seed: b.seed, settings: b.settings.clone(), ticked: now / TICK_US, clients: Clients::default() }
}

impl Core for Node {
    fn tick(&mut self, now: u64) {
        while self.ticked < now / TICK_US {
            self.ticked += 1;
            let ticks = ELECTION_TICKS as usize..2 * ELECTION_TICKS as usize;
            let timeout = timeouts::election_timeout(self.seed, self.raw.raft.term, ticks);
            self.raw.raft.set_randomized_election_timeout(timeout);
            self.raw.tick();
            for id in self.clients.late().into_iter().filter(|_| self.settings["retry_reads"] == true) {
                self.raw.read_index(id.into());
            }
        }
    }

    fn message(&mut self, _: u64, data: &[u8]) {
        let _ = self.raw.step(protobuf::parse_from_bytes::<Message>(data).unwrap()); // what it refuses counts as lost
    }

    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, out: &mut Out) {
        let text = |text: &str| text.to_owned();
        match f {
            "read" => {
                self.clients.read(id, key);
                self.raw.read_index(id.into());
            }
            "transfer" => {
                self.raw.transfer_leader(value.parse().unwrap());
                out.reply(id, "ok", "null");
            }
            _ => {
                let command = Command { id: text(id), f: text(f), key: text(key), value: text(value) };
                match self.raw.propose(vec![], serde_json::to_vec(&command).unwrap()) {
                    Ok(()) => self.clients.wait(id),
                    Err(_) => out.reply(id, "fail", "null"),
                }
            }
        }
    }

    fn synced(&mut self, _: u64, _: bool, _: &mut Out) {}

    fn finish(&mut self, out: &mut Out) {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            for state in &ready.read_states {
                self.clients.confirm(&state.request_ctx, state.index);
            }
            let (messages, committed) = (std::mem::take(&mut ready.messages), ready.committed_entries.take());
            // A leader's appends need not wait for its own disk. All other messages do.
            let (early, late): (Vec<_>, Vec<_>) =
                messages.into_iter().partition(|m| m.get_msg_type() == MessageType::MsgAppend);
            self.send(early, out);
            let batch = self.raw.mut_store().save(&ready.snapshot, &ready.entries, ready.hs.as_ref());
            if ready.snapshot.get_metadata().get_index() > 0 {
                out.restored(self.raw.get_store().applied, ready.snapshot.get_metadata().get_term());
            }
            if !batch.is_empty() {
                out.write(&batch);
                if ready.must_sync || self.settings["must_sync"] != true {
                    out.sync();
                }
            }
            self.send(late, out);
            self.apply(committed.unwrap_or_default(), out);
            self.raw.advance(ready);
        }
        let store = self.raw.mut_store();
        for (id, value) in self.clients.take_reads(&store.map, store.applied) {
            out.reply(&id, "ok", &value);
        }
        let batch = store.compact(self.settings["snapshot_every"].as_u64().unwrap_or(0));
        if !batch.is_empty() {
            out.write(&batch);
        }
        let (raft, applied) = (&self.raw.raft, self.raw.get_store().applied);
        let role = match raft.state {
            StateRole::Leader => "leader",
            StateRole::Follower => "follower",
            StateRole::Candidate => "candidate",
            StateRole::PreCandidate => "pre-candidate",
        };
        out.wake = (self.ticked + 1) * TICK_US;
        out.state =
            json!({"role": role, "term": raft.term, "commit": raft.raft_log.committed, "applied": applied}).to_string();
    }
}

impl Node {
    fn send(&mut self, messages: Vec<Message>, out: &mut Out) {
        for m in messages {
            out.send(m.get_to(), &m.write_to_bytes().unwrap(), &format!("{:?}", m.get_msg_type()));
            if m.get_msg_type() == MessageType::MsgSnapshot {
                self.raw.report_snapshot(m.get_to(), SnapshotStatus::Finish);
            }
        }
    }

    fn apply(&mut self, entries: Vec<Entry>, out: &mut Out) {
        for entry in entries {
            self.raw.mut_store().applied = entry.get_index();
            out.applied(entry.get_index(), entry.get_term(), entry.get_data());
            if !entry.get_data().is_empty() {
                // a new leader begins with an empty entry
                let command: Command = serde_json::from_slice(entry.get_data()).unwrap();
                let result = self.raw.mut_store().map.apply(&command);
                self.clients.reply(&command.id, "ok", &result, out);
            }
        }
    }
}

fn main() {
    let values = json!([false, true]);
    let settings = json!({
        "pre_vote": values, "check_quorum": values, "retry_reads": values, "must_sync": [false],
        "snapshot_every": [0, 20, 100],
    });
    let (name, requests) = (concat!("raft-rs ", env!("RELEASE")), ["read", "write", "cas", "incr", "transfer"]);
    serve(&json!({"protocol": 1, "name": name, "requests": requests, "settings": settings, "accepts": ["values"]}), boot);
}
