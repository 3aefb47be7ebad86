package main

import (
	"context"
	"encoding/json"
	"log"
	"maps"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Node is one member. The fields from raft on belong to the goroutine in Run;
// others reach them by posting a function to calls.
type Node struct {
	cfg   Config
	ctx   context.Context
	Stop  context.CancelFunc
	calls chan func()
	net   *transport

	raft *raft.RawNode
	log  *raft.MemoryStorage
	disk *disk

	store       *store
	conf        *pb.ConfState
	applied     uint64
	appliedTerm uint64
	snapIndex   uint64
	snapWanted  bool
	snapWaiters []chan<- Result // clients that asked for a snapshot

	writes   map[string]*pending
	reads    map[string]*pending
	transfer *transfer

	quotaUsed int           // by proposals; only bugSecond5 limits it
	elected   chan struct{} // only bugSecond4 closes it
	third     thirdState
}

// NewNode recovers a node from its data directory, or makes a new one.
func NewNode(cfg Config) (*Node, error) {
	d, found, err := openDisk(cfg)
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, calls: make(chan func(), 1024), log: raft.NewMemoryStorage(), disk: d,
		store: newStore(), writes: map[string]*pending{}, reads: map[string]*pending{},
		elected: make(chan struct{}), third: newThirdState(),
	}
	n.ctx, n.Stop = context.WithCancel(context.Background())
	n.net = newTransport(n)
	if found.snapshot != nil {
		if err := n.restore(found.snapshot); err != nil {
			return nil, err
		}
	}
	n.log.SetHardState(found.hard)
	n.log.Append(found.entries)
	n.raft, err = raft.NewRawNode(&raft.Config{
		ID: cfg.ID, Storage: n.log, Applied: n.applied,
		ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
		CheckQuorum: true, PreVote: true, StepDownOnRemoval: true, DisableProposalForwarding: true,
		Logger: &raft.DefaultLogger{Logger: log.Default()},
	})
	if err != nil || cfg.Join || found.snapshot != nil || len(found.entries) > 0 {
		return n, err
	}
	var founders []raft.Peer
	for _, id := range slices.Sorted(maps.Keys(cfg.Peers)) {
		add := Command{Op: "add", Node: id, Addr: cfg.Peers[id]}
		founders = append(founders, raft.Peer{ID: id, Context: toJSON(add)})
	}
	return n, n.raft.Bootstrap(founders)
}

// Run drives Raft until Stop is called or the disk fails.
func (n *Node) Run() error {
	defer func() { n.Stop(); n.disk.wal.Close() }()
	for {
		for n.raft.HasReady() {
			if err := n.handle(n.raft.Ready()); err != nil {
				return err
			}
		}
		n.checkTransfer()
		n.answerReads()
		if err := n.maybeSnapshot(); err != nil {
			return err
		}
		select {
		case <-n.ctx.Done():
			return nil
		case <-n.cfg.Ticks:
			n.raft.Tick()
			n.tickRequests()
		case call := <-n.calls:
			call()
			for range len(n.calls) { // one fsync serves the whole batch
				(<-n.calls)()
			}
		}
	}
}

// post queues f for the Raft goroutine and says whether it did.
func (n *Node) post(ctx context.Context, f func()) bool {
	select {
	case n.calls <- f:
		return true
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	return false
}

func (n *Node) handle(rd raft.Ready) error {
	if n.cfg.Bugs.has(bugSecond4) && rd.SoftState != nil && rd.RaftState == raft.StateLeader {
		close(n.elected)
	}
	if n.cfg.Bugs.has(bugThird5) && rd.SoftState != nil {
		clear(n.third.changes)
	}
	if n.cfg.Bugs.has(bugAckBeforePersist) {
		n.send(rd.Messages)
		rd.Messages = nil
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := n.install(rd); err != nil {
			return err
		}
	}
	// A change of members must not be forgotten once it has been acted on.
	sync := rd.MustSync || slices.ContainsFunc(rd.CommittedEntries, func(e *pb.Entry) bool {
		return e.GetType() == pb.EntryConfChange
	})
	if err := n.disk.save(rd.Entries, rd.HardState, sync); err != nil {
		return err
	}
	n.log.Append(rd.Entries)
	n.trackWrites(rd.Entries)
	n.send(rd.Messages)
	for _, e := range rd.CommittedEntries {
		if err := n.apply(e); err != nil {
			return err
		}
	}
	for _, state := range rd.ReadStates {
		if r := n.reads[string(state.RequestCtx)]; r != nil && r.index == 0 {
			r.index = state.Index
			if n.cfg.Bugs.has(bugThird4) {
				n.renewLease(r)
			}
			if n.cfg.Bugs.has(bugSecond2) {
				for _, other := range n.readsWithoutIndex() {
					other.index = state.Index
				}
			}
		}
	}
	n.raft.Advance(rd)
	return nil
}

func (n *Node) send(messages []*pb.Message) {
	for _, m := range messages {
		if m.GetType() == pb.MsgTimeoutNow && n.transfer != nil {
			n.transfer.handedOver = true
		}
		if n.cfg.Bugs.has(bugThird3) {
			n.stampOwnTerm(m)
		}
		if !n.net.send(m) {
			n.reportSent(m, false)
		}
	}
}

// step hands a peer's message to Raft.
func (n *Node) step(m *pb.Message) {
	if n.cfg.Bugs.has(bugThird3) && n.isOldPreVote(m) {
		return
	}
	n.raft.Step(m)
}

// reportSent tells Raft how the delivery of m ended.
func (n *Node) reportSent(m *pb.Message, delivered bool) {
	if !delivered {
		n.raft.ReportUnreachable(m.GetTo())
	}
	switch {
	case m.GetType() != pb.MsgSnap:
	case delivered:
		n.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	case !n.cfg.Bugs.has(bugSnapshotFailureUnreported):
		n.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)
	}
}

func (n *Node) apply(e *pb.Entry) error {
	n.applied, n.appliedTerm = e.GetIndex(), e.GetTerm()
	c, change, err := decodeEntry(e)
	r := Result{Code: codeOK}
	switch {
	case err != nil:
		return err
	case change != nil:
		r = n.changeMembers(c, change)
		delete(n.third.changes, c.ID)
	case c.Op != "" && n.cfg.Bugs.has(bugThird2):
		r = n.applyOnce(c)
	case c.Op != "":
		r = n.store.apply(c)
	}
	if n.writes[c.ID] != nil {
		n.quotaUsed--
	}
	n.finishWrite(c.ID, r)
	if n.cfg.Bugs.has(bugSecond1) {
		for id, p := range n.writes {
			if p.index == e.GetIndex() {
				n.finishWrite(id, r)
			}
		}
	}
	return nil
}

// decodeEntry returns the zero Command for a new leader's empty entry.
func decodeEntry(e *pb.Entry) (c Command, change *pb.ConfChange, err error) {
	data := e.GetData()
	if e.GetType() == pb.EntryConfChange {
		change = &pb.ConfChange{}
		err = proto.Unmarshal(data, change)
		data = change.GetContext()
	}
	if err == nil && len(data) > 0 {
		err = json.Unmarshal(data, &c)
	}
	return c, change, err
}

func (n *Node) changeMembers(c Command, change *pb.ConfChange) Result {
	if c.Op == "add" {
		n.store.Members[c.Node] = c.Addr
		n.net.setAddr(c.Node, c.Addr)
		// Raft refuses a snapshot that does not list its receiver.
		if n.snapIndex > 0 && !n.cfg.Bugs.has(bugSnapshotPredatesMember) {
			n.snapWanted = true
		}
	} else if len(n.store.Members) == 1 && n.store.Members[c.Node] != "" {
		return rejected("cannot remove the last member")
	} else {
		delete(n.store.Members, c.Node)
	}
	n.conf = n.raft.ApplyConfChange(change)
	return Result{Code: codeOK}
}

func (n *Node) maybeSnapshot() error {
	keep := n.cfg.KeepEntries
	if len(n.snapWaiters) > 0 {
		keep = 0
	} else if !n.snapWanted && n.applied-n.snapIndex < n.cfg.SnapshotEvery {
		return nil
	}
	if err := n.snapshot(keep); err != nil {
		return err
	}
	for _, done := range n.snapWaiters {
		done <- Result{Code: codeOK}
	}
	n.snapWanted, n.snapWaiters = false, nil
	return nil
}

// snapshot saves the applied state and drops all but keep entries before it.
func (n *Node) snapshot(keep uint64) error {
	if n.applied > n.snapIndex {
		snap, err := n.log.CreateSnapshot(n.applied, n.conf, toJSON(n.store))
		if err != nil {
			return err
		}
		var after []*pb.Entry
		if last, _ := n.log.LastIndex(); last > n.applied && !n.cfg.Bugs.has(bugThird1) {
			if after, err = n.log.Entries(n.applied+1, last+1, math.MaxUint64); err != nil {
				return err
			}
		}
		if err := n.disk.saveSnapshot(snap, after); err != nil {
			return err
		}
		n.snapIndex = n.applied
		log.Printf("saved a snapshot at index %d", n.snapIndex)
	}
	if first, _ := n.log.FirstIndex(); n.applied >= first+keep {
		return n.log.Compact(n.applied - keep)
	}
	return nil
}

// install takes over a snapshot that the leader sent.
func (n *Node) install(rd raft.Ready) error {
	if n.cfg.Bugs.has(bugCommitBeforeSnapshot) {
		if err := n.disk.save(nil, rd.HardState, true); err != nil {
			return err
		}
	}
	if err := n.disk.saveSnapshot(rd.Snapshot, nil); err != nil {
		return err
	}
	n.displaceWrites(1)
	log.Printf("installed a snapshot at index %d", rd.Snapshot.GetMetadata().GetIndex())
	before := n.conf
	err := n.restore(rd.Snapshot)
	if n.cfg.Bugs.has(bugSecond3) {
		n.conf = before
	}
	return err
}

func (n *Node) restore(snap *pb.Snapshot) error {
	if err := n.store.restore(snap.GetData(), n.cfg.Bugs); err != nil {
		return err
	}
	for id, addr := range n.store.Members {
		n.net.setAddr(id, addr)
	}
	meta := snap.GetMetadata()
	n.conf, n.snapIndex = meta.GetConfState(), meta.GetIndex()
	n.applied, n.appliedTerm = meta.GetIndex(), meta.GetTerm()
	return n.log.ApplySnapshot(snap)
}
