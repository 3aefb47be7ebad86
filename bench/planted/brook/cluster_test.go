package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// cluster is a set of real nodes in this process. Node 0 leads at first.
type cluster struct {
	*testing.T
	nodes  []*node
	faults []faults
}

func newCluster(t *testing.T, size int, b bug) *cluster {
	c := &cluster{T: t, faults: make([]faults, size)}
	var addrs, peers []string
	var reserved []net.Listener
	for i := range size {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		c.check(err)
		reserved = append(reserved, l)
		addrs = append(addrs, l.Addr().String())
		peers = append(peers, fmt.Sprintf("%d=%s", i, l.Addr()))
	}
	for i := range size {
		cfg, err := parseFlags([]string{
			"--id", fmt.Sprint(i), "--peers", strings.Join(peers, ","), "--data", t.TempDir(),
			"--bug", string(b), "--trailing-logs", "2", "--log-level", "off",
		})
		c.check(err)
		cfg.dial = func(network, addr string, timeout time.Duration) (net.Conn, error) {
			conn, err := net.DialTimeout(network, addr, timeout)
			return faultyConn{conn, &c.faults[i], &c.faults[slices.Index(addrs, addr)]}, err
		}
		reserved[i].Close()
		n, err := openNode(cfg)
		c.check(err)
		c.nodes = append(c.nodes, n)
		t.Cleanup(func() { c.nodes[i].close() })
	}
	c.lead(0)
	return c
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) await(what string, done func() bool) {
	c.Helper()
	for deadline := time.Now().Add(20 * time.Second); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.Fatalf("timed out waiting for %s", what)
		}
	}
}

// lead makes node i the leader and waits until it has applied its log.
func (c *cluster) lead(i int) {
	c.await("leadership", func() bool {
		for j, n := range c.nodes {
			if peer := n.cfg.peers[i]; j != i && n.raft.State() == raft.Leader {
				n.raft.LeadershipTransferToServer(peer.ID, peer.Address).Error()
			}
		}
		return c.nodes[i].raft.Barrier(time.Second).Error() == nil
	})
}

func (c *cluster) restart(i int) {
	c.check(c.nodes[i].close())
	n, err := openNode(c.nodes[i].cfg)
	c.check(err)
	c.nodes[i] = n
}

func (c *cluster) post(i int, path string, body any) (answer reply) {
	data, _ := json.Marshal(body)
	w := httptest.NewRecorder()
	newAPI(c.nodes[i]).ServeHTTP(w, httptest.NewRequest("POST", path, bytes.NewReader(data)))
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
		c.Error(err)
	}
	return answer
}

func (c *cluster) snapshot(i int) {
	if c.post(i, "/snapshot", nil).Status != statusOK {
		c.Error("snapshot failed")
	}
}

// try sends a request once.
func (c *cluster) try(i int, r request) reply {
	return c.post(i, "/streams/orders/"+r.Op, r)
}

// do gets a definite answer, and retries only where that is safe.
func (c *cluster) do(i int, r request) (answer reply) {
	c.Helper()
	c.await(r.Op, func() bool {
		answer = c.try(i, r)
		if answer.Status == statusUnknown && !r.readOnly() {
			c.Fatalf("%s has an unknown outcome", r.Op)
		}
		return answer.Status != statusUnavailable && answer.Status != statusUnknown
	})
	return answer
}
