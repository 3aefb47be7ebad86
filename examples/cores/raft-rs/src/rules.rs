//! Promises in the library's documentation that only the driver can check.

use crate::Node;
use crate::calls::UNKNOWN_NODE;
use crate::members::changes_of;
use crate::protocol::Out;
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeTransition, ConfChangeType, ConfChangeV2, Entry, EntryType, Message, MessageType};
use raft::{LightReady, Ready, StateRole};

/// Keeps two configurations apart by one change at most. A change takes effect when it is applied, so a node must apply
/// each before it stands for election, and a leader before it proposes the next.
#[derive(Default)]
pub struct ChangeLimits {
    election_commit: u64, // the commit index at its last election
    proposed: u64,        // the index of its last change as the leader
}

impl Node {
    pub fn report(&mut self, rule: &'static str, sentence: String) {
        self.broken.push((rule, sentence));
    }

    pub fn check_ready(&mut self, ready: &Ready) {
        let old = &self.raw.store().hard;
        let mut needs_sync = !ready.entries().is_empty() || !ready.snapshot().is_empty();
        if let Some(new) = ready.hs() {
            needs_sync |= (new.term, new.vote) != (old.term, old.vote);
            let revoked = new.term == old.term && old.vote != raft::INVALID_ID && new.vote != old.vote;
            if revoked || new.term < old.term || new.commit < old.commit {
                self.report("hard-state", format!("It was to store {new:?} after {old:?}."));
            }
        }
        if needs_sync && !ready.must_sync() {
            self.report("ready", "It has entries, a snapshot, a term or a vote to store, but needs no sync.".into());
        }
        if !self.leads() && !ready.messages().is_empty() || self.leads() && !ready.persisted_messages().is_empty() {
            self.report("ready", "The messages of a leader, and only those, may leave before the write.".into());
        }
        if self.raw.raft.ready_read_count() > 0 && !ready.read_states().is_empty() {
            self.report("ready", "It kept answers to reads that it has handed out.".into());
        }
        self.check_committed(ready.committed_entries());
        ready.entries().iter().for_each(|entry| self.note_proposal(entry));
    }

    pub fn check_light_ready(&mut self, light: &LightReady) {
        if light.commit_index().is_some_and(|index| index != self.raw.raft.raft_log.committed) {
            self.report("ready", "It handed out another commit index than it has.".into());
        }
        self.check_committed(light.committed_entries());
    }

    /// The rare answer "retune" changes the limit.
    fn check_committed(&mut self, entries: &[Entry]) {
        let log = &self.raw.raft.raft_log;
        if let Some(last) = entries.last().filter(|last| last.index > log.committed.min(log.persisted)) {
            self.report("ready", format!("It was to apply entry {}, which is not committed and durable.", last.index));
        }
        let limit = self.config.max_committed_size_per_ready;
        if entries.len() > 1 && !self.rare.is_on("retune") && bytes_of(entries) > limit {
            self.report(
                "size-limit",
                format!("It was to apply {} bytes, but the limit is {limit}.", bytes_of(entries)),
            );
        }
    }

    /// Checks that `has_ready` overlooks nothing.
    pub fn check_nothing_ready(&mut self) {
        let (raft, stored) = (&self.raw.raft, &self.raw.store().hard);
        let unstable = raft.raft_log.unstable();
        let waits = !raft.msgs.is_empty()
            || raft.ready_read_count() > 0
            || !unstable.entries.is_empty()
            || unstable.snapshot.is_some()
            || (raft.term, raft.vote) != (stored.term, stored.vote)
            || raft.raft_log.has_next_entries() && self.committed.jobs.is_empty() && !self.installs_snapshot();
        if waits && !self.raw.has_ready() {
            self.report("ready", "It has something to send, store or apply, but no Ready.".into());
        }
    }

    pub fn note_election(&mut self) {
        if matches!(self.raw.raft.state, StateRole::Candidate | StateRole::PreCandidate) {
            self.change_limits.election_commit = self.raw.raft.raft_log.committed;
        }
    }

    fn note_proposal(&mut self, entry: &Entry) {
        if entry.entry_type != EntryType::EntryNormal && self.leads() && entry.term == self.raw.raft.term {
            self.change_limits.proposed = entry.index;
        } else if entry.index <= self.change_limits.proposed {
            self.change_limits.proposed = 0; // another leader replaces it
        }
    }

    pub fn check_change_limits(&mut self, entry: &Entry) {
        let (ChangeLimits { election_commit, proposed }, index) = (&self.change_limits, entry.index);
        let sentence = if entry.entry_type == EntryType::EntryNormal {
            return;
        } else if index <= *election_commit {
            format!("It began an election before it applied the committed change of members at {index}.")
        } else if index < *proposed {
            format!("It appended a change of members at {proposed} before it applied that at {index}.")
        } else {
            return;
        };
        self.report("one-change-at-a-time", sentence);
    }

    /// Makes calls that must fail and change nothing.
    pub fn check_refusals(&mut self) {
        for msg_type in [MessageType::MsgHup, MessageType::MsgAppendResponse] {
            if self.raw.step(Message { msg_type, from: UNKNOWN_NODE, ..Default::default() }).is_ok() {
                self.report("wrong-call", format!("It accepted {msg_type:?} from a stranger."));
            }
        }
        let conf = self.raw.raft.prs().conf().to_conf_state();
        let adding = |transition| {
            let changes = changes_of(ConfChangeType::AddNode, [UNKNOWN_NODE]).into();
            ConfChangeV2 { transition, changes, ..Default::default() }
        };
        let invalid = if !conf.voters_outgoing.is_empty() {
            vec![adding(ConfChangeTransition::Auto), adding(ConfChangeTransition::Explicit)]
        } else if conf.voters.is_empty() {
            vec![ConfChangeV2::default(), adding(ConfChangeTransition::Explicit)]
        } else {
            vec![ConfChangeV2::default()]
        };
        for change in invalid {
            if self.raw.apply_conf_change(&change).is_ok() {
                self.report("wrong-call", format!("It applied {change:?} to {conf:?}."));
            }
        }
    }

    /// A single entry may exceed the limit, and so may a batch.
    pub fn check_message_size(&self, m: &Message, out: &mut Out) {
        if m.msg_type != MessageType::MsgAppend || m.entries.len() < 2 || self.config.batch_append {
            return;
        }
        let size = bytes_of(&m.entries);
        let (count, limit) = (m.entries.len(), self.config.max_size_per_msg);
        if size > limit {
            let sentence = format!("It sent {count} entries of {size} bytes, but max_size_per_msg is {limit}.");
            out.violation("size-limit", &sentence, "", &[]);
        }
    }

    pub fn check_order(&self, entry: &Entry, out: &mut Out) {
        let applied = self.raw.store().applied;
        if entry.index != applied + 1 {
            let sentence = format!("It was to apply entry {} after entry {applied}.", entry.index);
            out.violation("apply-in-order", &sentence, "", &[]);
        }
    }

    /// Checks that the library had a reason to refuse a proposal.
    pub fn check_refusal(&self, out: &mut Out) {
        let raft = &self.raw.raft;
        let idle = raft.raft_log.applied() == raft.raft_log.last_index();
        if self.leads() && raft.promotable() && raft.lead_transferee.is_none() && idle {
            out.violation(
                "needless-refusal",
                "It leads and has applied its whole log, but refused a proposal.",
                "",
                &[],
            );
        }
    }
}

fn bytes_of(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| u64::from(entry.compute_size())).sum()
}
