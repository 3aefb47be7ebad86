// A map around hashicorp/raft, and nothing else: read, write and cas, one JSON object a line over TCP.
//
// A write is answered when the library has committed and applied it, a read when the library has said that this map
// is up to date. Nothing is tried twice.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

const waitForLog = 2 * time.Second // until the log takes an entry; how long a commit takes is not bounded

// Request is what a client asks, and also what stands in the log.
type Request struct {
	ID    int             `json:"id"`
	F     string          `json:"f"`
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Answer says "ok", "fail" (it did nothing and never will) or "info" (not known).
type Answer struct {
	ID     int    `json:"id"`
	Type   string `json:"type"`
	Result any    `json:"result"`
	Error  string `json:"error,omitempty"`
	// NotLeader goes with "fail": the node refused because it does not lead.
	NotLeader bool `json:"not_leader,omitempty"`
}

// Map is the replicated state machine.
type Map struct {
	mutex  sync.Mutex
	values map[string]json.RawMessage
}

// Apply carries out one committed write or cas; a cas answers whether it held.
func (m *Map) Apply(entry *raft.Log) any {
	var asked Request
	if err := json.Unmarshal(entry.Data, &asked); err != nil {
		panic(err) // every node would have to do the same with it
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if asked.F == "write" {
		m.values[string(asked.Key)] = asked.Value
		return nil
	}
	var oldAndNew [2]json.RawMessage
	if err := json.Unmarshal(asked.Value, &oldAndNew); err != nil {
		panic(err)
	}
	held := string(m.get(asked.Key)) == string(oldAndNew[0])
	if held {
		m.values[string(asked.Key)] = oldAndNew[1]
	}
	return held
}

func (m *Map) get(key json.RawMessage) json.RawMessage {
	if value, there := m.values[string(key)]; there {
		return value
	}
	return json.RawMessage("null")
}

// Snapshot copies the map, so that it can be written while entries go on being applied.
func (m *Map) Snapshot() (raft.FSMSnapshot, error) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	content, err := json.Marshal(m.values)
	return Copy(content), err
}

// Restore replaces the map by a snapshot.
func (m *Map) Restore(snapshot io.ReadCloser) error {
	defer snapshot.Close()
	values := map[string]json.RawMessage{}
	if err := json.NewDecoder(snapshot).Decode(&values); err != nil {
		return err
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.values = values
	return nil
}

// Copy is the map at one moment, as JSON.
type Copy []byte

// Persist writes it where the library wants it.
func (c Copy) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(c); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

// Release has nothing to give back.
func (c Copy) Release() {}

// Peers knows where each member is reached from here. The replicated configuration holds names only.
type Peers map[raft.ServerID]raft.ServerAddress

// ServerAddr is asked by the transport.
func (p Peers) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) { return p[id], nil }

// Server is one node.
type Server struct {
	raft     *raft.Raft
	state    *Map
	reads    string
	caughtUp atomic.Uint64 // the last term in which a barrier was passed here
}

func (s *Server) answer(asked Request) Answer {
	var result any
	var err error
	switch asked.F {
	case "read":
		if err = s.upToDate(); err == nil {
			s.state.mutex.Lock()
			result = s.state.get(asked.Key)
			s.state.mutex.Unlock()
		}
	case "write", "cas":
		entry, _ := json.Marshal(asked)
		future := s.raft.Apply(entry, waitForLog)
		if err = future.Error(); err == nil {
			result = future.Response()
		}
	case "status":
		_, leader := s.raft.LeaderWithID()
		result = map[string]any{
			"role": strings.ToLower(s.raft.State().String()), "term": s.raft.CurrentTerm(), "leader": leader,
			"commit_index": s.raft.CommitIndex(), "applied_index": s.raft.AppliedIndex(), "last_index": s.raft.LastIndex(),
			"members": s.voters(),
		}
	case "members":
		result = s.voters()
	case "transfer", "add_member", "remove_member":
		var member string
		if err = json.Unmarshal(asked.Value, &member); err == nil {
			err = s.change(asked.F, member).Error()
		}
	default:
		err = errors.ErrUnsupported
	}
	switch {
	case err == nil:
		return Answer{ID: asked.ID, Type: "ok", Result: result}
	case asked.F == "read", errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, errors.ErrUnsupported):
		return Answer{ID: asked.ID, Type: "fail", Error: err.Error(), NotLeader: errors.Is(err, raft.ErrNotLeader)} // it never came into the log
	default:
		return Answer{ID: asked.ID, Type: "info", Error: err.Error()} // ErrLeadershipLost: the next leader may have it
	}
}

// voters returns the names in this node's latest configuration, which may not be committed yet.
func (s *Server) voters() []raft.ServerID {
	names := []raft.ServerID{}
	for _, member := range s.raft.GetConfiguration().Configuration().Servers {
		if member.Suffrage == raft.Voter {
			names = append(names, member.ID)
		}
	}
	return names
}

// change adds the member, removes it, or makes it the leader.
func (s *Server) change(f, member string) raft.Future {
	id, address := raft.ServerID(member), raft.ServerAddress(member)
	switch f {
	case "add_member":
		return s.raft.AddVoter(id, address, 0, waitForLog)
	case "remove_member":
		return s.raft.RemoveServer(id, 0, waitForLog)
	default:
		return s.raft.LeadershipTransferToServer(id, address)
	}
}

// upToDate returns once the map holds every write that was acknowledged before the call.
func (s *Server) upToDate() error {
	switch s.reads {
	case "barrier": // an entry of its own: committed by a majority, and applied here after all that stand before it
		return s.raft.Barrier(waitForLog).Error()
	case "verify": // a majority still follows, and this leader has applied what the ones before it committed
		if term := s.raft.CurrentTerm(); s.caughtUp.Load() != term {
			if err := s.raft.Barrier(waitForLog).Error(); err != nil {
				return err
			}
			s.caughtUp.Store(term)
		}
		return s.raft.VerifyLeader().Error()
	case "stale": // whatever this node holds
		return nil
	default: // what this node believes
		if s.raft.State() != raft.Leader {
			return raft.ErrNotLeader
		}
		return nil
	}
}

func (s *Server) serve(client net.Conn) {
	defer client.Close()
	lines, out := bufio.NewScanner(client), json.NewEncoder(client)
	for lines.Scan() {
		var asked Request
		if json.Unmarshal(lines.Bytes(), &asked) != nil || out.Encode(s.answer(asked)) != nil {
			return
		}
	}
}

func main() {
	name := flag.String("name", "", "this node's name")
	listen := flag.String("raft", "", "host:port for the other nodes")
	clients := flag.String("clients", "", "host:port for clients")
	data := flag.String("data", "", "the folder of the log and the snapshots")
	reads := flag.String("reads", "barrier", "barrier, verify, local or stale")
	fsync := flag.String("fsync", "on", "on or off")
	snapshots := flag.Uint64("snapshots", 1000, "entries from one snapshot to the next")
	join := flag.Bool("join", false, "wait until a leader adds this node, instead of founding a cluster")
	flag.Parse()

	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(*name)
	config.ShutdownOnRemove = false // a removed leader becomes a follower, and still answers status
	config.SnapshotThreshold, config.TrailingLogs = *snapshots, *snapshots
	config.SnapshotInterval = 5 * time.Second // how often it looks whether there are as many
	// The library also asks for this node's own address, and voters remember a candidate by it.
	// With an empty one, they would vote twice in a term.
	peers := Peers{config.LocalID: raft.ServerAddress(*name)}
	members := raft.Configuration{Servers: []raft.Server{{ID: config.LocalID, Address: raft.ServerAddress(*name)}}}
	for _, word := range flag.Args() { // name=host:port, one for each other node
		peer, address, _ := strings.Cut(word, "=")
		peers[raft.ServerID(peer)] = raft.ServerAddress(address)
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(peer), Address: raft.ServerAddress(peer)})
	}

	store := must(raftboltdb.New(raftboltdb.Options{Path: filepath.Join(*data, "raft.db"), NoSync: *fsync == "off"}))
	files := must(raft.NewFileSnapshotStore(*data, 2, os.Stderr))
	address := must(net.ResolveTCPAddr("tcp", *listen))
	transport := must(raft.NewTCPTransportWithConfig(*listen, address, &raft.NetworkTransportConfig{
		ServerAddressProvider: peers, MaxPool: 3, Timeout: 2 * time.Second,
	}))
	state := &Map{values: map[string]json.RawMessage{}}
	if !*join && !must(raft.HasExistingState(store, store, files)) { // the same on every node, as the library asks
		check(raft.BootstrapCluster(config, store, store, files, transport, members))
	}
	server := &Server{raft: must(raft.NewRaft(config, state, store, store, files, transport)), state: state, reads: *reads}

	listener := must(net.Listen("tcp", *clients))
	for {
		go server.serve(must(listener.Accept()))
	}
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
