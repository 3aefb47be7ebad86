package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
)

// Status is a node's own view, which may be out of date.
type Status struct {
	ID       uint64   `json:"id"`
	Role     string   `json:"role"`
	Leader   uint64   `json:"leader"`
	Term     uint64   `json:"term"`
	Vote     uint64   `json:"vote"`
	First    uint64   `json:"first"` // of the log
	Last     uint64   `json:"last"`
	Commit   uint64   `json:"commit"`
	Applied  uint64   `json:"applied"`
	Snapshot uint64   `json:"snapshot"`
	Members  []uint64 `json:"members"`
	Digest   string   `json:"digest,omitempty"` // of the state at Applied; only with ?digest
}

// ClientHandler serves POST /command and GET /status.
func (n *Node) ClientHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /command", n.commandHandler(n.route))
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), n.cfg.RequestTimeout)
		defer cancel()
		if s, ok := n.status(ctx, r.URL.Query().Has("digest")); ok {
			w.Write(toJSON(s))
		} else {
			http.Error(w, "timed out", http.StatusServiceUnavailable)
		}
	})
	return mux
}

// PeerHandler serves Raft's messages and the commands that followers forward.
func (n *Node) PeerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /raft", n.net.receive)
	mux.Handle("POST /forward", n.commandHandler(n.execute))
	return mux
}

func (n *Node) commandHandler(run func(context.Context, Command) Result) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var c Command
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&c); err != nil || !c.valid() {
			w.WriteHeader(http.StatusBadRequest)
			w.Write(toJSON(rejected("malformed command")))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), n.cfg.RequestTimeout)
		defer cancel()
		w.Write(toJSON(run(ctx, c)))
	}
}

func (c Command) valid() bool {
	switch c.Op {
	case "read", "write", "cas", "delete", "snapshot":
		return true
	case "remove", "transfer":
		return c.Node != 0
	}
	return c.Op == "add" && c.Node != 0 && c.Addr != ""
}

// route runs c here or at the leader. It makes a second attempt only if the
// first certainly had no effect.
func (n *Node) route(ctx context.Context, c Command) Result {
	for range 2 {
		r := n.execute(ctx, c)
		if r.Code == codeNotLeader {
			r = n.forward(ctx, c)
		}
		if r.Code != codeNotLeader {
			return r
		}
		time.Sleep(50 * time.Millisecond)
	}
	return rejected("no leader")
}

func (n *Node) forward(ctx context.Context, c Command) (r Result) {
	s, ok := n.status(ctx, false)
	if !ok || s.Leader == raft.None || s.Leader == s.ID {
		return Result{Code: codeNotLeader}
	}
	body, err := n.net.request(ctx, s.Leader, "/forward", toJSON(c))
	if err == nil {
		if err = json.Unmarshal(body, &r); err == nil {
			return r
		}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return Result{Code: codeNotLeader}
	}
	if n.cfg.Bugs.has(bugForwardReplayed) && ctx.Value(replayed{}) == nil && ctx.Err() == nil {
		if r = n.route(context.WithValue(ctx, replayed{}, true), c); r.Code != codeRejected {
			return r
		}
	}
	return unknown(err.Error())
}

// replayed marks the context of a command that is being forwarded once more.
type replayed struct{}

// execute runs c on this node.
func (n *Node) execute(ctx context.Context, c Command) Result {
	done := make(chan Result, 1)
	if !n.post(ctx, func() { n.start(&pending{ctx: ctx, cmd: c, done: done}) }) {
		return rejected("busy or stopping")
	}
	select {
	case r := <-done:
		return r
	case <-ctx.Done():
		return unknown("timed out")
	case <-n.ctx.Done():
		return unknown("stopping")
	}
}

func (n *Node) status(ctx context.Context, digest bool) (Status, bool) {
	done := make(chan Status, 1)
	n.post(ctx, func() {
		s := n.raft.BasicStatus()
		status := Status{
			ID: s.ID, Role: strings.ToLower(strings.TrimPrefix(s.RaftState.String(), "State")),
			Leader: s.Lead, Term: s.GetTerm(), Vote: s.GetVote(), Commit: s.GetCommit(), Applied: n.applied,
			Snapshot: n.snapIndex, Members: slices.Sorted(maps.Keys(n.store.Members)),
		}
		status.First, _ = n.log.FirstIndex()
		status.Last, _ = n.log.LastIndex()
		if digest {
			status.Digest = fmt.Sprintf("%x", sha256.Sum256(toJSON(n.store)))
		}
		done <- status
	})
	select {
	case s := <-done:
		return s, true
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	return Status{}, false
}
