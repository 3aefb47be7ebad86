package main

// The code in this file has an effect only with a bug of the fourth set switched on.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"

	"github.com/hashicorp/raft"
)

const restoreFile = "restore"

// withFourthSet wraps the state machine for the bugs that are on.
func (n *node) withFourthSet(machine raft.FSM) raft.FSM {
	if n.bugs.has(bugFourth2) {
		machine = stagingFSM{wrappedFSM{machine}, n.disk}
	}
	if n.bugs.has(bugFourth4) || n.bugs.has(bugFourth5) {
		machine = persistingFSM{wrappedFSM{machine}, n.bugs}
	}
	if n.bugs.has(bugFourth1) {
		machine = batchingFSM{wrappedFSM{machine}, n.fsm}
	}
	return machine
}

// wrappedFSM passes configurations on, so that bugSecond5 can be on as well.
type wrappedFSM struct{ raft.FSM }

func (f wrappedFSM) StoreConfiguration(index uint64, c raft.Configuration) {
	if store, ok := f.FSM.(raft.ConfigurationStore); ok {
		store.StoreConfiguration(index, c)
	}
}

// batchingFSM decides all that a batch changes, and then makes the changes. Only bugFourth1 uses it.
type batchingFSM struct {
	wrappedFSM
	data *fsm
}

// ApplyBatch implements raft.BatchingFSM.
func (f batchingFSM) ApplyBatch(entries []*raft.Log) []any {
	decided := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		decided[i] = f.decide(entry)
	}
	replies := make([]any, len(entries))
	for i, entry := range entries {
		switch {
		case entry.Type == raft.LogConfiguration:
			f.StoreConfiguration(entry.Index, raft.DecodeConfiguration(entry.Data))
		case decided[i] != nil:
			replies[i] = f.Apply(decided[i])
		default:
			f.data.mu.Lock()
			f.data.state.Index = entry.Index
			f.data.mu.Unlock()
			replies[i] = reply{Status: http.StatusConflict, Error: "the key has another value"}
		}
	}
	return replies
}

// decide turns a cas into a write, or into nil if the key has another value.
func (f batchingFSM) decide(entry *raft.Log) *raft.Log {
	var c command
	if entry.Type != raft.LogCommand || json.Unmarshal(entry.Data, &c) != nil || c.Op != "cas" {
		return entry
	}
	if old := f.data.get(c.Key); (old == nil) != (c.Expect == nil) || old != nil && *old != *c.Expect {
		return nil
	}
	c.Op = "write"
	write := *entry
	write.Data, _ = json.Marshal(c) // cannot fail on strings
	return &write
}

// stagingFSM unpacks a snapshot to a file of its own before it takes it over. Only bugFourth2 uses it.
type stagingFSM struct {
	wrappedFSM
	disk disk
}

func (f stagingFSM) Restore(source io.ReadCloser) error {
	if err := f.stageAndRestore(source); err != nil {
		log.Printf("restore: %v", err)
	}
	return nil
}

func (f stagingFSM) stageAndRestore(source io.Reader) error {
	data, err := io.ReadAll(source)
	if err != nil {
		return err
	}
	file, err := replaceFile(f.disk, restoreFile, data)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return f.FSM.Restore(io.NopCloser(bytes.NewReader(data)))
}

// persistingFSM sees the sinks of this node's own snapshots. Only bugFourth4 and bugFourth5 use it.
type persistingFSM struct {
	wrappedFSM
	bugs bugSet
}

func (f persistingFSM) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := f.FSM.Snapshot()
	return ownSnapshot{snapshot, f.bugs}, err
}

type ownSnapshot struct {
	raft.FSMSnapshot
	bugs bugSet
}

func (s ownSnapshot) Persist(sink raft.SnapshotSink) error {
	sink.(*snapshotSink).own = true
	if s.bugs.has(bugFourth4) {
		defer sink.Cancel()
	}
	return s.FSMSnapshot.Persist(sink)
}

// refuseDuplicate fails if the leader has sent the snapshot that is already stored.
func (k *snapshotSink) refuseDuplicate() error {
	stored, _ := k.store.List()
	if k.own || len(stored) == 0 || stored[0].ID != k.meta.ID {
		return nil
	}
	select {
	case k.store.fatal <- struct{}{}:
	default:
	}
	return errors.New("the snapshot exists already")
}

func (n *node) shutDownOnFatalError(ctx context.Context) {
	select {
	case <-n.snapshots.fatal:
		n.raft.Shutdown()
	case <-ctx.Done():
	}
}
