// A key-value store around hashicorp/raft, served over HTTP: GET and PUT of /kv/KEY. Whoever does not lead redirects.
package main

import (
	"encoding/json"
	"flag"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

const patience = time.Second

// store is the replicated map; a log entry is a pair of key and value.
type store struct{ sync.Map }

func (s *store) Apply(entry *raft.Log) any {
	var pair [2]string
	check(json.Unmarshal(entry.Data, &pair))
	s.Store(pair[0], pair[1])
	return nil
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (s *store) Restore(io.ReadCloser) error         { return nil }

// addresses holds where the members are reached from here; the log holds their names only.
type addresses map[string]string

func (a addresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address, found := a[string(id)]; found {
		return raft.ServerAddress(address), nil
	}
	return raft.ServerAddress(id), nil // this node itself: voters remember a candidate by its address
}

func main() {
	id := flag.String("id", "", "this node's name")
	listen := flag.String("raft", "", "host:port for the other nodes")
	clients := flag.String("http", "", "host:port for clients")
	data := flag.String("data", "", "folder of the log")
	peers := flag.String("peers", "", "name=host:port=host:port of the others, for nodes and for clients, with commas")
	flag.Parse()

	places, elsewhere, state := addresses{}, addresses{}, &store{}
	for _, peer := range strings.Split(*peers, ",") {
		words := strings.Split(peer, "=")
		places[words[0]], elsewhere[words[0]] = words[1], words[2]
	}
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(*id)
	members := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: raft.ServerAddress(*id)}}}
	for name := range places {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	bolt := must(raftboltdb.NewBoltStore(filepath.Join(*data, "raft.db")))
	files := must(raft.NewFileSnapshotStore(*data, 1, os.Stderr))
	transport := must(raft.NewTCPTransportWithConfig(*listen, must(net.ResolveTCPAddr("tcp", *listen)),
		&raft.NetworkTransportConfig{ServerAddressProvider: places, MaxPool: 3, Timeout: patience}))
	if !must(raft.HasExistingState(bolt, bolt, files)) {
		check(raft.BootstrapCluster(config, bolt, bolt, files, transport, members))
	}
	node := must(raft.NewRaft(config, state, bolt, bolt, files, transport))

	check(http.ListenAndServe(*clients, http.HandlerFunc(func(answer http.ResponseWriter, asked *http.Request) {
		key := strings.TrimPrefix(asked.URL.Path, "/kv/")
		if node.State() != raft.Leader {
			if _, leader := node.LeaderWithID(); elsewhere[string(leader)] != "" {
				http.Redirect(answer, asked, "http://"+elsewhere[string(leader)]+asked.URL.Path, http.StatusTemporaryRedirect)
			} else {
				http.Error(answer, "nobody leads", http.StatusMisdirectedRequest)
			}
			return
		}
		if asked.Method == http.MethodPut {
			pair, err := json.Marshal([2]string{key, string(must(io.ReadAll(asked.Body)))})
			check(err)
			if err := node.Apply(pair, patience).Error(); err != nil {
				http.Error(answer, err.Error(), http.StatusGatewayTimeout)
			}
			return
		}
		if err := node.Barrier(patience).Error(); err != nil {
			http.Error(answer, err.Error(), http.StatusGatewayTimeout)
		} else if value, there := state.Load(key); there {
			_, _ = io.WriteString(answer, value.(string))
		} else {
			http.NotFound(answer, asked)
		}
	})))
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
