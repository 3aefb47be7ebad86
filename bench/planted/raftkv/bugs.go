package main

import (
	"fmt"
	"slices"
	"strings"
)

// Bug names a planted bug.
// bugs.json describes each and gives the report that it is modelled on.
type Bug string

const (
	bugLeaderLocalRead           Bug = "leader-local-read"
	bugFollowerLocalRead         Bug = "follower-local-read"
	bugDeferredFsync             Bug = "deferred-fsync"
	bugAckBeforePersist          Bug = "ack-before-persist"
	bugVoteNotPersisted          Bug = "vote-not-persisted"
	bugTornTailKept              Bug = "torn-tail-kept"
	bugTruncationNotDurable      Bug = "truncation-not-durable"
	bugSnapshotMerged            Bug = "snapshot-merged"
	bugForwardReplayed           Bug = "forward-replayed"
	bugDisplacedWriteRejected    Bug = "displaced-write-rejected"
	bugSnapshotFailureUnreported Bug = "snapshot-failure-unreported"
	bugTransferFlagStuck         Bug = "transfer-flag-stuck"
	bugBlockingSend              Bug = "blocking-send"
	bugCommitBeforeSnapshot      Bug = "commit-before-snapshot"
	bugSnapshotPredatesMember    Bug = "snapshot-predates-member"

	// The later sets have neutral names, so that a name tells nothing about its bug.
	bugSecond1 Bug = "second-1"
	bugSecond2 Bug = "second-2"
	bugSecond3 Bug = "second-3"
	bugSecond4 Bug = "second-4"
	bugSecond5 Bug = "second-5"

	bugThird1 Bug = "third-1"
	bugThird2 Bug = "third-2"
	bugThird3 Bug = "third-3"
	bugThird4 Bug = "third-4"
	bugThird5 Bug = "third-5"
)

var allBugs = []Bug{
	bugLeaderLocalRead, bugFollowerLocalRead, bugDeferredFsync,
	bugAckBeforePersist, bugVoteNotPersisted, bugTornTailKept,
	bugTruncationNotDurable, bugSnapshotMerged, bugForwardReplayed,
	bugDisplacedWriteRejected, bugSnapshotFailureUnreported, bugTransferFlagStuck,
	bugBlockingSend, bugCommitBeforeSnapshot, bugSnapshotPredatesMember,
	bugSecond1, bugSecond2, bugSecond3, bugSecond4, bugSecond5,
	bugThird1, bugThird2, bugThird3, bugThird4, bugThird5,
}

// A BugSet holds the bugs that are switched on. It implements flag.Value.
type BugSet []Bug

func (s BugSet) has(b Bug) bool { return slices.Contains(s, b) }

func (s *BugSet) String() string { return fmt.Sprint(*s) }

// Set reads names that are separated by commas. Both "" and "none" stand for no bug.
func (s *BugSet) Set(names string) error {
	*s = nil
	for name := range strings.SplitSeq(names, ",") {
		if b := Bug(name); slices.Contains(allBugs, b) {
			*s = append(*s, b)
		} else if name != "" && name != "none" {
			return fmt.Errorf("unknown bug %q: see bugs.json", name)
		}
	}
	return nil
}
