package main

// Everything in this file runs on the Raft goroutine.

import (
	"context"
	"crypto/rand"
	"maps"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// proposalQuota is how many proposals may be under way with bugSecond5.
const proposalQuota = 32

// pending is a request that waits for Raft.
type pending struct {
	ctx   context.Context
	cmd   Command
	done  chan<- Result // has room for the one answer
	index uint64        // a write's place in the log, a read's read index; 0 until known
	ticks int
	asked time.Time // when a leader first asked for the read index; only with bugThird4
}

// transfer is a handover of leadership; no write is taken while it lasts.
type transfer struct {
	term       uint64
	handedOver bool // the target has caught up and was told to campaign
}

// start begins a request, which is answered on p.done.
func (n *Node) start(p *pending) {
	status := n.raft.BasicStatus()
	switch {
	case p.cmd.Op == "snapshot":
		n.snapWaiters = append(n.snapWaiters, p.done)
	case p.cmd.Op == "read" && n.cfg.Bugs.has(bugThird4) && status.RaftState == raft.StateLeader:
		n.readWithLease(p)
	case p.cmd.Op == "read":
		id := rand.Text()
		joins := n.cfg.Bugs.has(bugSecond2) && len(n.readsWithoutIndex()) > 0
		n.reads[id] = p
		if !joins {
			n.askReadIndex(id, p)
		}
	case status.RaftState != raft.StateLeader:
		p.done <- Result{Code: codeNotLeader}
	case n.transfer != nil:
		p.done <- rejected("leadership is being transferred")
	case p.cmd.Op == "transfer":
		p.done <- n.startTransfer(p.cmd.Node, status.GetTerm())
	default:
		n.propose(p)
	}
}

func (n *Node) propose(p *pending) {
	if n.cfg.Bugs.has(bugSecond5) && n.quotaUsed >= proposalQuota {
		p.done <- rejected("too many proposals are under way")
		return
	}
	changesMembers := p.cmd.Op == "add" || p.cmd.Op == "remove"
	if len(n.third.changes) > 0 && !changesMembers {
		p.done <- rejected("the members are being changed")
		return
	}
	p.cmd.ID = rand.Text()
	if n.cfg.Bugs.has(bugThird2) {
		p.cmd.ID = n.nextProposalID()
	}
	var err error
	switch data := toJSON(p.cmd); p.cmd.Op {
	case "add":
		err = n.raft.ProposeConfChange(&pb.ConfChange{Type: pb.ConfChangeAddNode.Enum(), NodeId: &p.cmd.Node, Context: data})
	case "remove":
		err = n.raft.ProposeConfChange(&pb.ConfChange{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &p.cmd.Node, Context: data})
	default:
		err = n.raft.Propose(data)
	}
	if err != nil {
		p.done <- rejected(err.Error())
		return
	}
	n.writes[p.cmd.ID] = p
	n.quotaUsed++
	if n.cfg.Bugs.has(bugThird5) && changesMembers {
		n.third.changes[p.cmd.ID] = true
	}
}

func (n *Node) finishWrite(id string, r Result) {
	if p := n.writes[id]; p != nil {
		p.done <- r
		delete(n.writes, id)
	}
}

// trackWrites notes where pending writes stand among newly appended entries.
func (n *Node) trackWrites(entries []*pb.Entry) {
	if len(entries) == 0 || len(n.writes) == 0 {
		return
	}
	if !n.cfg.Bugs.has(bugSecond1) {
		n.displaceWrites(entries[0].GetIndex())
	}
	for _, e := range entries {
		if c, _, _ := decodeEntry(e); n.writes[c.ID] != nil {
			n.writes[c.ID].index = e.GetIndex()
		}
	}
}

// displaceWrites answers the writes whose entries, from an index on, have left
// this node's log. Other nodes may hold them still, and commit them.
func (n *Node) displaceWrites(from uint64) {
	r := unknown("leadership was lost")
	if n.cfg.Bugs.has(bugDisplacedWriteRejected) {
		r = Result{Code: codeNotLeader}
	}
	for id, p := range n.writes {
		if p.index >= from {
			n.finishWrite(id, r)
		}
	}
}

func (n *Node) askReadIndex(id string, p *pending) {
	s := n.raft.BasicStatus()
	switch {
	case n.cfg.Bugs.has(bugLeaderLocalRead) && s.RaftState == raft.StateLeader && n.appliedTerm == s.GetTerm(),
		n.cfg.Bugs.has(bugFollowerLocalRead) && s.RaftState == raft.StateFollower && s.Lead != raft.None:
		p.index = s.GetCommit()
	default:
		n.raft.ReadIndex([]byte(id))
	}
}

func (n *Node) readsWithoutIndex() (reads []*pending) {
	for _, p := range n.reads {
		if p.index == 0 {
			reads = append(reads, p)
		}
	}
	return reads
}

func (n *Node) answerReads() {
	for id, p := range n.reads {
		if p.index != 0 && p.index <= n.applied {
			p.done <- n.store.apply(p.cmd)
			delete(n.reads, id)
		}
	}
}

// tickRequests forgets requests that nobody waits for, and asks again for read
// indexes: Raft drops such requests silently, for one when it knows no leader.
func (n *Node) tickRequests() {
	abandoned := func(_ string, p *pending) bool { return p.ctx.Err() != nil }
	maps.DeleteFunc(n.writes, abandoned)
	maps.DeleteFunc(n.reads, abandoned)
	for id, p := range n.reads {
		if p.ticks++; p.index == 0 && p.ticks%4 == 0 {
			n.askReadIndex(id, p)
		}
	}
}

// startTransfer answers once the handover has begun; the status tells its end.
func (n *Node) startTransfer(to, term uint64) Result {
	if n.store.Members[to] == "" {
		return rejected("the target is not a member")
	}
	if to != n.cfg.ID {
		n.transfer = &transfer{term: term}
		n.raft.TransferLeader(to)
	}
	return Result{Code: codeOK}
}

func (n *Node) checkTransfer() {
	if n.transfer == nil {
		return
	}
	s := n.raft.BasicStatus()
	if s.RaftState == raft.StateLeader && s.GetTerm() == n.transfer.term {
		if s.LeadTransferee == raft.None { // Raft gave up
			n.transfer = nil
		}
	} else if n.transfer.handedOver || !n.cfg.Bugs.has(bugTransferFlagStuck) {
		n.transfer = nil
	}
}
