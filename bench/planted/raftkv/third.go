package main

// The functions of Node in this file run only with a bug of the third set switched on.

import (
	"crypto/rand"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// leaseTime is well below the shortest election timeout at the default --tick.
const leaseTime = 300 * time.Millisecond

// thirdState stays empty unless one of these bugs is on.
type thirdState struct {
	proposals uint64          // bugThird2: how many this process has made
	seen      map[string]bool // bugThird2: ids of applied proposals

	leaseTerm uint64 // bugThird4
	leaseEnd  time.Time

	changes map[string]bool // bugThird5: ids of proposed changes of members
}

func newThirdState() thirdState {
	return thirdState{seen: map[string]bool{}, changes: map[string]bool{}}
}

func (n *Node) nextProposalID() string {
	n.third.proposals++
	return fmt.Sprintf("%d-%d", n.cfg.ID, n.third.proposals)
}

// applyOnce skips a command whose id this process has applied before.
func (n *Node) applyOnce(c Command) Result {
	if n.third.seen[c.ID] {
		return Result{Code: codeOK}
	}
	n.third.seen[c.ID] = true
	return n.store.apply(c)
}

func (n *Node) term() uint64 {
	s := n.raft.BasicStatus()
	return s.GetTerm()
}

func (n *Node) isOldPreVote(m *pb.Message) bool {
	return m.GetType() == pb.MsgPreVote && m.GetTerm() < n.term()
}

// stampOwnTerm puts this node's term on its answer to a pre-vote of a node in a later term.
func (n *Node) stampOwnTerm(m *pb.Message) {
	if term := n.term(); m.GetType() == pb.MsgPreVoteResp && m.GetTerm() > term+1 {
		m.Term = &term
	}
}

// readWithLease starts a read on a leader, which asks a quorum only if its lease has ended.
func (n *Node) readWithLease(p *pending) {
	id, s := rand.Text(), n.raft.BasicStatus()
	n.reads[id] = p
	if n.third.leaseTerm == s.GetTerm() && time.Now().Before(n.third.leaseEnd) {
		p.index = s.GetCommit()
		return
	}
	p.asked = time.Now()
	n.askReadIndex(id, p)
}

// renewLease counts from before the heartbeats that confirmed p's read index.
func (n *Node) renewLease(p *pending) {
	if s := n.raft.BasicStatus(); s.RaftState == raft.StateLeader && !p.asked.IsZero() {
		n.third.leaseTerm, n.third.leaseEnd = s.GetTerm(), p.asked.Add(leaseTime)
	}
}
