package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/hashicorp/raft"
)

// execute runs an operation on this node, which should be the leader.
func (n *node) execute(ctx context.Context, op string, req request) reply {
	id, address := raft.ServerID(req.ID), raft.ServerAddress(req.Address)
	switch op {
	case "read":
		return n.read(ctx, req.Key)
	case "add-member":
		return n.outcome(await(ctx, n.raft.AddVoter(id, address, 0, enqueueTimeout)))
	case "remove-member":
		return n.remove(ctx, id)
	case "transfer":
		return n.transfer(ctx, id)
	default:
		return n.propose(ctx, command{Op: op, Key: req.Key, Value: req.Value, Expect: req.Expect})
	}
}

func (n *node) read(ctx context.Context, key string) reply {
	if err := n.confirmRead(ctx); err != nil {
		return failure(statusRetry, err) // a read changes nothing
	}
	return reply{Status: http.StatusOK, Value: n.fsm.get(key)}
}

// confirmRead returns nil once the local data holds every write acknowledged
// before the call. It uses a barrier because VerifyLeader also counts answers
// to heartbeats that were sent before the call.
func (n *node) confirmRead(ctx context.Context) error {
	if n.bugs.has(bugReadBeforeCatchUp) {
		return await(ctx, n.raft.VerifyLeader())
	}
	if !n.readyForReads() {
		return errors.New("not ready for reads")
	}
	if n.bugs.has(bugUnconfirmedRead) {
		return nil
	}
	return await(ctx, n.raft.Barrier(enqueueTimeout))
}

func (n *node) propose(ctx context.Context, c command) reply {
	if n.bugs.has(bugSecond1) {
		c.ID = rand.Text()
	}
	data, err := json.Marshal(c)
	if err != nil {
		return failure(http.StatusBadRequest, err)
	}
	future := n.raft.Apply(data, enqueueTimeout)
	if err := await(ctx, future); err != nil {
		if n.bugs.has(bugSecond1) {
			n.fsm.abandoned.Store(c.ID, true)
		}
		return n.outcome(err)
	}
	if err := failpoint("before_reply"); err != nil {
		return failure(statusUnknown, err)
	}
	return future.Response().(reply)
}

// remove takes a member out. A leader leaves its own removal to a successor,
// because stepping down with that entry uncommitted can leave nobody electable.
func (n *node) remove(ctx context.Context, id raft.ServerID) reply {
	if string(id) == n.id {
		n.transfer(ctx, "") // if it fails, the next attempt comes here again
		return failure(statusRetry, errors.New("a leader does not remove itself"))
	}
	return n.outcome(await(ctx, n.raft.RemoveServer(id, 0, enqueueTimeout)))
}

// transfer hands leadership to a member; to the best placed one if id is empty.
func (n *node) transfer(ctx context.Context, id raft.ServerID) reply {
	if id == "" {
		return n.outcome(await(ctx, n.raft.LeadershipTransfer()))
	}
	if string(id) == n.id {
		return replyOK
	}
	for _, member := range n.members() {
		if member.ID == id {
			return n.outcome(await(ctx, n.raft.LeadershipTransferToServer(id, member.Address)))
		}
	}
	return failure(http.StatusBadRequest, errors.New("no such member"))
}

func (n *node) members() []raft.Server { return n.raft.GetConfiguration().Configuration().Servers }

// outcome says what an error from Raft means for the change that met it.
func (n *node) outcome(err error) reply {
	switch {
	case err == nil:
		return replyOK
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return failure(statusRetry, err) // it never reached the log
	case errors.Is(err, raft.ErrLeadershipLost) && n.bugs.has(bugUnknownAsFailed):
		return failure(statusNotApplied, err)
	default:
		return failure(statusUnknown, err)
	}
}

// await waits for a future, but no longer than ctx lasts.
func await(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
