package main

// Rare answers and calls that the library's interface allows. The simulator switches them on and off.

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

var rareAnswers = []string{
	"unreachable",          // the transport reports an error; the message may still arrive
	"snapshot-failed",      // the same for a snapshot
	"snapshot-late",        // a snapshot is slow, or the report that it was sent
	"snapshot-unavailable", // the storage has none ready
	"snapshot-old",         // it has only its last one
	"compacted",            // the log is compacted while the library reads it
	"ready-lags",           // the application takes a Ready late, so several events come between two
	"append-lags",          // writes begin late
	"apply-lags",           // committed entries are applied late
	"campaign",             // the application starts an election
	"forget-leader",        // it believes that the leader is dead
	"odd-transfer",         // it asks any node for a transfer to any member
	"odd-change",           // it proposes a change of members that has no effect
	"snapshot-replaced",    // the transport sends an older or a newer snapshot than the library chose
	"wrong-call",           // the application makes a call that the library must refuse
}

const (
	maxLagTicks    = 4 * electionTicks
	callEveryTicks = 5
	unknownNode    = 99
)

// Rare switches rare answers on and off.
func (n *node) Rare(probabilities map[string]float64) { n.rare = probabilities }

// rarely returns whether to give this rare answer now.
func (n *node) rarely(name string) bool {
	if n.rare[name] == 0 || n.random.Float64() >= n.rare[name] {
		return false
	}
	n.out.Rare(name)
	return true
}

// worker stands for a thread of the application. It runs jobs in order: at once, unless its rare answer delays them.
type worker struct {
	lag   string // the name of that answer
	jobs  []func()
	until int64 // a tick
}

func (w *worker) busy() bool { return len(w.jobs) > 0 }

func (w *worker) flush() {
	for w.busy() {
		job := w.jobs[0]
		w.jobs = w.jobs[1:]
		job()
	}
}

func (n *node) submit(w *worker, job func()) {
	if !w.busy() {
		if !n.rarely(w.lag) {
			job()
			return
		}
		w.until = n.ticked + 1 + n.random.Int63n(1+n.random.Int63n(maxLagTicks))
	}
	w.jobs = append(w.jobs, job)
}

func (n *node) resumeWorkers() {
	for _, w := range [...]*worker{&n.appender, &n.applier, &n.poller, &n.snapshotSender, &n.delegate} {
		if w.busy() && (n.ticked >= w.until || n.rare[w.lag] == 0) {
			w.flush()
		}
	}
}

// callRarely makes calls that an application may make at any time. The library may refuse each.
func (n *node) callRarely() {
	if len(n.rare) == 0 || n.random.Intn(callEveryTicks) != 0 {
		return
	}
	if n.rarely("campaign") {
		_ = n.raw.Campaign()
	}
	if n.rarely("forget-leader") {
		_ = n.raw.ForgetLeader()
	}
	if n.rarely("odd-transfer") {
		targets := []uint64{unknownNode}
		n.raw.WithProgress(func(id uint64, _ raft.ProgressType, _ tracker.Progress) { targets = append(targets, id) })
		n.raw.TransferLeader(targets[n.random.Intn(len(targets))])
	}
	if n.rarely("odd-change") {
		changes := n.oddChanges()
		_ = n.proposeChange(changes[n.random.Intn(len(changes))])
	}
	if n.rarely("wrong-call") {
		n.checkRefusals()
	}
}

func (n *node) oddChanges() []*pb.ConfChangeV2 {
	changes := []*pb.ConfChangeV2{
		{}, // leaves a joint configuration, if there is one
		{Changes: changesOf(pb.ConfChangeAddNode, raft.None)}, // cancelled
		{Changes: changesOf(pb.ConfChangeRemoveNode, unknownNode)},
	}
	if n.leads() { // a follower may know an old configuration
		changes = append(changes, &pb.ConfChangeV2{Changes: changesOf(pb.ConfChangeAddLearnerNode, n.conf.Learners...)})
	}
	if n.config.DisableConfChangeValidation { // invalid; only then does the driver reject it
		changes = append(changes, &pb.ConfChangeV2{Changes: changesOf(pb.ConfChangeRemoveNode, n.conf.Voters...)})
	}
	return changes
}
