//! TiKV's raft-rs as a core, around a small map.

mod calls;
mod clients;
mod hello;
mod inspection;
mod map;
mod members;
mod progress;
mod protocol;
mod rare;
mod ready;
mod requests;
mod rules;
mod store;
mod timeouts;
mod transport;

use clients::Clients;
use hello::{ELECTION_TICKS, TICK_US};
use map::Command;
use protobuf::Message as _;
use protocol::{Boot, Core, Out, serve};
use raft::eraftpb::{Entry, Message};
use raft::{Config, GetEntriesContext, RawNode, StateRole};
use rare::{Queue, Rare};
use ready::Unsynced;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use store::Store;

struct Node {
    raw: RawNode<Store>,
    config: Config,
    seed: u64,
    settings: Value,
    rare: Rc<Rare>,
    ticked: u64,
    clients: Clients,
    leases: BTreeMap<String, requests::Lease>,  // by request
    wanted: BTreeMap<String, members::Members>, // by request
    changing: Vec<String>,                      // requests, until the old members have no more say
    asked: BTreeSet<Vec<u8>>,                   // the reads that other nodes sent
    change_limits: rules::ChangeLimits,
    broken: Vec<(&'static str, String)>, // the rules that the library broke in this event, and how
    polls: Queue<()>,
    inbox: Vec<Message>,
    unreachable: Vec<u64>,
    unsynced: Vec<Unsynced>, // with async_writes
    durable: Queue<Unsynced>,
    committed: Queue<Entry>,
    snapshots: Queue<transport::SnapshotJob>,
    fetches: Queue<GetEntriesContext>,
}

fn boot(b: &Boot, now: u64, out: &mut Out) -> Node {
    let (store, batch) = Store::load(b);
    if !batch.is_empty() {
        out.write(&batch);
        out.sync();
    }
    let config = hello::configure(b.name, store.applied, &b.settings);
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let node = Node {
        rare: store.rare.clone(),
        raw: RawNode::new(&config, store, &logger).unwrap(),
        config,
        seed: b.seed,
        settings: b.settings.clone(),
        ticked: now / TICK_US,
        clients: Clients::default(),
        leases: BTreeMap::new(),
        wanted: BTreeMap::new(),
        changing: vec![],
        asked: BTreeSet::new(),
        change_limits: Default::default(),
        broken: vec![],
        polls: Queue::new("ready-lags"),
        inbox: vec![],
        unreachable: vec![],
        unsynced: vec![],
        durable: Queue::new("append-lags"),
        committed: Queue::new("apply-lags"),
        snapshots: Queue::new("snapshot-late"),
        fetches: Queue::new("log-unavailable"),
    };
    node.report_members(out);
    node
}

impl Core for Node {
    fn tick(&mut self, now: u64) {
        while self.ticked < now / TICK_US {
            self.ticked += 1;
            self.seed_election_timeout();
            if !self.installs_snapshot() {
                self.raw.tick();
            }
            for id in self.clients.late() {
                if self.settings["retry_reads"] == true {
                    self.read_index(&id);
                }
            }
            self.polls.tick();
            self.durable.tick();
            self.committed.tick();
            self.snapshots.tick();
            self.fetches.tick();
            self.call_rarely();
            self.note_election();
            if self.ticked % ELECTION_TICKS == 0 {
                self.continue_change();
            }
        }
    }

    fn message(&mut self, _: u64, data: &[u8]) {
        self.inbox.push(Message::parse_from_bytes(data).unwrap());
    }

    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, out: &mut Out) {
        self.start(Command { id: id.into(), f: f.into(), key: key.into(), value: value.into() }, out);
    }

    // No sync fails: as with TiKV, the node stops instead.
    fn synced(&mut self, token: u64, _: bool, _: &mut Out) {
        while self.unsynced.first().is_some_and(|first| first.ready <= token) {
            self.durable.push(self.unsynced.remove(0), &self.rare);
        }
    }

    fn rare(&mut self, probabilities: BTreeMap<String, f64>) {
        self.rare.probabilities.replace(probabilities);
        self.undo_calls();
    }

    fn finish(&mut self, out: &mut Out) {
        for m in std::mem::take(&mut self.inbox) {
            self.receive(m, out);
        }
        for context in self.fetches.take_due(&self.rare) {
            self.raw.on_entries_fetched(context);
        }
        self.handle_readies(out);
        self.answer_reads(out);
        self.handle_readies(out); // a read may have proposed an entry
        for context in self.raw.store().fetching.take() {
            self.fetches.push(context, &self.rare);
        }
        let number = |name: &str| self.settings[name].as_u64().unwrap_or(0);
        if number("snapshot_every") > 0 && self.raw.store().applied_since_snapshot() > number("snapshot_every") {
            self.raw.mut_store().compact(number("keep_entries"), out);
        }
        self.rare.given.take().into_iter().for_each(|name| out.rare(name));
        self.check_nothing_ready();
        self.broken.drain(..).for_each(|(rule, sentence)| out.violation(rule, &sentence, "", &[]));
        out.wake = (self.ticked + 1) * TICK_US;
        out.state = self.state();
    }
}

impl Node {
    fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    fn seed_election_timeout(&mut self) {
        let ticks = self.config.min_election_tick()..self.config.max_election_tick();
        self.raw.raft.set_randomized_election_timeout(timeouts::election_timeout(self.seed, self.raw.raft.term, ticks));
    }

    fn state(&self) -> String {
        let (raft, store) = (&self.raw.raft, self.raw.store());
        let role = match raft.state {
            StateRole::Leader => "leader",
            StateRole::Follower if store.conf.learners.contains(&raft.id) => "learner",
            StateRole::Follower => "follower",
            StateRole::Candidate => "candidate",
            StateRole::PreCandidate => "pre-candidate",
        };
        let (term, commit, applied, leader) = (raft.term, raft.raft_log.committed, store.applied, raft.leader_id);
        format!(r#"{{"role":"{role}","term":{term},"commit":{commit},"applied":{applied},"leader":{leader}}}"#)
    }
}

fn main() {
    serve(&hello::hello(), boot);
}
