package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/hashicorp/raft"
)

const snapshotFile = "snapshot"

type storedSnapshot struct {
	Meta raft.SnapshotMeta
	Data []byte
}

// snapshotStore is a raft.SnapshotStore that keeps the newest snapshot in one file.
type snapshotStore struct {
	disk     disk
	bugs     bugSet
	writing  ioLock // held by the open sink
	leftover bool   // only with bugThird3: a temporary file was there at the start

	mu     sync.Mutex
	newest *storedSnapshot
	recent []*storedSnapshot // Raft may open a snapshot just after a newer one arrived
}

func openSnapshotStore(d disk, bugs bugSet) (*snapshotStore, error) {
	s := &snapshotStore{disk: d, bugs: bugs, writing: newIOLock()}
	if bugs.has(bugThird3) {
		_, s.leftover, _ = readIfExists(d, snapshotFile+".tmp")
	}
	data, exists, err := readIfExists(d, snapshotFile)
	if !exists {
		return s, err
	}
	payload, _, err := nextRecord(data)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return s, json.Unmarshal(payload, &s.newest)
}

func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return nil, nil
	}
	meta := s.newest.Meta
	return []*raft.SnapshotMeta{&meta}, nil
}

// lastIndex returns the index of the newest snapshot, or 0.
func (s *snapshotStore) lastIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return 0
	}
	return s.newest.Meta.Index
}

func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, snap := range append([]*storedSnapshot{s.newest}, s.recent...) {
		if snap != nil && snap.Meta.ID == id {
			meta := snap.Meta
			return &meta, io.NopCloser(bytes.NewReader(snap.Data)), nil
		}
	}
	return nil, nil, fmt.Errorf("no snapshot %s", id)
}

func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64,
	members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if s.leftover {
		return nil, fmt.Errorf("create %s.tmp: %w", snapshotFile, fs.ErrExist)
	}
	s.writing.Lock()
	sink := &snapshotSink{
		store:    s,
		name:     snapshotFile + ".tmp",
		isNewest: index >= s.lastIndex(),
		meta: raft.SnapshotMeta{
			Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term,
			Configuration: members, ConfigurationIndex: membersIndex,
		},
	}
	if s.bugs.has(bugSnapshotInPlace) && sink.isNewest {
		sink.name = snapshotFile
	}
	var err error
	if sink.file, err = s.disk.Create(sink.name); err != nil {
		s.writing.Unlock()
		return nil, err
	}
	return sink, nil
}

func (s *snapshotStore) add(snap *storedSnapshot, isNewest bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent = append(s.recent[max(0, len(s.recent)-2):], snap)
	if isNewest {
		s.newest = snap
	}
}

// snapshotSink collects a snapshot and stores it on Close.
type snapshotSink struct {
	store    *snapshotStore
	meta     raft.SnapshotMeta
	data     bytes.Buffer
	name     string
	file     file // nil once closed or cancelled
	isNewest bool
}

func (k *snapshotSink) ID() string                  { return k.meta.ID }
func (k *snapshotSink) Write(p []byte) (int, error) { return k.data.Write(p) }

func (k *snapshotSink) Cancel() error {
	if k.file != nil {
		k.file.Close()
		k.file = nil
		k.store.writing.Unlock()
	}
	return nil
}

func (k *snapshotSink) Close() error {
	if k.file == nil {
		return nil
	}
	defer k.Cancel()
	k.meta.Size = int64(k.data.Len())
	snap := &storedSnapshot{Meta: k.meta, Data: k.data.Bytes()}
	if k.isNewest {
		if err := k.save(snap); err != nil {
			return err
		}
	}
	k.store.add(snap, k.isNewest)
	return nil
}

func (k *snapshotSink) save(snap *storedSnapshot) error {
	if k.store.bugs.has(bugThird5) {
		snap = withoutMembers(*snap)
	}
	payload, err := json.Marshal(snap)
	if err != nil {
		return err
	}
	if record := appendRecord(nil, payload); k.store.bugs.has(bugSecond4) {
		_, err = k.file.Write(record)
	} else {
		err = writeAndSync(k.file, record)
	}
	if err != nil {
		return err
	}
	return k.store.disk.Rename(k.name, snapshotFile)
}
