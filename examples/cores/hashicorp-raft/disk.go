package main

// The log and the stable store, as raft-boltdb keeps them: one transaction at a time, visible once it is durable.
// Snapshots are the library's own FileSnapshotStore, in files on the simulated disk.

import (
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"

	"driver/live"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

var errNotFound = errors.New("not found") // the library compares the text

type disk struct {
	out         *live.Out
	writer      sync.Mutex
	values      map[string][]byte // what is durable: "log 17", "value CurrentTerm"
	undo        map[string][]byte // the old values of keys whose write failed; the next write restores them
	first, last uint64
	survives    bool // whether a failed write returns its error; otherwise the process ends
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

func (d *disk) write(batch map[string][]byte) error {
	d.writer.Lock()
	defer d.writer.Unlock()
	maps.Copy(d.undo, batch)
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
	batch := map[string][]byte{}
	for _, entry := range entries {
		batch[logKey(entry.Index)] = pack(entry)
	}
	if err := d.write(batch); err != nil {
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

// -- raft.SnapshotStore
func openSnapshots(logger hclog.Logger, syncFolders bool) raft.SnapshotStore {
	store := must(raft.NewFileSnapshotStoreWithLogger("/", 2, logger))
	syncFolder("/")
	if syncFolders {
		return syncing{store}
	}
	return store
}

// syncing also syncs the folder of each new snapshot. The library does not: see docs/findings/hashicorp-raft.md.
type syncing struct{ *raft.FileSnapshotStore }

func (s syncing) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, since uint64, network raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, members, since, network)
	if err == nil {
		syncFolder("/snapshots/" + sink.ID() + ".tmp")
	}
	return sink, err
}

func syncFolder(path string) {
	folder := must(os.Open(path))
	check(errors.Join(folder.Sync(), folder.Close()))
}
