package main

import (
	"encoding/json"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A scenario returns what a client sees at its end: sound with no bug on, and
// harmed with its bug on.
type scenario struct {
	sound, harmed string
	run           func(c *cluster) string
}

func TestBugs(t *testing.T) {
	var listed []struct{ Name Bug }
	data, err := os.ReadFile("bugs.json")
	if err != nil || json.Unmarshal(data, &listed) != nil || len(listed) != len(allBugs) {
		t.Fatal("bugs.json is unreadable or differs from allBugs", err)
	}
	for _, bug := range listed {
		s := scenarios[bug.Name]
		expect := func(bug Bug, want string) func(*testing.T) {
			return func(t *testing.T) {
				withCluster(t, bug, func(c *cluster) {
					if got := s.run(c); got != want {
						c.t.Errorf("the client saw %q, want %q", got, want)
					}
				})
			}
		}
		t.Run(string(bug.Name), func(t *testing.T) {
			t.Run("off", expect("", s.sound))
			t.Run("on", expect(bug.Name, s.harmed))
		})
	}
}

// leaveBehind isolates node 3 and compacts cmd out of the leader's log, so
// that node 3 will need a snapshot.
func (c *cluster) leaveBehind(cmd Command) {
	c.set(faults{drop: isolate(3)})
	c.must(1, cmd)
	c.must(1, takeSnapshot)
	settle()
}

var scenarios = map[Bug]scenario{
	bugLeaderLocalRead: {codeUnknown, "old", func(c *cluster) string {
		c.must(1, write("old"))
		c.elect(2, faults{drop: isolate(1), frozen: 1})
		c.must(2, write("new"))
		return c.read(1)
	}},

	bugFollowerLocalRead: {"new", "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: isolate(3)})
		c.must(1, write("new"))
		time.AfterFunc(100*time.Millisecond, func() { c.set(faults{}) })
		return c.read(3)
	}},

	bugDeferredFsync: {"new", codeNotFound, func(c *cluster) string {
		c.must(1, write("new"))
		c.cutPower(1, 2, 3)
		c.start(1, 2, 3)
		return c.read(1)
	}},

	// Node 2 dies in a slow write, while it alone completes the leader's quorum.
	bugAckBeforePersist: {"unknown, then old", "ok, then old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: isolate(3), write: func(id uint64, _ string) error {
			if id != 2 {
				return nil
			}
			time.Sleep(200 * time.Millisecond)
			return errors.New("killed")
		}})
		answer := c.do(1, write("new"))
		settle()
		c.kill(1, 2)
		c.set(faults{})
		c.start(2)
		return answer.Code + ", then " + c.read(2)
	}},

	// Node 3 votes for node 2, restarts, and votes for node 1 in the same term.
	bugVoteNotPersisted: {"one one", "one two", func(c *cluster) string {
		c.kill(1)
		c.elect(2, faults{drop: func(m *pb.Message) bool {
			return m.GetType() == pb.MsgApp || m.GetType() == pb.MsgHeartbeat
		}})
		cut := faults{drop: isolate(2), frozen: 2}
		c.set(cut)
		second := c.begin(2, write("two"))
		c.kill(3)
		c.start(1, 3)
		c.elect(1, cut)
		c.must(1, write("one"))
		c.set(faults{})
		<-second
		return c.read(1) + " " + c.read(2)
	}},

	bugTornTailKept: {"new", "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.kill(1, 2, 3)
		record := appendRecord(nil, kindEntry, &pb.Entry{Data: []byte("unfinished")})
		for id := uint64(1); id <= 3; id++ {
			data, _ := os.ReadFile(c.wal(id))
			os.WriteFile(c.wal(id), append(data, record[:12]...), 0o644)
		}
		c.start(1, 2, 3)
		c.elect(1, faults{})
		c.must(1, write("new"))
		c.kill(1, 2, 3)
		c.start(1, 2, 3)
		return c.read(1)
	}},

	bugTruncationNotDurable: {"old old", "old overwritten", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: isolate(1)})
		c.begin(1, write("overwritten"))
		c.elect(2, faults{drop: isolate(1)})
		c.must(2, Command{Op: "write", Key: "other"})
		c.set(faults{})
		settle()
		c.kill(1)
		c.start(1)
		return c.read(2) + " " + c.read(1)
	}},

	bugSnapshotMerged: {codeNotFound, "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.leaveBehind(Command{Op: "delete", Key: "k"})
		c.set(faults{})
		return c.read(3)
	}},

	// A second client reads "first" and replaces it before the answer is lost.
	bugForwardReplayed: {"first second", "first first", func(c *cluster) (seen string) {
		c.set(faults{forwarded: func() error {
			c.set(faults{})
			seen = c.read(1)
			c.must(1, write("second"))
			return errors.New("connection reset")
		}})
		c.do(2, write("first"))
		return seen + " " + c.read(1)
	}},

	// The cas is committed by node 2 and reaches node 1 inside a snapshot.
	bugDisplacedWriteRejected: {"unknown, then new", "mismatch, then new", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: func(m *pb.Message) bool { return m.GetTo() == 1 }})
		cas := c.begin(1, Command{Op: "cas", Key: "k", Expect: "old", Value: "new"})
		c.elect(2, faults{drop: isolate(1)})
		c.must(2, Command{Op: "write", Key: "other"})
		c.must(2, takeSnapshot)
		c.set(faults{})
		return (<-cas).Code + ", then " + c.read(2)
	}},

	bugSnapshotFailureUnreported: {"new", codeUnknown, func(c *cluster) string {
		c.leaveBehind(write("new"))
		var failed atomic.Bool
		c.set(faults{refuse: func(m *pb.Message) bool { return m.GetType() == pb.MsgSnap && !failed.Swap(true) }})
		time.Sleep(30 * time.Second)
		return c.read(3)
	}},

	bugTransferFlagStuck: {codeOK, codeRejected, func(c *cluster) string {
		c.set(faults{drop: isolate(3)})
		c.must(1, write("old"))
		c.must(1, Command{Op: "transfer", Node: 3})
		c.elect(2, faults{drop: isolate(1), frozen: 1})
		c.set(faults{})
		settle()
		c.must(2, Command{Op: "transfer", Node: 1})
		c.elect(1, faults{})
		c.set(faults{})
		time.Sleep(30 * time.Second)
		return c.do(1, write("new")).Code
	}},

	bugBlockingSend: {"prompt", "stalled", func(c *cluster) string {
		c.set(faults{silent: 3, drop: isolate(3)})
		for range 5 {
			time.Sleep(time.Second)
			began := time.Now()
			if c.do(1, write("new")).Code == codeOK && time.Since(began) < 500*time.Millisecond {
				return "prompt"
			}
		}
		return "stalled"
	}},

	bugCommitBeforeSnapshot: {"new", "down", func(c *cluster) string {
		c.leaveBehind(write("new"))
		c.set(faults{write: func(id uint64, name string) error {
			if id == 3 && name == "snapshot.tmp" {
				return errors.New("killed")
			}
			return nil
		}})
		time.Sleep(2 * time.Second)
		c.kill(3)
		c.set(faults{})
		c.start(3)
		return c.read(3)
	}},

	bugSnapshotPredatesMember: {"new", codeUnknown, func(c *cluster) string {
		c.must(1, write("new"))
		c.must(1, takeSnapshot)
		c.start(4)
		c.must(1, Command{Op: "add", Node: 4, Addr: addr(4)})
		time.Sleep(5 * time.Second)
		return c.read(4)
	}},

	bugSecond1: {"unknown, then old", "ok, then old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: isolate(1)})
		answer := c.begin(1, write("new"))
		c.elect(2, faults{drop: isolate(1)})
		c.set(faults{})
		return (<-answer).Code + ", then " + c.read(2)
	}},

	// The answer to the first read's request is slow, and holds up the entries behind it.
	bugSecond2: {"new", "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.set(faults{drop: func(m *pb.Message) bool {
			if m.GetType() == pb.MsgReadIndexResp {
				time.Sleep(140 * time.Millisecond)
			}
			return false
		}})
		c.begin(3, Command{Op: "read", Key: "k"})
		c.must(1, write("new"))
		return c.read(3)
	}},

	// Node 3 misses that node 4 replaced node 2, and later forms a majority with node 2.
	bugSecond3: {codeUnknown, "old", func(c *cluster) string {
		c.set(faults{drop: isolate(3)})
		c.start(4)
		c.must(1, Command{Op: "add", Node: 4, Addr: addr(4)})
		settle()
		c.leaveBehind(Command{Op: "remove", Node: 2})
		c.set(faults{})
		settle()
		c.must(1, write("old"))
		settle()
		c.must(3, takeSnapshot)
		c.kill(3)
		cutOff := func(id uint64) bool { return id == 2 || id == 3 }
		c.set(faults{drop: func(m *pb.Message) bool { return cutOff(m.GetFrom()) != cutOff(m.GetTo()) }})
		c.start(3)
		c.must(1, write("new"))
		return c.read(3)
	}},

	bugSecond4: {"old", "down", func(c *cluster) string {
		c.must(1, write("old"))
		c.must(1, Command{Op: "transfer", Node: 2})
		settle()
		c.must(2, Command{Op: "transfer", Node: 1})
		settle()
		return c.read(1)
	}},

	bugSecond5: {codeOK, codeRejected, func(c *cluster) string {
		c.set(faults{drop: isolate(1)})
		for range proposalQuota {
			go c.do(1, write("overwritten"))
		}
		c.elect(2, faults{drop: isolate(1)})
		c.set(faults{})
		settle()
		c.must(2, Command{Op: "transfer", Node: 1})
		time.Sleep(30 * time.Second)
		return c.do(2, write("new")).Code
	}},

	// Node 2 completes the quorum for a write, and takes a snapshot before it learns of the commit.
	bugThird1: {"new", "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		commit := c.status(1).Commit
		c.set(faults{drop: func(m *pb.Message) bool { return isolate(3)(m) || m.GetCommit() > commit }})
		c.must(1, write("new"))
		c.must(2, takeSnapshot)
		c.kill(1, 2)
		c.set(faults{})
		c.start(2)
		return c.read(2)
	}},

	bugThird2: {"new", "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.kill(1)
		c.start(1)
		c.elect(1, faults{})
		settle()
		c.must(1, write("new"))
		return c.read(2)
	}},

	// Node 3 misses two terms, and returns when the leader is gone.
	bugThird3: {"new", codeUnknown, func(c *cluster) string {
		c.set(faults{drop: isolate(3)})
		c.must(1, Command{Op: "transfer", Node: 2})
		settle()
		c.must(2, Command{Op: "transfer", Node: 1})
		settle()
		c.must(1, write("new"))
		c.kill(1)
		settle()
		c.set(faults{})
		time.Sleep(30 * time.Second)
		return c.read(2)
	}},

	// Node 1 does not hear that its handover succeeded.
	bugThird4: {codeUnknown, "old", func(c *cluster) string {
		c.must(1, write("old"))
		settle()
		c.read(1)
		deaf := faults{drop: func(m *pb.Message) bool { return m.GetTo() == 1 }}
		c.set(deaf)
		c.must(1, Command{Op: "transfer", Node: 2})
		c.elect(2, deaf)
		c.must(2, write("new"))
		return c.read(1)
	}},

	// A client repeats a change of members while the first attempt is not yet committed.
	bugThird5: {codeOK, codeRejected, func(c *cluster) string {
		c.start(4)
		c.set(faults{drop: func(m *pb.Message) bool { return m.GetType() == pb.MsgAppResp }})
		for range 2 {
			c.begin(1, Command{Op: "add", Node: 4, Addr: addr(4)})
		}
		c.set(faults{})
		time.Sleep(30 * time.Second)
		return c.do(1, write("new")).Code
	}},
}

func TestSeveralBugsCanBeOn(t *testing.T) {
	var on BugSet
	err := on.Set(string(bugDeferredFsync + "," + bugBlockingSend))
	if err != nil || len(on) != 2 || !on.has(bugDeferredFsync) || !on.has(bugBlockingSend) {
		t.Errorf("two names gave %v, %v", on, err)
	}
	if err := on.Set("none"); err != nil || len(on) != 0 {
		t.Errorf("none gave %v, %v", on, err)
	}
	if on.Set(string(bugDeferredFsync+",unknown")) == nil {
		t.Error("an unknown name was accepted")
	}
}
