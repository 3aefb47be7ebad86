package main

// Changes of the members, by joint consensus.

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// change proposes new members. Only the leader does: a follower may know an old configuration.
func (n *node) change(id string, members []uint64) error {
	if n.raw.BasicStatus().RaftState != raft.StateLeader {
		return raft.ErrProposalDropped
	}
	n.wanted[id] = members
	if !slices.Contains(members, n.name) && n.settings["leader_leaves"] != true { // it hands over first: see README.md
		for _, member := range members {
			if slices.Contains(n.conf.Voters, member) {
				n.raw.TransferLeader(member)
				return raft.ErrProposalDropped
			}
		}
		members = append(slices.Clone(members), n.name) // its successor has to join before
	}
	// With learners, new members begin as such, and the next change makes them voters.
	unknown := func(member uint64) bool {
		return !slices.Contains(n.conf.Voters, member) && !slices.Contains(n.conf.Learners, member)
	}
	join, leave, leaving := pb.ConfChangeAddNode, pb.ConfChangeRemoveNode, n.conf.Voters
	if n.settings["learners"] == true {
		leave = pb.ConfChangeAddLearnerNode
		if slices.ContainsFunc(members, unknown) {
			join, leaving = leave, nil
		}
	}
	var changes []*pb.ConfChangeSingle
	for _, member := range members {
		if !slices.Contains(n.conf.Voters, member) {
			changes = append(changes, &pb.ConfChangeSingle{Type: join.Enum(), NodeId: new(member)})
		}
	}
	for _, member := range leaving {
		if !slices.Contains(members, member) {
			changes = append(changes, &pb.ConfChangeSingle{Type: leave.Enum(), NodeId: new(member)})
		}
	}
	if len(changes) == 0 { // an empty change would mean to leave a joint configuration
		changes = append(changes, &pb.ConfChangeSingle{Type: pb.ConfChangeUpdateNode.Enum(), NodeId: new(n.name)})
	}
	return n.raw.ProposeConfChange(&pb.ConfChangeV2{Changes: changes, Context: []byte(id)})
}

// changed answers changes of the members once the cluster has left its old configuration.
func (n *node) changed(id string) {
	if n.open[id] {
		n.changing = append(n.changing, id)
	}
	if len(n.conf.VotersOutgoing) == 0 {
		for _, id := range n.changing {
			if slices.Equal(slices.Sorted(slices.Values(n.conf.Voters)), n.wanted[id]) {
				n.finished(id, "null")
			} else { // it was a first step; the next request takes the second one
				n.out.Reply(id, "info", "null")
			}
		}
		n.changing = nil
	}
}
