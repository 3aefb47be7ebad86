package main

import (
	"flag"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

type dialFunc func(network, addr string, timeout time.Duration) (net.Conn, error)

type config struct {
	httpAddr, raftAddr, advertise, dataDir string
	applyTimeout, forwardTimeout           time.Duration
	peers                                  []raft.Server
	raft                                   *raft.Config
	bugs                                   bugSet
	dial                                   dialFunc
}

func parseFlags(args []string) (config, error) {
	r := raft.DefaultConfig()
	c := config{raft: r, dial: net.DialTimeout}
	fs := flag.NewFlagSet("brook", flag.ExitOnError)
	id := fs.String("id", "n1", "name of this node")
	peers := fs.String("peers", "n1=127.0.0.1:7401", "every node, this one too, as id=raft-address,...")
	fs.StringVar(&c.httpAddr, "http", "127.0.0.1:7400", "address to listen on for clients")
	fs.StringVar(&c.raftAddr, "raft", "", "address to listen on for peers (default: own entry in --peers)")
	fs.StringVar(&c.dataDir, "data", "data", "folder for the log and snapshots")
	fs.Var(&c.bugs, "bug", "bugs to switch on, separated by commas (see bugs.json)")
	fs.StringVar(&r.LogLevel, "log-level", "info", "debug, info, warn, error or off")
	fs.DurationVar(&c.applyTimeout, "apply-timeout", 2*time.Second, "how long the leader waits for a commit")
	fs.DurationVar(&c.forwardTimeout, "forward-timeout", time.Second, "how long a follower waits for the leader")
	fs.DurationVar(&r.ElectionTimeout, "election-timeout", 500*time.Millisecond, "silence before an election")
	fs.DurationVar(&r.SnapshotInterval, "snapshot-interval", 30*time.Second, "how often to check the snapshot threshold")
	fs.Uint64Var(&r.SnapshotThreshold, "snapshot-threshold", 8192, "new log entries that call for a snapshot")
	fs.Uint64Var(&r.TrailingLogs, "trailing-logs", 1024, "log entries kept after a snapshot")
	if err := fs.Parse(args); err != nil {
		return c, err
	}
	r.LocalID = raft.ServerID(*id)
	r.HeartbeatTimeout = r.ElectionTimeout
	r.LeaderLeaseTimeout = r.ElectionTimeout
	for _, peer := range strings.Split(*peers, ",") {
		name, addr, ok := strings.Cut(peer, "=")
		if !ok {
			return c, fmt.Errorf("peer %q is not id=address", peer)
		}
		c.peers = append(c.peers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(addr)})
		if name == *id {
			c.advertise = addr
		}
	}
	if c.advertise == "" {
		return c, fmt.Errorf("--peers does not list %q", *id)
	}
	if c.raftAddr == "" {
		c.raftAddr = c.advertise
	}
	return c, raft.ValidateConfig(r)
}
