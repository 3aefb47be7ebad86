package main

import (
	"encoding/json"
	"errors"
	"io"
	"maps"

	"github.com/hashicorp/raft"
)

// snapshot yields the encoded streams.
type snapshot func() ([]byte, error)

func (f *fsm) encode() ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return json.Marshal(f.streams)
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.bugs.has(bugLateSnapshot) {
		return snapshot(f.encode), nil
	}
	data, err := f.encode()
	return snapshot(func() ([]byte, error) { return data, nil }), err
}

func (f *fsm) Restore(source io.ReadCloser) error {
	defer source.Close()
	var streams map[string]*stream
	if err := json.NewDecoder(source).Decode(&streams); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.bugs.has(bugRestoreMerges) {
		clear(f.streams)
	}
	maps.Copy(f.streams, streams)
	clear(f.cache)
	return nil
}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	data, err := s()
	if err == nil {
		_, err = sink.Write(data)
	}
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
