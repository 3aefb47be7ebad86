package main

// The log and the stable store, as raft-boltdb keeps them: one transaction at a time, visible once it is durable.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"

	"driver/live"

	"github.com/hashicorp/raft"
)

var errNotFound = errors.New("not found") // the library compares the text

type disk struct {
	out         *live.Out
	writer      sync.Mutex
	values      map[string][]byte // what is durable: "log 17", "value CurrentTerm"
	undo        map[string][]byte // the old values of keys whose write failed; the next write restores them
	first, last uint64
	survives    bool   // whether a failed write returns its error; otherwise the process ends
	monotonic   bool   // whether the log refuses gaps, as raft-wal does
	commit      []byte // the commit index to write with the next entries
}

func load(kept map[string][]byte, out *live.Out) *disk {
	d := &disk{out: out, values: kept, undo: map[string][]byte{}}
	d.findEnds()
	return d
}

func (d *disk) findEnds() {
	d.first, d.last = 0, 0
	for key := range d.values {
		if number, is := strings.CutPrefix(key, "log "); is {
			d.extend(must(strconv.ParseUint(number, 10, 64)))
		}
	}
}

func (d *disk) extend(index uint64) {
	if d.first == 0 || index < d.first {
		d.first = index
	}
	d.last = max(d.last, index)
}

func logKey(index uint64) string { return "log " + strconv.FormatUint(index, 10) }

// write stores a batch, which has these entries of the log.
func (d *disk) write(batch map[string][]byte, entries ...*raft.Log) error {
	d.writer.Lock()
	defer d.writer.Unlock()
	maps.Copy(d.undo, batch)
	if last := len(entries) - 1; last >= 0 {
		d.out.Logged(entries[last].Index, entries[last].Term)
	}
	d.out.Write(d.undo)
	if err := d.out.Sync(); err != nil {
		if !d.survives {
			println("stopping:", err.Error())
			os.Exit(0)
		}
		for key := range batch {
			d.undo[key] = d.values[key]
		}
		return err
	}
	clear(d.undo)
	for key, data := range batch {
		if d.values[key] = data; data == nil {
			delete(d.values, key)
		}
	}
	return nil
}

// bootstrap writes the first configuration in one transaction. BootstrapCluster needs two, and after a crash between
// them it refuses to run again.
func (d *disk) bootstrap(config *raft.Config, network raft.Transport, members raft.Configuration) {
	store, entry := raft.NewInmemStore(), raft.Log{}
	check(raft.BootstrapCluster(config, store, store, raft.NewInmemSnapshotStore(), network, members))
	check(store.GetLog(1, &entry))
	check(d.write(map[string][]byte{logKey(1): pack(&entry), "value CurrentTerm": binary.BigEndian.AppendUint64(nil, 1)}))
	d.extend(1)
}

// logStore returns the log for a value of the setting `log_store`.
func (d *disk) logStore(kind any) raft.LogStore {
	d.monotonic = kind == "monotonic"
	if kind == "cached" {
		return must(raft.NewLogCache(8, d))
	}
	return d
}

// -- raft.MonotonicLogStore, raft.CommitTrackingLogStore
func (d *disk) IsMonotonic() bool { return d.monotonic }

func (d *disk) StageCommitIndex(index uint64) error {
	d.commit = binary.BigEndian.AppendUint64(nil, index)
	return nil
}

func (d *disk) GetCommitIndex() (uint64, error) {
	if value, found := d.values["commit"]; found {
		return min(binary.BigEndian.Uint64(value), d.last), nil
	}
	return 0, nil
}

// -- raft.LogStore
func (d *disk) FirstIndex() (uint64, error) { return d.first, nil }
func (d *disk) LastIndex() (uint64, error)  { return d.last, nil }

func (d *disk) GetLog(index uint64, to *raft.Log) error {
	data, found := d.values[logKey(index)]
	if !found {
		return raft.ErrLogNotFound
	}
	unpack(data, to)
	return nil
}

func (d *disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *disk) StoreLogs(entries []*raft.Log) error {
	if d.monotonic && d.last > 0 && entries[0].Index != d.last+1 {
		return fmt.Errorf("entry %d does not follow the last entry, %d", entries[0].Index, d.last)
	}
	batch := map[string][]byte{}
	if d.commit != nil {
		batch["commit"] = d.commit
	}
	for _, entry := range entries {
		batch[logKey(entry.Index)] = pack(entry)
	}
	if err := d.write(batch, entries...); err != nil {
		return err
	}
	for _, entry := range entries {
		d.extend(entry.Index)
	}
	return nil
}

func (d *disk) DeleteRange(low, high uint64) error {
	batch := map[string][]byte{}
	for index := max(low, d.first); index <= min(high, d.last); index++ {
		batch[logKey(index)] = nil
	}
	defer d.findEnds()
	return d.write(batch)
}

// -- raft.StableStore
func (d *disk) Set(key, value []byte) error {
	return d.write(map[string][]byte{"value " + string(key): value})
}

func (d *disk) Get(key []byte) ([]byte, error) {
	if value, found := d.values["value "+string(key)]; found {
		return value, nil
	}
	return nil, errNotFound
}

func (d *disk) SetUint64(key []byte, value uint64) error {
	return d.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (d *disk) GetUint64(key []byte) (uint64, error) {
	value, err := d.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
