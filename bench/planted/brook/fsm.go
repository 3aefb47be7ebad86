package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// command is a request as the log holds it.
type command struct {
	request
	Origin  string `json:"origin"`             // the process that proposed it
	FreshID bool   `json:"fresh_id,omitempty"` // the proposer vouches that the ID is new
}

// fsm applies committed commands to the streams.
type fsm struct {
	bugs      bugSet
	origin    string
	replayEnd uint64 // last index on disk at start

	mu      sync.Mutex
	streams map[string]*stream
	cache   latestCache
}

func newFSM(bugs bugSet, replayEnd uint64) *fsm {
	return &fsm{bugs: bugs, origin: rand.Text(), replayEnd: replayEnd, streams: map[string]*stream{}, cache: latestCache{}}
}

// stream returns the named stream, or an empty one that is not yet stored.
func (f *fsm) stream(name string) *stream {
	if s := f.streams[name]; s != nil {
		return s
	}
	return &stream{Cursors: map[string]uint64{}}
}

// inspect shows look this node's copy of a stream, however old it is.
func (f *fsm) inspect(name string, look func(*stream)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	look(f.stream(name))
}

func (f *fsm) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		panic(fmt.Errorf("log entry %d: %w", entry.Index, err))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s, own := f.stream(c.Stream), c.Origin == f.origin
	if c.Op == opLatest && own {
		return f.cache.latest(c.Stream, c.Subject, s)
	}
	if c.readOnly() {
		return s.query(c.request)
	}
	if own || !f.bugs.has(bugStaleCache) {
		delete(f.cache, c.Stream)
	}
	switch c.Op {
	case opAppend:
		id := c.ID
		if c.FreshID {
			id = ""
		}
		if answer, refused := s.refuse(id, c.Expect); refused {
			return answer
		}
		f.streams[c.Stream] = s
		return s.append(c.request)
	case opPurge:
		if f.bugs.has(bugReplayPurgesAll) && entry.Index <= f.replayEnd {
			return s.purge("")
		}
		return s.purge(c.Subject)
	case opCommit:
		if c.Seq > s.Last && (own || !f.bugs.has(bugFollowerSkipsCheck)) {
			return reply{Status: statusOutOfRange, Seq: s.Last}
		}
		return s.commit(c.Group, c.Seq)
	case opDelete:
		if f.streams[c.Stream] == nil {
			return reply{Status: statusNotFound}
		}
		delete(f.streams, c.Stream)
		return reply{Status: statusOK}
	}
	return reply{Status: statusInvalid}
}
