package main

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// Each scenario gets a settled cluster with leader a and followers b and d, in
// which k is "old". It reports whether a client was harmed.
var scenarios = map[bug]func(c *cluster, a, b, d string) bool{
	bugUnconfirmedRead: func(c *cluster, a, b, d string) bool {
		c.hang(a)
		c.write(c.leader(b, d), "k", "new")
		return c.readsOtherThan(a, "k", "new")
	},

	bugReadBeforeCatchUp: func(c *cluster, a, b, d string) bool {
		c.isolate(d)
		c.write(a, "k", "new")
		// b has the entry, but does not learn that it is committed.
		c.setRule(func(m message) fate { return lostIf(m.kind == "append") })
		c.crash(a, processKill)
		return c.readsOtherThan(c.leader(b, d), "k", "new")
	},

	bugUnknownAsFailed: func(c *cluster, a, b, d string) bool {
		c.setRule(func(m message) fate {
			if m.from == a {
				return replyLost
			}
			return delivered
		})
		r := c.call(a, "write", request{Key: "k", Value: "new"})
		c.isolate(a)
		return c.read(c.leader(b, d), "k") == "new" && r.Status == statusNotApplied
	},

	bugForwardReplay: func(c *cluster, a, b, d string) bool {
		first := true
		c.setRule(func(m message) fate {
			if m.kind == "http" && first {
				first = false
				return replyLost
			}
			return delivered
		})
		r := c.call(b, "cas", request{Key: "k", Expect: new("old"), Value: "new"})
		return c.read(a, "k") == "new" && r.Status == http.StatusConflict
	},

	bugLazyFsync: func(c *cluster, a, b, d string) bool {
		c.write(a, "k", "new")
		for _, id := range founders {
			c.crash(id, powerLoss)
		}
		c.start(founders...)
		return c.read(a, "k") != "new"
	},

	bugRestoreMerges: func(c *cluster, a, b, d string) bool {
		c.isolate(b)
		c.must(a, "delete", request{Key: "k"})
		c.fill(a)
		c.must(a, "snapshot", request{})
		c.heal()
		c.makeLeader(b)
		return c.read(b, "k") != ""
	},

	bugLiveSnapshot: func(c *cluster, a, b, d string) bool {
		c.disks[b].stall(snapshotFile)
		go c.call(b, "snapshot", request{})
		time.Sleep(100 * time.Millisecond)
		// The first cas fails now, but succeeds when replayed on the later data.
		c.call(a, "cas", request{Key: "k", Expect: new("new"), Value: "refused"})
		c.must(a, "cas", request{Key: "k", Expect: new("old"), Value: "new"})
		time.Sleep(200 * time.Millisecond)
		c.disks[b].resume()
		time.Sleep(100 * time.Millisecond)
		c.crash(b, processKill)
		c.start(b)
		c.makeLeader(b)
		return c.read(b, "k") != "new"
	},

	bugStaleEntryCache: func(c *cluster, a, b, d string) bool {
		c.isolate(a)
		c.call(a, "write", request{Key: "k", Value: "uncommitted"})
		next := c.leader(b, d)
		c.fill(next)
		c.heal()
		c.makeLeader(a)
		first := c.read(a, "k")
		c.makeLeader(next)
		return c.read(next, "k") != first // although nobody wrote in between
	},

	bugJoinerBootstraps: func(c *cluster, a, b, d string) bool {
		c.isolate("n4")
		c.start("n4")
		time.Sleep(3 * time.Second)
		if c.readsOtherThan("n4", "k", "old") {
			return true
		}
		c.heal()
		c.must(a, "add-member", request{ID: "n4", Address: "n4"})
		return c.read("n4", "k") != "old"
	},

	bugForgottenTerm: func(c *cluster, a, b, d string) bool {
		c.hang(a)
		next, voter := c.leader(b, d), b
		if next == b {
			voter = d
		}
		c.write(next, "k", "new")
		c.crash(voter, processKill)
		c.isolate(next)
		c.start(voter)
		time.Sleep(5 * time.Second) // for the old leader's heartbeats to reach the voter
		c.disks[a].resume()
		return c.read(a, "k") != "new"
	},

	bugLeaderLoopExits: func(c *cluster, a, b, d string) bool {
		c.disks[a].stall(logFile)
		c.call(a, "write", request{Key: "k", Value: "new"})
		time.Sleep(housekeepingEvery)
		c.disks[a].resume()
		return c.unavailable(b)
	},

	bugNotifyDeadlock: func(c *cluster, a, b, d string) bool {
		// b wins an election, and loses its followers before it commits anything.
		c.setRule(func(m message) fate { return lostIf(m.from == b && m.kind != "vote") })
		c.call(a, "transfer", request{ID: b})
		c.leader(b)
		c.isolate(b)
		c.write(c.leader(a, d), "k", "new")
		c.heal()
		c.crash(d, processKill)
		return c.unavailable(a)
	},

	bugTornTailFatal: func(c *cluster, a, b, d string) bool {
		c.disks[b].stall(logFile)
		c.disks[d].stall(logFile)
		go c.call(a, "write", request{Key: "k", Value: "new"})
		time.Sleep(10 * time.Millisecond)
		c.crash(b, tornWrite)
		c.crash(d, tornWrite)
		c.start(b, d)
		return c.unavailable(a)
	},

	bugSnapshotInPlace: func(c *cluster, a, b, d string) bool {
		for _, id := range []string{b, d} {
			c.disks[id].stall(snapshotFile)
			go c.call(id, "snapshot", request{})
			time.Sleep(10 * time.Millisecond)
			c.crash(id, processKill)
			c.start(id)
		}
		return c.unavailable(a)
	},

	bugStickyLeaderAddress: func(c *cluster, a, b, d string) bool {
		c.read(b, "k")
		c.read(d, "k")
		c.crash(a, processKill)
		c.leader(b, d)
		return c.unavailable(b) || c.unavailable(d)
	},

	bugSecond1: func(c *cluster, a, b, d string) bool {
		c.setRule(func(m message) fate {
			if m.from == a {
				return replyLost
			}
			return delivered
		})
		c.call(a, "write", request{Key: "k", Value: "new"})
		c.isolate(a)
		first := c.read(c.leader(b, d), "k")
		c.heal()
		c.makeLeader(a)
		return c.read(a, "k") != first // although nobody wrote in between
	},

	bugSecond2: func(c *cluster, a, b, d string) bool {
		c.must(b, "snapshot", request{})
		c.isolate(b)
		c.write(a, "k", "new")
		c.fill(a)
		c.must(a, "snapshot", request{})
		c.disks[b].stall(checkpointFile)
		c.heal()
		time.Sleep(5 * time.Second)
		c.crash(b, processKill)
		c.start(b)
		c.makeLeader(b)
		return c.read(b, "k") != "new"
	},

	bugSecond3: func(c *cluster, a, b, d string) bool {
		armed.Store("before_append", "error")
		c.call(a, "write", request{Key: "k", Value: "new"})
		c.write(b, "k", "newer")
		c.crash(d, processKill)
		return c.unavailable(b)
	},

	bugSecond4: func(c *cluster, a, b, d string) bool {
		for _, id := range []string{b, d} {
			c.must(id, "snapshot", request{})
			c.crash(id, powerLoss)
			c.start(id)
		}
		return c.unavailable(a)
	},

	bugSecond5: func(c *cluster, a, b, d string) bool {
		c.must(a, "remove-member", request{ID: b})
		c.crash(b, processKill)
		c.start(b)
		c.must(a, "add-member", request{ID: b, Address: b})
		time.Sleep(time.Second)
		c.crash(d, processKill)
		return c.unavailable(a)
	},

	bugThird1: func(c *cluster, a, b, d string) bool {
		c.disks[a].stall(logFile)
		c.call(b, "write", request{Key: "other", Value: "slow"})
		c.disks[a].resume()
		time.Sleep(time.Second)
		return c.read(b, "k") != "old"
	},

	bugThird2: func(c *cluster, a, b, d string) bool {
		for _, id := range []string{b, d} {
			c.disks[id].failNextWrite()
		}
		c.fill(a)
		time.Sleep(time.Second)
		for _, id := range []string{b, d} {
			c.crash(id, processKill)
			c.start(id)
		}
		return c.unavailable(a)
	},

	bugThird3: func(c *cluster, a, b, d string) bool {
		c.disks[b].stall(snapshotFile)
		go c.call(b, "snapshot", request{})
		time.Sleep(10 * time.Millisecond)
		c.crash(b, processKill)
		c.fill(a)
		c.must(a, "snapshot", request{})
		c.start(b)
		time.Sleep(15 * time.Second)
		c.crash(d, processKill)
		return c.unavailable(a)
	},

	bugThird4: func(c *cluster, a, b, d string) bool {
		c.write(a, "k", "new")
		c.must(a, "snapshot", request{})
		c.crash(a, processKill)
		c.start(a)
		c.makeLeader(a)
		return c.read(a, "k") != "new"
	},

	bugThird5: func(c *cluster, a, b, d string) bool {
		for _, id := range founders {
			c.must(id, "snapshot", request{})
		}
		for _, id := range founders {
			c.crash(id, processKill)
		}
		c.start(founders...)
		return c.unavailable(a)
	},
}

func harms(t *testing.T, scenario, switchedOn bug) (harmed bool) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, switchedOn)
		a, b, d := c.settle()
		c.write(a, "k", "old")
		time.Sleep(200 * time.Millisecond)
		harmed = scenarios[scenario](c, a, b, d)
	})
	return harmed
}

func TestBugs(t *testing.T) {
	for _, b := range allBugs {
		t.Run(string(b), func(t *testing.T) {
			if harms(t, b, bugNone) {
				t.Error("a client was harmed with the bug off")
			}
			if !harms(t, b, b) {
				t.Error("no client was harmed with the bug on")
			}
		})
	}
}

func TestCatalogue(t *testing.T) {
	data, err := os.ReadFile("bugs.json")
	if err != nil {
		t.Fatal(err)
	}
	var listed []struct{ Name, Test string }
	if err := json.Unmarshal(data, &listed); err != nil {
		t.Fatal(err)
	}
	if len(listed) != len(allBugs) {
		t.Fatalf("bugs.json lists %d bugs, the server has %d", len(listed), len(allBugs))
	}
	for i, b := range allBugs {
		if listed[i].Name != string(b) || listed[i].Test != "TestBugs/"+string(b) {
			t.Errorf("entry %d is %v, want %s", i, listed[i], b)
		}
	}
}

func TestSeveralBugsCanBeOn(t *testing.T) {
	var on bugSet
	err := on.Set(string(bugLazyFsync + "," + bugLiveSnapshot))
	if err != nil || len(on) != 2 || !on.has(bugLazyFsync) || !on.has(bugLiveSnapshot) {
		t.Errorf("two names gave %v, %v", on, err)
	}
	if err := on.Set("none"); err != nil || len(on) != 0 {
		t.Errorf("none gave %v, %v", on, err)
	}
	if on.Set(string(bugLazyFsync+",unknown")) == nil {
		t.Error("an unknown name was accepted")
	}
}
