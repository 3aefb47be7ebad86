package main

// bug names a planted defect. bugs.json describes each one.
type bug string

const (
	bugNone               bug = "none"
	bugRestoreMerges      bug = "restore-merges"
	bugLateSnapshot       bug = "late-snapshot"
	bugEarlyExpect        bug = "early-expect"
	bugReplayPurgesAll    bug = "replay-purges-all"
	bugFalseRefusal       bug = "false-refusal"
	bugLocalDedup         bug = "local-dedup"
	bugStaleCache         bug = "stale-cache"
	bugCrossedReplies     bug = "crossed-replies"
	bugFollowerSkipsCheck bug = "follower-skips-check"
	bugUnreadyRead        bug = "unready-read"
)

var allBugs = []bug{
	bugRestoreMerges,
	bugLateSnapshot,
	bugEarlyExpect,
	bugReplayPurgesAll,
	bugFalseRefusal,
	bugLocalDedup,
	bugStaleCache,
	bugCrossedReplies,
	bugFollowerSkipsCheck,
	bugUnreadyRead,
}
