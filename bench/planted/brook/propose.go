package main

import (
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const maxSeenIDs = 1 << 18

// proposer puts requests, reads too, through the log.
type proposer struct {
	cfg  config
	raft *raft.Raft
	fsm  *fsm

	mu   sync.Mutex
	seen map[[2]string]bool // stream and message ID; only for bugLocalDedup
}

func (p *proposer) execute(r request) reply {
	done := make(chan reply, 1)
	go func() { done <- p.run(r) }()
	select {
	case answer := <-done:
		return answer
	case <-time.After(p.cfg.applyTimeout):
		return reply{Status: statusUnknown}
	}
}

func (p *proposer) run(r request) (answer reply) {
	if p.cfg.bugs.has(bugUnreadyRead) && r.readOnly() {
		if p.raft.VerifyLeader().Error() != nil {
			return reply{Status: statusUnavailable}
		}
		p.fsm.inspect(r.Stream, func(s *stream) { answer = s.query(r) })
		return answer
	}
	if p.cfg.bugs.has(bugEarlyExpect) && r.Expect != nil {
		p.fsm.inspect(r.Stream, func(s *stream) {
			if s.Last == *r.Expect {
				r.Expect = nil
			}
		})
	}
	future := p.submit(r)
	switch err := future.Error(); {
	case err == nil:
		return future.Response().(reply)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		return reply{Status: statusUnavailable}
	case errors.Is(err, raft.ErrLeadershipLost) && p.cfg.bugs.has(bugFalseRefusal):
		return reply{Status: statusUnavailable}
	}
	return reply{Status: statusUnknown}
}

func (p *proposer) submit(r request) raft.ApplyFuture {
	c := command{request: r, Origin: p.fsm.origin}
	if p.cfg.bugs.has(bugLocalDedup) && r.ID != "" {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.seen) >= maxSeenIDs {
			clear(p.seen)
		}
		key := [2]string{r.Stream, r.ID}
		c.FreshID = !p.seen[key]
		p.seen[key] = true
	}
	data, _ := json.Marshal(c) // strings and numbers always encode
	return p.raft.Apply(data, p.cfg.applyTimeout)
}
