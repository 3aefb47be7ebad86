//go:build async

package main

// 3.6: writes that do not block, and timeouts from crypto/rand.

import (
	"crypto/rand"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

var (
	requests = []string{"read", "write", "cas", "incr", "members", "transfer"}
	more     = map[string][]any{"async_writes": {false, true}, "leader_leaves": {false}}
)

func (n *node) seed() { rand.Reader = n.random }

func (n *node) start(config *raft.Config) *raft.RawNode {
	config.AsyncStorageWrites = n.settings["async_writes"] == true
	config.StepDownOnRemoval = true // otherwise a removed leader goes on leading, and refuses every proposal
	return must(raft.NewRawNode(config))
}

// local carries out a message to this node's own disk or map.
func (n *node) local(m pb.Message) bool {
	switch m.To {
	case raft.LocalAppendThread:
		snapshot := pb.Snapshot{}
		if m.Snapshot != nil {
			snapshot = *m.Snapshot
		}
		n.write(n.save(m.Entries, pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}, snapshot), m.Responses)
	case raft.LocalApplyThread:
		n.apply(m.Entries)
		n.deliver(m.Responses)
	default:
		return false
	}
	return true
}
