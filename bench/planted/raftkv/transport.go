package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// senderHeader holds ID=HOST:PORT, so that a node can answer a member that it
// has not yet met in its log.
const senderHeader = "Raft-Sender"

// transport carries Raft's messages over HTTP, with one queue for each peer.
type transport struct {
	node   *Node
	queues map[uint64]chan *pb.Message // used by the Raft goroutine only

	mu    sync.Mutex
	addrs map[uint64]string
}

func newTransport(n *Node) *transport {
	return &transport{node: n, queues: map[uint64]chan *pb.Message{}, addrs: maps.Clone(n.cfg.Peers)}
}

func (t *transport) setAddr(id uint64, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addrs[id] = addr
}

// send queues m without waiting. It returns false if m was dropped.
func (t *transport) send(m *pb.Message) bool {
	to := m.GetTo()
	if m.GetType() == pb.MsgSnap { // large: keep it out of the heartbeats' way
		go t.deliverAndReport([]*pb.Message{m})
		return true
	}
	if t.node.cfg.Bugs.has(bugBlockingSend) {
		return t.deliver([]*pb.Message{m})
	}
	if t.queues[to] == nil {
		t.queues[to] = make(chan *pb.Message, 1024)
		go t.drain(t.queues[to])
	}
	select {
	case t.queues[to] <- m:
		return true
	default:
		return false
	}
}

func (t *transport) drain(queue <-chan *pb.Message) {
	for {
		select {
		case <-t.node.ctx.Done():
			return
		case m := <-queue:
			batch := []*pb.Message{m}
			for range len(queue) {
				batch = append(batch, <-queue)
			}
			t.deliverAndReport(batch)
		}
	}
}

func (t *transport) deliverAndReport(batch []*pb.Message) {
	n := t.node
	if ok := t.deliver(batch); !ok || batch[0].GetType() == pb.MsgSnap {
		n.post(n.ctx, func() { n.reportSent(batch[0], ok) })
	}
}

func (t *transport) deliver(batch []*pb.Message) bool {
	var body []byte
	for _, m := range batch {
		body = appendRecord(body, kindMessage, m)
	}
	_, err := t.request(t.node.ctx, batch[0].GetTo(), "/raft", body)
	return err == nil
}

// request posts body to a peer and returns the answer's body.
func (t *transport) request(ctx context.Context, to uint64, path string, body []byte) ([]byte, error) {
	cfg := &t.node.cfg
	ctx, cancel := context.WithTimeout(ctx, cfg.PeerTimeout)
	defer cancel()
	t.mu.Lock()
	addr := t.addrs[to]
	t.mu.Unlock()
	req, err := http.NewRequestWithContext(ctx, "POST", "http://"+addr+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set(senderHeader, fmt.Sprintf("%d=%s", cfg.ID, cfg.Peers[cfg.ID]))
	resp, err := cfg.Network.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("node %d answered %s", to, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

func (t *transport) receive(w http.ResponseWriter, r *http.Request) {
	n := t.node
	sender, _ := parsePeers(r.Header.Get(senderHeader))
	for id, addr := range sender {
		t.setAddr(id, addr)
	}
	body, err := io.ReadAll(r.Body)
	for err == nil && len(body) > 0 {
		kind, message, rest := cutRecord(body)
		m := &pb.Message{}
		if kind != kindMessage || proto.Unmarshal(message, m) != nil || m.GetTo() != n.cfg.ID {
			err = fmt.Errorf("not a message for node %d", n.cfg.ID)
		} else if !n.post(r.Context(), func() { n.step(m) }) {
			err = fmt.Errorf("node %d is busy or stopping", n.cfg.ID)
		}
		body = rest
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
