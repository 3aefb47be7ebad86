package main

import (
	"fmt"
	"slices"
)

// Bug names the planted bug that is switched on; the zero value is none.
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
)

var allBugs = []Bug{
	bugLeaderLocalRead, bugFollowerLocalRead, bugDeferredFsync,
	bugAckBeforePersist, bugVoteNotPersisted, bugTornTailKept,
	bugTruncationNotDurable, bugSnapshotMerged, bugForwardReplayed,
	bugDisplacedWriteRejected, bugSnapshotFailureUnreported, bugTransferFlagStuck,
	bugBlockingSend, bugCommitBeforeSnapshot, bugSnapshotPredatesMember,
}

func (b *Bug) String() string { return string(*b) }

// Set implements flag.Value. Both "" and "none" leave every bug off.
func (b *Bug) Set(name string) error {
	if name == "none" {
		name = ""
	}
	if name != "" && !slices.Contains(allBugs, Bug(name)) {
		return fmt.Errorf("no bug is named %q", name)
	}
	*b = Bug(name)
	return nil
}
