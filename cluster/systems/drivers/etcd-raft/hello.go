package main

// What the driver declares to the simulator, and the library's Config for the settings of a run.

import (
	"io"
	"log"

	"go.etcd.io/raft/v3"
)

const (
	tickUs        = 25_000
	electionTicks = 10
	largeMessage  = 1 << 16 // bytes
	entryBytes    = 32      // of a usual command
	minWindow     = 4       // entries in flight; with fewer, a slow network cannot carry the load
)

var release = "3.7.0" // the linker may set it

type object = map[string]any

// Scripts use the first and the last value of a list, so a value that would spoil them stands in the middle.
var settings = object{
	"pre_vote":           atEachBoot(false, true),
	"check_quorum":       []any{false, true}, // not for each node: see README.md
	"async_writes":       atEachBoot(false, true),
	"single_entries":     atEachBoot(false, true),
	"forwarding":         atEachBoot(true, false, true),
	"step_down":          atEachBoot(true, false, true),
	"snapshot_every":     atEachBoot(0, 8, 20, 100),
	"keep_entries":       atEachBoot(0, 2, 10, 0),
	"heartbeat_ticks":    atEachBoot(2, 1, 3, 2),
	"max_message_bytes":  limit(largeMessage, 40, 1000),
	"max_apply_bytes":    limit(0, 1, 1000),
	"max_inflight":       limit(64, 1, 64),
	"max_inflight_bytes": limit(0, minWindow*entryBytes, 4000),
	"max_uncommitted":    []any{0, 1, 100, 0},
	"lease_reads":        []any{false, false, "confirmed", false},
	"retry_reads":        []any{false, true},
	"bootstrap":          []any{false, true, false},
	"learners":           []any{false, true},
	"changes":            []any{"auto", "single", "explicit", "implicit", "auto"},
	"own_validation":     []any{false, true, false},
	"leader_leaves":      []any{false, "if-majority-stays"},
}

var hello = object{
	"protocol":      1,
	"name":          "etcd-raft " + release,
	"requests":      []string{"read", "write", "cas", "incr", "members", "transfer", "snapshot"},
	"accepts":       []string{"values", "learners"},
	"fresh_numbers": true, // the library demands that an id is used only once
	"settings":      settings,
	"rare":          rareAnswers,
	"kinds": []string{
		"MsgApp", "MsgAppResp", "MsgHeartbeat", "MsgHeartbeatResp", "MsgPreVote", "MsgPreVoteResp", "MsgProp",
		"MsgReadIndex", "MsgReadIndexResp", "MsgSnap", "MsgTimeoutNow", "MsgVote", "MsgVoteResp",
	},
	"election_timeout_ms": 2 * electionTicks * tickUs / 1000,
	"drops":               drops(),
	"bounds":              object{"campaign": 2, "step-down": 2},
	"promises": object{
		"stable-leader":   object{"pre_vote": true, "check_quorum": true},
		"no-timers":       true,
		"voters-campaign": true,
		"durable-commits": true,
		"step-down":       object{"check_quorum": true},
		"transfer":        true,
		"idle-followers":  true,
	},
	"survives_partial_partitions": object{"pre_vote": true, "check_quorum": true},
}

func atEachBoot(values ...any) object { return object{"values": values, "varies": "boot"} }

func limit(usual, least, most int) object {
	return object{"default": usual, "min": least, "max": most, "varies": "boot"}
}

// drops lists where the library drops a request. README.md has the reasons.
func drops() []object {
	drop := func(requests []string, settings object, when ...string) object {
		return object{"requests": requests, "settings": settings, "when": when}
	}
	reads, writes := []string{"read"}, []string{"write", "cas", "incr"}
	return []object{
		drop(reads, object{}, "election", "one-voter"),
		drop(writes, object{}, "election", "transfer", "members"),
		drop(writes, object{"max_uncommitted": 1}, "follower"),
		drop(writes, object{"max_uncommitted": 100}, "follower"),
		drop([]string{"members"}, object{}, "election", "new-leader", "members"),
		drop([]string{"members"}, object{"changes": "explicit"}, "stopped-clocks"), // the driver's timer ends the change
		// The entry that confirms a lease is a proposal.
		drop(reads, object{"lease_reads": "confirmed"}, "transfer", "members"),
		drop(reads, object{"lease_reads": "confirmed", "max_uncommitted": 1}, "follower"),
		drop(reads, object{"lease_reads": "confirmed", "max_uncommitted": 100}, "follower"),
	}
}

// number returns a setting, or `usual` if a stored trial lacks it.
func (n *node) number(name string, usual uint64) uint64 {
	if value, ok := n.settings[name].(float64); ok {
		return uint64(value)
	}
	return usual
}

func (n *node) configure() raft.Config {
	config := raft.Config{
		ID:                          n.name,
		ElectionTick:                electionTicks,
		HeartbeatTick:               int(n.number("heartbeat_ticks", 2)),
		Storage:                     n,
		Applied:                     n.applied,
		Logger:                      &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		MaxSizePerMsg:               n.number("max_message_bytes", largeMessage),
		MaxCommittedSizePerReady:    n.number("max_apply_bytes", 0),
		MaxUncommittedEntriesSize:   n.number("max_uncommitted", 0),
		MaxInflightMsgs:             int(n.number("max_inflight", 64)),
		MaxInflightBytes:            n.number("max_inflight_bytes", 0),
		PreVote:                     n.settings["pre_vote"] == true,
		CheckQuorum:                 n.settings["check_quorum"] == true,
		AsyncStorageWrites:          n.settings["async_writes"] == true,
		DisableProposalForwarding:   n.settings["forwarding"] == false,
		DisableConfChangeValidation: n.settings["own_validation"] == true,
		StepDownOnRemoval:           n.settings["step_down"] != false,
	}
	if n.settings["single_entries"] == true { // as if they were large
		config.MaxSizePerMsg = 1
	}
	if config.MaxInflightBytes > 0 { // the library demands that one message fits
		config.MaxSizePerMsg = min(config.MaxSizePerMsg, config.MaxInflightBytes)
	}
	if config.MaxSizePerMsg < minWindow*entryBytes {
		config.MaxInflightMsgs = max(config.MaxInflightMsgs, minWindow)
	}
	if config.CheckQuorum && (n.settings["lease_reads"] == true || n.settings["lease_reads"] == "confirmed") {
		config.ReadOnlyOption = raft.ReadOnlyLeaseBased
	}
	return config
}
