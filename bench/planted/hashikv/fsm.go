package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"

	"github.com/hashicorp/raft"
)

// A command is a log entry: a write, cas or delete.
type command struct {
	Op     string  `json:"op"`
	Key    string  `json:"key"`
	Value  string  `json:"value,omitempty"`
	Expect *string `json:"expect,omitempty"` // for cas; nil expects no value
	ID     string  `json:"id,omitempty"`     // only with bugSecond1
}

type fsmState struct {
	Index uint64            `json:"index"` // of the last command applied
	Data  map[string]string `json:"data"`
}

// fsm is the replicated map.
type fsm struct {
	bugs  bugSet
	mu    sync.Mutex
	state fsmState
	queue []command // only with bugThird4: writes that state.Data does not hold yet

	abandoned sync.Map // IDs of commands that this node proposed and no longer waits for
}

func newFSM(bugs bugSet) *fsm { return &fsm{bugs: bugs, state: fsmState{Data: map[string]string{}}} }

// Apply runs a committed command and returns its reply.
func (f *fsm) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		panic(fmt.Sprintf("entry %d is no command: %v", entry.Index, err))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.Index = entry.Index
	if _, skip := f.abandoned.LoadAndDelete(c.ID); skip {
		return replyOK
	}
	if f.bugs.has(bugThird4) && c.Op == "write" {
		f.enqueue(c)
		return replyOK
	}
	f.drain()
	switch c.Op {
	case "write":
		f.state.Data[c.Key] = c.Value
	case "delete":
		delete(f.state.Data, c.Key)
	case "cas":
		old, exists := f.state.Data[c.Key]
		if exists != (c.Expect != nil) || exists && old != *c.Expect {
			return reply{Status: http.StatusConflict, Error: "the key has another value"}
		}
		f.state.Data[c.Key] = c.Value
	}
	return replyOK
}

// get returns the key's value, or nil if it has none.
func (f *fsm) get(key string) *string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drain()
	if value, ok := f.state.Data[key]; ok {
		return &value
	}
	return nil
}

func (f *fsm) copyState() fsmState {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drain()
	return fsmState{Index: f.state.Index, Data: maps.Clone(f.state.Data)}
}

// digest returns the index of the last command and a hash of the data after it.
func (f *fsm) digest() (uint64, string) {
	state := f.copyState()
	encoded, _ := json.Marshal(state.Data) // sorts the keys; cannot fail on strings
	return state.Index, fmt.Sprintf("%x", sha256.Sum256(encoded))
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.bugs.has(bugLiveSnapshot) {
		return fsmSnapshot(f.copyState), nil
	}
	if f.bugs.has(bugThird4) {
		return f.snapshotWithoutQueue(), nil
	}
	state := f.copyState()
	return fsmSnapshot(func() fsmState { return state }), nil
}

func (f *fsm) Restore(source io.ReadCloser) error {
	var state fsmState
	if f.bugs.has(bugRestoreMerges) {
		state = f.copyState()
	}
	if err := json.NewDecoder(source).Decode(&state); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state, f.queue = state, nil
	return nil
}

// An fsmSnapshot yields the state to write out.
type fsmSnapshot func() fsmState

func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(s()) }
func (s fsmSnapshot) Release()                             {}
