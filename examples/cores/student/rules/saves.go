package rules

// What the saved state shows about the log. Its format is the student's, but each command in it begins with a tag.

import (
	"bytes"
	"fmt"

	"6.5840/live"
)

// SnapshotBegin is followed by the last index in each snapshot of the service.
const SnapshotBegin = `{"Index":`

// Saved notes a call of the Persister.
func (w *Watch) Saved(state, snapshot []byte) {
	w.saves++
	w.state = state
	w.HadSnapshot = w.HadSnapshot || len(snapshot) > 0
	w.ShowsTags = w.ShowsTags || bytes.Contains(state, []byte(tagBegin))
}

// Offers notes data that may have a snapshot in it. The node may drop the entries that such a snapshot holds.
func (w *Watch) Offers(data []byte) {
	if _, rest, found := bytes.Cut(data, []byte(SnapshotBegin)); found {
		w.Compactable = max(w.Compactable, leadingNumber(rest))
	}
}

// isSaved returns whether the saved state has an entry, and whether that can be known.
func (w *Watch) isSaved(m mark) (saved, known bool) {
	if !w.ShowsTags || !w.options.Persists || m.Tag == "" || m.Index <= w.Compactable {
		return false, false
	}
	return bytes.Contains(w.state, []byte(m.Tag)), true
}

// Booted checks what the node knows after Make.
func (w *Watch) Booted(term int, hasSnapshot bool) {
	if term < w.Promised {
		w.broke("persist", nil, "Call persist() after each change of currentTerm, and check readPersist().",
			"restarted in term %d. Before its crash it had already voted or answered in term %d.", term, w.Promised)
	}
	if w.HadSnapshot && !hasSnapshot {
		w.broke("snapshot", nil, "Save(state, nil) erases the snapshot: pass the current one in every call.",
			"restarted without the snapshot that it had saved.")
	}
}

// mustHold checks an entry for which the node answers success.
func (w *Watch) mustHold(r *RPC, last mark) {
	const advice = "Reply success only if the log now holds these entries: look at each early return, also for a new " +
		"term and next to the snapshot. If the log does hold them, call persist() before the handler returns."
	answered := fmt.Sprintf("answered success to n%d for %v", r.peer, last)
	if saved, known := w.isSaved(last); known && !saved {
		w.broke("success", r.causes(), advice, "%s, but the state that it has saved lacks the command of that entry.", answered)
	} else if r.newEntry && w.options.Persists && w.saves == r.saves {
		w.broke("success", r.causes(), advice, "%s, which was new to it, but saved nothing before it replied.", answered)
	}
}

// lostEntry returns whether the last entry for which the node answered success has left its saved state.
func (w *Watch) lostEntry() bool {
	saved, known := w.isSaved(w.Confirmed)
	return known && !saved && w.Confirmed.WasSaved
}

func (w *Watch) mustKeepAfter(r *RPC) {
	if !w.lostEntry() {
		return
	}
	causes := append(w.causesOf(w.Confirmed), r.message)
	lost := fmt.Sprintf("had answered success for %v. After it handled %s of n%d from term %d, its saved state lacks that entry",
		w.Confirmed, r.method, r.peer, r.term)
	also := ""
	if w.Confirmed.Life < w.Life {
		also = " It restarted in between, so also check that readPersist() restores the whole log."
	}
	switch {
	case 0 < r.term && r.term < r.promised:
		w.broke("old-term", causes, "Compare the terms first.", "%s. It was already in term %d.", lost, r.promised)
	case r.kind == appendEntries:
		w.broke("keep-entries", causes, "A request can arrive late or twice. Cut the log only at an entry whose term "+
			"differs from that of the new one, never just behind PrevLogIndex or behind the last new entry."+also,
			"%s. The request had PrevLogIndex %d and %d entries.", lost, r.prev, len(r.entries))
	default:
		w.broke("keep-entries", causes, "If the log has the last entry of a snapshot, keep the entries behind it "+
			"(Figure 13, step 6). Ignore a snapshot that is older than your own."+also, "%s.", lost)
	}
}

// Compacted checks the saved state after the service has called Snapshot or CondInstallSnapshot.
func (w *Watch) Compacted(method string, index int) {
	if w.lostEntry() {
		w.broke("keep-entries", w.causesOf(w.Confirmed), "Keep the entries behind the snapshot (Figure 13, step 6).",
			"had answered success for %v. After %s for index %d, its saved state lacks that entry.", w.Confirmed, method, index)
	}
}

func (r *RPC) causes() []live.Cause { return []live.Cause{r.message} }

// causesOf returns the request with an entry for which the node answered success, if that was in this life.
func (w *Watch) causesOf(m mark) []live.Cause {
	if m.Applied || m.Life != w.Life {
		return nil
	}
	return []live.Cause{w.confirmedBy}
}
