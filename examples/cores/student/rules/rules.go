// Package rules watches one node from outside and ends it when it breaks a rule of the Raft paper's Figure 2.
//
// It sees the node's RPCs, saves and applied commands, never its variables. So it keeps only bounds that hold for
// every Raft, such as "the log has at least this entry". capsize itself judges what needs all nodes: Figure 3.
package rules

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
)

// texts has the rules by the names that `check.py --skip` takes.
var texts = map[string]string{
	"election-restriction": "Figure 2, RequestVote RPC, step 2: vote only for a candidate whose log is at least as up-to-date as yours (§5.4.1).",
	"one-vote":             "Figure 2, RequestVote RPC, step 2: vote only if votedFor is null or candidateId.",
	"old-term":             "Figure 2, both RPCs, step 1: reply false if term < currentTerm.",
	"persist":              "Figure 2, Persistent state: save currentTerm, votedFor and log[] before responding to RPCs.",
	"keep-entries":         "Figure 2, AppendEntries RPC, step 3: delete an entry only if it conflicts with a new one.",
	"majority":             "Figure 2, Candidates: become leader only with votes from a majority, all of the current term.",
	"commit":               "Figure 2, Leaders, last rule: commit N only if a majority of matchIndex[i] ≥ N.",
	"figure-8":             "Figure 2, Leaders, last rule: commit N only if log[N].term == currentTerm (§5.4.2, Figure 8).",
	"follower-commit":      "Figure 2, AppendEntries RPC, step 5: commitIndex = min(leaderCommit, index of last new entry).",
	"apply-order":          "Figure 2, All Servers: increment lastApplied by one, and apply log[lastApplied].",
	"timer":                "Figure 2, Followers: start an election after a timeout without AppendEntries from the current leader or granting a vote.",
	"heartbeats":           "Figure 2, Leaders: send heartbeats to each server during idle periods, to prevent election timeouts.",
	"snapshot":             "Figure 13 and §7: a snapshot is saved with the log that it shortens, and only moves the service forward.",
	"deadlock":             "Deadlock: never wait for a channel or an RPC while you hold the lock.",
	"lower-case":           "Go's RPC sends only fields whose names begin with a capital letter.",
}

// mark is an entry that a log must have.
type mark struct {
	Index, Term int
	Since       int // the node had it in this term at the latest
	Life        int
}

func (m mark) olderThan(o mark) bool { return m.Term < o.Term || m.Term == o.Term && m.Index < o.Index }
func (m mark) String() string        { return fmt.Sprintf("entry %d of term %d", m.Index, m.Term) }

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
	Life             int
	Heard            int // the highest term in any message
	Promised         int // the highest term in which the node campaigned, voted or confirmed entries
	VoteTerm, VoteOf int // its last vote
	Offered          mark
	Applied          mark
	HadSnapshot      bool
}

// Watch watches one life of a node. Nodes have capsize's numbers, which begin at 1.
type Watch struct {
	notes
	me, nodes int
	options   Options
	saves     int
	lowerCase map[string]bool
	said      map[string]bool
	campaigns map[int]*campaign // by term
	reigns    map[int]*reign    // by term
	reign     *reign            // its last leadership, until another leader calls
	started   map[string]int    // the index that Start returned for a command
	applied   int
	liveness
}

// Options are the settings of a run that concern the rules.
type Options struct {
	Skip []string // names of rules
	Calm bool     // whether the run has no faults
}

// New returns the Watch of a node. `kept` is the last result of Notes; nil at the first boot.
func New(me, nodes int, kept []byte, options Options) *Watch {
	w := &Watch{
		me: me, nodes: nodes, options: options, lowerCase: map[string]bool{}, said: map[string]bool{},
		campaigns: map[int]*campaign{}, reigns: map[int]*reign{}, started: map[string]int{},
	}
	if kept != nil {
		json.Unmarshal(kept, &w.notes)
	}
	w.Life++
	return w
}

// Notes returns what must be on the disk for the next life.
func (w *Watch) Notes() []byte {
	data, _ := json.Marshal(w.notes)
	return data
}

// Saved notes a call of the Persister.
func (w *Watch) Saved(hasSnapshot bool) {
	w.saves++
	w.HadSnapshot = w.HadSnapshot || hasSnapshot
}

// Booted checks what the node knows after Make.
func (w *Watch) Booted(term int, hasSnapshot bool) {
	if term < w.Promised {
		w.broke("persist", "Call persist() after each change of currentTerm, and check readPersist().",
			"restarted in term %d. Before its crash it had already voted or answered in term %d.", term, w.Promised)
	}
	if w.HadSnapshot && !hasSnapshot {
		w.broke("snapshot", "Save(state, nil) erases the snapshot: pass the current one in every call.",
			"restarted without the snapshot that it had saved.")
	}
}

// broke ends the node with three parts: the rule, what the node did, and where to look.
func (w *Watch) broke(rule, advice, format string, values ...any) {
	if !slices.Contains(w.options.Skip, rule) {
		did := fmt.Sprintf("n%d ", w.me) + fmt.Sprintf(format, values...)
		go panic(strings.Join([]string{"broken rule " + rule + ": " + texts[rule], did, advice}, "\n"))
		select {} // the Raft might recover from a panic in this goroutine
	}
}

// understood tells check.py once that the rules about an RPC are in force.
func (w *Watch) understood(rpc string) {
	if w.options.Calm && !w.said[rpc] {
		w.said[rpc] = true
		fmt.Fprintln(os.Stderr, "capsize understood", rpc)
	}
}
