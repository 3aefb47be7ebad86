//! An application as a core of the simulator. An event starts a task or wakes one; then all tasks run until they wait.

use crate::host::{Host, Message, Term, decode};
use crate::network::{CALLS, address_of, carry_out};
use crate::protocol::{self, Boot, Core, Out};
use crate::runtime::{Runtime, World};
use openraft::alias::LogIdOf;
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftStateMachine;
use openraft::vote::{RaftLeaderId, RaftVote};
use openraft::{AsyncRuntime, Raft, RaftTypeConfig, ServerState};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// When a node without timers wants its next tick.
const IDLE: Duration = Duration::from_secs(3600);

/// One node of your application. It must not use threads, files, sockets, or another runtime than [`Runtime`].
pub trait Application: Sized + 'static {
    type Types: RaftTypeConfig<NodeId = u64, AsyncRuntime = Runtime, LeaderId: RaftLeaderId<Committed: Term>>;
    type Machine: RaftStateMachine<Self::Types, SnapshotData: DeserializeOwned>;

    /// Starts the node, for the first time or after a crash. Until it returns, requests fail and calls are lost.
    fn start(start: Start) -> impl Future<Output = Self>;
    fn raft(&self) -> &Raft<Self::Types, Self::Machine>;
    /// Carries out a client's request. Each request has a task of its own.
    fn request(&self, request: Request) -> impl Future<Output = Reply>;
}

/// What a node starts with.
pub struct Start {
    pub id: u64,
    /// The first voters, for `Raft::initialize`. Empty if the node joins a cluster that exists.
    pub members: BTreeSet<u64>,
    /// Of this node and of `members`, in some runs, if `hello` accepts `addresses`.
    pub addresses: BTreeMap<u64, u64>,
    /// One value for each of the `settings` in `hello`.
    pub settings: Value,
    /// What has survived on the disk. Empty at the first start.
    pub disk: BTreeMap<String, Vec<u8>>,
    pub host: Rc<Host>,
}

impl Start {
    /// Returns what `Host::put` wrote under this key, if it has survived.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        self.disk.get(key).map(|data| decode(data))
    }
}

/// A client's request; `f` is one of the `requests` in `hello`.
pub struct Request {
    pub f: String,
    pub key: String,
    pub value: Value,
}

/// The answer to a client.
pub enum Reply {
    Ok(Value),
    /// The request certainly did not happen, and never will. capsize shows the reason if a kind always fails.
    Fail(String),
    /// The outcome is unknown.
    Info,
}

impl Reply {
    /// Returns `Fail` with this reason.
    pub fn fail(reason: impl ToString) -> Self {
        Self::Fail(reason.to_string())
    }
}

/// Answers the simulator until it ends. `hello` needs `name` and `requests`, and may have `settings`.
pub fn serve<A: Application>(mut hello: Value) {
    hello["protocol"] = json!(1);
    hello["kinds"] = CALLS.iter().flat_map(|call| [call.to_string(), format!("{call}Reply")]).collect();
    protocol::serve(&hello, |boot, now, _| Node::<A>::boot(boot, now));
}

struct Node<A> {
    world: Rc<World>,
    host: Rc<Host>,
    application: Rc<OnceCell<Rc<A>>>,
    members: [Vec<u64>; 3],    // as last reported: voters, learners, outgoing voters
    entry: Option<(u64, u64)>, // term and index of the configuration that `Host::addresses` is from
}

impl<A> Drop for Node<A> {
    fn drop(&mut self) {
        self.world.end();
    }
}

impl<A: Application> Node<A> {
    fn boot(boot: &Boot, now: u64) -> Self {
        let (world, host) = (World::new(boot.seed), Rc::new(Host::new(boot.seed)));
        world.enter(Duration::from_micros(now));
        let start = Start {
            id: boot.name,
            members: boot.members.iter().copied().collect(),
            addresses: boot.addresses.clone(),
            settings: boot.settings.clone(),
            disk: boot.disk().map(|(key, data)| (key.into(), data)).collect(),
            host: host.clone(),
        };
        let node = Self { world, host, application: Rc::default(), members: Default::default(), entry: None };
        let place = node.application.clone();
        Runtime::spawn(async move {
            let application = A::start(start).await;
            place.get_or_init(|| Rc::new(application));
        });
        node
    }

    /// Reports the configuration if it has changed.
    fn report_members(&mut self, out: &mut Out) {
        let Some(application) = self.application.get() else { return };
        let stored = application.raft().metrics().borrow_watched().membership_config.clone();
        let entry = stored.log_id().as_ref().map(|id| (id.leader_id.number(), id.index));
        if std::mem::replace(&mut self.entry, entry) != entry {
            self.host
                .addresses
                .replace(stored.nodes().filter_map(|(id, node)| Some((*id, address_of(node)?))).collect());
        }
        let Some((voters, outgoing)) = stored.get_joint_config().split_last() else { return };
        let members: [Vec<u64>; 3] = [
            voters.iter().copied().collect(),
            stored.membership().learner_ids().collect(),
            outgoing.iter().flatten().copied().collect(),
        ];
        if members != self.members {
            out.members(&members[0], &members[1], &members[2]);
            self.members = members;
        }
    }

    /// Returns the facts for the checkers. Panics if the library has stopped itself.
    fn state(application: &A) -> Value {
        let metrics = application.raft().metrics();
        let metrics = metrics.borrow_watched();
        if let Err(fatal) = &metrics.running_state {
            panic!("openraft has stopped: {fatal}");
        }
        let role = match metrics.state {
            ServerState::Leader => "leader",
            ServerState::Candidate => "candidate",
            ServerState::Learner => "learner",
            _ => "follower",
        };
        let term = metrics.vote.leader_id().to_committed().number();
        let index = |id: &Option<LogIdOf<A::Types>>| id.as_ref().map_or(0, |id| id.index);
        let (commit, applied) = (index(&metrics.local_committed), index(&metrics.last_applied));
        let leader = metrics.current_leader.unwrap_or(0);
        json!({"role": role, "term": term, "commit": commit, "applied": applied, "leader": leader})
    }
}

impl<A: Application> Core for Node<A> {
    fn tick(&mut self, now: u64) {
        self.world.enter(Duration::from_micros(now));
    }

    fn message(&mut self, from: u64, data: &[u8]) {
        let Message { id, kind, body } = decode(data);
        let Some(kind) = kind else { return self.host.complete(id, body) };
        let Some(application) = self.application.get().cloned() else { return };
        let host = self.host.clone();
        Runtime::spawn(async move {
            if let Some(answer) = carry_out(application.raft(), &kind, body.get().as_bytes()).await {
                host.answer(from, id, &kind, answer);
            }
        });
    }

    fn request(&mut self, id: &str, f: &str, key: &str, value: &str, _: &mut Out) {
        let request = Request { f: f.into(), key: decode(key.as_bytes()), value: decode(value.as_bytes()) };
        let (id, application, host) = (id.to_owned(), self.application.get().cloned(), self.host.clone());
        Runtime::spawn(async move {
            let reply = match application {
                Some(application) => application.request(request).await,
                None => Reply::fail("the node is starting"),
            };
            let (outcome, result) = match reply {
                Reply::Ok(result) => ("ok", result),
                Reply::Fail(reason) => ("fail", reason.into()),
                Reply::Info => ("info", Value::Null),
            };
            host.out.borrow_mut().reply(&id, outcome, &result.to_string());
        });
    }

    fn synced(&mut self, token: u64, ok: bool, _: &mut Out) {
        assert!(ok, "this runtime does not support `failed` in `accepts`");
        self.host.complete(token, Box::default());
    }

    fn rare(&mut self, probabilities: BTreeMap<String, f64>) {
        self.host.probabilities.replace(probabilities);
    }

    fn finish(&mut self, out: &mut Out) {
        let wake = self.world.run().unwrap_or(self.world.now.get() + IDLE);
        *out = self.host.out.take();
        self.report_members(out);
        out.wake = wake.as_nanos().div_ceil(1000) as u64;
        out.state = json!(self.application.get().map(|application| Self::state(application))).to_string();
    }
}
