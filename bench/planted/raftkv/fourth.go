package main

// The code in this file has an effect only with a bug of the fourth set switched on.

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// fourthState belongs to the Raft goroutine.
type fourthState struct {
	loading chan map[string]string // bugFourth2: yields the keys of the snapshot being installed

	commitAtStart uint64          // bugFourth3, bugFourth5
	data          file            // bugFourth5
	stored        map[uint64]bool // bugFourth5: the entries that data held at the start
}

// loadInBackground empties the keys and leaves it to a goroutine to build the snapshot's.
func (n *Node) loadInBackground(snap *pb.Snapshot) {
	loading := make(chan map[string]string, 1)
	n.fourth.loading = loading
	clear(n.store.Keys)
	go func() {
		s := newStore()
		json.Unmarshal(snap.GetData(), s) // restore has decoded the same bytes
		loading <- s.Keys
		n.post(n.ctx, n.finishLoading)
	}()
}

// finishLoading waits for the keys of a snapshot, if any are being loaded.
func (n *Node) finishLoading() {
	if n.fourth.loading != nil {
		n.store.Keys, n.fourth.loading = <-n.fourth.loading, nil
	}
}

// isReplayed says whether e was known to be committed before this process started.
func (n *Node) isReplayed(e *pb.Entry) bool { return e.GetIndex() <= n.fourth.commitAtStart }

// openData opens the file "data", which stands for a durable state machine: it
// holds the entries that have taken effect since the last snapshot.
func (n *Node) openData() (err error) {
	path := n.disk.path("data")
	if n.fourth.data, err = n.cfg.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND); err != nil {
		return err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	n.fourth.stored = map[uint64]bool{}
	kind, message, rest := cutRecord(content)
	for ; kind != 0; kind, message, rest = cutRecord(rest) {
		e := &pb.Entry{}
		if err := proto.Unmarshal(message, e); err != nil {
			return err
		}
		n.fourth.stored[e.GetIndex()] = true
	}
	if err := n.fourth.data.Truncate(int64(len(content) - len(rest))); err != nil {
		return err
	}
	return errors.Join(n.fourth.data.Sync(), n.disk.syncDir(n.cfg.Dir))
}

// storeData makes the effect of newly committed entries durable.
func (n *Node) storeData(entries []*pb.Entry) error {
	var buf []byte
	for _, e := range entries {
		if !n.isReplayed(e) {
			buf = appendRecord(buf, kindEntry, e)
		}
	}
	if len(buf) == 0 {
		return nil
	}
	if _, err := n.fourth.data.Write(buf); err != nil {
		return err
	}
	return n.fourth.data.Sync()
}

// snapshotChunks is in how many requests a snapshot travels with bugFourth4.
const snapshotChunks = 4

// An upload is a snapshot on its way to a follower.
type upload struct {
	id     string
	term   uint64
	body   []byte
	offset int // how much the follower has confirmed
}

// chunkState holds the unfinished transfers of bugFourth4.
type chunkState struct {
	uploads  sync.Map // *upload by follower, while no goroutine is sending it
	received sync.Map // []byte by upload id; nil once the snapshot went to Raft
}

// deliverInChunks sends a snapshot, or goes on with one that was interrupted in this term.
func (t *transport) deliverInChunks(m *pb.Message) bool {
	earlier, _ := t.chunks.uploads.LoadAndDelete(m.GetTo())
	u, _ := earlier.(*upload)
	if u == nil || u.term != m.GetTerm() {
		u = &upload{id: rand.Text(), term: m.GetTerm(), body: appendRecord(nil, kindMessage, m)}
	}
	for chunk := range slices.Chunk(u.body[u.offset:], len(u.body)/snapshotChunks+1) {
		path := fmt.Sprintf("/chunk?id=%s&offset=%d&size=%d", u.id, u.offset, len(u.body))
		if _, err := t.request(t.node.ctx, m.GetTo(), path, chunk); err != nil {
			t.chunks.uploads.Store(m.GetTo(), u)
			return false
		}
		u.offset += len(chunk)
	}
	return true
}

func (t *transport) receiveChunk(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("id")
	offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
	size, _ := strconv.Atoi(r.URL.Query().Get("size"))
	earlier, known := t.chunks.received.Load(id)
	if known && earlier == nil {
		return // the answer to the last chunk was lost
	}
	body, _ := earlier.([]byte)
	chunk, err := io.ReadAll(r.Body)
	if err != nil || offset < 0 || offset > len(body) {
		http.Error(w, "the chunk does not continue a snapshot", http.StatusConflict)
		return
	}
	if body = slices.Concat(body[:offset], chunk); len(body) < size {
		t.chunks.received.Store(id, body)
		return
	}
	t.chunks.received.Store(id, nil)
	r.Body = io.NopCloser(bytes.NewReader(body))
	t.receive(w, r)
}
