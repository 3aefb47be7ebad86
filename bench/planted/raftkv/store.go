package main

import "encoding/json"

// Command is a client's request and, for those that change state, a log entry.
type Command struct {
	Op     string `json:"op"` // read, write, cas, delete, add, remove, transfer, snapshot
	Key    string `json:"key,omitempty"`
	Value  string `json:"value,omitempty"`
	Expect string `json:"expect,omitempty"` // cas
	Node   uint64 `json:"node,omitempty"`   // add, remove, transfer
	Addr   string `json:"addr,omitempty"`   // add
	ID     string `json:"id,omitempty"`     // set by the leader, to find who waits for the entry
}

// Result is the answer to a Command.
type Result struct {
	Code   string `json:"code"`
	Value  string `json:"value,omitempty"`
	Reason string `json:"reason,omitempty"`
}

const (
	codeOK        = "ok"
	codeNotFound  = "not-found"  // read or cas of a missing key
	codeMismatch  = "mismatch"   // cas found another value
	codeNotLeader = "not-leader" // had no effect; may be sent to the leader
	codeRejected  = "rejected"   // had no effect
	codeUnknown   = "unknown"    // may have taken effect, or may yet
)

func rejected(reason string) Result { return Result{Code: codeRejected, Reason: reason} }
func unknown(reason string) Result  { return Result{Code: codeUnknown, Reason: reason} }

// store is the replicated state. Its JSON form is a snapshot's data.
type store struct {
	Keys    map[string]string `json:"keys"`
	Members map[uint64]string `json:"members"`
}

func newStore() *store {
	return &store{Keys: map[string]string{}, Members: map[uint64]string{}}
}

func (s *store) apply(c Command) Result {
	old, found := s.Keys[c.Key]
	switch {
	case c.Op == "delete":
		delete(s.Keys, c.Key)
	case c.Op == "write":
		s.Keys[c.Key] = c.Value
	case !found:
		return Result{Code: codeNotFound}
	case c.Op == "read":
		return Result{Code: codeOK, Value: old}
	case old != c.Expect:
		return Result{Code: codeMismatch}
	default:
		s.Keys[c.Key] = c.Value
	}
	return Result{Code: codeOK}
}

// restore replaces the state with a snapshot's.
func (s *store) restore(data []byte, bugs BugSet) error {
	clear(s.Members)
	if !bugs.has(bugSnapshotMerged) {
		clear(s.Keys)
	}
	return json.Unmarshal(data, s)
}

// toJSON encodes this program's own types, for which encoding cannot fail.
func toJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}
