package main

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"

	"github.com/hashicorp/raft"
)

// A message is a call from one node to another. Kind is "heartbeat", "append",
// "vote", "snapshot" or "http".
type message struct{ from, to, kind string }

type fate int

const (
	delivered fate = iota
	requestLost
	replyLost
)

var errLost = errors.New("lost in the network")

// network joins the nodes of a test. A node's address is its name.
type network struct {
	mu       sync.Mutex
	rule     func(message) fate
	handlers map[string]http.Handler // of the nodes that are up
}

func (w *network) setRule(rule func(message) fate) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rule = rule
}

func (w *network) heal() { w.setRule(nil) }

func (w *network) isolate(id string) {
	w.setRule(func(m message) fate { return lostIf(m.from == id || m.to == id) })
}

func lostIf(lost bool) fate {
	if lost {
		return requestLost
	}
	return delivered
}

func (w *network) setHandler(id string, h http.Handler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.handlers[id] = h
}

func (w *network) judge(m message) (fate, http.Handler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.handlers[m.to]
	switch {
	case h == nil, m.kind != "http" && w.handlers[m.from] == nil:
		return requestLost, nil
	case w.rule == nil:
		return delivered, h
	}
	return w.rule(m), h
}

// An endpoint is one node's Raft and HTTP transport.
type endpoint struct {
	*raft.InmemTransport
	network *network
}

func (e endpoint) send(to raft.ServerID, kind string, call func() error) error {
	f, _ := e.network.judge(message{string(e.LocalAddr()), string(to), kind})
	if f == requestLost {
		return errLost
	}
	if err := call(); f == delivered {
		return err
	}
	return errLost
}

func (e endpoint) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (e endpoint) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	kind := "append"
	if req.PrevLogEntry == 0 && len(req.Entries) == 0 {
		kind = "heartbeat"
	}
	return e.send(id, kind, func() error { return e.InmemTransport.AppendEntries(id, to, req, resp) })
}

func (e endpoint) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return e.send(id, "vote", func() error { return e.InmemTransport.RequestVote(id, to, req, resp) })
}

func (e endpoint) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return e.send(id, "vote", func() error { return e.InmemTransport.RequestPreVote(id, to, req, resp) })
}

func (e endpoint) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return e.send(id, "vote", func() error { return e.InmemTransport.TimeoutNow(id, to, req, resp) })
}

func (e endpoint) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return e.send(id, "snapshot", func() error { return e.InmemTransport.InstallSnapshot(id, to, req, resp, data) })
}

func (e endpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	f, h := e.network.judge(message{string(e.LocalAddr()), r.URL.Host, "http"})
	if f == requestLost {
		return nil, &net.OpError{Op: "dial", Err: errLost}
	}
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, r)
	if f == replyLost {
		return nil, errLost
	}
	return recorder.Result(), nil
}
