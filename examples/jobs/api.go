package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// newAPI returns the HTTP interface of one node. Requests and answers are JSON.
func newAPI(node *raft.Raft, scheduler *Scheduler) http.Handler {
	api := http.NewServeMux()
	for _, name := range []string{"submit", "claim", "finish", "stats"} {
		api.Handle("POST /queues/{queue}/"+name, replicated(node, name))
	}
	api.Handle("POST /queues/{queue}/inspect", handler(func(request *http.Request) (any, error) {
		return scheduler.Inspect(request.PathValue("queue")), nil
	}))
	api.Handle("POST /queues/{queue}/watch", handler(func(request *http.Request) (any, error) {
		var from int
		if err := json.NewDecoder(request.Body).Decode(&from); err != nil {
			return nil, errors.Join(errBadRequest, err)
		}
		return scheduler.Watch(request.PathValue("queue"), from), nil
	}))
	api.Handle("GET /status", handler(func(*http.Request) (any, error) {
		_, leader := node.LeaderWithID()
		snapshotIndex, err := strconv.Atoi(node.Stats()["last_snapshot_index"])
		return map[string]any{
			"role": strings.ToLower(node.State().String()), "term": node.CurrentTerm(), "leader": leader,
			"commit_index": node.CommitIndex(), "applied_index": node.AppliedIndex(), "base_index": snapshotIndex,
		}, err
	}))
	api.Handle("POST /snapshot", handler(func(*http.Request) (any, error) {
		if err := node.Snapshot().Error(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return nil, err
		}
		return nil, nil
	}))
	return api
}

// replicated sends a command through the Raft log, and answers once this node has applied it.
func replicated(node *raft.Raft, name string) handler {
	return func(request *http.Request) (any, error) {
		var command Command
		if err := json.NewDecoder(request.Body).Decode(&command); err != nil && err != io.EOF {
			return nil, errors.Join(errBadRequest, err)
		}
		command.Name, command.Queue, command.Now = name, request.PathValue("queue"), time.Now()
		if name == "submit" { // the id goes into the log, so that every node gets the same one
			command.Job = fmt.Sprintf("%012x", rand.Uint64N(1<<48))
		}
		future := node.Apply(must(json.Marshal(command)), timeout)
		if err := future.Error(); err != nil {
			return nil, err
		}
		return future.Response(), nil
	}
}

var errBadRequest = errors.New("bad request")

type handler func(*http.Request) (any, error)

// ServeHTTP answers 4xx only if the request had no effect. After 503 the next leader may still commit it.
func (h handler) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	answer, err := h(request)
	switch {
	case err == nil:
		_ = json.NewEncoder(response).Encode(answer)
	case errors.Is(err, errBadRequest):
		http.Error(response, err.Error(), http.StatusBadRequest)
	case errors.Is(err, raft.ErrNotLeader):
		http.Error(response, err.Error(), http.StatusMisdirectedRequest)
	default:
		http.Error(response, err.Error(), http.StatusServiceUnavailable)
	}
}
