//! What clients of one node wait for: entries of the log, reads, and changes of the members.

use crate::map::Map;
use crate::protocol::Out;
use std::collections::{BTreeMap, BTreeSet};

const RETRY_TICKS: u64 = 20; // a read without an answer is sent again
const FORGET_TICKS: u64 = 400; // its client has long given up

#[derive(Default)]
pub struct Clients {
    open: BTreeSet<String>,
    reads: Vec<Read>,
    changes: Vec<String>,                    // until the old members have no more say
    wanted: BTreeMap<String, BTreeSet<u64>>, // the voters that each request asks for
}

/// May be answered once the node has applied the index that the leader confirmed.
struct Read {
    id: String,
    key: String,
    age: u64, // ticks
    index: Option<u64>,
}

impl Clients {
    pub fn wait(&mut self, id: &str) {
        self.open.insert(id.into());
    }

    pub fn read(&mut self, id: &str, key: &str) {
        self.reads.push(Read { id: id.into(), key: key.into(), age: 0, index: None });
    }

    pub fn confirm(&mut self, id: &[u8], index: u64) {
        for read in self.reads.iter_mut().filter(|read| read.id.as_bytes() == id) {
            read.index = Some(index);
        }
    }

    /// Counts a tick; returns the reads that should be sent again, as a request or its answer may be lost.
    pub fn late(&mut self) -> Vec<String> {
        self.reads.retain(|read| read.age < FORGET_TICKS);
        self.reads.iter_mut().for_each(|read| read.age += 1);
        let late = self.reads.iter().filter(|read| read.index.is_none() && read.age % RETRY_TICKS == 0);
        late.map(|read| read.id.clone()).collect()
    }

    pub fn done(&mut self, id: &str, result: &str, out: &mut Out) {
        if self.open.remove(id) {
            out.reply(id, "ok", result);
        }
    }

    pub fn want(&mut self, id: &str, voters: &[u64]) {
        self.wanted.insert(id.into(), voters.iter().copied().collect());
    }

    pub fn changed(&mut self, id: &str, voters: &[u64], joint: bool, out: &mut Out) {
        self.changes.push(id.into());
        if !joint {
            for id in std::mem::take(&mut self.changes) {
                // After a first step, with learners, the next request takes the second one.
                let complete = self.wanted.remove(&id) == Some(voters.iter().copied().collect());
                if self.open.remove(&id) {
                    out.reply(&id, if complete { "ok" } else { "info" }, "null");
                }
            }
        }
    }

    pub fn answer_reads(&mut self, map: &Map, applied: u64, out: &mut Out) {
        self.reads.retain(|read| {
            let ready = read.index.is_some_and(|index| index <= applied);
            if ready {
                out.reply(&read.id, "ok", map.read(&read.key));
            }
            !ready
        });
    }
}
