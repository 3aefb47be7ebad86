package rules

import (
	"cmp"
	"math"
	"reflect"

	"6.5840/live"
)

// Calls notes a request that the node is about to send.
func (w *Watch) Calls(peer int, method string, args, reply any) *RPC {
	if !w.lowerCase[method] {
		w.lowerCase[method] = true
		if name := cmp.Or(lowerCase(reflect.TypeOf(args), 4), lowerCase(reflect.TypeOf(reply), 4)); name != "" {
			w.broke("lower-case", nil, "Rename the field.", "called %s, but the field %s would arrive empty.", method, name)
		}
	}
	r := w.read(peer, method, args, reply)
	w.silentTicks, w.ignored = 0, 0
	switch r.kind {
	case vote:
		w.asksForVote(r)
	case appendEntries:
		w.sendsEntries(r)
	}
	w.Heard = max(w.Heard, r.term, 1)
	return r
}

// Returns notes the reply to a request of the node, before the node sees it.
func (w *Watch) Returns(r *RPC, reply any, message live.Cause, gossip Gossip) {
	w.hear(gossip)
	w.countRefusals(r, reply)
	w.Heard = max(w.Heard, r.replyTerm.number(reflect.ValueOf(reply), termRole))
	if r.kind == vote && r.agreed(reply) {
		w.out.Vote(uint64(r.term), uint64(r.peer), uint64(w.me))
	}
	w.gotAnswer(r, r.kind == appendEntries && r.agreed(reply), message, gossip.Confirmed)
}

// Arrives notes a request to the node, before its handler runs.
func (w *Watch) Arrives(peer int, method string, args, reply any, message live.Cause, gossip Gossip) *RPC {
	w.hear(gossip)
	r := w.read(peer, method, args, reply)
	r.message, r.saves, r.promised = message, w.saves, max(w.Promised, w.term)
	w.Heard = max(w.Heard, r.term, 1)
	if r.kind == vote || r.kind == preVote || 0 < r.term && r.term < w.term {
		w.ignored++
		return r
	}
	w.silentTicks, w.ignored = 0, 0
	if r.term >= w.LedTerm {
		w.LedTerm, w.LedBy = r.term, r.peer
	}
	if had := &w.Confirmed; r.term == 0 || r.term > had.Since { // a new leader may replace what it does not have itself
		if r.kind == appendEntries && had.Index > 0 && r.shows(had.Index+*w.AppendShift, had.Term) {
			had.Since = r.term
		} else {
			*had = mark{}
		}
	}
	if w.reign != nil && r.term > w.reign.term {
		w.reign = nil
	}
	offered := mark{Index: math.MaxInt32, Term: cmp.Or(r.term, w.Heard)} // a snapshot may hold anything
	if r.kind == appendEntries {
		w.sawLeader(r.term)
		offered.Index = r.end()
		r.newEntry = len(r.entries) > 0 && r.entries[len(r.entries)-1].term == r.term && w.Offered.olderThan(offered)
	}
	if w.Offered.olderThan(offered) {
		w.Offered = offered
	}
	return r
}

// Answers checks the reply of a handler. It returns whether the reply promises something that Notes must keep.
func (w *Watch) Answers(r *RPC, reply any) bool {
	w.mustKeepAfter(r)
	if !r.agreed(reply) {
		return false
	}
	before := w.notes
	if r.kind == vote {
		w.grantsVote(r)
	} else {
		w.confirms(r)
	}
	return w.notes != before
}

func (w *Watch) hear(gossip Gossip) {
	w.Committed = max(w.Committed, gossip.Committed)
	w.VoteShift, w.AppendShift = cmp.Or(w.VoteShift, gossip.VoteShift), cmp.Or(w.AppendShift, gossip.AppendShift)
}
