package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"time"
)

const (
	requestTimeout  = 2 * time.Second
	forwardTimeout  = time.Second // for one attempt
	forwardedHeader = "Hashikv-Forwarded"
)

// route takes an operation to the leader. It tries again for as long as the
// operation has certainly had no effect.
func (n *node) route(ctx context.Context, op string, req request) reply {
	for {
		var r reply
		if n.isLeader() {
			r = n.execute(ctx, op, req)
		} else {
			r = n.forward(ctx, op, req)
		}
		if r.Status != statusRetry {
			return r
		}
		if !sleep(ctx, retryPause) {
			r.Status = statusNotApplied
			return r
		}
	}
}

func (n *node) forward(ctx context.Context, op string, req request) reply {
	address := n.leaderAddress()
	if address == "" {
		return failure(statusRetry, errors.New("no leader"))
	}
	var r reply
	status, err := n.postToLeader(ctx, address, op, req, &r)
	if err == nil {
		if r.Status = status; status == statusRetry {
			n.cachedLeader.Store(nil)
		}
		return r
	}
	if !n.bugs.has(bugStickyLeaderAddress) {
		n.cachedLeader.Store(nil)
	}
	if op == "read" || neverSent(err) || n.bugs.has(bugForwardReplay) && ctx.Err() == nil {
		return failure(statusRetry, err)
	}
	return failure(statusUnknown, err)
}

// leaderAddress returns the address that last served as leader, or else asks Raft.
func (n *node) leaderAddress() string {
	if cached := n.cachedLeader.Load(); cached != nil {
		return *cached
	}
	known, id := n.raft.LeaderWithID()
	if id == "" || string(id) == n.id {
		return ""
	}
	address, ok := n.peers[string(id)]
	if !ok {
		address = string(known)
	}
	n.cachedLeader.Store(&address)
	return address
}

func (n *node) postToLeader(ctx context.Context, address, op string, req request, out *reply) (int, error) {
	if n.bugs.has(bugThird1) {
		return n.postPooled(ctx, address, op, req, out)
	}
	return n.post(ctx, address, op, req, out)
}

// post calls another node's API and decodes its answer into out.
func (n *node) post(ctx context.Context, address, op string, req request, out any) (int, error) {
	return n.postWithin(ctx, forwardTimeout, address, op, req, out)
}

func (n *node) postWithin(ctx context.Context, timeout time.Duration, address, op string, req request, out any) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := json.Marshal(req)
	if err != nil {
		return 0, err
	}
	call, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/"+op, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	call.Header.Set(forwardedHeader, n.id)
	response, err := n.http.Do(call)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	return response.StatusCode, json.NewDecoder(response.Body).Decode(out)
}

func neverSent(err error) bool {
	var opErr *net.OpError
	return errors.As(err, &opErr) && opErr.Op == "dial"
}

// peersHaveLeader asks each peer whether it knows a leader.
func (n *node) peersHaveLeader() bool {
	for id, address := range n.peers {
		if id == n.id {
			continue
		}
		var s status
		if _, err := n.post(context.Background(), address, "status", request{}, &s); err == nil && s.Leader != "" {
			return true
		}
	}
	return false
}
