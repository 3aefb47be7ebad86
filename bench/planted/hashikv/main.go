// Hashikv is a replicated key-value server on hashicorp/raft, with bugs that
// can be switched on to measure a tester.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() (err error) {
	cfg := config{logOutput: os.Stderr}
	flag.StringVar(&cfg.id, "id", "", "this node's name")
	flag.BoolVar(&cfg.join, "join", false, "wait to be added to a running cluster instead of founding one")
	flag.Uint64Var(&cfg.snapshotEvery, "snapshot-every", 1024, "log entries between automatic snapshots")
	flag.Uint64Var(&cfg.trailingLogs, "trailing-logs", 256, "log entries kept after a snapshot")
	peers := flag.String("peers", "", "id=host:port of every node, this one included, separated by commas")
	listen := flag.String("listen", "", "address to bind (default: this node's in --peers)")
	dir := flag.String("data", "", "data directory")
	flag.Var(&cfg.bugs, "bug", "bugs to switch on, separated by commas (see bugs.json)")
	failpoints := flag.Bool("failpoints", false, "serve /arm, with which a tester can crash or stop this node")
	flag.Parse()

	if cfg.id == "" || *peers == "" || *dir == "" {
		return errors.New("--id, --peers and --data are required")
	}
	if cfg.peers, err = parseAddressBook(*peers); err != nil {
		return err
	}
	if cfg.peers[cfg.id] == "" {
		return fmt.Errorf("%s is not in --peers", cfg.id)
	}
	if *listen == "" {
		*listen = cfg.peers[cfg.id]
	}
	if cfg.disk, err = openOSDisk(*dir); err != nil {
		return err
	}
	return serve(cfg, *listen, *failpoints)
}

// serve runs a node until SIGINT or SIGTERM.
func serve(cfg config, address string, failpoints bool) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	streams := newTunnel(cfg.peers[cfg.id])
	cfg.transport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streams, ServerAddressProvider: cfg.peers, MaxPool: 3, Timeout: 2 * time.Second,
		MaxRPCsInFlight: 1, // no pipeline: the library's can block for good after a refusal
	})
	cfg.http = &http.Client{Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: forwardTimeout / 2}).DialContext,
		MaxIdleConnsPerHost: 16,
	}}
	n, err := startNode(cfg)
	if err != nil {
		return err
	}
	mux := n.handler()
	mux.Handle("GET /raft", streams)
	if failpoints {
		mux.HandleFunc("POST /arm", serveArm)
	}
	failed := make(chan error, 1)
	go func() { failed <- http.Serve(listener, mux) }()
	select {
	case err = <-failed:
	case <-ctx.Done():
		listener.Close()
	}
	return errors.Join(err, n.close())
}
