//go:build !async

package main

// Before 3.6: every write blocks, and all nodes of a process draw their timeouts from one hidden generator.

import (
	mathrand "math/rand"
	"sync"
	_ "unsafe"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

var (
	requests = []string{"read", "write", "cas", "incr", "transfer"}
	more     = map[string][]any{}
)

type lockedRand struct {
	mu   sync.Mutex
	rand *mathrand.Rand
}

//go:linkname globalRand go.etcd.io/raft/v3.globalRand
var globalRand *lockedRand

func (n *node) seed() { globalRand.rand = n.random }

func (n *node) start(config *raft.Config) *raft.RawNode { return newRawNode(config) }

func (n *node) local(pb.Message) bool { return false }
