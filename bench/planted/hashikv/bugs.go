package main

import (
	"fmt"
	"slices"
	"strings"
)

// A bug is a planted defect that can be switched on. bugs.json describes each.
type bug string

const (
	bugNone bug = "none"

	bugUnconfirmedRead     bug = "unconfirmed-read"
	bugReadBeforeCatchUp   bug = "read-before-catch-up"
	bugUnknownAsFailed     bug = "unknown-as-failed"
	bugForwardReplay       bug = "forward-replay"
	bugLazyFsync           bug = "lazy-fsync"
	bugRestoreMerges       bug = "restore-merges"
	bugLiveSnapshot        bug = "live-snapshot"
	bugStaleEntryCache     bug = "stale-entry-cache"
	bugJoinerBootstraps    bug = "joiner-bootstraps"
	bugForgottenTerm       bug = "forgotten-term"
	bugLeaderLoopExits     bug = "leader-loop-exits"
	bugNotifyDeadlock      bug = "notify-deadlock"
	bugTornTailFatal       bug = "torn-tail-fatal"
	bugSnapshotInPlace     bug = "snapshot-in-place"
	bugStickyLeaderAddress bug = "sticky-leader-address"

	// The later sets have neutral names, so that a name tells nothing about its bug.
	bugSecond1 bug = "second-1"
	bugSecond2 bug = "second-2"
	bugSecond3 bug = "second-3"
	bugSecond4 bug = "second-4"
	bugSecond5 bug = "second-5"

	bugThird1 bug = "third-1"
	bugThird2 bug = "third-2"
	bugThird3 bug = "third-3"
	bugThird4 bug = "third-4"
	bugThird5 bug = "third-5"
)

var allBugs = []bug{
	bugUnconfirmedRead,
	bugReadBeforeCatchUp,
	bugUnknownAsFailed,
	bugForwardReplay,
	bugLazyFsync,
	bugRestoreMerges,
	bugLiveSnapshot,
	bugStaleEntryCache,
	bugJoinerBootstraps,
	bugForgottenTerm,
	bugLeaderLoopExits,
	bugNotifyDeadlock,
	bugTornTailFatal,
	bugSnapshotInPlace,
	bugStickyLeaderAddress,
	bugSecond1,
	bugSecond2,
	bugSecond3,
	bugSecond4,
	bugSecond5,
	bugThird1,
	bugThird2,
	bugThird3,
	bugThird4,
	bugThird5,
}

// A bugSet holds the bugs that are switched on. It implements flag.Value.
type bugSet []bug

func (s bugSet) has(b bug) bool { return slices.Contains(s, b) }

func (s *bugSet) String() string { return fmt.Sprint(*s) }

// Set reads names that are separated by commas. The name "none" stands for no bug.
func (s *bugSet) Set(names string) error {
	*s = nil
	for name := range strings.SplitSeq(names, ",") {
		if b := bug(name); slices.Contains(allBugs, b) {
			*s = append(*s, b)
		} else if b != bugNone {
			return fmt.Errorf("unknown bug %q: see bugs.json", name)
		}
	}
	return nil
}
