package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
)

const stableFile = "stable"

// stableStore is a raft.StableStore: the term and the vote, in one small file.
type stableStore struct {
	disk   disk
	bugs   bugSet
	lock   ioLock
	values map[string][]byte
}

func openStableStore(d disk, bugs bugSet) (*stableStore, error) {
	s := &stableStore{disk: d, bugs: bugs, lock: newIOLock(), values: map[string][]byte{}}
	data, exists, err := readIfExists(d, stableFile)
	if !exists {
		return s, err
	}
	payload, _, err := nextRecord(data)
	if err != nil {
		return nil, fmt.Errorf("stable store: %w", err)
	}
	return s, json.Unmarshal(payload, &s.values)
}

func (s *stableStore) save(values map[string][]byte) error {
	payload, err := json.Marshal(values)
	if err != nil {
		return err
	}
	f, err := replaceFile(s.disk, stableFile, appendRecord(nil, payload))
	if err != nil {
		return err
	}
	return f.Close()
}

func (s *stableStore) Set(key, value []byte) error {
	s.lock.Lock()
	defer s.lock.Unlock()
	values := maps.Clone(s.values)
	values[string(key)] = value
	if !s.bugs.has(bugForgottenTerm) {
		if err := s.save(values); err != nil {
			return err
		}
	}
	s.values = values
	return nil
}

func (s *stableStore) Get(key []byte) ([]byte, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.values[string(key)], nil
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if value == nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

func (s *stableStore) Close() error {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.save(s.values)
}
