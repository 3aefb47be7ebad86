// A map around hashicorp/raft, as a core for `capsize simulate`. The library runs as it is, with its own goroutines.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"driver/live"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const wait = time.Second // until the log takes an entry; how long a commit takes is not bounded

func init() {
	live.Serve(map[string]any{
		"protocol": 1,
		"name":     "hashicorp/raft " + version(),
		"requests": []string{"read", "write", "cas", "incr", "members", "transfer", "snapshot"},
		"accepts":  []string{"reordered", "failed", "preempted"},
		"kinds": []string{
			"AppendEntries", "AppendEntriesResponse", "Heartbeat", "HeartbeatResponse", "RequestVote", "RequestVoteResponse",
			"RequestPreVote", "RequestPreVoteResponse", "InstallSnapshot", "InstallSnapshotResponse", "TimeoutNow",
		},
		"settings": map[string][]any{ // README.md explains them
			"pre_vote": {true, false}, "pipeline": {true, false}, "entries_most": {64, 1}, "call_ms": {300, 1000},
			"snapshot_every": {0, 20, 100}, "learners": {false, true}, "heartbeat_ms": {250}, "log": {false},
			"reads": {"barrier"}, "sync_folders": {true}, "disk_errors": {"stop"}, "restores": {false},
		},
	}, boot)
}

func main() {}

func version() string {
	info, _ := debug.ReadBuildInfo()
	for _, module := range info.Deps {
		if module.Path == "github.com/hashicorp/raft" {
			return strings.TrimPrefix(module.Version, "v")
		}
	}
	return ""
}

type server struct {
	*transport
	raft      *raft.Raft
	state     *machine
	settings  map[string]any
	passed    uint64 // the last term in which a barrier was passed here
	changing  bool   // the members
	restoring bool
}

func boot(b live.Boot, out *live.Out) live.Node {
	number := func(setting string) int { return int(b.Settings[setting].(float64)) }
	config := raft.DefaultConfig()
	log := io.Discard // it logs all the same: logging draws random numbers, and a seed must give the same run
	if b.Settings["log"] == true {
		log = os.Stderr
	}
	config.LocalID, config.Logger = id(b.Name), hclog.New(&hclog.LoggerOptions{Output: log, DisableTime: true})
	heartbeat := time.Duration(number("heartbeat_ms")) * time.Millisecond // the library's default is 1000
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = heartbeat, heartbeat, heartbeat/2
	config.MaxAppendEntries = number("entries_most")
	config.PreVoteDisabled = b.Settings["pre_vote"] == false
	config.ShutdownOnRemove = false // it may be added again
	config.SnapshotInterval, config.SnapshotThreshold = 500*time.Millisecond, 1<<40
	if every := uint64(number("snapshot_every")); every > 0 {
		config.SnapshotThreshold, config.TrailingLogs = every, every/2
	}
	s := &server{state: newMachine(out), settings: b.Settings}
	s.transport = newTransport(b, out, time.Duration(number("call_ms"))*time.Millisecond, b.Settings["pipeline"] == true)
	disk := load(b.Disk, out)
	s.state.log = disk
	snapshots := openSnapshots(config.Logger, b.Settings["sync_folders"] != false)
	if len(b.Members) > 0 && len(b.Disk) == 0 {
		members := raft.Configuration{}
		for _, member := range b.Members {
			members.Servers = append(members.Servers, raft.Server{ID: id(member), Address: address(member)})
		}
		disk.bootstrap(config, s.transport, members)
	}
	s.raft = must(raft.NewRaft(config, s.state, disk, disk, snapshots, s.transport))
	disk.survives = b.Settings["disk_errors"] == "return"
	return s
}

func id(node uint64) raft.ServerID           { return raft.ServerID(fmt.Sprint(node)) }
func address(node uint64) raft.ServerAddress { return raft.ServerAddress(fmt.Sprint(node)) }

// Request answers a client.
func (s *server) Request(f, key, value string) (outcome, result string) {
	switch {
	case s.restoring:
		return "fail", "null"
	case f == "read":
		if s.upToDate() != nil {
			return "fail", "null"
		}
		return "ok", s.state.read(key)
	case f == "members":
		return s.changeMembers(decode[[]uint64]([]byte(value))), "null"
	case f == "transfer":
		s.raft.LeadershipTransferToServer(raft.ServerID(value), raft.ServerAddress(value))
		return "ok", "null"
	case f == "snapshot":
		go s.snapshot()
		return "ok", "null"
	}
	future := s.raft.Apply([]byte(f+"\n"+key+"\n"+value), wait)
	switch err := future.Error(); {
	case err == nil:
		return "ok", future.Response().(string)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return "fail", "null" // it never came into the log
	default:
		return "info", "null" // the next leader may have it
	}
}

// upToDate returns once the map holds every write that was acknowledged before the call.
func (s *server) upToDate() error {
	if s.settings["reads"] != "verify" {
		return s.raft.Barrier(wait).Error()
	}
	// A majority still follows, and this leader has applied what the ones before it committed.
	term := s.raft.CurrentTerm()
	if s.passed != term {
		if err := s.raft.Barrier(wait).Error(); err != nil {
			return err
		}
		s.passed = term
	}
	if err := s.raft.VerifyLeader().Error(); err != nil || s.raft.CurrentTerm() == term {
		return err
	}
	return raft.ErrLeadershipLost
}

// snapshot takes one. With `restores`, a leader then restores it as an operator would a backup. It accepts no writes
// meanwhile, so clients must not notice.
func (s *server) snapshot() {
	if s.settings["restores"] != true || s.raft.State() != raft.Leader {
		s.raft.Snapshot()
		return
	}
	s.restoring = true
	defer func() { s.restoring = false }()
	term := s.raft.CurrentTerm()
	if s.raft.Barrier(wait).Error() != nil {
		return
	}
	if future := s.raft.Snapshot(); future.Error() == nil && s.raft.CurrentTerm() == term {
		meta, content, err := future.Open()
		check(err)
		defer content.Close()
		_ = s.raft.Restore(meta, content, wait)
	}
}

// State reports facts for the checkers. The commit index begins at 0 after a restart, also with a snapshot.
func (s *server) State() string {
	role := [...]string{"follower", "candidate", "leader", "follower"}[s.raft.State()]
	return s.state.report(role, s.raft.CurrentTerm(), max(s.raft.CommitIndex(), s.state.Index))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
