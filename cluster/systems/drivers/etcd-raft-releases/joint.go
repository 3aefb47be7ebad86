//go:build joint

package main

// Since 3.4: joint consensus.

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func newRawNode(config *raft.Config) *raft.RawNode { return must(raft.NewRawNode(config)) }

func members(voters []uint64) pb.ConfState { return pb.ConfState{Voters: voters} }

// change proposes new members. Only the leader does: a follower may know an old configuration.
func (n *node) change(id string, members []uint64) error {
	if n.raw.BasicStatus().RaftState != raft.StateLeader {
		return raft.ErrProposalDropped
	}
	if !slices.Contains(members, n.name) && n.settings["leader_leaves"] != true { // it hands over first: see README.md
		for _, member := range members {
			if slices.Contains(n.conf.Voters, member) {
				n.raw.TransferLeader(member)
				return raft.ErrProposalDropped
			}
		}
		members = append(slices.Clone(members), n.name) // its successor has to join before
		id = ""                                         // no answer: this is only the first step
	}
	var changes []pb.ConfChangeSingle
	for _, member := range members {
		if !slices.Contains(n.conf.Voters, member) {
			changes = append(changes, pb.ConfChangeSingle{Type: pb.ConfChangeAddNode, NodeID: member})
		}
	}
	for _, member := range n.conf.Voters {
		if !slices.Contains(members, member) {
			changes = append(changes, pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode, NodeID: member})
		}
	}
	if len(changes) == 0 { // an empty change would mean to leave a joint configuration
		changes = append(changes, pb.ConfChangeSingle{Type: pb.ConfChangeUpdateNode, NodeID: n.name})
	}
	return n.raw.ProposeConfChange(pb.ConfChangeV2{Changes: changes, Context: []byte(id)})
}

// reconfigure applies an entry that changes the members.
func (n *node) reconfigure(entry pb.Entry) bool {
	if entry.Type != pb.EntryConfChangeV2 {
		return false
	}
	change := pb.ConfChangeV2{}
	check(change.Unmarshal(entry.Data))
	n.conf = *n.raw.ApplyConfChange(change)
	if id := string(change.Context); n.open[id] {
		n.changing = append(n.changing, id)
	}
	if len(n.conf.VotersOutgoing) == 0 { // the old members have no more say
		for _, id := range n.changing {
			n.finished(id, "null")
		}
		n.changing = nil
	}
	return true
}
