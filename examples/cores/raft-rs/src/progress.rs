//! Flow control: what the documentation of `Progress` promises about a leader's view of each follower.

use crate::Node;
use raft::eraftpb::Message;
use raft::{Progress, ProgressState};

impl Node {
    fn progress(&self, of: u64) -> Option<&Progress> {
        self.raw.raft.prs().get(of).filter(|_| self.leads())
    }

    /// Steps a `MsgAppendResponse`, and checks what the leader makes of it.
    pub fn step_acknowledgement(&mut self, m: Message) {
        let (from, term, index) = (m.from, m.term, if m.reject { 0 } else { m.index });
        let before = self.progress(from).map(|progress| (progress.matched, progress.pending_snapshot));
        let _ = self.raw.step(m);
        let (Some((matched, pending)), Some(after)) = (before, self.progress(from)) else { return };
        if term != self.raw.raft.term {
            return;
        }
        let asks = after.pending_request_snapshot != raft::INVALID_INDEX; // then the same snapshot may follow
        if after.matched != matched.max(index) {
            self.report_progress(from, &format!("it has acknowledged entry {}", matched.max(index)));
        } else if index > matched && (1..=index).contains(&pending) && after.pending_snapshot == pending && !asks {
            self.report_progress(from, "it has acknowledged its snapshot");
        }
    }

    /// Checks that a report of the transport has ended a state.
    pub fn check_left(&mut self, follower: u64, state: ProgressState, report: &str) {
        if self.progress(follower).is_some_and(|progress| progress.state == state) {
            self.report_progress(follower, &format!("it got {report}"));
        }
    }

    fn report_progress(&mut self, follower: u64, although: &str) {
        let Progress { state, matched, next_idx, .. } = self.progress(follower).unwrap();
        let view = format!("n{follower} in {state:?} with matched {matched} and next_idx {next_idx}");
        self.report("flow-control", format!("It has {view}, although {although}."));
    }
}
