package main

// Flow control: what the documentation of tracker.Progress promises about a leader's view of each follower.

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// progress returns this node's view of another one, and false unless it leads and knows that one.
func (n *node) progress(of uint64) (progress tracker.Progress, known bool) {
	if n.leads() {
		n.raw.WithProgress(func(id uint64, _ raft.ProgressType, each tracker.Progress) {
			if id == of {
				progress, known = each, true
			}
		})
	}
	return progress, known
}

// stepAcknowledgement steps a MsgAppResp, and checks what the leader makes of it.
func (n *node) stepAcknowledgement(m *pb.Message) {
	before, _ := n.progress(m.GetFrom())
	_ = n.raw.Step(m)
	after, known := n.progress(m.GetFrom())
	if !known || m.GetTerm() != n.raw.BasicStatus().GetTerm() {
		return
	}
	match := before.Match
	if !m.GetReject() {
		match = max(match, m.GetIndex())
	}
	switch {
	case after.Match != match:
		n.reportProgress(m.GetFrom(), after, fmt.Sprintf("it has acknowledged entry %d", match))
	case after.Next <= after.Match:
		n.reportProgress(m.GetFrom(), after, "Next must be above Match")
	case match > before.Match && after.State != tracker.StateReplicate && match+1 >= must(n.FirstIndex()):
		n.reportProgress(m.GetFrom(), after, "the log continues where its acknowledgement ends")
	}
}

// checkLeft checks that a report of the transport has ended a state.
func (n *node) checkLeft(follower uint64, state tracker.StateType, report string) {
	if after, known := n.progress(follower); known && after.State == state {
		n.reportProgress(follower, after, "it got "+report)
	}
}

func (n *node) reportProgress(follower uint64, progress tracker.Progress, although string) {
	sentence := fmt.Sprintf("It has n%d in %s with Match %d and Next %d, although %s.",
		follower, progress.State, progress.Match, progress.Next, although)
	n.out.Violation("flow-control", sentence, "")
}
