package main

import (
	"sync"
	"sync/atomic"
	"testing"
)

var (
	appendA = request{Op: opAppend, Subject: "a", Data: "x"}
	appendB = request{Op: opAppend, Subject: "b", Data: "y"}
	readAll = request{Op: opRead}
)

// Each scenario reports whether a client of the HTTP API saw a wrong answer.
var scenarios = map[bug]struct {
	nodes int
	shows func(*cluster) bool
}{
	bugRestoreMerges:      {3, deletedStreamReturns},
	bugLateSnapshot:       {1, restartRepeatsAppends},
	bugEarlyExpect:        {3, racingAppendsBothWin},
	bugReplayPurgesAll:    {1, restartWidensPurge},
	bugFalseRefusal:       {3, refusedAppendIsStored},
	bugLocalDedup:         {3, retryIsStoredTwice},
	bugStaleCache:         {3, returningLeaderIsStale},
	bugCrossedReplies:     {3, readGetsEarlierAnswer},
	bugFollowerSkipsCheck: {3, refusedCursorIsStored},
	bugUnreadyRead:        {1, firstReadIsStale},
}

func TestBugs(t *testing.T) {
	for _, b := range allBugs {
		for _, mode := range []bug{b, bugNone} {
			t.Run(string(b)+"/"+string(mode), func(t *testing.T) {
				s := scenarios[b]
				if got, want := s.shows(newCluster(t, s.nodes, mode)), mode == b; got != want {
					t.Errorf("wrong answer seen: %v, want %v", got, want)
				}
			})
		}
	}
}

// burst has eight clients each send r some times, and counts the successes.
func burst(c *cluster, r request, times int) uint64 {
	var clients sync.WaitGroup
	var stored atomic.Uint64
	for range 8 {
		clients.Go(func() {
			for range times {
				if c.try(0, r).Status == statusOK {
					stored.Add(1)
				}
			}
		})
	}
	clients.Wait()
	return stored.Load()
}

func deletedStreamReturns(c *cluster) bool {
	c.do(0, appendA)
	c.await("replication", func() bool { return c.nodes[1].raft.AppliedIndex() >= c.nodes[0].raft.LastIndex() })
	c.faults[1].cut.Store(true)
	c.do(0, request{Op: opDelete})
	burst(c, readAll, 1)
	c.snapshot(0)
	c.faults[1].cut.Store(false)
	c.lead(1)
	return c.do(1, readAll).Seq != 0
}

func restartRepeatsAppends(c *cluster) bool {
	for range 8 {
		var load sync.WaitGroup
		load.Go(func() { burst(c, appendA, 40) })
		c.do(0, appendA)
		c.snapshot(0)
		load.Wait()
		before := c.do(0, readAll).Seq
		c.restart(0)
		if c.do(0, readAll).Seq != before {
			return true
		}
	}
	return false
}

func racingAppendsBothWin(c *cluster) bool {
	for range 10 {
		last := c.do(0, readAll).Seq
		if burst(c, request{Op: opAppend, Subject: "a", Expect: &last}, 1) > 1 {
			return true
		}
	}
	return false
}

func restartWidensPurge(c *cluster) bool {
	c.do(0, appendA)
	c.do(0, appendB)
	c.do(0, request{Op: opPurge, Subject: "a"})
	c.restart(0)
	return len(c.do(0, readAll).Messages) != 1
}

func refusedAppendIsStored(c *cluster) bool {
	c.faults[0].deaf.Store(true)
	answer := c.try(0, appendA)
	c.faults[0].deaf.Store(false)
	return c.do(1, readAll).Seq == 1 && answer.Status == statusUnavailable
}

func retryIsStoredTwice(c *cluster) bool {
	r := request{Op: opAppend, Subject: "a", ID: "once"}
	c.do(0, r)
	if c.do(0, r).Status != statusDuplicate {
		c.Fatal("the first leader missed the duplicate")
	}
	c.lead(1)
	return c.do(1, r).Status != statusDuplicate
}

func returningLeaderIsStale(c *cluster) bool {
	latest := request{Op: opLatest, Subject: "a"}
	c.do(0, appendA)
	c.do(0, latest)
	c.lead(1)
	c.do(1, appendA)
	c.lead(0)
	return c.do(0, latest).Seq != 2
}

func readGetsEarlierAnswer(c *cluster) bool {
	c.do(1, appendA)
	c.faults[1].slow.Store(true)
	c.try(1, readAll)
	c.faults[1].slow.Store(false)
	c.do(0, appendB)
	return c.do(1, readAll).Seq != 2
}

func refusedCursorIsStored(c *cluster) bool {
	c.do(0, appendA)
	if c.do(0, request{Op: opCommit, Group: "g", Seq: 5}).Status != statusOutOfRange {
		c.Fatal("a cursor past the end was accepted")
	}
	c.lead(1)
	return c.do(1, request{Op: opCursor, Group: "g"}).Seq != 0
}

func firstReadIsStale(c *cluster) bool {
	stored := burst(c, appendA, 150)
	for range 5 {
		c.restart(0)
		if c.do(0, readAll).Seq < stored {
			return true
		}
	}
	return false
}

func TestSeveralBugsCanBeOn(t *testing.T) {
	var on bugSet
	err := on.Set(string(bugStaleCache + "," + bugLocalDedup))
	if err != nil || len(on) != 2 || !on.has(bugStaleCache) || !on.has(bugLocalDedup) {
		t.Errorf("two names gave %v, %v", on, err)
	}
	if err := on.Set("none"); err != nil || len(on) != 0 {
		t.Errorf("none gave %v, %v", on, err)
	}
	if on.Set(string(bugStaleCache+",unknown")) == nil {
		t.Error("an unknown name was accepted")
	}
}
