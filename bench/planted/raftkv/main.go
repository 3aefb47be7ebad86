// Command raftkv is a small replicated key-value server on go.etcd.io/raft/v3.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Config is what a node needs to start.
type Config struct {
	ID    uint64
	Peers map[uint64]string // peer addresses by id, this node's included
	Join  bool              // wait to be added instead of founding a cluster of Peers
	Dir   string
	Bugs  BugSet

	SnapshotEvery  uint64 // applied entries between snapshots
	KeepEntries    uint64 // entries kept behind a periodic snapshot for slow followers
	RequestTimeout time.Duration
	PeerTimeout    time.Duration

	// The clock, the network and the disk; tests replace them.
	Ticks    <-chan time.Time
	Network  http.RoundTripper
	OpenFile func(path string, flags int) (file, error)
}

func main() {
	cfg := Config{OpenFile: openFile}
	flag.Uint64Var(&cfg.ID, "id", 0, "this node's id, above 0")
	peers := flag.String("peers", "", "peer addresses as ID=HOST:PORT,..., this node's included")
	listen := flag.String("listen", "", "address for clients, HOST:PORT")
	peerListen := flag.String("peer-listen", "", "address to listen on for peers (default: this node's in --peers)")
	advertise := flag.String("advertise", "", "address at which peers reach this node (default: this node's in --peers)")
	flag.BoolVar(&cfg.Join, "join", false, "on an empty data directory, wait to be added to a running cluster")
	flag.StringVar(&cfg.Dir, "data", "", "data directory")
	flag.Uint64Var(&cfg.SnapshotEvery, "snapshot-every", 10000, "applied entries between snapshots")
	flag.Uint64Var(&cfg.KeepEntries, "keep-entries", 1000, "entries kept behind a periodic snapshot")
	flag.DurationVar(&cfg.RequestTimeout, "request-timeout", 2*time.Second, "time limit of a client's request")
	flag.DurationVar(&cfg.PeerTimeout, "peer-timeout", time.Second, "time limit of a request to a peer")
	tick := flag.Duration("tick", 50*time.Millisecond, "heartbeat interval; elections time out after 10 to 20")
	flag.Var(&cfg.Bugs, "bug", "planted bugs to switch on, separated by commas (see bugs.json)")
	flag.Parse()
	log.SetFlags(log.LstdFlags | log.Lmicroseconds)

	var err error
	cfg.Peers, err = parsePeers(*peers)
	check(err)
	cfg.Peers[cfg.ID] = cmp.Or(*advertise, cfg.Peers[cfg.ID])
	if cfg.ID == 0 || cfg.Peers[cfg.ID] == "" || *listen == "" || cfg.Dir == "" {
		log.Fatal("need --listen, --data, and an --id that is among --peers")
	}
	peerListener, err := net.Listen("tcp", cmp.Or(*peerListen, cfg.Peers[cfg.ID]))
	check(err)
	clientListener, err := net.Listen("tcp", *listen)
	check(err)

	// Connections to peers leave from this node's own address.
	source := &net.TCPAddr{IP: peerListener.Addr().(*net.TCPAddr).IP}
	dialer := &net.Dialer{LocalAddr: source, Timeout: cfg.PeerTimeout}
	cfg.Network = &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 32}
	cfg.Ticks = time.Tick(*tick)

	n, err := NewNode(cfg)
	check(err)
	go func() { check(http.Serve(peerListener, n.PeerHandler())) }()
	go func() { check(http.Serve(clientListener, n.ClientHandler())) }()
	check(n.Run())
}

func parsePeers(list string) (map[uint64]string, error) {
	peers := map[uint64]string{}
	for item := range strings.SplitSeq(list, ",") {
		name, addr, _ := strings.Cut(item, "=")
		id, err := strconv.ParseUint(name, 10, 64)
		if err != nil || id == 0 || addr == "" {
			return nil, fmt.Errorf("peer %q is not ID=HOST:PORT", item)
		}
		peers[id] = addr
	}
	return peers, nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
