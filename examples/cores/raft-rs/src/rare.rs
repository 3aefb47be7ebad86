//! Rare answers that the library's interface allows. The simulator switches them on and off.

use crate::hello::ELECTION_TICKS;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

pub const ANSWERS: [&str; 18] = [
    "unreachable",          // the transport reports an error; the message may still arrive
    "snapshot-failed",      // the same for a snapshot
    "snapshot-late",        // a snapshot is slow, or the report that it was sent
    "snapshot-unavailable", // the storage has none ready
    "snapshot-old",         // it has only its last one
    "log-unavailable",      // it fetches entries in the background
    "compacted",            // the log is compacted while the library reads it
    "ready-lags",           // the application takes a Ready late, so several events come between two
    "append-lags",          // with async_writes, the library learns late that a write is durable
    "apply-lags",           // committed entries are applied late
    "campaign",             // the application starts an election, or pings its followers
    "request-snapshot",     // it asks the leader for a snapshot
    "odd-transfer",         // it asks any node for a transfer to any member
    "odd-change",           // it proposes a change of members that has no effect
    "retune",               // it changes limits and settings of the running node
    "group-commit",         // it demands that entries reach two groups of nodes
    "wrong-call",           // it makes a call that the library must refuse
    "inspect",              // it reads the library's state, as monitoring does
];
const MAX_LAG_TICKS: u64 = 4 * ELECTION_TICKS;

/// A node shares it with its storage, which the library calls by `&self`.
#[derive(Default)]
pub struct Rare {
    pub probabilities: RefCell<BTreeMap<String, f64>>,
    pub given: RefCell<Vec<&'static str>>, // in this event
    random: Cell<u64>,
}

impl Rare {
    pub fn new(seed: u64) -> Rare {
        Rare { random: seed.into(), ..Default::default() }
    }

    pub fn is_on(&self, name: &str) -> bool {
        self.probabilities.borrow().contains_key(name)
    }

    /// Returns whether to give this answer now.
    pub fn gives(&self, name: &'static str) -> bool {
        let gives = self.probabilities.borrow().get(name).is_some_and(|p| (self.below(1000) as f64) < 1000.0 * p);
        if gives {
            self.given.borrow_mut().push(name);
        }
        gives
    }

    /// Returns a random number, from the high bits of a linear congruential generator.
    pub fn below(&self, bound: u64) -> u64 {
        self.random.set(self.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        (self.random.get() >> 33) % bound
    }
}

/// The work of one of the application's threads. It is due at once, unless the rare answer `lag` delays it.
pub struct Queue<T> {
    lag: &'static str,
    pub jobs: Vec<T>,
    wait_ticks: u64,
}

impl<T> Queue<T> {
    pub fn new(lag: &'static str) -> Self {
        Queue { lag, jobs: vec![], wait_ticks: 0 }
    }

    pub fn push(&mut self, job: T, rare: &Rare) {
        if self.jobs.is_empty() && rare.gives(self.lag) {
            self.wait_ticks = 1 + rare.below(1 + rare.below(MAX_LAG_TICKS));
        }
        self.jobs.push(job);
    }

    pub fn tick(&mut self) {
        self.wait_ticks = self.wait_ticks.saturating_sub(1);
    }

    pub fn hurry(&mut self) {
        self.wait_ticks = 0;
    }

    pub fn take_due(&mut self, rare: &Rare) -> Vec<T> {
        if self.wait_ticks > 0 && rare.is_on(self.lag) { vec![] } else { std::mem::take(&mut self.jobs) }
    }
}
