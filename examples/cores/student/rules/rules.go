// Package rules watches one node from outside and reports when it breaks a rule of the Raft paper's Figure 2.
//
// It sees the node's RPCs, saves and applied commands, never its variables. So it keeps only bounds that hold for
// every Raft, such as "the log has at least this entry". capsize checks its own invariants, such as those of
// Figure 3. explain.py has the text of each rule.
package rules

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"6.5840/live"
)

// mark is an entry that a log must have.
type mark struct {
	Index, Term int
	Since       int // the node had it in this term at the latest
	Life        int
	Tag         string `json:",omitempty"` // of its command
	Applied     bool   `json:",omitempty"` // whether the node applied it; else it answered success for it
	WasSaved    bool   `json:",omitempty"` // whether its saved state had the entry then
}

func (m mark) olderThan(o mark) bool { return m.Term < o.Term || m.Term == o.Term && m.Index < o.Index }
func (m mark) String() string        { return fmt.Sprintf("entry %d of term %d", m.Index, m.Term) }

// seen returns what the node did with the entry.
func (m mark) seen() string {
	if m.Applied {
		return "applied " + m.String()
	}
	return "answered success for " + m.String()
}

// Gossip travels with every message, unseen by the Raft.
type Gossip struct {
	Committed int // no leader that this node can know of had the right to commit more
	// Some Rafts count their log from 0. These are the differences between indexes on the wire and those of Start.
	VoteShift, AppendShift *int
	Confirmed              mark // the last entry that the sender confirmed to the leader of term `Since`
}

// notes is what a Watch keeps across crashes. It is written with each save, so the two always fit together.
type notes struct {
	Gossip
	Life           int
	Heard          int // the highest term in any message
	Promised       int // the highest term in which the node campaigned, voted or confirmed entries
	VoteTerm       int // of its last vote for another node
	LedTerm, LedBy int // the latest leader that has called
	Offered        mark
	Applied        mark
	HadSnapshot    bool
	ShowsTags      bool // whether commands can be seen in its saved state
	Compactable    int  // the last index of any snapshot that it got
}

// Watch watches one life of a node. Nodes have capsize's numbers, which begin at 1.
type Watch struct {
	notes
	me, nodes   int
	options     Options
	out         *live.Out
	saves       int
	state       []byte     // as it was saved last
	heardBefore int        // Heard, when this life began
	confirmedBy live.Cause // the request with the entry Confirmed
	forms       map[signature]*form
	refusals    map[int]map[string]*refusals // by peer and method
	lowerCase   map[string]bool
	said        map[string]bool
	campaigns   map[int]bool   // by term
	beganTerm   int            // see BeganToLead
	reigns      map[int]*reign // by term
	reign       *reign         // its last leadership, until another leader calls
	started     map[string]int // the index that Start returned, by tag
	applied     int
	liveness
}

// Options are the settings of a run that concern the rules.
type Options struct {
	Skip     []string          // names of rules
	Calm     bool              // whether the run has no faults
	Persists bool              // whether the lab has reached part C
	Fields   map[string]string // the student's names for fields of Figure 2
}

// New returns the Watch of a node. `kept` is the last result of Notes, and `state` the last save; nil at the first boot.
func New(me, nodes int, kept, state []byte, out *live.Out, options Options) *Watch {
	w := &Watch{
		me: me, nodes: nodes, options: options, out: out, state: state, lowerCase: map[string]bool{}, said: map[string]bool{},
		forms: map[signature]*form{}, refusals: map[int]map[string]*refusals{},
		campaigns: map[int]bool{}, reigns: map[int]*reign{}, started: map[string]int{},
	}
	if kept != nil {
		json.Unmarshal(kept, &w.notes)
	}
	w.Life++
	w.heardBefore = w.Heard
	return w
}

// Notes returns what must be on the disk for the next life.
func (w *Watch) Notes() []byte {
	data, _ := json.Marshal(w.notes)
	return data
}

// broke reports a rule, the messages that led there, where to look, and what was seen. That ends the run.
func (w *Watch) broke(rule string, causes []live.Cause, advice, format string, values ...any) {
	if !slices.Contains(w.options.Skip, rule) {
		w.out.Violation(rule, fmt.Sprintf("n%d ", w.me)+fmt.Sprintf(format, values...), advice, causes...)
		select {} // what the Raft would print next does not belong to the run
	}
}

// understood tells check.py once that the rules about an RPC are in force.
func (w *Watch) understood(rpc string) {
	if w.options.Calm && !w.said[rpc] {
		w.said[rpc] = true
		tell("understood", "rpc", rpc)
	}
}

// tell prints a note for check.py, as one line of JSON. `pairs` has keys and values.
func tell(about string, pairs ...any) {
	note := map[string]any{"about": about}
	for i := 0; i < len(pairs); i += 2 {
		note[pairs[i].(string)] = pairs[i+1]
	}
	line, _ := json.Marshal(note)
	fmt.Fprintf(os.Stderr, "for check.py: %s\n", line)
}
