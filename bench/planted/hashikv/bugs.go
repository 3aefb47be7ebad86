package main

import (
	"fmt"
	"slices"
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
}

func parseBug(name string) (bug, error) {
	if b := bug(name); b == bugNone || slices.Contains(allBugs, b) {
		return b, nil
	}
	return "", fmt.Errorf("unknown bug %q: see bugs.json", name)
}
