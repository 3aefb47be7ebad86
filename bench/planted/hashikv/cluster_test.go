package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

var founders = []string{"n1", "n2", "n3"}

// cluster is an in-process cluster, for use inside a synctest bubble.
type cluster struct {
	*network
	t          *testing.T
	bug        bug
	nodes      map[string]*node
	disks      map[string]*memDisk
	transports map[string]*raft.InmemTransport
}

func newCluster(t *testing.T, b bug) *cluster {
	c := &cluster{
		network: &network{handlers: map[string]http.Handler{}}, t: t, bug: b,
		nodes: map[string]*node{}, disks: map[string]*memDisk{}, transports: map[string]*raft.InmemTransport{},
	}
	t.Cleanup(func() {
		for id := range c.nodes {
			c.crash(id, processKill)
		}
		time.Sleep(time.Minute) // for the library's timers
	})
	c.start(founders...)
	return c
}

// start starts nodes; those that are not founders wait to be added. A node that
// refuses to start stays down.
func (c *cluster) start(ids ...string) {
	for _, id := range ids {
		if c.disks[id] == nil {
			c.disks[id] = newMemDisk()
		}
		_, transport := raft.NewInmemTransport(raft.ServerAddress(id))
		for peer, other := range c.transports {
			transport.Connect(raft.ServerAddress(peer), other)
			other.Connect(raft.ServerAddress(id), transport)
		}
		c.transports[id] = transport
		peers := addressBook{id: id}
		for _, founder := range founders {
			peers[founder] = founder
		}
		e := endpoint{transport, c.network}
		n, err := startNode(config{
			id: id, peers: peers, join: !slices.Contains(founders, id), snapshotEvery: 1024, trailingLogs: 4,
			bugs: bugSet{c.bug}, disk: c.disks[id], transport: e, http: &http.Client{Transport: e}, logOutput: io.Discard,
		})
		if err != nil {
			c.t.Logf("%s does not start: %v", id, err)
			continue
		}
		c.nodes[id] = n
		c.setHandler(id, n.handler())
	}
}

func (c *cluster) crash(id string, survives survival) {
	c.setHandler(id, nil)
	old := c.disks[id]
	c.disks[id] = old.afterCrash(survives)
	old.resume()
	time.Sleep(time.Millisecond) // the library drops futures that are under way at shutdown
	c.nodes[id].close()
	delete(c.nodes, id)
}

// leader waits until one of the given nodes leads.
func (c *cluster) leader(among ...string) string {
	c.t.Helper()
	for range 3000 {
		for _, id := range among {
			if n := c.nodes[id]; n != nil && n.isLeader() {
				return id
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatalf("no leader among %v", among)
	return ""
}

// settle waits for a leader that all founders follow, and returns it first.
func (c *cluster) settle() (leader, follower1, follower2 string) {
	c.leader(founders...)
	time.Sleep(time.Second)
	leader = c.leader(founders...)
	rest := others(leader)
	return leader, rest[0], rest[1]
}

func others(id string) []string {
	return slices.DeleteFunc(slices.Clone(founders), func(other string) bool { return other == id })
}

// call is a client's request. Clients reach every node that is up.
func (c *cluster) call(id, op string, req request) reply {
	c.mu.Lock()
	h := c.handlers[id]
	c.mu.Unlock()
	if h == nil {
		return failure(statusNotApplied, errLost)
	}
	body, _ := json.Marshal(req)
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, httptest.NewRequest(http.MethodPost, "/"+op, bytes.NewReader(body)))
	r := reply{Status: recorder.Code}
	if err := json.Unmarshal(recorder.Body.Bytes(), &r); err != nil {
		c.t.Errorf("%s on %s: %v", op, id, err)
	}
	return r
}

// persist repeats a request until it succeeds, for about half a minute.
func (c *cluster) persist(id, op string, req request) (r reply) {
	for range 12 {
		if r = c.call(id, op, req); r.Status == http.StatusOK {
			break
		}
		time.Sleep(time.Second)
	}
	return r
}

func (c *cluster) must(id, op string, req request) reply {
	c.t.Helper()
	r := c.persist(id, op, req)
	if r.Status != http.StatusOK {
		c.t.Fatalf("%s on %s: %d %s", op, id, r.Status, r.Error)
	}
	return r
}

func (c *cluster) write(id, key, value string) {
	c.t.Helper()
	c.must(id, "write", request{Key: key, Value: value})
}

// read returns "" for a key without a value.
func (c *cluster) read(id, key string) string {
	c.t.Helper()
	return valueOf(c.must(id, "read", request{Key: key}))
}

func valueOf(r reply) string {
	if r.Value == nil {
		return ""
	}
	return *r.Value
}

// readsOtherThan tries one read, and reports whether it returned a wrong value.
func (c *cluster) readsOtherThan(id, key, want string) bool {
	r := c.call(id, "read", request{Key: key})
	return r.Status == http.StatusOK && valueOf(r) != want
}

// unavailable reports whether reads through a node fail for half a minute.
func (c *cluster) unavailable(id string) bool {
	return c.persist(id, "read", request{Key: "k"}).Status != http.StatusOK
}

// makeLeader lets a node catch up and hands it the leadership.
func (c *cluster) makeLeader(id string) {
	c.t.Helper()
	time.Sleep(15 * time.Second)
	c.must(c.leader(founders...), "transfer", request{ID: id})
	c.leader(id)
}

// fill writes more entries than a snapshot leaves in the log.
func (c *cluster) fill(id string) {
	for i := range 10 {
		c.write(id, "filler", fmt.Sprint(i))
	}
}

// hang blocks a leader's Raft loop in a write to its disk, and cuts it off.
func (c *cluster) hang(id string) {
	c.disks[id].stall(logFile)
	go c.call(id, "write", request{Key: "filler"})
	time.Sleep(10 * time.Millisecond)
	c.isolate(id)
}
