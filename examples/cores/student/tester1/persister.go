// Package tester stands in for the parts of the course's tester1 that a Raft uses.
package tester

import "bytes"

// Persister keeps Raft's state and the snapshot on capsize's simulated disk. It has the methods of all editions.
type Persister struct {
	state, snapshot []byte
	write           func(state, snapshot []byte)
}

// Open returns a Persister with what survived the last crash. Each save calls `write`.
func Open(state, snapshot []byte, write func(state, snapshot []byte)) *Persister {
	return &Persister{state, snapshot, write}
}

// Save replaces both parts at once. As in the course, a nil snapshot erases the one that was saved before.
func (p *Persister) Save(state, snapshot []byte) {
	p.state, p.snapshot = bytes.Clone(state), bytes.Clone(snapshot)
	p.write(p.state, p.snapshot)
}

func (p *Persister) SaveStateAndSnapshot(state, snapshot []byte) { p.Save(state, snapshot) }
func (p *Persister) SaveRaftState(state []byte)                  { p.Save(state, p.snapshot) }
func (p *Persister) ReadRaftState() []byte                       { return append([]byte{}, p.state...) }
func (p *Persister) ReadSnapshot() []byte                        { return append([]byte{}, p.snapshot...) }
func (p *Persister) RaftStateSize() int                          { return len(p.state) }
func (p *Persister) SnapshotSize() int                           { return len(p.snapshot) }
