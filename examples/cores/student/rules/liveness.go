package rules

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Time is counted in ticks, not read from the clock: a pause of the process must not look like a Raft that hangs.
const (
	tick         = 500 * time.Millisecond
	stuckTicks   = 8  // longer than any single Call
	silentMost   = 10 // the course allows five seconds for an election
	calmLeaders  = 5  // so many leaders without any fault are no longer bad luck
	ignoredLeast = 3
	refusalsTold = 20 // so many in a row may be why a run makes no progress
)

type liveness struct {
	ticks       int
	inside      []*call // calls into the Raft that have not returned, the oldest first
	term        int
	leading     bool
	silentTicks int // since it sent a request, heard its leader or voted
	ignored     int // requests in that time that must not reset its timer
	leaderTerm  int
	leaders     int
}

type call struct {
	name     string
	tick     int
	returned bool
}

// Enter notes a call into the Raft; the result notes its return.
func (w *Watch) Enter(name string) (leave func()) {
	c := &call{name: name, tick: w.ticks}
	w.inside = append(w.inside, c)
	return func() {
		for c.returned = true; len(w.inside) > 0 && w.inside[0].returned; {
			w.inside = w.inside[1:]
		}
	}
}

// Is notes what GetState returned.
func (w *Watch) Is(term int, leading bool) { w.term, w.leading = term, leading }

// Campaigns returns whether the node asked for votes in its term, and has not heard of a leader.
func (w *Watch) Campaigns() bool { return w.campaigns[w.term] && w.leaderTerm < w.term }

func (w *Watch) sawLeader(term int) {
	if term <= w.leaderTerm {
		return
	}
	w.leaderTerm, w.leaders = term, w.leaders+1
	if w.options.Calm && w.leaders >= calmLeaders {
		w.broke("heartbeats", nil, "Make the election timeout several times as long as the time between heartbeats, and "+
			"reset it at each one.", "got AppendEntries from %d leaders, up to term %d, in a run without any fault.", w.leaders, term)
	}
}

// Run looks for a node that hangs. It never returns.
func (w *Watch) Run() {
	for {
		time.Sleep(tick)
		w.ticks++
		if len(w.inside) > 0 && w.ticks-w.inside[0].tick > 1 {
			if oldest := w.inside[0]; w.ticks-oldest.tick > stuckTicks {
				w.isStuck(oldest.name)
			}
		} else if w.silentTicks++; w.silentTicks > silentMost {
			w.wasSilent()
		}
	}
}

// hangs is `broke` for a node that does nothing. It also tells check.py where the goroutines wait.
func (w *Watch) hangs(rule, advice, format string, values ...any) {
	if !slices.Contains(w.options.Skip, rule) {
		tell("goroutines", "lines", goroutines())
		w.broke(rule, nil, advice, format, values...)
	}
}

// refusals counts the replies in a row that agree to nothing.
type refusals struct {
	times    int
	nextTick int // from which check.py is told again
}

// countRefusals tells check.py the fields of an exchange that repeats while the peer agrees to nothing.
func (w *Watch) countRefusals(r *RPC, reply any) {
	if r.agreed(reply) {
		delete(w.refusals, r.peer)
		return
	}
	if w.refusals[r.peer] == nil {
		w.refusals[r.peer] = map[string]*refusals{}
	}
	row := cmp.Or(w.refusals[r.peer][r.method], &refusals{})
	w.refusals[r.peer][r.method] = row
	if row.times++; row.times >= refusalsTold && w.ticks >= row.nextTick {
		row.nextTick = w.ticks + silentMost
		tell("repeats", "to", r.peer, "method", r.method, "times", row.times, "request", inWords(r.args), "reply", inWords(reply))
	}
}

func (w *Watch) isStuck(in string) {
	advice := "Look at the lines that do not wait for a lock, at each return without Unlock, and at a second Lock."
	if strings.HasSuffix(in, "Snapshot") {
		advice = "Like the course's tester, the service does not read applyCh while it calls " + in + ". " + advice
	}
	w.hangs("deadlock", advice, "has not returned from %s for %v.", in, stuckTicks*tick)
}

func (w *Watch) wasSilent() {
	switch long := silentMost * tick; {
	case w.leading:
		w.hangs("heartbeats", "Check the loop that sends heartbeats.",
			"is leader of term %d, but sent nothing for %v.", w.term, long)
	case w.ignored >= ignoredLeast:
		w.broke("timer", nil, "Reset the timer only for the current leader's RPCs, when you grant a vote, and when you start "+
			"an election: not for a vote that you refuse, even if its term is higher.",
			"started no election for %v, although it heard no leader and granted no vote. It only got %d requests "+
				"from candidates that it refused, or from old leaders.", long, w.ignored)
	default:
		w.hangs("timer", "Check that the timer runs again after every change of role, and that no Call holds it up.",
			"started no election for %v, although it heard no leader.", long)
	}
}
