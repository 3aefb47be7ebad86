//! What the driver declares to the simulator, and the library's `Config` for the settings of a run.

use crate::rare;
use raft::{Config, NO_LIMIT, ReadOnlyOption};
use serde_json::{Value, json};

pub const TICK_US: u64 = 25_000;
pub const ELECTION_TICKS: u64 = 10;
const LARGE_MESSAGE: u64 = 1 << 16; // bytes
const ENTRY_BYTES: u64 = 64; // of a usual command
const MIN_WINDOW: u64 = 4; // entries in flight; with fewer, a slow network cannot carry the load

pub fn hello() -> Value {
    json!({
        "protocol": 1,
        "name": "raft-rs 0.7.0",
        "requests": ["read", "write", "cas", "incr", "members", "transfer", "snapshot"],
        "accepts": ["values", "learners"],
        "settings": settings(),
        "rare": rare::ANSWERS,
        "kinds": [
            "MsgAppend", "MsgAppendResponse", "MsgHeartbeat", "MsgHeartbeatResponse", "MsgPropose", "MsgReadIndex",
            "MsgReadIndexResp", "MsgRequestPreVote", "MsgRequestPreVoteResponse", "MsgRequestVote",
            "MsgRequestVoteResponse", "MsgSnapshot", "MsgTimeoutNow",
        ],
        "election_timeout_ms": 2 * ELECTION_TICKS * TICK_US / 1000,
        "drops": drops(),
        "bounds": {"campaign": 2, "step-down": 2},
        "promises": {
            "stable-leader": {"pre_vote": true, "check_quorum": true},
            "step-down": {"check_quorum": true},
            "transfer": true,
            "idle-followers": true,
            "no-timers": true,
            "voters-campaign": true,
            "durable-commits": true,
        },
        "survives_partial_partitions": {"pre_vote": true, "check_quorum": true},
    })
}

/// Scripts use the first and the last value of a list, so a value that would spoil them stands in the middle.
fn settings() -> Value {
    let at_each_boot = |values: Value| json!({"values": values, "varies": "boot"});
    let limit = |usual: u64, min: u64, max: u64| json!({"default": usual, "min": min, "max": max, "varies": "boot"});
    let switch = at_each_boot(json!([false, true]));
    json!({
        "pre_vote": switch,
        "check_quorum": [false, true],
        "async_writes": switch,
        "async_snapshots": switch,
        "skip_bcast_commit": switch,
        "step_down": at_each_boot(json!([true, "if-removed", true])),
        "snapshot_every": at_each_boot(json!([0, 8, 20, 100])),
        "keep_entries": at_each_boot(json!([0, 2, 10, 0])),
        "heartbeat_ticks": at_each_boot(json!([2, 1, 3, 2])),
        "min_election_ticks": at_each_boot(json!([0, 12, 0])),
        "priority": [0], // only the rare answer "retune" lets it differ: see README.md
        "max_message_bytes": limit(LARGE_MESSAGE, 0, 1000),
        "max_apply_bytes": limit(0, 1, 1000),
        "max_inflight": limit(64, 1, 64),
        "max_uncommitted": [0, 1, 200, 0],
        "lease_reads": [false, false, "confirmed", false],
        "retry_reads": ["never"],
        "learners": [false, true],
        "changes": ["auto", "single", "explicit", "implicit", "auto"],
        "leader_leaves": [false, "if-majority-stays"],
        "sync_new_term": [false, true],
        "batch_append": [false, "guarded", false],
    })
}

/// Lists where the library drops a request on purpose. README.md has the reasons.
fn drops() -> Value {
    let (reads, writes) = (["read"], ["write", "cas", "incr"]);
    json!([
        {"requests": reads, "when": ["election", "new-leader"]},
        {"requests": writes, "when": ["election", "transfer", "members"]},
        {"requests": writes, "when": ["follower"], "settings": {"max_uncommitted": 1}},
        {"requests": writes, "when": ["follower"], "settings": {"max_uncommitted": 200}},
        {"requests": ["members"], "when": ["election", "new-leader", "members"]},
        // A leader sends the entry that leaves a joint configuration only after a heartbeat.
        {"requests": ["members"], "when": ["stopped-clocks"], "settings": {"changes": "auto"}},
        {"requests": ["members"], "when": ["stopped-clocks"], "settings": {"changes": "implicit"}},
        {"requests": ["members"], "when": ["stopped-clocks"], "settings": {"changes": "explicit"}},
        {"requests": writes, "when": ["stopped-clocks"], "settings": {"skip_bcast_commit": true}},
        {"requests": reads, "when": ["stopped-clocks"], "settings": {"skip_bcast_commit": true}},
        // The entry that confirms a lease is a proposal.
        {"requests": reads, "when": ["transfer", "members"], "settings": {"lease_reads": "confirmed"}},
        {"requests": reads, "when": ["follower"], "settings": {"lease_reads": "confirmed", "max_uncommitted": 1}},
        {"requests": reads, "when": ["follower"], "settings": {"lease_reads": "confirmed", "max_uncommitted": 200}},
    ])
}

/// A stored trial may lack a setting, so each has its default here, too.
pub fn configure(id: u64, applied: u64, settings: &Value) -> Config {
    let on = |name: &str| settings[name] == true;
    let number = |name: &str, usual: u64| settings[name].as_u64().unwrap_or(usual);
    let limit = |name: &str| settings[name].as_u64().filter(|&bytes| bytes > 0).unwrap_or(NO_LIMIT);
    let message_bytes = number("max_message_bytes", LARGE_MESSAGE).min(limit("max_uncommitted")); // as it demands
    let min_inflight = if message_bytes < MIN_WINDOW * ENTRY_BYTES { MIN_WINDOW } else { 1 };
    let lease = on("check_quorum") && (on("lease_reads") || settings["lease_reads"] == "confirmed");
    Config {
        applied,
        election_tick: ELECTION_TICKS as usize,
        min_election_tick: number("min_election_ticks", 0) as usize,
        heartbeat_tick: number("heartbeat_ticks", 2) as usize,
        max_size_per_msg: message_bytes,
        max_inflight_msgs: number("max_inflight", 64).max(min_inflight) as usize,
        max_uncommitted_size: limit("max_uncommitted"),
        max_committed_size_per_ready: limit("max_apply_bytes"),
        pre_vote: on("pre_vote"),
        check_quorum: on("check_quorum"),
        batch_append: on("batch_append") || settings["batch_append"] == "guarded",
        skip_bcast_commit: on("skip_bcast_commit"),
        priority: settings["priority"].as_i64().unwrap_or(0),
        read_only_option: if lease { ReadOnlyOption::LeaseBased } else { ReadOnlyOption::Safe },
        ..Config::new(id)
    }
}
