// A job scheduler on hashicorp/raft. scheduler.go has its state machine, and api.go its HTTP interface.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

const timeout = 2 * time.Second

func main() {
	id := flag.String("id", "", "this node's name")
	raftAddress := flag.String("raft", "", "host:port for the other nodes")
	httpAddress := flag.String("http", "", "host:port for clients")
	data := flag.String("data", "", "the folder for the log and the snapshots")
	others := flag.String("peers", "", "the other nodes: name=host:port,name=host:port")
	flag.Parse()

	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel = raft.ServerID(*id), "INFO"
	config.HeartbeatTimeout, config.ElectionTimeout = 500*time.Millisecond, 500*time.Millisecond
	// Frequent snapshots let a short test reach the code that restores them.
	config.SnapshotInterval, config.SnapshotThreshold, config.TrailingLogs = 500*time.Millisecond, 20, 500

	addresses := addressBook{config.LocalID: raft.ServerAddress(*raftAddress)}
	for _, peer := range strings.Split(*others, ",") {
		if name, address, found := strings.Cut(peer, "="); found {
			addresses[raft.ServerID(name)] = raft.ServerAddress(address)
		}
	}
	advertised := must(net.ResolveTCPAddr("tcp", *raftAddress))
	transport := must(raft.NewTCPTransportWithConfig(*raftAddress, advertised, &raft.NetworkTransportConfig{
		ServerAddressProvider: addresses, MaxPool: 3, Timeout: timeout,
		MaxRPCsInFlight: 1, // a pipeline can block for good: hashicorp/raft#612
	}))

	store := must(raftboltdb.NewBoltStore(filepath.Join(*data, "raft.db")))
	snapshots := syncedSnapshots{must(raft.NewFileSnapshotStore(*data, 2, os.Stderr)), *data}
	check(syncFolder(*data))
	if !must(raft.HasExistingState(store, store, snapshots)) {
		check(raft.BootstrapCluster(config, store, store, snapshots, transport, addresses.members()))
	}

	scheduler := &Scheduler{queues: map[string]*Queue{}}
	node := must(raft.NewRaft(config, scheduler, store, store, snapshots, transport))
	go expireClaims(node, scheduler)
	log.Fatal(http.ListenAndServe(*httpAddress, newAPI(node, scheduler)))
}

// expireClaims lets the leader end claims through the log, so that all nodes end them at the same index.
func expireClaims(node *raft.Raft, scheduler *Scheduler) {
	for range time.Tick(50 * time.Millisecond) {
		if now := time.Now(); node.State() == raft.Leader && scheduler.IsDue(now) {
			_ = node.Apply(must(json.Marshal(Command{Name: "expire", Now: now})), timeout).Error() // the next tick tries again
		}
	}
}

// addressBook says where this node reaches each member. The replicated configuration holds only their names.
type addressBook map[raft.ServerID]raft.ServerAddress

func (a addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) { return a[id], nil }

func (a addressBook) members() (members raft.Configuration) {
	for id := range a {
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	return members
}

// syncedSnapshots syncs the folder of each new snapshot. The library does not, so a power loss could take its files.
type syncedSnapshots struct {
	*raft.FileSnapshotStore
	data string
}

func (s syncedSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		return nil, err
	}
	if err := syncFolder(filepath.Join(s.data, "snapshots", sink.ID()+".tmp")); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

func syncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Sync()
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
