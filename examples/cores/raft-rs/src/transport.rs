//! Messages from and to other nodes, and what the library learns about their fate.

use crate::Node;
use crate::protocol::Out;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use raft::{ProgressState, SnapshotStatus};

/// The two steps of sending a snapshot. Each can be late.
pub enum SnapshotJob {
    Send(Box<Message>),
    Report(u64, SnapshotStatus),
}

impl Node {
    pub fn receive(&mut self, m: Message, out: &mut Out) {
        if m.msg_type == MessageType::MsgSnapshot {
            // The library takes the snapshot's members at once. An older change must not be applied to those.
            self.committed.hurry();
            self.apply_due(out);
        }
        if self.must_drop(&m) {
            return;
        }
        if m.msg_type == MessageType::MsgRequestVoteResponse {
            report_vote(&m, out);
        }
        if m.msg_type == MessageType::MsgAppendResponse {
            return self.step_acknowledgement(m);
        }
        let is_snapshot = m.msg_type == MessageType::MsgSnapshot;
        let _ = self.raw.step(m); // a message that it refuses counts as lost
        self.note_election();
        if is_snapshot && let Some(snapshot) = self.raw.snap() {
            let conf = snapshot.get_metadata().get_conf_state();
            out.members(&conf.voters, &conf.learners, &conf.voters_outgoing);
        }
    }

    /// Returns whether a message would set off a known bug of the library: see README.md.
    fn must_drop(&mut self, m: &Message) -> bool {
        match m.msg_type {
            MessageType::MsgTimeoutNow => self.installs_snapshot(),
            MessageType::MsgReadIndex if self.settings["retry_reads"] == "never" => {
                !self.asked.insert(m.entries[0].data.to_vec())
            }
            MessageType::MsgAppend if self.settings["batch_append"] == "guarded" => {
                m.entries.first().is_some_and(|first| first.index != m.index + 1)
            }
            _ => false,
        }
    }

    pub fn send(&mut self, messages: Vec<Message>, out: &mut Out) {
        for m in messages {
            self.check_message_size(&m, out);
            if m.msg_type != MessageType::MsgSnapshot {
                if !self.transmit(&m, "unreachable", out) {
                    self.unreachable.push(m.to);
                }
            } else if self.rare.is_on("snapshot-late") {
                self.snapshots.push(SnapshotJob::Send(Box::new(m)), &self.rare);
            } else {
                self.send_snapshot(&m, out);
            }
        }
    }

    /// Tells the library what happened to its messages. It forbids that while a `Ready` is open.
    pub fn report_due(&mut self, out: &mut Out) {
        for to in std::mem::take(&mut self.unreachable) {
            self.raw.report_unreachable(to);
            self.check_left(to, ProgressState::Replicate, "report_unreachable");
        }
        for job in self.snapshots.take_due(&self.rare) {
            match job {
                SnapshotJob::Send(m) => self.send_snapshot(&m, out),
                SnapshotJob::Report(to, status) => {
                    self.raw.report_snapshot(to, status);
                    self.check_left(to, ProgressState::Snapshot, "report_snapshot");
                }
            }
        }
    }

    fn send_snapshot(&mut self, m: &Message, out: &mut Out) {
        let sent = self.transmit(m, "snapshot-failed", out);
        let status = if sent { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.snapshots.push(SnapshotJob::Report(m.to, status), &self.rare);
    }

    /// Returns false if it gives the rare answer `failure`. Half of those messages arrive nevertheless.
    fn transmit(&self, m: &Message, failure: &'static str, out: &mut Out) -> bool {
        let failed = self.rare.gives(failure);
        if !failed || self.rare.below(2) == 0 {
            out.send(m.to, &m.write_to_bytes().unwrap(), &format!("{:?}", m.msg_type));
            report_vote(m, out);
        }
        !failed
    }
}

fn report_vote(m: &Message, out: &mut Out) {
    match m.msg_type {
        MessageType::MsgRequestVote => out.vote(m.term, m.from, m.from),
        MessageType::MsgRequestVoteResponse if !m.reject => out.vote(m.term, m.from, m.to),
        _ => {}
    }
}
