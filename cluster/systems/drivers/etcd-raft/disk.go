package main

// What a node keeps on its disk: a snapshot, the entries behind it, and Raft's term, vote and commit index.

import (
	"slices"
	"strconv"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// writeFirstSnapshot returns the disk of a first member: a snapshot that names them all.
func (n *node) writeFirstSnapshot(voters []uint64) map[string][]byte {
	one := new(uint64(1))
	first := &pb.SnapshotMetadata{Index: one, Term: one, ConfState: &pb.ConfState{Voters: voters}}
	disk := map[string][]byte{
		"snapshot": marshal(&pb.Snapshot{Metadata: first, Data: newMachine().encode()}),
		"hard":     marshal(&pb.HardState{Term: one, Vote: new(uint64(0)), Commit: one}),
	}
	n.out.Write(disk)
	n.out.Sync()
	return disk
}

// load restores what survived a crash.
func (n *node) load(disk map[string][]byte) {
	n.MemoryStorage, n.conf, n.state = raft.NewMemoryStorage(), &pb.ConfState{}, newMachine()
	var entries []*pb.Entry
	for key, data := range disk {
		switch key {
		case "snapshot":
			snapshot := unmarshal(data, &pb.Snapshot{})
			check(n.ApplySnapshot(snapshot))
			n.restore(snapshot)
		case "hard":
			check(n.SetHardState(unmarshal(data, &pb.HardState{})))
		default:
			entries = append(entries, unmarshal(data, &pb.Entry{}))
		}
	}
	slices.SortFunc(entries, func(a, b *pb.Entry) int { return int(a.GetIndex()) - int(b.GetIndex()) })
	check(n.Append(entries))
}

// save returns one batch, as a log that is replaced in part would be none.
func (n *node) save(entries []*pb.Entry, hard *pb.HardState, snapshot *pb.Snapshot) map[string][]byte {
	batch := map[string][]byte{}
	if !raft.IsEmptySnap(snapshot) {
		n.drop(batch, must(n.FirstIndex()), must(n.LastIndex()))
		check(n.ApplySnapshot(snapshot))
		n.restore(snapshot)
		n.out.Restored(n.applied, snapshot.Metadata.GetTerm())
		n.reportMembers()
		n.answerRestored()
		batch["snapshot"] = marshal(snapshot)
	}
	if len(entries) > 0 {
		n.drop(batch, entries[len(entries)-1].GetIndex()+1, must(n.LastIndex()))
		check(n.Append(entries))
		for _, entry := range entries {
			n.noteProposal(entry)
			batch[strconv.FormatUint(entry.GetIndex(), 10)] = marshal(entry)
		}
	}
	if !raft.IsEmptyHardState(hard) {
		n.checkHardState(hard)
		check(n.SetHardState(hard))
		batch["hard"] = marshal(hard)
	}
	return batch
}

// Snapshot usually returns the present state. An older snapshot may not know a member that is to receive it.
func (n *node) Snapshot() (*pb.Snapshot, error) {
	if n.rarely("snapshot-unavailable") {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	if n.rarely("snapshot-old") {
		return n.stored, nil
	}
	return n.takeSnapshot(), nil
}

func (n *node) Entries(low, high, maxBytes uint64) ([]*pb.Entry, error) {
	if low <= n.applied && n.rarely("compacted") {
		n.compact(0)
	}
	return n.MemoryStorage.Entries(low, high, maxBytes)
}

func (n *node) Term(index uint64) (uint64, error) {
	if index < n.applied && n.rarely("compacted") {
		n.compact(0)
	}
	return n.MemoryStorage.Term(index)
}

func (n *node) takeSnapshot() *pb.Snapshot {
	index, term := n.applied, must(n.Term(n.applied))
	metadata := &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: n.conf}
	return &pb.Snapshot{Metadata: metadata, Data: n.state.encode()}
}

// compact replaces applied entries by a snapshot. If a crash undoes that, the entries are still there.
// The last `keep` of them stay in memory, for slow followers.
func (n *node) compact(keep uint64) {
	first := must(n.FirstIndex())
	if n.applied < first || n.appender.busy() { // the commit index must reach the disk before the snapshot
		return
	}
	n.stored = n.takeSnapshot()
	batch := map[string][]byte{"snapshot": marshal(n.stored)}
	n.drop(batch, first, n.applied)
	if n.applied >= first+keep {
		check(n.Compact(n.applied - keep))
	}
	n.write(batch, nil, nil)
}

// unsynced has messages that must wait until a write is durable.
type unsynced struct {
	token    string
	messages []*pb.Message
}

// write writes a batch that has these entries. With async_writes, the node goes on, and the messages leave when they are due.
func (n *node) write(batch map[string][]byte, entries []*pb.Entry, messages []*pb.Message) {
	if last := len(entries) - 1; last >= 0 {
		n.out.Logged(entries[last].GetIndex(), entries[last].GetTerm())
	}
	if len(batch) > 0 {
		n.out.Write(batch)
	}
	if len(messages) > 0 {
		n.tokens++
		token := strconv.FormatUint(n.tokens, 10)
		n.unsynced = append(n.unsynced, unsynced{token, messages})
		n.out.Sync(token)
	}
}

// Synced sends what waited for this sync or an earlier one. No sync fails: as with etcd, the node stops instead.
func (n *node) Synced(token string, _ bool) {
	count := 1 + slices.IndexFunc(n.unsynced, func(each unsynced) bool { return each.token == token })
	durable := n.unsynced[:count]
	n.unsynced = n.unsynced[count:]
	for _, each := range durable {
		n.deliver(each.messages)
	}
}

func (n *node) restore(snapshot *pb.Snapshot) {
	n.applied, n.conf = snapshot.Metadata.GetIndex(), snapshot.Metadata.ConfState
	n.state, n.stored = decode[machine](snapshot.Data), snapshot
}

func (n *node) drop(batch map[string][]byte, first, last uint64) {
	for index := first; index <= last; index++ {
		batch[strconv.FormatUint(index, 10)] = nil
	}
}

func marshal(m proto.Message) []byte { return must(proto.Marshal(m)) }

func unmarshal[M proto.Message](data []byte, m M) M {
	check(proto.Unmarshal(data, m))
	return m
}
