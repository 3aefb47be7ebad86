package main

// etcd's Raft library as a core: the loop that its documentation asks for, around a small map.

import (
	"crypto/rand"
	mathrand "math/rand"
	"slices"
	"strconv"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

var roles = [...]string{
	raft.StateLeader: "leader", raft.StateFollower: "follower", raft.StateCandidate: "candidate",
	raft.StatePreCandidate: "pre-candidate",
}

type node struct {
	out           *Out
	name          uint64
	settings      map[string]any
	config        raft.Config
	random        *mathrand.Rand
	snapshotEvery uint64
	rare          map[string]float64 // the rare answers that are on
	ticked        int64
	raw           *raft.RawNode
	unsynced      []unsynced // with async_writes
	tokens        uint64
	conf          *pb.ConfState
	wanted        map[string]members // by request
	changeTerm    uint64             // with own_validation: the term of its change that is not applied yet
	leases        map[string]*lease  // by request
	state         machine
	applied       uint64
	stored        *pb.Snapshot // the one on the disk
	reported      facts
	campaigned    uint64 // the last term in which it voted for itself
	changeLimits

	appender, applier, poller, snapshotSender, delegate worker
	clients
	*raft.MemoryStorage // what is on the disk
}

// facts is the state that the checkers see.
type facts struct {
	role                          string
	term, commit, applied, leader uint64
}

func boot(b Boot, now int64, out *Out) Core {
	n := &node{out: out, name: b.Name, settings: b.Settings, ticked: now / tickUs}
	n.open, n.wanted, n.leases = map[string]bool{}, map[string]members{}, map[string]*lease{}
	n.appender.lag, n.applier.lag, n.snapshotSender.lag = "append-lags", "apply-lags", "snapshot-late"
	n.poller.lag, n.delegate.lag = "ready-lags", "snapshot-replaced"
	n.random = mathrand.New(mathrand.NewSource(b.Seed))
	rand.Reader = n.random // the library draws its election timeouts from crypto/rand
	founds := len(b.Disk) == 0 && len(b.Members) > 0
	if founds && b.Settings["bootstrap"] != true {
		b.Disk = n.writeFirstSnapshot(b.Members)
	}
	n.load(b.Disk)
	n.config, n.snapshotEvery = n.configure(), n.number("snapshot_every", 0)
	n.raw = must(raft.NewRawNode(&n.config))
	if founds && b.Settings["bootstrap"] == true {
		var peers []raft.Peer
		for _, id := range b.Members {
			peers = append(peers, raft.Peer{ID: id})
		}
		check(n.raw.Bootstrap(peers))
	}
	n.reportMembers()
	return n
}

func (n *node) Tick(now int64) {
	rand.Reader = n.random
	for ; n.ticked < now/tickUs; n.ticked++ {
		n.raw.Tick()
		n.retry()
		n.callRarely()
		n.noteElection()
		if n.ticked%electionTicks == 0 {
			n.continueChange()
		}
	}
}

func (n *node) Finish() {
	n.resumeWorkers()
	n.answer()
	if n.rare[n.poller.lag] == 0 {
		n.poll()
	} else if !n.poller.busy() {
		n.submit(&n.poller, n.poll)
	}
	if n.snapshotEvery > 0 && n.applied > n.stored.GetMetadata().GetIndex()+n.snapshotEvery {
		n.compact(n.number("keep_entries", 0))
	}
	n.out.Wake = (n.ticked + 1) * tickUs
	n.reportState()
}

// poll is the loop that the library asks for: save, send, apply.
func (n *node) poll() {
	for !n.awaitsAdvance() && n.raw.HasReady() {
		ready := n.raw.Ready()
		for _, state := range ready.ReadStates {
			n.confirm(string(state.RequestCtx), state.Index)
		}
		if n.config.AsyncStorageWrites {
			n.dispatch(ready.Messages)
		} else {
			n.submit(&n.appender, func() { n.process(ready) })
		}
		n.answer()
	}
}

func (n *node) awaitsAdvance() bool {
	return !n.config.AsyncStorageWrites && (n.appender.busy() || n.applier.busy())
}

// process handles a Ready with blocking writes.
func (n *node) process(ready raft.Ready) {
	n.write(n.save(ready.Entries, ready.HardState, ready.Snapshot), ready.Entries, nil)
	if ready.MustSync || !raft.IsEmptySnap(ready.Snapshot) {
		n.out.Sync()
	}
	if ready.GetVote() == n.name && ready.GetTerm() > n.campaigned {
		n.campaigned = ready.GetTerm()
		n.out.Vote(n.campaigned, n.name, n.name)
	}
	n.deliver(ready.Messages)
	if len(ready.CommittedEntries) == 0 {
		n.raw.Advance(ready)
		return
	}
	n.submit(&n.applier, func() {
		n.apply(ready.CommittedEntries)
		n.raw.Advance(ready)
	})
}

// dispatch handles a Ready with async_writes: its messages carry everything.
func (n *node) dispatch(messages []*pb.Message) {
	for _, m := range messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			n.submit(&n.appender, func() {
				hard := &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
				n.write(n.save(m.Entries, hard, m.Snapshot), m.Entries, m.Responses)
			})
		case raft.LocalApplyThread:
			n.submit(&n.applier, func() {
				n.apply(m.Entries)
				n.deliver(m.Responses)
			})
		default:
			n.send(m)
		}
	}
}

func (n *node) apply(entries []*pb.Entry) {
	n.checkSize(entries, n.config.MaxCommittedSizePerReady, "MaxCommittedSizePerReady")
	for _, entry := range entries {
		n.checkOrder(entry)
		n.checkChangeLimits(entry)
		n.out.Applied(entry.GetIndex(), entry.GetTerm(), entry.Data)
		switch {
		case entry.GetType() == pb.EntryConfChange:
			n.applyChange(unmarshal(entry.Data, &pb.ConfChange{}))
		case entry.GetType() == pb.EntryConfChangeV2:
			n.applyChange(unmarshal(entry.Data, &pb.ConfChangeV2{}))
		case len(entry.Data) > 0: // a new leader begins with an empty entry
			n.execute(parse(entry.Data), entry.GetTerm())
		}
		n.applied = entry.GetIndex() // only now: the library may ask for a snapshot within a change of members
	}
}

func (n *node) reportState() {
	status := n.raw.BasicStatus()
	now := facts{roles[status.RaftState], status.GetTerm(), status.GetCommit(), n.applied, status.Lead}
	if status.RaftState == raft.StateFollower && slices.Contains(n.conf.Learners, n.name) {
		now.role = "learner"
	}
	if now != n.reported {
		n.reported = now
		text := append(append(make([]byte, 0, 96), `{"role":"`...), now.role...)
		text = strconv.AppendUint(append(text, `","term":`...), now.term, 10)
		text = strconv.AppendUint(append(text, `,"commit":`...), now.commit, 10)
		text = strconv.AppendUint(append(text, `,"applied":`...), now.applied, 10)
		text = strconv.AppendUint(append(text, `,"leader":`...), now.leader, 10)
		n.out.State = string(append(text, '}'))
	}
}

func must[T any](value T, err error) T { check(err); return value }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	Serve(hello, boot)
}
