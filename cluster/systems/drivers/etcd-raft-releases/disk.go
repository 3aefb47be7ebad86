package main

// What a node keeps on its disk: a snapshot, the entries behind it, and Raft's term, vote and commit index.

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// load restores what survived a crash. The first members all begin with the snapshot that names them.
func (n *node) load(b Boot) {
	n.MemoryStorage, n.state = raft.NewMemoryStorage(), newMachine()
	if len(b.Disk) == 0 && len(b.Members) > 0 {
		first := pb.Snapshot{Metadata: pb.SnapshotMetadata{Index: 1, Term: 1, ConfState: members(b.Members)}}
		first.Data = n.state.encode()
		hard := pb.HardState{Term: 1, Commit: 1}
		b.Disk = map[string][]byte{"snapshot": must(first.Marshal()), "hard": must(hard.Marshal())}
		n.out.Write(b.Disk)
		n.out.Sync()
	}
	var entries []pb.Entry
	for key, data := range b.Disk {
		switch key {
		case "snapshot":
			snapshot := pb.Snapshot{}
			check(snapshot.Unmarshal(data))
			check(n.ApplySnapshot(snapshot))
			n.restore(snapshot)
		case "hard":
			hard := pb.HardState{}
			check(hard.Unmarshal(data))
			check(n.SetHardState(hard))
		default:
			entry := pb.Entry{}
			check(entry.Unmarshal(data))
			entries = append(entries, entry)
		}
	}
	slices.SortFunc(entries, func(a, b pb.Entry) int { return int(a.Index) - int(b.Index) })
	check(n.Append(entries))
}

// save returns one batch, as a log that is replaced in part would be none.
func (n *node) save(entries []pb.Entry, hard pb.HardState, snapshot pb.Snapshot) map[string][]byte {
	batch := map[string][]byte{}
	if !raft.IsEmptySnap(snapshot) {
		n.drop(batch, must(n.FirstIndex()), must(n.LastIndex()))
		check(n.ApplySnapshot(snapshot))
		n.restore(snapshot)
		n.out.Restored(n.applied, snapshot.Metadata.Term)
		batch["snapshot"] = must(snapshot.Marshal())
	}
	if len(entries) > 0 {
		n.drop(batch, entries[len(entries)-1].Index+1, must(n.LastIndex()))
		check(n.Append(entries))
		for _, entry := range entries {
			batch[fmt.Sprint(entry.Index)] = must(entry.Marshal())
		}
	}
	if !raft.IsEmptyHardState(hard) {
		check(n.SetHardState(hard))
		batch["hard"] = must(hard.Marshal())
	}
	return batch
}

// Snapshot returns the present state. An older snapshot may not know a member that is to receive it.
func (n *node) Snapshot() (pb.Snapshot, error) {
	metadata := pb.SnapshotMetadata{Index: n.applied, Term: must(n.Term(n.applied)), ConfState: n.conf}
	return pb.Snapshot{Metadata: metadata, Data: n.state.encode()}, nil
}

// compact replaces applied entries by a snapshot. If a crash undoes that, the entries are still there.
func (n *node) compact() {
	every, _ := n.settings["snapshot_every"].(float64)
	first := must(n.FirstIndex())
	if every == 0 || n.applied < first+uint64(every) {
		return
	}
	snapshot := must(n.Snapshot())
	batch := map[string][]byte{"snapshot": must(snapshot.Marshal())}
	n.drop(batch, first, n.applied)
	check(n.Compact(n.applied))
	n.write(batch, nil)
}

// unsynced has messages that must wait until a write is durable.
type unsynced struct {
	token    string
	messages []pb.Message
}

// write writes a batch. With async_writes, the node goes on, and the messages leave when they are due.
func (n *node) write(batch map[string][]byte, messages []pb.Message) {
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

// deliver hands on what had to wait for a local write.
func (n *node) deliver(messages []pb.Message) {
	for _, m := range messages {
		if m.To == n.name {
			_ = n.raw.Step(m) // it refuses them after its removal
		} else {
			n.send([]pb.Message{m})
		}
	}
}

func (n *node) restore(snapshot pb.Snapshot) {
	n.applied, n.conf = snapshot.Metadata.Index, snapshot.Metadata.ConfState
	n.state = decode[machine](snapshot.Data)
}

func (n *node) drop(batch map[string][]byte, first, last uint64) {
	for index := first; index <= last; index++ {
		batch[fmt.Sprint(index)] = nil
	}
}
