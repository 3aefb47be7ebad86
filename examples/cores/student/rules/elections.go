package rules

import "fmt"

// campaign has the votes that a candidate got in one term.
type campaign struct {
	voters map[int]bool
	stale  string // a vote for an earlier term that arrived meanwhile
}

func (w *Watch) asksForVote(r *RPC) {
	if w.campaigns[r.term] == nil {
		w.campaigns[r.term] = &campaign{voters: map[int]bool{w.me: true}}
	}
	w.Promised = max(w.Promised, r.term)
	if !r.hasLast {
		return
	}
	w.understood("RequestVote")
	if w.Heard == 0 && w.Life == 1 { // so its log is empty
		w.VoteShift = &r.last.Index
	}
	if last, had, behind := w.isBehind(r); behind {
		rule, advice := "keep-entries", "A late or repeated AppendEntries or InstallSnapshot must not shorten the log. "+
			"If the log is whole, check lastLogIndex and lastLogTerm, also after a snapshot."
		if had.Life < w.Life {
			rule, advice = "persist", "It restarted in between: call persist() after each change of the log, and check readPersist()."
		}
		w.broke(rule, advice, "campaigns in term %d and says that its log ends with %v. It had already accepted %v.",
			r.term, last, had)
	}
}

// isBehind returns whether a candidate's last entry is older than one that this node had before that election.
func (w *Watch) isBehind(r *RPC) (last, had mark, behind bool) {
	if !r.hasLast || w.VoteShift == nil {
		return
	}
	last = mark{Index: r.last.Index - *w.VoteShift, Term: r.last.Term}
	for _, had = range []mark{w.Confirmed, w.Applied} {
		if had.Index > 0 && had.Since < r.term && last.olderThan(had) {
			return last, had, true
		}
	}
	return
}

func (w *Watch) grantsVote(r *RPC) {
	w.silentTicks, w.ignored = 0, 0
	if r.term < r.promised {
		w.broke("old-term", "Compare the terms first.",
			"voted for n%d in term %d, although it was already in term %d.", r.peer, r.term, r.promised)
	}
	if w.VoteTerm == r.term && w.VoteOf != r.peer {
		w.broke("one-vote", "Reset votedFor only when the term grows, not whenever you become a follower. Persist it.",
			"voted for both n%d and n%d in term %d.", w.VoteOf, r.peer, r.term)
	}
	if last, had, behind := w.isBehind(r); behind {
		advice := "Compare the terms of the last entries; if they are equal, the longer log wins."
		if had.Life < w.Life {
			advice += " The voter restarted in between, so also check that it persists its log."
		}
		w.broke("election-restriction", advice+" If all that is right, the voter has dropped entries: AppendEntries may "+
			"delete only those that conflict, and InstallSnapshot must keep those behind it (Figure 13, step 6).",
			"voted for n%d in term %d. The log of n%d ends with %v, but n%d already had %v.",
			r.peer, r.term, r.peer, last, w.me, had)
	}
	if r.newTerm {
		w.mustHaveSaved(r, fmt.Sprintf("granted n%d its vote in term %d", r.peer, r.term))
	}
	if r.term >= w.VoteTerm {
		w.VoteTerm, w.VoteOf, w.Promised = r.term, r.peer, max(w.Promised, r.term)
	}
}

func (w *Watch) mustHaveSaved(r *RPC, did string) {
	if w.saves == r.saves {
		w.broke("persist", "Call persist() before the handler returns, on every path, and not in a goroutine.",
			"%s, but saved nothing before it replied. A crash now would make it forget that.", did)
	}
}

func (w *Watch) gotVote(r *RPC) {
	w.campaigns[r.term].voters[r.peer] = true
	for term, later := range w.campaigns {
		if term > r.term {
			later.stale = fmt.Sprintf(" A late vote of n%d for term %d arrived during this election.", r.peer, r.term)
		}
	}
}

// leads checks a node that acts as the leader of a term.
func (w *Watch) leads(term int) {
	won := w.campaigns[term]
	switch {
	case won == nil && w.VoteShift != nil:
		w.broke("majority", "It probably lost its leadership while it did not hold the lock: check the role again "+
			"whenever you read currentTerm.", "acts as leader of term %d, in which it never was a candidate.", term)
	case won != nil && 2*len(won.voters) <= w.nodes:
		w.broke("majority", "When Call returns, ignore the reply unless args.Term == currentTerm and you are still a "+
			"candidate. Count each voter once.", "acts as leader of term %d with the votes of %d of %d servers.%s",
			term, len(won.voters), w.nodes, won.stale)
	}
}
