package rules

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// reign is what the leader of one term can know about its followers' logs. Its indexes are those of the wire.
type reign struct {
	term  int
	first int         // the first entry of its own term that it sent
	match map[int]int // by follower: matchIndex cannot be higher
	stale string      // a reply from an earlier term that arrived meanwhile
}

// stored returns the highest index that so many followers have confirmed.
func (r *reign) stored(followers int) int {
	if len(r.match) < followers {
		return math.MinInt32
	}
	return slices.Sorted(maps.Values(r.match))[len(r.match)-followers]
}

// Started notes what Start returned for a command.
func (w *Watch) Started(command string, index int) { w.started[command] = index }

func (w *Watch) sendsEntries(r *RPC) {
	w.leads(r.term)
	own := w.reigns[r.term]
	if own == nil {
		own = &reign{term: r.term, first: math.MaxInt32, match: map[int]int{}}
		w.reigns[r.term], w.reign = own, own
	}
	for i, entry := range r.entries {
		index := r.prev + 1 + i
		if started, known := w.started[entry.command]; known && w.AppendShift == nil {
			shift := index - started
			w.AppendShift = &shift
			w.understood("AppendEntries")
		}
		if entry.term == r.term {
			own.first = min(own.first, index)
		}
	}
	// Otherwise a follower that applies sooner than its leader would get the blame.
	if w.AppendShift != nil {
		if index := r.commit - max(*w.AppendShift, 0); index > w.Committed {
			w.committedEarly(own, index, fmt.Sprintf("entry %d", index))
		}
	}
}

// gotAnswer works out how much a leader may commit after a reply. `confirmed` comes from the follower's Watch: some
// Rafts tell their leader more than Success.
func (w *Watch) gotAnswer(r *RPC, success bool, confirmed mark) {
	if success && w.reign != nil && r.term < w.reign.term {
		w.reign.stale = fmt.Sprintf(" A late reply of n%d from term %d arrived during this term.", r.peer, r.term)
	}
	shift := 0
	if w.AppendShift != nil {
		shift = *w.AppendShift
	}
	if success {
		w.count(w.reigns[r.term], r.peer, r.end(), shift)
	}
	if own := w.reigns[confirmed.Since]; own != nil {
		w.count(own, r.peer, confirmed.Index+shift, shift)
	}
}

func (w *Watch) count(own *reign, peer, index, shift int) {
	if before, known := own.match[peer]; !known || index > before {
		own.match[peer] = index
	}
	if most := own.stored(w.nodes / 2); most >= own.first {
		w.Committed = max(w.Committed, most-shift)
	}
	w.Committed = max(w.Committed, own.stored(w.nodes-1)-shift) // §5.4.2: an entry on every server is safe
}

func (w *Watch) confirms(r *RPC) {
	if len(r.entries) == 0 { // many Rafts answer heartbeats without looking at the log
		return
	}
	if r.term < r.promised {
		w.broke("old-term", "Compare the terms first.",
			"accepted entries of n%d from term %d, although it was already in term %d.", r.peer, r.term, r.promised)
	}
	w.Promised = max(w.Promised, r.term)
	if w.AppendShift == nil {
		return
	}
	last := mark{r.end() - *w.AppendShift, r.entries[len(r.entries)-1].term, r.term, w.Life}
	if r.newEntry {
		w.mustHaveSaved(r, fmt.Sprintf("confirmed %v to n%d", last, r.peer))
	}
	if r.term == w.Offered.Term && last.Index > w.Confirmed.Index { // no later leader has called
		w.Confirmed = last
	}
}

// Applies checks a command on applyCh. `term` is that of its entry; 0 if the Raft made the command itself.
func (w *Watch) Applies(index, term int, command string) {
	if index != w.applied+1 {
		w.broke("apply-order", "Send on applyCh from one goroutine only, snapshots too. Never lower commitIndex or "+
			"lastApplied. The first index is 1; after a restart or a snapshot, go on behind the snapshot.",
			"applied index %d, but %d was next.", index, w.applied+1)
	}
	w.applied = index
	if started, known := w.started[command]; known && started != index {
		w.broke("apply-order", "Both count from 1, also after a snapshot.",
			"applied a command at index %d, for which Start had returned %d.", index, started)
	}
	if term == 0 {
		return
	}
	entry := mark{index, term, w.Heard, w.Life}
	if w.AppendShift != nil && index > w.Committed {
		w.committedEarly(w.reign, index, entry.String())
	}
	if index > w.Applied.Index {
		w.Applied = entry
	}
}

func (w *Watch) committedEarly(own *reign, index int, entry string) {
	if own == nil {
		w.broke("follower-commit", "Apply only up to commitIndex, and raise that only in a successful AppendEntries.",
			"applied %v, but no leader had the right to commit more than entry %d.", entry, w.Committed)
		return
	}
	servers := 1
	for _, match := range own.match {
		if match >= index+*w.AppendShift {
			servers++
		}
	}
	if 2*servers > w.nodes {
		w.broke("figure-8", "A later leader can still replace that entry. Count replicas only for entries of the "+
			"current term; older ones are committed with them.",
			"committed %v as leader of term %d, before a majority had an entry of term %d.", entry, own.term, own.term)
		return
	}
	advice := "When Call returns, ignore the reply unless args.Term == currentTerm. Set matchIndex to " +
		"args.PrevLogIndex + len(args.Entries), and to 0 after each election."
	if 2*servers == w.nodes {
		advice = "Half of the servers is no majority: check your count, or your median, for an even number. " + advice
	}
	w.broke("commit", advice,
		"committed %v as leader of term %d, when only %d of %d servers had confirmed it in this term.%s",
		entry, own.term, servers, w.nodes, own.stale)
}

// Restores checks a snapshot that ends at index `holds`, and that the Raft announced as ending at `index`.
func (w *Watch) Restores(index, holds int) {
	switch {
	case holds == 0:
		w.broke("snapshot", "Keep the bytes that Snapshot got, and read them again in Make.",
			"sent an empty or damaged snapshot for index %d on applyCh.", index)
	case index != holds:
		w.broke("snapshot", "Change the bytes and lastIncludedIndex together, under the lock.",
			"sent a snapshot with SnapshotIndex %d on applyCh, but its bytes are those of index %d.", index, holds)
	case index < w.applied:
		w.broke("snapshot", "Ignore a snapshot that ends at or before commitIndex, and send on applyCh from one "+
			"goroutine only.", "sent a snapshot up to index %d on applyCh, after it had applied index %d.", index, w.applied)
	}
	w.applied = holds
}
