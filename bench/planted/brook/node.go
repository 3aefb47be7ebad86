package main

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

const peerTimeout = 2 * time.Second

// node wires together the parts of one cluster member.
type node struct {
	cfg       config
	raft      *raft.Raft
	store     *boltdb.BoltStore
	proposer  *proposer
	forwarder *forwarder
}

func openNode(cfg config) (*node, error) {
	logger := hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.LevelFromString(cfg.raft.LogLevel)})
	cfg.raft.Logger = logger
	if err := os.MkdirAll(cfg.dataDir, 0o755); err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(cfg.dataDir, 2, logger)
	if err != nil {
		return nil, err
	}
	store, err := boltdb.NewBoltStore(filepath.Join(cfg.dataDir, "raft.db"))
	if err != nil {
		return nil, err
	}
	last, err := store.LastIndex()
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	port, err := listenForPeers(cfg)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	transport := raft.NewNetworkTransportWithLogger(port, 3, peerTimeout, logger)
	err = raft.BootstrapCluster(cfg.raft, store, store, snapshots, transport, raft.Configuration{Servers: cfg.peers})
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return nil, errors.Join(err, transport.Close(), store.Close())
	}
	state := newFSM(cfg.bugs, last)
	r, err := raft.NewRaft(cfg.raft, state, store, store, snapshots, transport)
	if err != nil {
		return nil, errors.Join(err, transport.Close(), store.Close())
	}
	p := &proposer{cfg: cfg, raft: r, fsm: state, seen: map[[2]string]bool{}}
	go port.serve(p.execute)
	return &node{cfg: cfg, raft: r, store: store, proposer: p, forwarder: &forwarder{cfg: cfg}}, nil
}

// execute runs a request on the leader, wherever that is.
func (n *node) execute(r request) reply {
	addr, id := n.raft.LeaderWithID()
	if id == n.cfg.raft.LocalID {
		return n.proposer.execute(r)
	}
	if addr == "" {
		return reply{Status: statusUnavailable}
	}
	// Use this node's own address for the leader, which may not be the advertised one.
	for _, peer := range n.cfg.peers {
		if peer.ID == id {
			addr = peer.Address
		}
	}
	return n.forwarder.send(string(addr), r)
}

func (n *node) close() error {
	n.forwarder.close()
	return errors.Join(n.raft.Shutdown().Error(), n.store.Close())
}
