//! What a node's tasks ask of the simulator: its disk, calls to other nodes, and facts for the checkers.

use crate::protocol::Out;
use crate::runtime::Runtime;
use openraft::async_runtime::{Oneshot, OneshotSender};
use openraft::vote::{RaftCommittedLeaderId, leader_id_adv, leader_id_std};
use openraft::{AsyncRuntime, LogId};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

type Channel = <Runtime as AsyncRuntime>::Oneshot;
pub(crate) type Body = Box<RawValue>;

/// Keys of the disk with their new data; `None` deletes a key.
pub type Batch = BTreeMap<String, Option<Vec<u8>>>;

/// Returns a value as JSON.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap()
}

/// Returns the value that `encode` was given.
pub fn decode<T: DeserializeOwned>(data: &[u8]) -> T {
    serde_json::from_slice(data).unwrap()
}

/// The term that capsize sees for a leader's id. Its judges allow one leader in each term.
pub trait Term {
    fn number(&self) -> u64;
}

impl Term for leader_id_std::CommittedLeaderId<u64> {
    fn number(&self) -> u64 {
        self.term
    }
}

/// openraft's default allows several leaders in a term, in the order of their numbers. So 302 is node 2 in term 3.
impl Term for leader_id_adv::LeaderId<u64, u64> {
    fn number(&self) -> u64 {
        100 * self.term + self.node_id
    }
}

/// A message between nodes: a call, or without `kind` the answer to one.
#[derive(Serialize, Deserialize)]
pub(crate) struct Message {
    pub id: u64,
    pub kind: Option<String>,
    pub body: Body,
}

/// One life of one node, as the simulator sees it. The node may crash between any two calls.
pub struct Host {
    pub(crate) out: RefCell<Out>,
    pub(crate) probabilities: RefCell<BTreeMap<String, f64>>, // of the rare answers that are on
    pub(crate) addresses: RefCell<BTreeMap<u64, u64>>,        // in the node's present configuration
    random: RefCell<SmallRng>,
    count: Cell<u64>, // numbers calls and syncs
    open: RefCell<BTreeMap<u64, <Channel as Oneshot>::Sender<Body>>>,
}

impl Host {
    /// The first number differs from boot to boot, because an answer to an earlier life may still arrive.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            out: RefCell::default(),
            probabilities: RefCell::default(),
            addresses: RefCell::default(),
            random: SmallRng::seed_from_u64(seed).into(),
            count: Cell::new((seed % (1 << 32)) << 20),
            open: RefCell::default(),
        }
    }

    /// Writes an atomic batch. It is durable only after `sync`.
    pub fn write(&self, batch: &Batch) {
        self.out.borrow_mut().write(batch);
    }

    /// Writes one key, as JSON.
    pub fn put(&self, key: &str, value: &impl Serialize) {
        self.write(&Batch::from([(key.into(), Some(encode(value)))]));
    }

    /// Returns when all that was written before is durable. Other tasks go on meanwhile.
    pub async fn sync(&self) {
        let (number, done) = self.expect();
        self.out.borrow_mut().sync_later(number);
        done.await.unwrap();
    }

    /// Reports an applied entry, so that capsize can compare the nodes.
    pub fn applied(&self, id: &LogId<impl RaftCommittedLeaderId + Term>, command: &impl Serialize) {
        self.out.borrow_mut().applied(id.index, id.leader_id.number(), &encode(command));
    }

    /// Reports that a snapshot has replaced the state.
    pub fn restored(&self, last: &LogId<impl RaftCommittedLeaderId + Term>) {
        self.out.borrow_mut().restored(last.index, last.leader_id.number());
    }

    /// Returns whether to give this one of the `rare` answers of `hello` now, and reports it if so.
    pub fn rare(&self, name: &str) -> bool {
        let probability = self.probabilities.borrow().get(name).copied();
        let given = probability.is_some_and(|probability| self.random.borrow_mut().random_bool(probability));
        if given {
            self.out.borrow_mut().rare(name);
        }
        given
    }

    /// Waits for as long as this rare answer is given.
    pub async fn lag(&self, name: &str) {
        while self.rare(name) {
            Runtime::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Calls another node. Returns `None` if no answer comes in time.
    pub(crate) async fn call(&self, to: u64, kind: &str, request: &impl Serialize, time: Duration) -> Option<Body> {
        let (id, answer) = self.expect();
        let message = Message { id, kind: Some(kind.into()), body: to_raw_value(request).unwrap() };
        self.out.borrow_mut().send(to, &encode(&message), kind);
        let answer = Runtime::timeout(time, answer).await;
        self.open.borrow_mut().remove(&id);
        answer.ok()?.ok()
    }

    /// Answers the call `id` of another node.
    pub(crate) fn answer(&self, to: u64, id: u64, kind: &str, body: Body) {
        self.out.borrow_mut().send(to, &encode(&Message { id, kind: None, body }), &format!("{kind}Reply"));
    }

    fn expect(&self) -> (u64, <Channel as Oneshot>::Receiver<Body>) {
        let number = self.count.replace(self.count.get() + 1);
        let (sender, receiver) = Channel::channel();
        self.open.borrow_mut().insert(number, sender);
        (number, receiver)
    }

    /// Wakes the task that waits for a call or a sync. An answer that is doubled or too late finds no task.
    pub(crate) fn complete(&self, number: u64, answer: Body) {
        let sender = self.open.borrow_mut().remove(&number);
        if let Some(sender) = sender {
            let _ = sender.send(answer);
        }
    }
}
