package main

// Promises in the library's documentation that only the driver can check.

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func (n *node) checkMessageSize(m *pb.Message) {
	if m.GetType() == pb.MsgApp {
		n.checkSize(m.Entries, n.config.MaxSizePerMsg, "MaxSizePerMsg")
	}
}

// checkSize checks a limit of the Config. A single entry may exceed it.
func (n *node) checkSize(entries []*pb.Entry, limit uint64, name string) {
	if len(entries) < 2 || limit == 0 {
		return
	}
	size := 0
	for _, entry := range entries {
		size += proto.Size(entry)
	}
	if uint64(size) > limit {
		sentence := fmt.Sprintf("It handed out %d entries of %d bytes, but %s is %d.", len(entries), size, name, limit)
		n.out.Violation("size-limit", sentence, "")
	}
}

func (n *node) checkOrder(entry *pb.Entry) {
	if entry.GetIndex() != n.applied+1 {
		sentence := fmt.Sprintf("It was to apply entry %d after entry %d.", entry.GetIndex(), n.applied)
		n.out.Violation("apply-in-order", sentence, "")
	}
}

// checkHardState checks that the term and the commit index never fall, and that a vote lasts for its term.
func (n *node) checkHardState(hard *pb.HardState) {
	old, _, _ := n.InitialState()
	revoked := hard.GetTerm() == old.GetTerm() && old.GetVote() != raft.None && hard.GetVote() != old.GetVote()
	if revoked || hard.GetTerm() < old.GetTerm() || hard.GetCommit() < old.GetCommit() {
		sentence := fmt.Sprintf("It was to store %s after %s.", raft.DescribeHardState(hard), raft.DescribeHardState(old))
		n.out.Violation("hard-state", sentence, "")
	}
}

// changeLimits has what keeps two configurations apart by one change at most. A change takes effect when it is applied,
// so a node must apply each before it stands for election, and a leader before it proposes the next.
type changeLimits struct {
	electionCommit uint64    // the commit index at its last election
	proposed       *pb.Entry // its last change as the leader
}

func (n *node) noteElection() {
	if status := n.raw.BasicStatus(); status.RaftState == raft.StateCandidate || status.RaftState == raft.StatePreCandidate {
		n.electionCommit = status.GetCommit()
	}
}

func (n *node) noteProposal(entry *pb.Entry) {
	if entry.GetType() != pb.EntryNormal && n.leads() && entry.GetTerm() == n.raw.BasicStatus().GetTerm() {
		n.proposed = entry
	} else if entry.GetIndex() <= n.proposed.GetIndex() { // another leader replaces it
		n.proposed = nil
	}
}

func (n *node) checkChangeLimits(entry *pb.Entry) {
	index := entry.GetIndex()
	switch {
	case entry.GetType() == pb.EntryNormal:
	case index <= n.electionCommit:
		sentence := fmt.Sprintf("It began an election before it applied the committed change of members at %d.", index)
		n.out.Violation("one-change-at-a-time", sentence, "")
	case index < n.proposed.GetIndex():
		sentence := fmt.Sprintf("It appended a change of members at %d before it applied that at %d.", n.proposed.GetIndex(), index)
		n.out.Violation("one-change-at-a-time", sentence, "")
	}
}

// checkRefusals makes calls that must fail and change nothing.
func (n *node) checkRefusals() {
	accepted := func(call string, err error) {
		if err == nil {
			n.out.Violation("wrong-call", "It accepted "+call+".", "")
		}
	}
	accepted("a local message from the network", n.raw.Step(&pb.Message{Type: pb.MsgHup.Enum(), From: new(uint64(unknownNode))}))
	accepted("a response from a stranger", n.raw.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: new(uint64(unknownNode))}))
	accepted("Bootstrap without peers", n.raw.Bootstrap(nil))
	if must(n.LastIndex()) > 0 {
		accepted("Bootstrap on a log with entries", n.raw.Bootstrap([]raft.Peer{{ID: n.name}}))
	}
}

// checkRefusal checks that the library had a reason to refuse a proposal.
func (n *node) checkRefusal() {
	status := n.raw.BasicStatus()
	idle := !n.raw.HasReady() && !n.appender.busy() && status.Applied == must(n.LastIndex())
	if status.RaftState == raft.StateLeader && status.LeadTransferee == raft.None && n.votes() && idle {
		n.out.Violation("needless-refusal", "It leads and has applied its whole log, but refused a proposal.", "")
	}
}
