package main

// etcd's Raft library as a core: the loop that its documentation asks for, around a small map.

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	mathrand "math/rand"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const tickUs = 25_000

var release = "3.7.0" // the linker may set it

var hello = map[string]any{
	"protocol": 1,
	"name":     "etcd-raft " + release,
	"requests": []string{"read", "write", "cas", "incr", "members", "transfer"},
	// The library demands that an id is used only once.
	"fresh_numbers": true,
	"settings": map[string][]any{
		"pre_vote": {false, true}, "check_quorum": {false, true}, "async_writes": {false, true},
		"retry_reads": {false, true}, "learners": {false, true}, "snapshot_every": {0, 20, 100},
		"leader_leaves": {false}, "single_entries": {false, true},
	},
}

var roles = map[raft.StateType]string{
	raft.StateLeader: "leader", raft.StateFollower: "follower", raft.StateCandidate: "candidate",
	raft.StatePreCandidate: "pre-candidate",
}

type node struct {
	out      *Out
	name     uint64
	settings map[string]any
	random   *mathrand.Rand
	ticked   int64
	raw      *raft.RawNode
	unsynced []unsynced // with async_writes
	tokens   uint64
	conf     *pb.ConfState
	wanted   map[string][]uint64 // the voters that each request asks for
	state    machine
	applied  uint64
	clients
	*raft.MemoryStorage // what is on the disk
}

func boot(b Boot, now int64, out *Out) Core {
	n := &node{out: out, name: b.Name, settings: b.Settings, ticked: now / tickUs}
	n.open, n.random = map[string]bool{}, mathrand.New(mathrand.NewSource(b.Seed))
	n.wanted = map[string][]uint64{}
	rand.Reader = n.random // the library draws its election timeouts from crypto/rand
	n.load(b)
	bytes := uint64(1 << 16)
	if b.Settings["single_entries"] == true { // as if they were large
		bytes = 1
	}
	logger := &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	n.raw = must(raft.NewRawNode(&raft.Config{
		ID: b.Name, ElectionTick: 10, HeartbeatTick: 2, Storage: n, Applied: n.applied, Logger: logger,
		MaxSizePerMsg: bytes, MaxInflightMsgs: 64, PreVote: b.Settings["pre_vote"] == true,
		CheckQuorum: b.Settings["check_quorum"] == true, AsyncStorageWrites: b.Settings["async_writes"] == true,
		StepDownOnRemoval: true, // otherwise a removed leader goes on leading, and refuses every proposal
	}))
	return n
}

func (n *node) Tick(now int64) {
	rand.Reader = n.random
	for ; n.ticked < now/tickUs; n.ticked++ {
		n.raw.Tick()
		n.retry()
	}
}

func (n *node) Message(_ uint64, data []byte) {
	m := &pb.Message{}
	check(proto.Unmarshal(data, m))
	_ = n.raw.Step(m) // a message that it refuses counts as lost
}

// Finish is the loop that the library asks for: save, send, apply.
func (n *node) Finish() {
	for n.raw.HasReady() {
		ready := n.raw.Ready()
		for _, state := range ready.ReadStates {
			n.confirm(string(state.RequestCtx), state.Index)
		}
		if n.settings["async_writes"] == true { // then messages carry everything else
			n.send(ready.Messages)
			continue
		}
		n.write(n.save(ready.Entries, ready.HardState, ready.Snapshot), nil)
		if ready.MustSync || !raft.IsEmptySnap(ready.Snapshot) {
			n.out.Sync()
		}
		n.send(ready.Messages)
		n.apply(ready.CommittedEntries)
		n.raw.Advance(ready)
	}
	n.answer()
	n.compact()
	status := n.raw.BasicStatus()
	n.out.Wake = (n.ticked + 1) * tickUs
	n.out.State = fmt.Sprintf(`{"role":"%s","term":%d,"commit":%d,"applied":%d}`,
		roles[status.RaftState], status.GetTerm(), status.GetCommit(), n.applied)
}

func (n *node) send(messages []*pb.Message) {
	for _, m := range messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			hard := &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
			n.write(n.save(m.Entries, hard, m.Snapshot), m.Responses)
		case raft.LocalApplyThread:
			n.apply(m.Entries)
			n.deliver(m.Responses)
		default:
			n.out.Send(m.GetTo(), must(proto.Marshal(m)), m.GetType().String())
			if m.GetType() == pb.MsgSnap {
				n.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
			}
		}
	}
}

// deliver hands on what had to wait for a local write.
func (n *node) deliver(messages []*pb.Message) {
	for _, m := range messages {
		if m.GetTo() == n.name {
			_ = n.raw.Step(m) // it refuses them after its removal
		} else {
			n.send([]*pb.Message{m})
		}
	}
}

func (n *node) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		n.applied = entry.GetIndex()
		n.out.Applied(entry.GetIndex(), entry.GetTerm(), entry.Data)
		if entry.GetType() == pb.EntryConfChangeV2 {
			change := &pb.ConfChangeV2{}
			check(proto.Unmarshal(entry.Data, change))
			n.conf = n.raw.ApplyConfChange(change)
			n.changed(string(change.Context))
		} else if len(entry.Data) > 0 { // a new leader begins with an empty entry
			c := parse(entry.Data)
			n.finished(c.ID, n.state.apply(c))
		}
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
