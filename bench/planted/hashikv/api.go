package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/hashicorp/raft"
)

const (
	statusRetry      = http.StatusMisdirectedRequest // between nodes only: no effect, find the leader again
	statusNotApplied = http.StatusServiceUnavailable // no effect, now or later
	statusUnknown    = http.StatusGatewayTimeout     // may have taken effect, or may yet

	maxRequestBytes = 1 << 20
)

type request struct {
	Key     string  `json:"key,omitempty"`
	Value   string  `json:"value,omitempty"`
	Expect  *string `json:"expect,omitempty"`
	ID      string  `json:"id,omitempty"`
	Address string  `json:"address,omitempty"`
}

type reply struct {
	Status int     `json:"-"`
	Value  *string `json:"value,omitempty"`
	Error  string  `json:"error,omitempty"`
}

var replyOK = reply{Status: http.StatusOK}

func failure(status int, err error) reply { return reply{Status: status, Error: err.Error()} }

// status is one node's own view of the cluster.
type status struct {
	ID      string   `json:"id"`
	Role    string   `json:"role"`
	Term    uint64   `json:"term"`
	Leader  string   `json:"leader"`
	Members []string `json:"members"`
	Last    uint64   `json:"last_index"`
	Commit  uint64   `json:"commit_index"`
	Applied uint64   `json:"applied_index"`
	Base    uint64   `json:"base_index"` // the last index that a snapshot covers
}

func (n *node) handler() *http.ServeMux {
	mux := http.NewServeMux()
	for _, op := range []string{"read", "write", "cas", "delete", "add-member", "remove-member", "transfer"} {
		mux.HandleFunc("POST /"+op, func(w http.ResponseWriter, r *http.Request) {
			answer := n.serveOperation(op, r)
			respond(w, answer.Status, answer)
		})
	}
	mux.HandleFunc("POST /snapshot", n.serveSnapshot)
	mux.HandleFunc("/status", n.serveStatus)
	mux.HandleFunc("/digest", n.serveDigest)
	return mux
}

func (n *node) serveOperation(op string, r *http.Request) reply {
	var req request
	if err := json.NewDecoder(io.LimitReader(r.Body, maxRequestBytes)).Decode(&req); err != nil {
		return failure(http.StatusBadRequest, err)
	}
	if err := req.validate(op); err != nil {
		return failure(http.StatusBadRequest, err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if r.Header.Get(forwardedHeader) == "" {
		return n.route(ctx, op, req)
	}
	if !n.isLeader() {
		return failure(statusRetry, raft.ErrNotLeader)
	}
	return n.execute(ctx, op, req)
}

func (req request) validate(op string) error {
	switch op {
	case "transfer":
	case "add-member", "remove-member":
		if req.ID == "" {
			return errors.New("id is missing")
		}
		if op == "add-member" && req.Address == "" {
			return errors.New("address is missing")
		}
	default:
		if req.Key == "" {
			return errors.New("key is missing")
		}
	}
	return nil
}

func (n *node) serveSnapshot(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	answer := replyOK
	if err := await(ctx, n.raft.Snapshot()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		answer = failure(statusUnknown, err)
	}
	respond(w, answer.Status, answer)
}

func (n *node) serveStatus(w http.ResponseWriter, _ *http.Request) {
	s := status{ID: n.id, Members: []string{}}
	// Raft has no call for the term and the role together. If the term moved
	// while they were read, the role may belong to either.
	s.Term = n.raft.CurrentTerm()
	role := n.raft.State()
	_, leader := n.raft.LeaderWithID()
	if term := n.raft.CurrentTerm(); term != s.Term {
		s.Term, role, leader = term, raft.Follower, ""
	}
	s.Role, s.Leader = role.String(), string(leader)
	s.Base = n.snapshots.lastIndex()
	s.Applied, s.Commit, s.Last = n.raft.AppliedIndex(), n.raft.CommitIndex(), n.raft.LastIndex()
	for _, member := range n.members() {
		s.Members = append(s.Members, string(member.ID))
	}
	respond(w, http.StatusOK, s)
}

func (n *node) serveDigest(w http.ResponseWriter, _ *http.Request) {
	index, digest := n.fsm.digest()
	respond(w, http.StatusOK, map[string]any{"index": index, "digest": digest})
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body) // fails only if the caller has gone
}
