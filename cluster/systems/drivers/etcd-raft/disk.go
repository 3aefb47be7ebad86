package main

// What a node keeps on its disk: a snapshot, the entries behind it, and Raft's term, vote and commit index.

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// load restores what survived a crash. The first members all begin with the snapshot that names them.
func (n *node) load(b Boot) {
	n.MemoryStorage, n.conf, n.state = raft.NewMemoryStorage(), &pb.ConfState{}, newMachine()
	if len(b.Disk) == 0 && len(b.Members) > 0 {
		one := new(uint64(1))
		first := &pb.SnapshotMetadata{Index: one, Term: one, ConfState: &pb.ConfState{Voters: b.Members}}
		b.Disk = map[string][]byte{
			"snapshot": marshal(&pb.Snapshot{Metadata: first, Data: n.state.encode()}),
			"hard":     marshal(&pb.HardState{Term: one, Vote: new(uint64(0)), Commit: one}),
		}
		n.out.Write(b.Disk)
		n.out.Sync()
	}
	var entries []*pb.Entry
	for key, data := range b.Disk {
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
		batch["snapshot"] = marshal(snapshot)
	}
	if len(entries) > 0 {
		n.drop(batch, entries[len(entries)-1].GetIndex()+1, must(n.LastIndex()))
		check(n.Append(entries))
		for _, entry := range entries {
			batch[fmt.Sprint(entry.GetIndex())] = marshal(entry)
		}
	}
	if !raft.IsEmptyHardState(hard) {
		check(n.SetHardState(hard))
		batch["hard"] = marshal(hard)
	}
	return batch
}

// Snapshot returns the present state. An older snapshot may not know a member that is to receive it.
func (n *node) Snapshot() (*pb.Snapshot, error) {
	index, term := n.applied, must(n.Term(n.applied))
	metadata := &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: n.conf}
	return &pb.Snapshot{Metadata: metadata, Data: n.state.encode()}, nil
}

// compact replaces applied entries by a snapshot. If a crash undoes that, the entries are still there.
func (n *node) compact() {
	every, _ := n.settings["snapshot_every"].(float64)
	first := must(n.FirstIndex())
	if every == 0 || n.applied < first+uint64(every) {
		return
	}
	batch := map[string][]byte{"snapshot": marshal(must(n.Snapshot()))}
	n.drop(batch, first, n.applied)
	check(n.Compact(n.applied))
	n.write(batch, nil)
}

// unsynced has messages that must wait until a write is durable.
type unsynced struct {
	token    string
	messages []*pb.Message
}

// write writes a batch. With async_writes, the node goes on, and the messages leave when they are due.
func (n *node) write(batch map[string][]byte, messages []*pb.Message) {
	if len(batch) > 0 {
		n.out.Write(batch)
	}
	if len(messages) > 0 {
		n.tokens++
		n.unsynced = append(n.unsynced, unsynced{fmt.Sprint(n.tokens), messages})
		n.out.Sync(fmt.Sprint(n.tokens))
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
	n.state = decode[machine](snapshot.Data)
}

func (n *node) drop(batch map[string][]byte, first, last uint64) {
	for index := first; index <= last; index++ {
		batch[fmt.Sprint(index)] = nil
	}
}

func marshal(m proto.Message) []byte { return must(proto.Marshal(m)) }

func unmarshal[M proto.Message](data []byte, m M) M {
	check(proto.Unmarshal(data, m))
	return m
}
