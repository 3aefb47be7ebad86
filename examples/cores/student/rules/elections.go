package rules

// capsize counts the votes: one for each server and term (I2), and a majority for each leader (I21).

import "fmt"

func (w *Watch) asksForVote(r *RPC) {
	w.campaigns[r.term] = true
	w.Promised = max(w.Promised, r.term)
	if !r.hasLast {
		return
	}
	w.understood("RequestVote")
	if w.Heard == 0 && w.Life == 1 { // so its log is empty
		w.VoteShift = &r.last.Index
	}
	if last, had, behind := w.isBehind(r); behind {
		did := fmt.Sprintf("asks for votes in term %d and says that its log ends with %v. It had %s", r.term, last, had.seen())
		const lastLog = "Check LastLogIndex and LastLogTerm of the request, also after a snapshot. "
		switch saved, _ := w.isSaved(had); {
		case saved && had.Life == w.Life:
			w.broke("last-log", w.causesOf(had), lastLog+"If they are right, the log was cut and not saved.",
				"%s, and its saved state has that entry.", did)
		case had.Life < w.Life:
			w.broke("last-log", nil, "Check that readPersist() restores the log and the snapshot's index and term, and "+
				"that persist() follows each change of them. "+lastLog+w.unlessHeld(had), "%s, before a restart.", did)
		default:
			w.broke("last-log", w.causesOf(had), lastLog+w.unlessHeld(had), "%s.", did)
		}
	}
}

// unlessHeld returns advice for an entry that the node may never have stored, or may have dropped.
func (w *Watch) unlessHeld(had mark) string {
	if saved, _ := w.isSaved(had); saved {
		return ""
	}
	return "If the log lacks that entry: reply success only if the log now holds the entries, and delete only those that conflict."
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
		w.broke("old-term", r.causes(), "Compare the terms first.",
			"voted for n%d in term %d, although it was already in term %d.", r.peer, r.term, r.promised)
	}
	if last, had, behind := w.isBehind(r); behind {
		advice, restart := "Compare the terms of the last entries; if they are equal, the longer log wins. ", ""
		if had.Life < w.Life {
			advice, restart = advice+"Also check that it restores its log and its snapshot's index and term. ", ", before a restart"
		}
		w.broke("election-restriction", append(w.causesOf(had), r.message), advice+w.unlessHeld(had),
			"voted for n%d in term %d. The request says that the log of n%d ends with %v, but n%d had %s%s.",
			r.peer, r.term, r.peer, last, w.me, had.seen(), restart)
	}
	// An earlier life may have saved this vote without sending it.
	if r.term > max(w.VoteTerm, w.heardBefore) && w.options.Persists && w.saves == r.saves {
		w.broke("persist", r.causes(), "Call persist() before the handler returns, on every path, and not in a goroutine.",
			"granted n%d its vote in term %d, but saved nothing before it replied.", r.peer, r.term)
	}
	w.VoteTerm, w.Promised = max(w.VoteTerm, r.term), max(w.Promised, r.term)
}

// SentRequest tells capsize that a candidate has voted for itself.
func (w *Watch) SentRequest(r *RPC) {
	if r.kind == vote {
		w.out.Vote(uint64(r.term), uint64(w.me), uint64(w.me))
	}
}

// SentReply tells capsize of a vote in a reply. A late vote for the known leader of that term decides nothing: some
// Rafts set votedFor to their leader, and that is safe.
func (w *Watch) SentReply(r *RPC, reply any) {
	if r.kind == vote && r.agreed(reply) && (r.term != w.LedTerm || r.peer != w.LedBy) {
		w.out.Vote(uint64(r.term), uint64(w.me), uint64(r.peer))
	}
}

// leads checks a node that sends its first AppendEntries of a term.
func (w *Watch) leads(term int) {
	w.beganTerm = term
	if !w.campaigns[term] && w.VoteShift != nil {
		w.broke("majority", nil, "Check the role again whenever you read currentTerm: a leader can step down while it "+
			"does not hold the lock.", "sent AppendEntries in term %d, in which it never asked for votes.", term)
	}
}

// BeganToLead returns whether the node has sent its first AppendEntries of this term since the last call. Then it
// counts as a leader, whatever GetState says.
func (w *Watch) BeganToLead(term int) bool {
	began := term > 0 && w.beganTerm == term
	w.beganTerm = 0
	return began
}
