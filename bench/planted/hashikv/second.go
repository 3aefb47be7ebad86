package main

// The code in this file runs only with a bug of the second set switched on.

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

const checkpointFile = "checkpoint"

// checkpointFSM keeps a copy of the data as of the last snapshot, and a node
// starts from that copy instead of restoring the snapshot. Only bugSecond2 uses it.
type checkpointFSM struct {
	*fsm
	disk    disk
	writing ioLock
}

// load takes over the checkpoint, and reports whether there was a valid one.
func (f *checkpointFSM) load() (bool, error) {
	data, _, err := readIfExists(f.disk, checkpointFile)
	if len(data) == 0 {
		return false, err
	}
	return true, json.Unmarshal(data, &f.state)
}

// save replaces the checkpoint; no data makes it invalid. The caller holds writing.
func (f *checkpointFSM) save(data []byte) error {
	file, err := replaceFile(f.disk, checkpointFile, data)
	if err != nil {
		return err
	}
	return file.Close()
}

func (f *checkpointFSM) Restore(source io.ReadCloser) error {
	if err := f.fsm.Restore(source); err != nil {
		return err
	}
	data, _ := json.Marshal(f.copyState()) // cannot fail on strings
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.save(data)
}

func (f *checkpointFSM) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := f.fsm.Snapshot()
	return checkpointSnapshot{snapshot, f}, err
}

type checkpointSnapshot struct {
	raft.FSMSnapshot
	owner *checkpointFSM
}

// Persist leaves the checkpoint invalid until the snapshot is stored.
func (s checkpointSnapshot) Persist(sink raft.SnapshotSink) error {
	own := sink.(*snapshotSink)
	if err := s.FSMSnapshot.Persist(sink); err != nil || !own.isNewest {
		return err
	}
	s.owner.writing.Lock()
	defer s.owner.writing.Unlock()
	if err := s.owner.save(nil); err != nil {
		return err
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return s.owner.save(own.data.Bytes())
}

// leavingFSM notices when a committed configuration drops this node. Only bugSecond5 uses it.
type leavingFSM struct {
	raft.FSM
	id      raft.ServerID
	member  bool
	removed chan struct{} // has room for one signal
}

// StoreConfiguration implements raft.ConfigurationStore.
func (f *leavingFSM) StoreConfiguration(_ uint64, c raft.Configuration) {
	listed := slices.ContainsFunc(c.Servers, func(s raft.Server) bool { return s.ID == f.id })
	if f.member && !listed && len(f.removed) == 0 {
		f.removed <- struct{}{}
	}
	f.member = listed
}

func (f *leavingFSM) shutDownOnRemoval(ctx context.Context, r *raft.Raft) {
	select {
	case <-f.removed:
		r.Shutdown()
	case <-ctx.Done():
	}
}
