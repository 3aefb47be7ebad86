// A map around hashicorp/raft, as a core for `capsize simulate`. The library runs as it is, with its own goroutines.
package main

import (
	"encoding/json"
	"errors"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"driver/live"

	"github.com/hashicorp/raft"
)

const wait = time.Second // until the log takes an entry; how long a commit takes is not bounded

func init() {
	live.Serve(map[string]any{
		"protocol": 1,
		"name":     "hashicorp/raft " + version(),
		"requests": []string{"read", "write", "cas", "incr", "members", "transfer", "snapshot"},
		"accepts":  []string{"reordered", "failed", "preempted", "values", "learners", "addresses"},
		"kinds": []string{
			"AppendEntries", "AppendEntriesResponse", "Heartbeat", "HeartbeatResponse", "RequestVote", "RequestVoteResponse",
			"RequestPreVote", "RequestPreVoteResponse", "InstallSnapshot", "InstallSnapshotResponse", "TimeoutNow",
		},
		"settings": declared,
		"rare":     rareAnswers,
		// Every call returns a future, which must end. The driver's own timers pace changes of members.
		"drops":               json.RawMessage(`[{"requests": ["members"], "when": ["stopped-clocks"], "settings": {"learners": true}}]`),
		"election_timeout_ms": json.RawMessage(`{"setting": "heartbeat_ms", "times": 2}`),
		// A leader waits up to 10.24 s before it sends entries to a follower again that did not answer.
		"bounds": json.RawMessage(`{"request": 30, "catch-up": 60, "members": 60}`),
		// A pipeline sends one batch of entries, and the rest after CommitTimeout.
		// Without fast heartbeats, a busy follower may answer too late for the leader's lease.
		"promises": json.RawMessage(`{
			"stable-leader": {"pre_vote": true, "fast_heartbeats": true},
			"step-down": true, "transfer": true, "answers-despite-faults": true,
			"idle-followers": true, "transfer-anywhere": true, "votes-for-voters": true, "durable-commits": true,
			"no-timers": {"pipeline": false}
		}`),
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
	settings  settings
	config    *raft.Config
	servers   []raft.Server // as last reported
	passed    uint64        // the last term in which a barrier was passed here
	led       uint64        // the last term in which it led
	changing  bool          // the members
	restoring bool
	stopping  bool
}

func boot(b live.Boot, out *live.Out) live.Node {
	config := settings(b.Settings).config(b.Name)
	s := &server{state: newMachine(out), settings: b.Settings, config: config}
	s.transport = newTransport(b, out, s.settings)
	disk := load(b.Disk, out)
	s.state.log = disk
	snapshots := openSnapshots(out, config.Logger, b.Settings["sync_folders"] != false)
	if len(b.Members) > 0 && len(b.Disk) == 0 {
		members := raft.Configuration{}
		for _, member := range b.Members {
			members.Servers = append(members.Servers, raft.Server{ID: id(member), Address: address(member, b.Addresses)})
		}
		disk.bootstrap(config, s.transport, members)
	}
	var fsm raft.FSM = s.state
	if b.Settings["batch_applies"] == true {
		fsm = batching{s.state}
	}
	s.raft = must(raft.NewRaft(config, fsm, disk.logStore(b.Settings["log_store"]), disk, snapshots, s.transport))
	snapshots.started = true
	disk.survives = b.Settings["disk_errors"] == "return"
	return s
}

// Request answers a client.
func (s *server) Request(f, key, value string) (outcome, result string) {
	s.operate()
	switch {
	case s.restoring:
		return "fail", "null"
	case f == "read":
		if s.upToDate() != nil {
			return "fail", "null"
		}
		return "ok", s.state.read(key)
	case f == "members":
		return s.changeMembers(parseMembers(value)), "null"
	case f == "transfer":
		return s.transfer(raft.ServerID(value))
	case f == "snapshot":
		if err := s.snapshot(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return "fail", reason(err)
		}
		return "ok", "null"
	}
	future := s.raft.Apply([]byte(f+"\n"+key+"\n"+value), wait)
	switch err := future.Error(); {
	case err == nil:
		return "ok", future.Response().(string)
	case errors.Is(err, raft.ErrNotLeader):
		return live.NotLeader, "null"
	case refused(err):
		return "fail", "null" // it never came into the log
	default:
		return "info", "null" // the next leader may have it
	}
}

func reason(err error) string { return strconv.Quote(err.Error()) }

// transfer hands the leadership over, to a server or with "null" to any, and waits for the outcome.
func (s *server) transfer(to raft.ServerID) (outcome, result string) {
	at := raft.ServerAddress(to)
	if server, found := find(s.servers, to); found {
		at = server.Address
	}
	var future raft.Future
	if to == "null" {
		future = s.raft.LeadershipTransfer()
	} else {
		future = s.raft.LeadershipTransferToServer(to, at)
	}
	switch err := future.Error(); {
	case err == nil:
		return "ok", "null"
	case to == s.config.LocalID, refused(err):
		return "fail", reason(err)
	default:
		return "info", "null"
	}
}

// refused returns whether the library gave this error before it acted on a request.
func refused(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, raft.ErrLeadershipTransferInProgress)
}

// upToDate returns once the map holds every write that was acknowledged before the call.
func (s *server) upToDate() error {
	if s.settings["reads"] == "both" {
		if err := s.raft.VerifyLeader().Error(); err != nil {
			return err
		}
	}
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
func (s *server) snapshot() error {
	if s.settings["restores"] != true || s.raft.State() != raft.Leader {
		return s.raft.Snapshot().Error()
	}
	s.restoring = true
	defer func() { s.restoring = false }()
	term := s.raft.CurrentTerm()
	if err := s.raft.Barrier(wait).Error(); err != nil {
		return err
	}
	future := s.raft.Snapshot()
	if err := future.Error(); err != nil || s.raft.CurrentTerm() != term {
		return err
	}
	if meta, content, err := future.Open(); err == nil {
		defer content.Close()
		_ = s.raft.Restore(meta, content, wait) // the snapshot was taken in any case
	}
	return nil
}

// State reports facts for the checkers. The commit index begins at 0 after a restart, also with a snapshot.
func (s *server) State() string {
	if s.raft.State() == raft.Shutdown && !s.stopping { // by ShutdownOnRemove
		s.stopping = true
		time.AfterFunc(time.Millisecond, s.stop) // later, as an exit drops the steps of its event
	}
	s.reportMembers()
	role := [...]string{"follower", "candidate", "leader", "follower"}[s.raft.State()]
	own, found := find(s.servers, s.config.LocalID)
	if found && own.Suffrage != raft.Voter && role == "follower" {
		role = "learner"
	}
	// A candidate asks the others before it stores its own vote. So that vote is certain only once it leads.
	if term := s.raft.CurrentTerm(); role == "leader" && term > s.led && found && own.Suffrage == raft.Voter {
		s.led = term
		s.out.Vote(term, s.node, s.node)
	}
	_, leader := s.raft.LeaderWithID()
	return s.state.report(role, s.raft.CurrentTerm(), max(s.raft.CommitIndex(), s.state.Index), nodeOf(leader))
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
