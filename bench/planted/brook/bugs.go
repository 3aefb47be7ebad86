package main

import (
	"fmt"
	"slices"
	"strings"
)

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
