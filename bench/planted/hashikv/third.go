package main

// The code in this file has an effect only with a bug of the third set switched on.

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	connectionTimeout = 10 * time.Second // after which a silent connection breaks
	applyDelay        = 10 * time.Millisecond
)

// A connection stands for a stream on which answers arrive in the order of
// their requests. Only bugThird1 uses it.
type connection struct{ unread []chan answer }

type answer struct {
	status int
	body   reply
	err    error
}

type connectionPool struct {
	mu   sync.Mutex
	idle map[string][]*connection // by address
}

func (p *connectionPool) take(address string) *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idle[address]
	if len(idle) == 0 {
		return &connection{}
	}
	p.idle[address] = idle[1:]
	return idle[0]
}

func (p *connectionPool) put(address string, c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle == nil {
		p.idle = map[string][]*connection{}
	}
	p.idle[address] = append(p.idle[address], c)
}

// postPooled sends a request on a pooled connection, and reads that connection's next answer.
func (n *node) postPooled(ctx context.Context, address, op string, req request, out *reply) (int, error) {
	c, own := n.pool.take(address), make(chan answer, 1)
	c.unread = append(c.unread, own)
	go func() {
		var a answer
		a.status, a.err = n.postWithin(context.Background(), connectionTimeout, address, op, req, &a.body)
		own <- a
	}()
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	select {
	case <-ctx.Done():
		n.pool.put(address, c)
		return 0, ctx.Err()
	case a := <-c.unread[0]:
		if a.err != nil && c.unread[0] != own {
			return 0, errors.New("the connection broke") // this request may have been sent
		} else if a.err != nil {
			return 0, a.err
		}
		c.unread = c.unread[1:]
		n.pool.put(address, c)
		*out = a.body
		return a.status, nil
	}
}

// enqueue leaves a write to the background. The caller holds mu.
func (f *fsm) enqueue(c command) {
	if len(f.queue) == 0 {
		time.AfterFunc(applyDelay, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.drain()
		})
	}
	f.queue = append(f.queue, c)
}

// drain applies the queued writes. The caller holds mu.
func (f *fsm) drain() {
	for _, c := range f.queue {
		f.state.Data[c.Key] = c.Value
	}
	f.queue = nil
}

func (f *fsm) snapshotWithoutQueue() fsmSnapshot {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := fsmState{Index: f.state.Index, Data: maps.Clone(f.state.Data)}
	return func() fsmState { return state }
}

func withoutMembers(snap storedSnapshot) *storedSnapshot {
	snap.Meta.Configuration, snap.Meta.ConfigurationIndex = raft.Configuration{}, 0
	return &snap
}
