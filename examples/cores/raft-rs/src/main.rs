//! TiKV's raft-rs as a core: the loop that its documentation asks for, around a small map.

mod clients;
mod map;
mod protocol;
mod store;

use clients::Clients;
use map::Command;
use protobuf::Message as _;
use protocol::{Boot, Core, Out, serve};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, Entry, EntryType, Message, MessageType};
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
    unsynced: Vec<Unsynced>, // with async_writes
    snapshots: Vec<u64>,     // nodes that were just sent one
}

/// Messages that wait until a write is durable.
struct Unsynced {
    ready: u64,
    messages: Vec<Message>,
}

fn boot(b: &Boot, now: u64, out: &mut Out) -> Node {
    let (store, batch) = Store::load(b);
    if !batch.is_empty() {
        out.write(&batch);
        out.sync();
    }
    let on = |name: &str| b.settings[name] == true;
    let config = Config {
        id: b.name,
        election_tick: ELECTION_TICKS as usize,
        heartbeat_tick: 2,
        applied: store.applied,
        max_size_per_msg: 1 << 16,
        max_inflight_msgs: 64,
        pre_vote: on("pre_vote"),
        check_quorum: on("check_quorum"),
        batch_append: on("batch_append"),
        skip_bcast_commit: on("skip_bcast_commit"),
        ..Default::default()
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    Node {
        raw: RawNode::new(&config, store, &logger).unwrap(),
        seed: b.seed,
        settings: b.settings.clone(),
        ticked: now / TICK_US,
        clients: Clients::default(),
        unsynced: vec![],
        snapshots: vec![],
    }
}

impl Core for Node {
    fn tick(&mut self, now: u64) {
        while self.ticked < now / TICK_US {
            self.ticked += 1;
            // The library draws its election timeouts from a generator that cannot be seeded: replace each draw.
            let mixed = (self.seed ^ self.raw.raft.term << 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            self.raw.raft.set_randomized_election_timeout((ELECTION_TICKS + (mixed >> 40) % ELECTION_TICKS) as usize);
            self.raw.tick();
            for id in self.clients.late().into_iter().filter(|_| self.settings["retry_reads"] == true) {
                self.raw.read_index(id.into());
            }
        }
    }

    fn message(&mut self, _: u64, data: &[u8]) {
        let _ = self.raw.step(Message::parse_from_bytes(data).unwrap()); // a message that it refuses counts as lost
    }

    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, out: &mut Out) {
        let text = |text: &str| text.to_owned();
        let proposed = match f {
            "read" => {
                self.clients.read(id, key);
                return self.raw.read_index(id.into());
            }
            "transfer" => {
                self.raw.transfer_leader(value.parse().unwrap());
                return out.reply(id, "ok", "null");
            }
            "members" => self.change(id, &serde_json::from_str::<Vec<u64>>(value).unwrap()),
            _ => {
                let command = Command { id: text(id), f: text(f), key: text(key), value: text(value) };
                self.raw.propose(vec![], serde_json::to_vec(&command).unwrap())
            }
        };
        match proposed {
            Ok(()) => self.clients.wait(id),
            Err(_) => out.reply(id, "fail", "null"),
        }
    }

    // No sync fails: as with TiKV, the node stops instead.
    fn synced(&mut self, token: u64, _: bool, out: &mut Out) {
        while self.unsynced.first().is_some_and(|first| first.ready <= token) {
            let durable = self.unsynced.remove(0);
            self.raw.on_persist_ready(durable.ready);
            self.send(durable.messages, out);
        }
    }

    fn finish(&mut self, out: &mut Out) {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            for state in ready.take_read_states() {
                self.clients.confirm(&state.request_ctx, state.index);
            }
            self.send(ready.take_messages(), out); // a leader's need not wait for its own disk
            let batch = self.raw.mut_store().save(ready.snapshot(), ready.entries(), ready.hs());
            if !ready.snapshot().is_empty() {
                out.restored(self.raw.store().applied, ready.snapshot().get_metadata().term);
            }
            let snapshot = ready.snapshot().get_metadata().index;
            let (mut committed, waiting) = (ready.take_committed_entries(), ready.take_persisted_messages());
            if !batch.is_empty() {
                out.write(&batch);
            }
            if self.settings["async_writes"] == true {
                let number = ready.number();
                self.raw.advance_append_async(ready);
                if snapshot > 0 {
                    out.sync(); // the library could not stand for election meanwhile
                    self.raw.on_persist_ready(number);
                    self.send(waiting, out);
                } else if batch.is_empty() && self.unsynced.is_empty() {
                    self.raw.on_persist_ready(number);
                    self.send(waiting, out);
                } else {
                    self.unsynced.push(Unsynced { ready: number, messages: waiting });
                    out.sync_later(number);
                }
            } else {
                if ready.must_sync() {
                    out.sync();
                }
                self.send(waiting, out);
                let mut light = self.raw.advance_append(ready);
                self.send(light.take_messages(), out);
                committed.extend(light.take_committed_entries());
            }
            let last = committed.last().map_or(snapshot, |entry| entry.index);
            self.apply(committed, out);
            if last > 0 {
                self.raw.advance_apply_to(last);
            }
            for to in self.snapshots.drain(..) {
                self.raw.report_snapshot(to, SnapshotStatus::Finish);
            }
        }
        let store = self.raw.mut_store();
        self.clients.answer_reads(&store.map, store.applied, out);
        let batch = store.compact(self.settings["snapshot_every"].as_u64().unwrap_or(0));
        if !batch.is_empty() {
            out.write(&batch);
        }
        let (raft, applied) = (&self.raw.raft, self.raw.store().applied);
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
            out.send(m.to, &m.write_to_bytes().unwrap(), &format!("{:?}", m.get_msg_type()));
            if m.get_msg_type() == MessageType::MsgSnapshot {
                self.snapshots.push(m.to);
            }
        }
    }

    /// Proposes new members. Only the leader does: a follower may know an old configuration.
    fn change(&mut self, id: &str, members: &[u64]) -> raft::Result<()> {
        if self.raw.raft.state != StateRole::Leader {
            return Err(raft::Error::ProposalDropped);
        }
        if !members.contains(&self.raw.raft.id) && self.settings["leader_leaves"] != true {
            self.raw.transfer_leader(members[0]); // the next leader can remove this one
            return Err(raft::Error::ProposalDropped);
        }
        let mut change = ConfChangeV2::default();
        let (conf, learners) = (&self.raw.store().conf, self.settings["learners"] == true);
        // New members begin as learners, and the next change makes them voters.
        let first = learners && members.iter().any(|m| !conf.voters.contains(m) && !conf.learners.contains(m));
        let join = if first { ConfChangeType::AddLearnerNode } else { ConfChangeType::AddNode };
        let leave = if learners { ConfChangeType::AddLearnerNode } else { ConfChangeType::RemoveNode };
        let joining = members.iter().filter(|m| !conf.voters.contains(m)).map(|m| (m, join));
        let leaving = conf.voters.iter().filter(|m| !first && !members.contains(m)).map(|m| (m, leave));
        for (&member, kind) in joining.chain(leaving) {
            let mut single = ConfChangeSingle { node_id: member, ..Default::default() };
            single.set_change_type(kind);
            change.mut_changes().push(single);
        }
        if change.changes.is_empty() {
            // An empty change would mean to leave a joint configuration. Adding a voter again changes nothing.
            change.mut_changes().push(ConfChangeSingle { node_id: members[0], ..Default::default() });
        }
        self.clients.want(id, members);
        self.raw.propose_conf_change(id.into(), change)
    }

    fn apply(&mut self, entries: Vec<Entry>, out: &mut Out) {
        for entry in entries {
            self.raw.mut_store().applied = entry.index;
            out.applied(entry.index, entry.term, &entry.data);
            if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
                let change = ConfChangeV2::parse_from_bytes(&entry.data).unwrap();
                let conf = self.raw.apply_conf_change(&change).unwrap();
                let id = String::from_utf8(entry.context.to_vec()).unwrap();
                self.clients.changed(&id, &conf.voters, !conf.voters_outgoing.is_empty(), out);
                let raft = &mut self.raw.raft;
                if raft.state == StateRole::Leader && !conf.voters.contains(&raft.id) {
                    raft.become_follower(raft.term, 0); // otherwise it goes on leading, and refuses every proposal
                }
                self.raw.mut_store().conf = conf;
            } else if !entry.data.is_empty() {
                // a new leader begins with an empty entry
                let command: Command = serde_json::from_slice(&entry.data).unwrap();
                let result = self.raw.mut_store().map.apply(&command);
                self.clients.done(&command.id, &result, out);
            }
        }
    }
}

fn main() {
    let values = json!([false, true]);
    let settings = json!({
        "pre_vote": values, "check_quorum": values, "async_writes": values, "retry_reads": values, "learners": values,
        "batch_append": [false], "leader_leaves": [false], "skip_bcast_commit": values, "snapshot_every": [0, 20, 100],
    });
    let requests = ["read", "write", "cas", "incr", "members", "transfer"];
    serve(&json!({"protocol": 1, "name": "raft-rs 0.7.0", "requests": requests, "settings": settings}), boot);
}
