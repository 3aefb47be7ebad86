//! Rare calls that an application may make at any time. The library may refuse each.

use crate::Node;
use crate::members::{INVALID, changes_of};
use raft::eraftpb::ConfChangeType::{AddLearnerNode, RemoveNode};
use raft::eraftpb::ConfChangeV2;

const CALL_EVERY_TICKS: u64 = 5;
pub const UNKNOWN_NODE: u64 = 99;

impl Node {
    pub fn call_rarely(&mut self) {
        let rare = self.rare.clone();
        if rare.probabilities.borrow().is_empty() || rare.below(CALL_EVERY_TICKS) != 0 {
            return;
        }
        let mut nodes = self.peers();
        nodes.push(UNKNOWN_NODE);
        if self.raw.raft.promotable() && !self.installs_snapshot() && rare.gives("campaign") {
            let _ = self.raw.campaign();
            self.raw.ping();
        }
        // The node takes no entries until it gets a snapshot of its whole log, so that must be committed.
        let log = &self.raw.raft.raft_log;
        if log.committed == log.last_index() && rare.gives("request-snapshot") {
            let _ = self.raw.request_snapshot();
        }
        if rare.gives("odd-transfer") {
            self.raw.transfer_leader(nodes[rare.below(nodes.len() as u64) as usize]);
        }
        if rare.gives("odd-change") {
            self.propose_odd_change();
        }
        if rare.gives("retune") {
            for &id in &nodes {
                self.raw.raft.adjust_max_inflight_msgs(id, rare.below(8) as usize);
            }
            self.raw.raft.maybe_free_inflight_buffers();
            self.raw.raft.set_max_committed_size_per_ready(rare.below(200));
            self.raw.skip_bcast_commit(rare.below(2) == 0);
            self.raw.set_priority(rare.below(3) as i64 - 1);
        }
        if rare.gives("wrong-call") {
            self.check_refusals();
        }
        if rare.gives("inspect") {
            self.inspect();
        }
        // The groups change again once they have all committed entries.
        if self.raw.raft.group_commit() && self.raw.raft.check_group_commit_consistent() == Some(true) {
            self.raw.raft.clear_commit_group();
        }
        if rare.gives("group-commit") {
            let groups: Vec<_> = nodes.iter().map(|&id| (id, rare.below(3))).filter(|&(_, group)| group > 0).collect();
            self.raw.raft.enable_group_commit(true);
            self.raw.raft.assign_commit_groups(&groups);
        }
    }

    fn propose_odd_change(&mut self) {
        let conf = &self.raw.store().conf;
        // Only the leader names members: a follower may know an old configuration.
        let (context, changes) = match self.rare.below(if self.leads() { 5 } else { 3 }) {
            0 => ("", vec![]),                                     // leaves a joint configuration, if there is one
            1 => ("", changes_of(RemoveNode, [raft::INVALID_ID])), // cancelled
            2 => ("", changes_of(RemoveNode, [UNKNOWN_NODE])),
            3 => ("", changes_of(AddLearnerNode, conf.learners.clone())),
            _ => (INVALID, changes_of(RemoveNode, conf.voters.clone())),
        };
        let change = ConfChangeV2 { changes: changes.into(), ..Default::default() };
        let _ = self.raw.propose_conf_change(context.into(), change);
    }

    /// Undoes the calls with a lasting effect, once they are switched off.
    pub fn undo_calls(&mut self) {
        if !self.rare.is_on("retune") {
            for id in self.peers() {
                self.raw.raft.adjust_max_inflight_msgs(id, self.config.max_inflight_msgs);
            }
            self.raw.raft.set_max_committed_size_per_ready(self.config.max_committed_size_per_ready);
            self.raw.skip_bcast_commit(self.config.skip_bcast_commit);
            self.raw.set_priority(self.config.priority);
        }
        if !self.rare.is_on("group-commit") && self.raw.raft.group_commit() {
            self.raw.raft.enable_group_commit(false);
        }
    }

    fn peers(&self) -> Vec<u64> {
        self.raw.raft.prs().iter().map(|(&id, _)| id).collect()
    }
}
