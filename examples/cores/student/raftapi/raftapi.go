// Package raftapi stands in for the course's package of this name. check.py takes yours if it lies beside your Raft.
package raftapi

// Raft is what Make returns. Some editions also have Kill; capsize needs none, as a crash ends all goroutines.
type Raft interface {
	GetState() (term int, leads bool)
	Start(command any) (index, term int, leads bool)
	Snapshot(index int, snapshot []byte)
	PersistBytes() int
}

// ApplyMsg carries a committed command or a snapshot to the service.
type ApplyMsg struct {
	CommandValid bool
	Command      any
	CommandIndex int

	SnapshotValid bool
	Snapshot      []byte
	SnapshotTerm  int
	SnapshotIndex int
}
