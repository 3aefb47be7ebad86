package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A record is: length (4 bytes), CRC-32 (4), kind (1), a protobuf message.
// Length and CRC cover the kind and the message.
const (
	kindEntry byte = iota + 1
	kindHardState
	kindSnapshot
	kindMessage
)

func appendRecord(buf []byte, kind byte, m proto.Message) []byte {
	body, err := proto.MarshalOptions{}.MarshalAppend([]byte{kind}, m)
	if err != nil {
		panic(err)
	}
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(body)))
	buf = binary.BigEndian.AppendUint32(buf, crc32.ChecksumIEEE(body))
	return append(buf, body...)
}

// cutRecord splits off buf's first record. Kind 0 means there is no whole one.
func cutRecord(buf []byte) (kind byte, message, rest []byte) {
	if len(buf) < 8 {
		return 0, nil, buf
	}
	size, sum := int(binary.BigEndian.Uint32(buf)), binary.BigEndian.Uint32(buf[4:])
	if size == 0 || size > len(buf)-8 || crc32.ChecksumIEEE(buf[8:8+size]) != sum {
		return 0, nil, buf
	}
	return buf[8], buf[9 : 8+size], buf[8+size:]
}

type file interface {
	io.WriteCloser
	Sync() error
	Truncate(size int64) error
}

func openFile(path string, flags int) (file, error) { return os.OpenFile(path, flags, 0o644) }

// disk keeps two files: "snapshot", and "wal" with all that came after it.
// In the wal, an entry replaces earlier ones at its index and above.
type disk struct {
	cfg      Config
	wal      file
	hard     *pb.HardState // the last one saved
	lastSync time.Time
}

// recovered is what a node finds on its disk.
type recovered struct {
	snapshot *pb.Snapshot // nil if there is none
	hard     *pb.HardState
	entries  []*pb.Entry
}

func openDisk(cfg Config) (*disk, *recovered, error) {
	d, r := &disk{cfg: cfg, lastSync: time.Now()}, &recovered{hard: &pb.HardState{}}
	err := os.MkdirAll(cfg.Dir, 0o755)
	if err != nil {
		return nil, nil, err
	}
	if r.snapshot, err = d.readSnapshot(); err != nil {
		return nil, nil, err
	}
	if d.wal, err = cfg.OpenFile(d.path("wal"), os.O_CREATE|os.O_WRONLY|os.O_APPEND); err != nil {
		return nil, nil, err
	}
	if err := d.replay(r); err != nil {
		return nil, nil, err
	}
	// What a killed process wrote may still be only in the page cache.
	if err := errors.Join(d.wal.Sync(), syncDir(cfg.Dir), syncDir(filepath.Dir(filepath.Clean(cfg.Dir)))); err != nil {
		return nil, nil, err
	}
	stale := r.reconcile()
	d.hard = r.hard
	if stale {
		err = d.rewrite(r.entries)
	}
	return d, r, err
}

func (d *disk) path(name string) string { return filepath.Join(d.cfg.Dir, name) }

func (d *disk) readSnapshot() (*pb.Snapshot, error) {
	data, err := os.ReadFile(d.path("snapshot"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	kind, message, _ := cutRecord(data)
	if kind != kindSnapshot {
		return nil, errors.New("the snapshot file is damaged")
	}
	snap := &pb.Snapshot{}
	return snap, proto.Unmarshal(message, snap)
}

// replay reads the wal up to the first record that a crash left unfinished.
func (d *disk) replay(r *recovered) error {
	data, err := os.ReadFile(d.path("wal"))
	if err != nil {
		return err
	}
	kind, message, rest := cutRecord(data)
	for ; kind != 0; kind, message, rest = cutRecord(rest) {
		if kind == kindHardState {
			if err := proto.Unmarshal(message, r.hard); err != nil {
				return err
			}
			continue
		}
		e := &pb.Entry{}
		if err := proto.Unmarshal(message, e); err != nil {
			return err
		}
		if len(r.entries) > 0 {
			at := e.GetIndex() - r.entries[0].GetIndex()
			if at > uint64(len(r.entries)) {
				return fmt.Errorf("the wal has a gap before entry %d", e.GetIndex())
			}
			if d.cfg.Bugs.has(bugTruncationNotDurable) && at < uint64(len(r.entries)) {
				continue
			}
			r.entries = r.entries[:at]
		}
		r.entries = append(r.entries, e)
	}
	if d.cfg.Bugs.has(bugTornTailKept) {
		return nil
	}
	return d.wal.Truncate(int64(len(data) - len(rest)))
}

// reconcile repairs what a crash between two writes can leave behind, and
// says whether the wal is older than the snapshot and must be rewritten.
func (r *recovered) reconcile() (stale bool) {
	index, term := r.snapshot.GetMetadata().GetIndex(), r.snapshot.GetMetadata().GetTerm()
	if stale = len(r.entries) > 0 && r.entries[0].GetIndex() <= index; stale {
		at := index - r.entries[0].GetIndex()
		if at < uint64(len(r.entries)) && r.entries[at].GetTerm() == term {
			r.entries = r.entries[at+1:]
		} else {
			r.entries = nil
		}
	}
	if r.snapshot == nil && proto.Size(r.hard) == 0 {
		r.entries = nil // the very first save did not finish
	}
	if len(r.entries) > 0 {
		term = r.entries[len(r.entries)-1].GetTerm()
	}
	if r.hard.GetTerm() < term {
		r.hard.Term, r.hard.Vote = &term, nil
	}
	r.hard.Commit = new(max(r.hard.GetCommit(), index))
	return stale
}

// encode puts the hard state last, so its commit index never outruns the log.
func (d *disk) encode(entries []*pb.Entry, hard *pb.HardState) (buf []byte) {
	for _, e := range entries {
		buf = appendRecord(buf, kindEntry, e)
	}
	if hard == nil {
		return buf
	}
	if d.cfg.Bugs.has(bugVoteNotPersisted) {
		hard = &pb.HardState{Commit: hard.Commit}
	}
	return appendRecord(buf, kindHardState, hard)
}

// save appends to the wal. hard is nil if it has not changed.
func (d *disk) save(entries []*pb.Entry, hard *pb.HardState, sync bool) error {
	if hard != nil {
		d.hard = hard
	}
	if buf := d.encode(entries, hard); len(buf) > 0 {
		if _, err := d.wal.Write(buf); err != nil {
			return err
		}
	}
	if d.cfg.Bugs.has(bugDeferredFsync) {
		sync = time.Since(d.lastSync) > 2*time.Minute
	}
	if !sync {
		return nil
	}
	d.lastSync = time.Now()
	return d.wal.Sync()
}

// saveSnapshot stores snap, then shortens the wal to the entries after it.
func (d *disk) saveSnapshot(snap *pb.Snapshot, after []*pb.Entry) error {
	if err := d.replace("snapshot", appendRecord(nil, kindSnapshot, snap)); err != nil {
		return err
	}
	return d.rewrite(after)
}

func (d *disk) rewrite(entries []*pb.Entry) error {
	err := errors.Join(d.replace("wal", d.encode(entries, d.hard)), d.wal.Close())
	if err == nil {
		d.wal, err = d.cfg.OpenFile(d.path("wal"), os.O_WRONLY|os.O_APPEND)
	}
	return err
}

// replace gives a file new content, atomically and durably.
func (d *disk) replace(name string, data []byte) error {
	f, err := d.cfg.OpenFile(d.path(name+".tmp"), os.O_CREATE|os.O_WRONLY|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(d.path(name+".tmp"), d.path(name)); err != nil {
		return err
	}
	return syncDir(d.cfg.Dir)
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
