package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	logFile          = "log"
	entryCacheSize   = 256
	lazySyncInterval = 10 * time.Second
)

// logStore is a raft.LogStore in one append-only file, which it rewrites to
// delete entries. It keeps every entry in memory too, encoded.
type logStore struct {
	disk disk
	bugs bugSet

	writing  ioLock
	file     file
	lastSync time.Time
	failed   error // after a failed write the file's content is unknown
	broken   error // only with bugSecond3

	mu          sync.Mutex
	entries     map[uint64][]byte
	first, last uint64
	cache       [entryCacheSize]*raft.Log // recently read entries, decoded
}

func openLogStore(d disk, bugs bugSet) (*logStore, error) {
	data, _, err := readIfExists(d, logFile)
	if err != nil {
		return nil, err
	}
	s := &logStore{disk: d, bugs: bugs, writing: newIOLock(), entries: map[uint64][]byte{}}
	for len(data) > 0 {
		payload, rest, err := nextRecord(data)
		if err != nil {
			if containsRecord(data) || bugs.has(bugTornTailFatal) {
				return nil, fmt.Errorf("log, after entry %d: %w", s.last, err)
			}
			break // an interrupted append, which nobody acknowledged
		}
		for line := range bytes.SplitSeq(payload, []byte("\n")) {
			var entry raft.Log
			if err := json.Unmarshal(line, &entry); err != nil {
				return nil, fmt.Errorf("log, after entry %d: %w", s.last, err)
			}
			s.remember(entry.Index, line)
		}
		data = rest
	}
	return s, s.rewrite(s.entries)
}

// remember adds an entry to memory. The caller holds mu.
func (s *logStore) remember(index uint64, payload []byte) {
	s.entries[index] = payload
	if s.first == 0 || index < s.first {
		s.first = index
	}
	s.last = max(s.last, index)
}

// rewrite replaces the file. The caller holds writing.
func (s *logStore) rewrite(entries map[uint64][]byte) error {
	var buf []byte
	for _, index := range slices.Sorted(maps.Keys(entries)) {
		buf = appendRecord(buf, entries[index])
	}
	f, err := replaceFile(s.disk, logFile, buf)
	if err != nil {
		return err
	}
	if s.file != nil {
		s.file.Close()
	}
	s.file = f
	return nil
}

// append adds a record to the file. The caller holds writing.
func (s *logStore) append(record []byte) error {
	if err := failpoint("before_append"); err != nil {
		return err
	}
	if _, err := s.file.Write(record); err != nil {
		return err
	}
	if err := failpoint("after_append"); err != nil {
		return err
	}
	if !s.bugs.has(bugLazyFsync) || time.Since(s.lastSync) >= lazySyncInterval {
		s.lastSync = time.Now()
		if err := s.file.Sync(); err != nil {
			return err
		}
	}
	return failpoint("after_fsync")
}

func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.first, nil
}

func (s *logStore) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last, nil
}

func (s *logStore) GetLog(index uint64, out *raft.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := index % entryCacheSize
	if s.cache[slot] == nil || s.cache[slot].Index != index {
		payload, ok := s.entries[index]
		if !ok {
			return raft.ErrLogNotFound
		}
		entry := new(raft.Log)
		if err := json.Unmarshal(payload, entry); err != nil {
			return err
		}
		s.cache[slot] = entry
	}
	*out = *s.cache[slot]
	return nil
}

func (s *logStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs writes one record with a line for each entry. Sectors reach the disk
// in any order, and an intact record behind a torn one would look like corruption.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	payloads := make([][]byte, len(entries))
	for i, entry := range entries {
		payload, err := json.Marshal(entry)
		if err != nil {
			return err
		}
		payloads[i] = payload
	}
	record := appendRecord(nil, bytes.Join(payloads, []byte("\n")))

	s.writing.Lock()
	defer s.writing.Unlock()
	if s.broken != nil {
		return s.broken
	}
	if s.failed != nil && !s.bugs.has(bugThird2) { // start again from what is known to be stored
		if err := s.rewrite(s.entries); err != nil {
			return err
		}
	}
	if s.failed = s.append(record); s.failed != nil {
		if s.bugs.has(bugSecond3) {
			s.broken = s.failed
		}
		return s.failed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, entry := range entries {
		s.remember(entry.Index, payloads[i])
	}
	return nil
}

func (s *logStore) DeleteRange(from, to uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	kept := maps.Clone(s.entries)
	maps.DeleteFunc(kept, func(index uint64, _ []byte) bool { return from <= index && index <= to })
	if s.failed = s.rewrite(kept); s.failed != nil {
		return s.failed
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries, s.first, s.last = map[uint64][]byte{}, 0, 0
	for index, payload := range kept {
		s.remember(index, payload)
	}
	if !s.bugs.has(bugStaleEntryCache) {
		clear(s.cache[:])
	}
	return nil
}

func (s *logStore) Close() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	defer s.file.Close()
	return s.file.Sync()
}
