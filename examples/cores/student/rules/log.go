package rules

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"6.5840/live"
)

// reign is what the leader of one term can know about its followers' logs. Its indexes are those of the wire.
type reign struct {
	term    int
	first   int                // the first entry of its own term that it sent
	match   map[int]int        // by follower: matchIndex cannot be higher
	stale   string             // a reply from an earlier term that arrived meanwhile
	replies map[int]live.Cause // by follower, its last success
}

// stored returns the highest index that so many followers have confirmed.
func (r *reign) stored(followers int) int {
	if len(r.match) < followers {
		return math.MinInt32
	}
	return slices.Sorted(maps.Values(r.match))[len(r.match)-followers]
}

// Started notes what Start returned for the command with this tag.
func (w *Watch) Started(tag string, index int) { w.started[tag] = index }

func (w *Watch) sendsEntries(r *RPC) {
	own := w.reigns[r.term]
	if own == nil {
		w.leads(r.term)
		own = &reign{term: r.term, first: math.MaxInt32, match: map[int]int{}, replies: map[int]live.Cause{}}
		w.reigns[r.term], w.reign = own, own
	}
	for i, entry := range r.entries {
		index := r.prev + 1 + i
		if started, known := w.started[entry.tag]; known && w.AppendShift == nil {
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
			w.committedEarly(own, index, fmt.Sprintf("announced entry %d as committed", index))
		}
	}
}

// gotAnswer works out how much a leader may commit after a reply. `confirmed` comes from the follower's Watch: some
// Rafts tell their leader more than Success.
func (w *Watch) gotAnswer(r *RPC, success bool, reply live.Cause, confirmed mark) {
	if success && w.reign != nil {
		w.reign.replies[r.peer] = reply
	}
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
		w.broke("old-term", r.causes(), "Compare the terms first.",
			"answered success for entries of n%d from term %d, although it was already in term %d.", r.peer, r.term, r.promised)
	}
	w.Promised = max(w.Promised, r.term)
	if w.AppendShift == nil {
		return
	}
	if r.term != w.Offered.Term { // a later leader has called, and may have replaced them
		return
	}
	sent := r.entries[len(r.entries)-1]
	last := mark{Index: r.end() - *w.AppendShift, Term: sent.term, Since: r.term, Life: w.Life, Tag: sent.tag}
	w.mustHold(r, last)
	if last.Index > w.Confirmed.Index {
		last.WasSaved, _ = w.isSaved(last)
		w.Confirmed, w.confirmedBy = last, r.message
	}
}

// Applies checks a command on applyCh. `term` is that of its entry; 0 if the Raft made the command itself.
// capsize finds an index that is applied again (I11). It allows gaps, because other libraries hide entries.
func (w *Watch) Applies(index, term int, tag string) {
	if index > w.applied+1 || index < 1 {
		w.broke("apply-order", nil, "Send on applyCh from one goroutine only, snapshots too. The first index is 1; "+
			"after a restart or a snapshot, go on right behind the snapshot.",
			"sent index %d on applyCh, but %d was next.", index, w.applied+1)
	}
	w.applied = index
	if started, known := w.started[tag]; known && started != index {
		w.broke("apply-order", nil, "Both count from 1, also after a snapshot.",
			"applied a command at index %d, for which Start had returned %d.", index, started)
	}
	if term == 0 {
		return
	}
	entry := mark{Index: index, Term: term, Since: w.Heard, Life: w.Life, Tag: tag, Applied: true}
	if w.AppendShift != nil && index > w.Committed {
		w.committedEarly(w.reign, index, entry.seen())
	}
	if index > w.Applied.Index {
		w.Applied = entry
	}
}

func (w *Watch) committedEarly(own *reign, index int, did string) {
	if own == nil {
		w.broke("follower-commit", nil, "Apply only up to commitIndex, and raise that only in a successful AppendEntries.",
			"%s, but the replies to the leaders so far commit only the entries up to %d.", did, w.Committed)
		return
	}
	var replies []live.Cause
	for _, peer := range slices.Sorted(maps.Keys(own.replies)) {
		replies = append(replies, own.replies[peer])
	}
	servers := 1
	for _, match := range own.match {
		if match >= index+*w.AppendShift {
			servers++
		}
	}
	if 2*servers > w.nodes {
		w.broke("figure-8", replies, "A later leader can still replace that entry. Count replicas only for entries of the "+
			"current term; older ones are committed with them.",
			"%s as leader of term %d, before a majority had answered success for an entry of term %d.", did, own.term, own.term)
		return
	}
	advice := "When Call returns, ignore the reply unless args.Term == currentTerm. Set matchIndex to " +
		"args.PrevLogIndex + len(args.Entries), and to 0 after each election."
	if 2*servers == w.nodes {
		advice = "Half of the servers is no majority: check your count, or your median, for an even number. " + advice
	}
	w.broke("commit", replies, advice,
		"%s as leader of term %d, when only %d of %d servers, itself included, had answered success for it in this term.%s",
		did, own.term, servers, w.nodes, own.stale)
}

// Restores checks a snapshot that ends at index `holds`, and that the Raft announced as ending at `index`.
// capsize finds one that is older than what the node has applied (I11).
func (w *Watch) Restores(index, holds int) {
	switch {
	case holds == 0:
		w.broke("snapshot", nil, "Keep the bytes that Snapshot got, and read them again in Make.",
			"sent an empty or damaged snapshot for index %d on applyCh.", index)
	case index != holds:
		w.broke("snapshot", nil, "Change the bytes and lastIncludedIndex together, under the lock.",
			"sent a snapshot with SnapshotIndex %d on applyCh, but its bytes are those of index %d.", index, holds)
	}
	w.applied = holds
}
