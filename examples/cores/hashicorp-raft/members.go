package main

// Changes of members, one server at a time.

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const trial = 100 * time.Millisecond // how long a server is a learner before it gets a vote, or before it is removed

// changeMembers makes these nodes the voters, and returns the outcome. The leader removes itself last.
func (s *server) changeMembers(nodes []uint64) string {
	if s.changing || s.raft.State() != raft.Leader {
		return "fail"
	}
	s.changing = true
	defer func() { s.changing = false }()
	if s.raft.Barrier(wait).Error() != nil { // then the latest configuration is committed
		return "fail"
	}
	var add, remove []raft.ServerID
	for _, node := range nodes {
		add = append(add, id(node))
	}
	for _, server := range s.raft.GetConfiguration().Configuration().Servers {
		switch place := slices.Index(add, server.ID); {
		case place < 0 && server.Address == s.name:
			remove = append(remove, server.ID)
		case place < 0:
			remove = slices.Insert(remove, 0, server.ID)
		case server.Suffrage == raft.Voter:
			add = slices.Delete(add, place, place+1)
		}
	}
	learners := s.settings["learners"] == true
	for _, server := range add {
		if learners && !done(s.raft.AddNonvoter(server, raft.ServerAddress(server), 0, wait), trial) ||
			!done(s.raft.AddVoter(server, raft.ServerAddress(server), 0, wait), 0) {
			return "info"
		}
	}
	for _, server := range remove {
		if learners && raft.ServerAddress(server) != s.name && !done(s.raft.DemoteVoter(server, 0, wait), trial) ||
			!done(s.raft.RemoveServer(server, 0, wait), 0) {
			return "info"
		}
	}
	return "ok"
}

// done waits for a change, and then for a while.
func done(change raft.Future, pause time.Duration) bool {
	if change.Error() != nil {
		return false
	}
	time.Sleep(pause)
	return true
}
