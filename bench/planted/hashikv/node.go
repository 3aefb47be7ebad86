package main

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

type config struct {
	id            string
	peers         addressBook // the founding members, unless join is set
	join          bool        // wait to be added to a running cluster
	snapshotEvery uint64
	trailingLogs  uint64
	bugs          bugSet

	disk      disk
	transport raft.Transport
	http      *http.Client // for requests to other nodes
	logOutput io.Writer
}

// A node is one server: Raft, its stores and the replicated map.
type node struct {
	config
	raft      *raft.Raft
	fsm       *fsm
	logs      *logStore
	stable    *stableStore
	snapshots *snapshotStore

	stop         context.CancelFunc
	readyTerm    atomic.Uint64          // the term in which this node has caught up as leader
	cachedLeader atomic.Pointer[string] // where requests are forwarded
	pool         connectionPool         // only with bugThird1
}

func startNode(cfg config) (*node, error) {
	n := &node{config: cfg, fsm: newFSM(cfg.bugs)}
	var err error
	if n.snapshots, err = openSnapshotStore(cfg.disk, cfg.bugs); err != nil {
		return nil, err
	}
	if n.stable, err = openStableStore(cfg.disk, cfg.bugs); err != nil {
		return nil, err
	}
	if n.logs, err = openLogStore(cfg.disk, cfg.bugs); err != nil {
		return nil, err
	}

	leadership := make(chan bool)
	rc := raftConfig(cfg, leadership)
	if founders := n.founders(); len(founders) > 0 {
		// The library writes the term before the first entry, and would refuse to
		// finish a bootstrap that crashed between the two. So it gets a scratch
		// stable store, and the term follows below.
		err := raft.BootstrapCluster(rc, n.logs, raft.NewInmemStore(), n.snapshots, cfg.transport,
			raft.Configuration{Servers: founders})
		if err != nil {
			return nil, err
		}
	}
	if err := n.leaveTermZero(); err != nil {
		return nil, err
	}
	var machine raft.FSM = n.fsm
	if n.bugs.has(bugSecond2) {
		checkpoints := &checkpointFSM{fsm: n.fsm, disk: cfg.disk, writing: newIOLock()}
		if rc.NoSnapshotRestoreOnStart, err = checkpoints.load(); err != nil {
			return nil, err
		}
		machine = checkpoints
	}
	leaving := &leavingFSM{FSM: machine, id: rc.LocalID, member: !cfg.join, removed: make(chan struct{}, 1)}
	if n.bugs.has(bugSecond5) {
		machine = leaving
	}
	if n.raft, err = raft.NewRaft(rc, machine, n.logs, n.stable, n.snapshots, cfg.transport); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	go n.watchLeadership(ctx, leadership)
	if n.bugs.has(bugSecond5) {
		go leaving.shutDownOnRemoval(ctx, n.raft)
	}
	return n, nil
}

func raftConfig(cfg config, leadership chan<- bool) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(cfg.id)
	rc.HeartbeatTimeout = 500 * time.Millisecond
	rc.ElectionTimeout = 500 * time.Millisecond
	rc.LeaderLeaseTimeout = 250 * time.Millisecond
	rc.SnapshotInterval = time.Second
	rc.SnapshotThreshold = cfg.snapshotEvery
	rc.TrailingLogs = cfg.trailingLogs
	rc.ShutdownOnRemove = false
	rc.NotifyCh = leadership
	rc.LogOutput = cfg.logOutput
	rc.LogLevel = "INFO"
	return rc
}

// founders returns the members of the cluster that this node is to found, if any.
func (n *node) founders() []raft.Server {
	if n.logs.last > 0 || n.snapshots.lastIndex() > 0 {
		return nil
	}
	ids := slices.Sorted(maps.Keys(n.peers))
	if n.join {
		ids = nil
		if n.bugs.has(bugJoinerBootstraps) && !n.peersHaveLeader() {
			ids = []string{n.id}
		}
	}
	var servers []raft.Server
	for _, id := range ids {
		servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(n.peers[id])})
	}
	return servers
}

// leaveTermZero moves a new node to term 1, the term of the founding entry.
func (n *node) leaveTermZero() error {
	key := []byte("CurrentTerm")
	if term, err := n.stable.GetUint64(key); err != nil || term > 0 {
		return err
	}
	return n.stable.SetUint64(key, 1)
}

func (n *node) close() error {
	n.stop()
	return errors.Join(n.raft.Shutdown().Error(), n.logs.Close(), n.stable.Close())
}
