package main

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

const (
	enqueueTimeout    = 500 * time.Millisecond // for Raft to take a request
	housekeepingEvery = 2 * time.Second
	retryPause        = 25 * time.Millisecond
)

// watchLeadership runs lead for as long as this node is leader. Raft blocks
// until each notification is received, so nothing here may wait for Raft.
func (n *node) watchLeadership(ctx context.Context, leadership <-chan bool) {
	resign := func() {}
	for {
		select {
		case <-ctx.Done():
			resign()
			return
		case leading := <-leadership:
			resign()
			if !leading {
				continue
			}
			if n.bugs.has(bugNotifyDeadlock) {
				for n.raft.Barrier(0).Error() != nil && sleep(ctx, retryPause) {
				}
			}
			term, cancel := context.WithCancel(ctx)
			resign = cancel
			go n.lead(term)
		}
	}
}

// lead opens the node for reads once it has applied all earlier terms, and then
// commits a barrier now and again, so that an idle leader exercises its log.
func (n *node) lead(ctx context.Context) {
	for {
		term, pause := n.raft.CurrentTerm(), retryPause
		if err := n.raft.Barrier(enqueueTimeout).Error(); err == nil {
			n.readyTerm.Store(term)
			pause = housekeepingEvery
		} else if n.bugs.has(bugLeaderLoopExits) {
			n.readyTerm.CompareAndSwap(term, 0)
			return
		}
		if !sleep(ctx, pause) {
			return
		}
	}
}

func (n *node) isLeader() bool { return n.raft.State() == raft.Leader }

func (n *node) readyForReads() bool {
	return n.isLeader() && n.readyTerm.Load() == n.raft.CurrentTerm()
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
