package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/hashicorp/raft"
)

const (
	maxBodyBytes = 8 << 10
	maxNameBytes = 256
)

var httpCodes = map[string]int{
	statusOK:          http.StatusOK,
	statusDuplicate:   http.StatusOK,
	statusConflict:    http.StatusConflict,
	statusOutOfRange:  http.StatusConflict,
	statusNotFound:    http.StatusNotFound,
	statusInvalid:     http.StatusBadRequest,
	statusUnavailable: http.StatusServiceUnavailable,
	statusUnknown:     http.StatusGatewayTimeout,
}

func newAPI(n *node) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /streams/{stream}/{op}", n.handleStream)
	mux.HandleFunc("GET /status", n.handleStatus)
	mux.HandleFunc("POST /snapshot", n.handleSnapshot)
	return mux
}

func (n *node) handleStream(w http.ResponseWriter, req *http.Request) {
	var r request
	body := json.NewDecoder(http.MaxBytesReader(w, req.Body, maxBodyBytes))
	body.DisallowUnknownFields()
	err := body.Decode(&r)
	r.Stream, r.Op = req.PathValue("stream"), req.PathValue("op")
	answer := reply{Status: statusInvalid}
	if (err == nil || err == io.EOF) && r.valid() && len(r.Stream) <= maxNameBytes {
		answer = n.execute(r)
	}
	respond(w, httpCodes[answer.Status], answer)
}

func (n *node) handleStatus(w http.ResponseWriter, _ *http.Request) {
	_, leader := n.raft.LeaderWithID()
	respond(w, http.StatusOK, map[string]any{
		"id":             n.cfg.raft.LocalID,
		"role":           strings.ToLower(n.raft.State().String()),
		"leader":         leader,
		"term":           n.raft.CurrentTerm(),
		"commit_index":   n.raft.CommitIndex(),
		"applied_index":  n.raft.AppliedIndex(),
		"snapshot_index": json.Number(n.raft.Stats()["last_snapshot_index"]),
	})
}

func (n *node) handleSnapshot(w http.ResponseWriter, _ *http.Request) {
	if err := n.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		respond(w, http.StatusInternalServerError, map[string]string{"error": err.Error()})
		return
	}
	respond(w, http.StatusOK, map[string]string{"status": statusOK})
}

func respond(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	json.NewEncoder(w).Encode(body)
}
