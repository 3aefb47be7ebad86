package main

// The network: calls between nodes become messages. As over TCP, one life of a node carries out a call at most once,
// and the calls of a pipeline one after the other. A call fails if no answer comes.

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"time"

	"driver/live"

	"github.com/hashicorp/raft"
)

const (
	appendEntries uint64 = iota
	heartbeat
	requestVote
	requestPreVote
	installSnapshot
	timeoutNow
)

var errTimeout = errors.New("i/o timeout")

var kinds = [...]string{"AppendEntries", "Heartbeat", "RequestVote", "RequestPreVote", "InstallSnapshot", "TimeoutNow"}

// head begins a call, or with `answer` the answer to one. The library's request or response follows, then a snapshot.
type head struct {
	life, number uint64 // of the caller
	after        uint64 // the number of the call before it in the same pipeline
	kind         uint64
	answer       bool
	problem      []byte
}

func (h *head) fields() []any {
	return []any{&h.life, &h.number, &h.after, &h.kind, &h.answer, &h.problem}
}

// call is one that this node made. It is also a raft.AppendFuture.
type call struct {
	number   uint64
	start    time.Time
	ask, got any
	done     chan error
	err      error
}

type transport struct {
	out          *live.Out
	node         uint64
	name         raft.ServerAddress
	life, number uint64
	calls        chan raft.RPC
	waiting      map[uint64]*call
	answered     map[[3]uint64]bool   // the calls that arrived, by node, life and number, and whether they are done
	next         map[[3]uint64]func() // calls that wait for this one
	heartbeat    func(raft.RPC)
	patience     time.Duration // until a call without an answer fails
	pipelines    bool
	inFlight     int  // calls in a pipeline
	fastPath     bool // whether heartbeats bypass the main loop
}

func newTransport(b live.Boot, out *live.Out, s settings) *transport {
	return &transport{
		out: out, node: b.Name, name: address(b.Name, b.Addresses), life: uint64(b.Seed), calls: make(chan raft.RPC), patience: s.duration("call_ms"),
		pipelines: s["pipeline"] == true, inFlight: s.number("calls_in_flight"), fastPath: s["fast_heartbeats"] != false,
		waiting: map[uint64]*call{}, answered: map[[3]uint64]bool{}, next: map[[3]uint64]func(){},
	}
}

func (t *transport) Consumer() <-chan raft.RPC                               { return t.calls }
func (t *transport) LocalAddr() raft.ServerAddress                           { return t.name }
func (t *transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (t *transport) DecodePeer(peer []byte) raft.ServerAddress               { return raft.ServerAddress(peer) }
func (t *transport) SetHeartbeatHandler(handler func(raft.RPC))              { t.heartbeat = handler }

func (t *transport) AppendEntries(_ raft.ServerID, to raft.ServerAddress, ask *raft.AppendEntriesRequest, got *raft.AppendEntriesResponse) error {
	return t.finish(t.begin(to, head{kind: kindOf(ask)}, ask, got, nil))
}

func (t *transport) RequestVote(voter raft.ServerID, to raft.ServerAddress, ask *raft.RequestVoteRequest, got *raft.RequestVoteResponse) error {
	err := t.finish(t.begin(to, head{kind: requestVote}, ask, got, nil))
	if err == nil && got.Granted {
		t.out.Vote(ask.Term, nodeOf(voter), t.node)
	}
	return err
}

func (t *transport) RequestPreVote(_ raft.ServerID, to raft.ServerAddress, ask *raft.RequestPreVoteRequest, got *raft.RequestPreVoteResponse) error {
	return t.finish(t.begin(to, head{kind: requestPreVote}, ask, got, nil))
}

func (t *transport) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, ask *raft.TimeoutNowRequest, got *raft.TimeoutNowResponse) error {
	return t.finish(t.begin(to, head{kind: timeoutNow}, ask, got, nil))
}

func (t *transport) InstallSnapshot(_ raft.ServerID, to raft.ServerAddress, ask *raft.InstallSnapshotRequest, got *raft.InstallSnapshotResponse, data io.Reader) error {
	content := must(io.ReadAll(data))
	if t.out.Rare("snapshot-cut") {
		content = content[:len(content)/2]
	}
	return t.finish(t.begin(to, head{kind: installSnapshot}, ask, got, content))
}

// kindOf knows heartbeats as the library's own transport does. It answers them while the main loop waits for the disk.
func kindOf(ask *raft.AppendEntriesRequest) uint64 {
	if ask.Term != 0 && ask.PrevLogEntry == 0 && ask.PrevLogTerm == 0 && len(ask.Entries) == 0 && ask.LeaderCommitIndex == 0 {
		return heartbeat
	}
	return appendEntries
}

func (t *transport) begin(to raft.ServerAddress, h head, ask, got any, snapshot []byte) *call {
	t.number++
	h.life, h.number = t.life, t.number
	c := &call{number: t.number, start: time.Now(), ask: ask, got: got, done: make(chan error, 1)}
	if t.out.Rare("unreachable") {
		c.done <- errUnreachable
		return c
	}
	if t.out.Rare("connection-reset") { // the call still arrives
		c.done <- errReset
	} else {
		t.waiting[c.number] = c
	}
	t.out.Send(must(strconv.ParseUint(string(to), 10, 64)), append(pack(append(h.fields(), ask)...), snapshot...), kinds[h.kind])
	return c
}

func (t *transport) finish(c *call) error {
	timer := time.NewTimer(t.patience)
	defer timer.Stop()
	select {
	case c.err = <-c.done:
	case <-timer.C:
		delete(t.waiting, c.number)
		c.err = errTimeout
	}
	return c.err
}

// Message takes a call or an answer.
func (t *transport) Message(from uint64, data []byte) {
	var h head
	data = unpack(data, h.fields()...)
	if h.answer {
		if c := t.waiting[h.number]; c != nil && h.life == t.life {
			delete(t.waiting, h.number)
			if unpack(data, c.got); h.problem != nil {
				c.done <- errors.New(string(h.problem))
			}
			close(c.done)
		}
		return
	}
	this, before := [3]uint64{from, h.life, h.number}, [3]uint64{from, h.life, h.after}
	if _, doubled := t.answered[this]; doubled {
		return
	}
	t.answered[this] = false
	serve := func() {
		t.serve(from, h, data)
		t.answered[this] = true
		if next := t.next[this]; next != nil {
			live.Go(next)
		}
	}
	if h.after == 0 || t.answered[before] {
		live.Go(serve)
	} else {
		t.next[before] = serve
	}
}

// serve gives a call to the library, and sends its answer.
func (t *transport) serve(from uint64, h head, data []byte) {
	var ask any
	switch h.kind {
	case appendEntries, heartbeat:
		ask = &raft.AppendEntriesRequest{}
	case requestVote:
		ask = &raft.RequestVoteRequest{}
	case requestPreVote:
		ask = &raft.RequestPreVoteRequest{}
	case installSnapshot:
		ask = &raft.InstallSnapshotRequest{}
	case timeoutNow:
		ask = &raft.TimeoutNowRequest{}
	}
	done := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: ask, Reader: slowStream{bytes.NewReader(unpack(data, ask)), t.out}, RespChan: done}
	if h.kind == heartbeat && t.fastPath {
		t.heartbeat(rpc)
	} else {
		t.calls <- rpc
	}
	response := <-done
	if h.answer = true; response.Error != nil {
		h.problem = []byte(response.Error.Error())
	}
	t.out.Send(from, pack(append(h.fields(), response.Response)...), kinds[h.kind]+"Response")
	if vote, is := response.Response.(*raft.RequestVoteResponse); is && vote.Granted {
		t.out.Vote(ask.(*raft.RequestVoteRequest).Term, t.node, from)
	}
}
