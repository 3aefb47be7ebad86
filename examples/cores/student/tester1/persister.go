// Package tester stands in for the parts of the course's tester1 that a Raft uses.
package tester

import (
	"bytes"
	"sync"
)

// Persister keeps Raft's state and the snapshot on capsize's simulated disk. It has the methods of all editions,
// and the course's fields: until 2024 it was a part of the package raft, and build.py copies it there.
type Persister struct {
	mu                  sync.Mutex
	raftstate, snapshot []byte
	write               func(state, snapshot []byte)
}

// Open fills it with what survived the last crash. Each save calls `write`.
func (p *Persister) Open(state, snapshot []byte, write func(state, snapshot []byte)) {
	p.raftstate, p.snapshot, p.write = state, snapshot, write
}

// Save replaces both parts at once. As in the course, a nil snapshot erases the one that was saved before.
func (p *Persister) Save(state, snapshot []byte) {
	p.raftstate, p.snapshot = bytes.Clone(state), bytes.Clone(snapshot)
	p.write(p.raftstate, p.snapshot)
}

func (p *Persister) SaveStateAndSnapshot(state, snapshot []byte) { p.Save(state, snapshot) }
func (p *Persister) SaveRaftState(state []byte)                  { p.Save(state, p.snapshot) }
func (p *Persister) ReadRaftState() []byte                       { return append([]byte{}, p.raftstate...) }
func (p *Persister) ReadSnapshot() []byte                        { return append([]byte{}, p.snapshot...) }
func (p *Persister) RaftStateSize() int                          { return len(p.raftstate) }
func (p *Persister) SnapshotSize() int                           { return len(p.snapshot) }
