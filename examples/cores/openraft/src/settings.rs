//! The settings of a node, and openraft's configuration for them.

use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use serde_json::{Value, json};
use std::sync::Arc;

/// Returns the `settings` of `hello`.
pub fn declared() -> Value {
    let choice = |values: Value| json!({"values": values, "varies": "boot"});
    let range =
        |default: i64, min: u64, max: u64| json!({"default": default, "min": min, "max": max, "varies": "boot"});
    json!({
        "pre_vote": choice(json!([false, true])),
        "snapshot_every": choice(json!([0, 20, 100, 3])),
        "entries_at_once": range(8, 1, 300),
        // -1 leaves the value to openraft, and for `entries_kept` to `snapshot_every`.
        "entries_kept": range(-1, 0, 100),
        "entries_per_write": range(-1, 1, 64),
        "purge_batch": range(-1, 1, 50),
        "request_batch": range(-1, 1, 64),
        "linger_ms": range(-1, 1, 5),
        "request_queue": range(-1, 1, 64),
        "apply_queue": range(-1, 1, 64),
        "step_down_ms": range(-1, 0, 300),
        "early_broadcast": choice(json!([false, true])),
        "quorum_probes": choice(json!([false, true])),
        "short_backoff": choice(json!([false, true])),
        "lease_reads": [false, true],
        // openraft gives up a call after 3/4 of a heartbeat: that must cover the slowest network and disk.
        "heartbeat_ms": [120],
        "election_ms": [150],
        // Another value for one of these lets a bug of the library show: see README.md.
        "notification_queue": [-1],
        "leader_restore": [false],
        "transfer_to_any": [false],
        "look_up_addresses": [true],
    })
}

/// Returns openraft's configuration. A stored trial may lack the optional settings.
pub fn config(settings: &Value) -> Arc<Config> {
    let optional = |name: &str| settings[name].as_u64();
    let number = |name: &str| optional(name).unwrap_or_else(|| panic!("{name} must be a whole number"));
    let on = |name: &str| settings[name] == true;
    let (election, every) = (number("election_ms"), number("snapshot_every"));
    let default = Config::default();
    let config = Config {
        heartbeat_interval: number("heartbeat_ms"),
        election_timeout_min: election,
        election_timeout_max: 2 * election,
        snapshot_policy: if every > 0 { SnapshotPolicy::LogsSinceLast(every) } else { SnapshotPolicy::Never },
        max_payload_entries: number("entries_at_once"),
        max_in_snapshot_log_to_keep: optional("entries_kept").unwrap_or(every / 2),
        max_append_entries: optional("entries_per_write").or(default.max_append_entries),
        purge_batch_size: optional("purge_batch").unwrap_or(default.purge_batch_size),
        api_batch_capacity: optional("request_batch").unwrap_or(default.api_batch_capacity),
        api_batch_linger_ms: optional("linger_ms").unwrap_or(default.api_batch_linger_ms),
        api_channel_size: optional("request_queue").or(default.api_channel_size),
        notification_channel_size: optional("notification_queue").or(default.notification_channel_size),
        state_machine_channel_size: optional("apply_queue").or(default.state_machine_channel_size),
        removed_leader_step_down: optional("step_down_ms")
            .map_or(default.removed_leader_step_down, StepDownPolicy::After),
        broadcast_submitted_on_append: Some(on("early_broadcast")),
        quorum_loss_probe_interval: on("quorum_probes").then_some(4 * election), // the least that openraft allows
        backoff: if on("short_backoff") { "10ms ...100ms".into() } else { default.backoff },
        enable_pre_vote: Some(on("pre_vote")),
        enable_leader_restore: Some(on("leader_restore")),
        ..default
    };
    Arc::new(config.validate().unwrap())
}
