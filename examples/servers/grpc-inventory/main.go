// An inventory on hashicorp/raft that speaks only gRPC. inventory.go has its state machine, and service.go its methods.
//
//go:generate protoc --go_out=paths=source_relative:. --go-grpc_out=paths=source_relative:. api/inventory.proto
package main

import (
	"errors"
	"flag"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"example/inventory/api"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"google.golang.org/grpc"
)

const timeout = 2 * time.Second

func main() {
	id := flag.String("id", "", "this node's name")
	raftAddress := flag.String("raft", "", "host:port for the other nodes")
	grpcAddress := flag.String("grpc", "", "host:port for clients")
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

	node := must(raft.NewRaft(config, &Inventory{Stock: map[string]uint64{}}, store, store, snapshots, transport))
	server := grpc.NewServer()
	api.RegisterInventoryServer(server, service{node: node})
	api.RegisterClusterServer(server, service{node: node})
	log.Fatal(server.Serve(must(net.Listen("tcp", *grpcAddress))))
}

// addressBook says where this node reaches each member. The replicated configuration holds only their names.
type addressBook map[raft.ServerID]raft.ServerAddress

func (a addressBook) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address, isKnown := a[id]; isKnown {
		return address, nil
	}
	return "", errors.New("no first member") // the library then takes the address that AddVoter gave
}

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
