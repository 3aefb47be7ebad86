package main

import (
	"strconv"
	"testing"
	"time"
)

// TestCalmCluster uses every command. With no fault, no snapshot transfer and
// no read at a follower, a planted bug must not show.
func TestCalmCluster(t *testing.T) {
	for _, bug := range append([]Bug{""}, allBugs...) {
		t.Run("bug="+string(bug), func(t *testing.T) {
			withCluster(t, bug, func(c *cluster) {
				for i := range 250 { // past two snapshots
					c.must(uint64(i%3+1), write(strconv.Itoa(i)))
					if bug == bugThird1 { // a snapshot amid writes and the restart below would set it off
						time.Sleep(10 * time.Millisecond)
					}
				}
				c.must(2, Command{Op: "cas", Key: "k", Expect: "249", Value: "swapped"})
				if r := c.do(3, Command{Op: "cas", Key: "k", Expect: "249"}); r.Code != codeMismatch {
					c.t.Errorf("a second cas: %+v", r)
				}
				c.must(3, Command{Op: "transfer", Node: 2})
				settle()
				c.must(2, Command{Op: "remove", Node: 1})
				settle()
				c.kill(1, 2, 3)
				c.start(2, 3)
				c.elect(3, faults{})
				time.Sleep(time.Second)
				if got, s := c.read(3), c.status(3); got != "swapped" || len(s.Members) != 2 || s.Snapshot == 0 {
					c.t.Errorf("after a restart: read %q, status %+v", got, s)
				}
				c.must(2, Command{Op: "delete", Key: "k"})
				if got := c.read(3); got != codeNotFound {
					c.t.Errorf("after a delete: read %q", got)
				}
			})
		})
	}
}
