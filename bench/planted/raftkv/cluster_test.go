package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The tests run whole nodes on real files, with an in-memory network and the
// virtual time of testing/synctest. Clients use only the HTTP interface.

func TestMain(m *testing.M) {
	if os.Getenv("RAFTKV_LOG") == "" {
		log.SetOutput(io.Discard)
	}
	os.Exit(m.Run())
}

// faults is what is wrong with the network, the clocks and the disks.
type faults struct {
	drop      func(m *pb.Message) bool // loses single messages silently
	refuse    func(m *pb.Message) bool // fails the request that carries the message
	silent    uint64                   // requests to this node hang
	forwarded func() error             // runs when a forward has been served; an error loses the answer
	frozen    uint64                   // this node's clock stands still
	write     func(id uint64, name string) error
}

type cluster struct {
	t   *testing.T
	bug Bug
	dir string

	mu     sync.Mutex
	faults faults
	nodes  map[uint64]*Node
	synced map[string]int64 // durable size by path
}

// withCluster runs f on nodes 1, 2 and 3, of which 1 leads.
func withCluster(t *testing.T, bug Bug, f func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, bug: bug, dir: t.TempDir(), nodes: map[uint64]*Node{}, synced: map[string]int64{}}
		defer func() { c.kill(1, 2, 3, 4); time.Sleep(time.Minute) }()
		c.start(1, 2, 3)
		c.elect(1, faults{})
		c.set(faults{})
		settle()
		f(c)
	})
}

func settle() { time.Sleep(300 * time.Millisecond) }

func (c *cluster) set(f faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = f
}

func (c *cluster) get(id uint64) (*Node, faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.nodes[id]; n != nil && n.ctx.Err() == nil {
		return n, c.faults
	}
	return nil, c.faults
}

func addr(id uint64) string { return strconv.FormatUint(id, 10) }

func (c *cluster) wal(id uint64) string { return filepath.Join(c.dir, addr(id), "wal") }

// start starts nodes. One that panics is down, as its process would be.
func (c *cluster) start(ids ...uint64) {
	for _, id := range ids {
		ticks := make(chan time.Time, 1)
		cfg := Config{
			ID: id, Peers: map[uint64]string{1: "1", 2: "2", 3: "3", id: addr(id)}, Join: id > 3,
			Dir: filepath.Dir(c.wal(id)), Bugs: BugSet{c.bug}, SnapshotEvery: 100, KeepEntries: 10,
			RequestTimeout: 10 * time.Second, PeerTimeout: time.Second, Ticks: ticks, Network: c,
			OpenFile: func(path string, flags int) (file, error) {
				f, err := os.OpenFile(path, flags, 0o644)
				return &testFile{f, c, id}, err
			},
		}
		go func() {
			defer func() {
				if p := recover(); p != nil {
					c.t.Logf("node %d panicked: %v", id, p)
				}
			}()
			n, err := NewNode(cfg)
			if err != nil {
				panic(err)
			}
			c.mu.Lock()
			c.nodes[id] = n
			c.mu.Unlock()
			go c.tick(n, ticks)
			n.Run()
		}()
		synctest.Wait()
	}
}

func (c *cluster) tick(n *Node, ticks chan<- time.Time) {
	for n.ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
		if _, f := c.get(0); f.frozen != n.cfg.ID && len(ticks) == 0 {
			ticks <- time.Now()
		}
	}
}

func (c *cluster) kill(ids ...uint64) {
	for _, id := range ids {
		if n, _ := c.get(id); n != nil {
			n.Stop()
		}
	}
	synctest.Wait()
}

// cutPower kills nodes and takes from each wal what was not synced.
func (c *cluster) cutPower(ids ...uint64) {
	c.kill(ids...)
	for _, id := range ids {
		if err := os.Truncate(c.wal(id), c.synced[c.wal(id)]); err != nil {
			c.t.Fatal(err)
		}
	}
}

type testFile struct {
	*os.File
	c  *cluster
	id uint64
}

func (f *testFile) Write(data []byte) (int, error) {
	if _, faults := f.c.get(0); faults.write != nil {
		if err := faults.write(f.id, filepath.Base(f.Name())); err != nil {
			return 0, err
		}
	}
	return f.File.Write(data)
}

func (f *testFile) Sync() error {
	info, err := f.Stat()
	if err == nil {
		f.c.mu.Lock()
		defer f.c.mu.Unlock()
		f.c.synced[strings.TrimSuffix(f.Name(), ".tmp")] = info.Size()
	}
	return err
}

// RoundTrip is the network between the nodes.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	to, _ := strconv.ParseUint(r.URL.Host, 10, 64)
	n, f := c.get(to)
	if to == f.silent {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if n == nil {
		return nil, errors.New("connection reset")
	}
	if r.URL.Path == "/raft" {
		var kept []byte
		body, _ := io.ReadAll(r.Body)
		for kind, data, rest := cutRecord(body); kind != 0; kind, data, rest = cutRecord(rest) {
			m := &pb.Message{}
			proto.Unmarshal(data, m)
			if f.refuse != nil && f.refuse(m) {
				return nil, errors.New("connection reset")
			}
			if f.drop == nil || !f.drop(m) {
				kept = appendRecord(kept, kind, m)
			}
		}
		r.Body = io.NopCloser(bytes.NewReader(kept))
	}
	time.Sleep(time.Millisecond)
	w := httptest.NewRecorder()
	n.PeerHandler().ServeHTTP(w, r)
	if r.URL.Path == "/forward" && f.forwarded != nil {
		if err := f.forwarded(); err != nil {
			return nil, err
		}
	}
	return w.Result(), nil
}

func isolate(id uint64) func(*pb.Message) bool {
	return func(m *pb.Message) bool { return m.GetFrom() == id || m.GetTo() == id }
}

// elect sets f, lets no other node campaign, and waits until id leads.
func (c *cluster) elect(id uint64, f faults) {
	c.t.Helper()
	drop := f.drop
	f.drop = func(m *pb.Message) bool {
		return m.GetType() == pb.MsgPreVote && m.GetFrom() != id || drop != nil && drop(m)
	}
	c.set(f)
	for range 1000 {
		if c.status(id).Role == "leader" {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatalf("node %d was not elected", id)
}

func (c *cluster) call(id uint64, method, path string, body []byte, answer any) {
	if n, _ := c.get(id); n != nil {
		w := httptest.NewRecorder()
		n.ClientHandler().ServeHTTP(w, httptest.NewRequest(method, path, bytes.NewReader(body)))
		json.Unmarshal(w.Body.Bytes(), answer)
	}
}

func (c *cluster) status(id uint64) (s Status) {
	c.call(id, "GET", "/status", nil, &s)
	return s
}

func (c *cluster) do(id uint64, cmd Command) Result {
	r := Result{Code: "down"}
	c.call(id, "POST", "/command", toJSON(cmd), &r)
	return r
}

// begin sends cmd and lets it get as far as it can without waiting for it.
func (c *cluster) begin(id uint64, cmd Command) <-chan Result {
	done := make(chan Result, 1)
	go func() { done <- c.do(id, cmd) }()
	time.Sleep(100 * time.Millisecond)
	return done
}

func (c *cluster) must(id uint64, cmd Command) {
	c.t.Helper()
	if r := c.do(id, cmd); r.Code != codeOK {
		c.t.Fatalf("%+v at node %d: %+v", cmd, id, r)
	}
}

// read returns the value of the key "k", or else the answer's code.
func (c *cluster) read(id uint64) string {
	r := c.do(id, Command{Op: "read", Key: "k"})
	return cmp.Or(r.Value, r.Code)
}

func write(value string) Command { return Command{Op: "write", Key: "k", Value: value} }

var takeSnapshot = Command{Op: "snapshot"}
