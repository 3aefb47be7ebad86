//! A map around openraft, as a core for `capsize simulate`: its settings, and the requests of its clients.

mod machine;

use capsize_openraft::{Application, Log, Network, Reply, Request, Runtime, Start};
use machine::{Command, Machine};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{Config, EmptyNode, Raft, ReadPolicy, SnapshotPolicy};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

openraft::declare_raft_types!(pub Types:
    D = Command,
    R = Value,
    Node = EmptyNode,
    LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>, // one leader in each term, as in the paper
    AsyncRuntime = Runtime,
);

fn main() {
    capsize_openraft::serve::<Server>(json!({
        "name": "openraft 0.10.0-alpha.37",
        "requests": ["read", "write", "cas", "incr", "members", "transfer", "snapshot"],
        "settings": {
            "pre_vote": [false, true],
            "snapshot_every": [0, 20, 100],
            "entries_at_once": [8, 300],
            // openraft gives up a call after 3/4 of a heartbeat: that must cover the slowest network and disk.
            "heartbeat_ms": [120],
            "election_ms": [150],
            // Each of these lets a fault of the library show: see README.md.
            "leader_restore": [false],
            "transfer_to_any": [false],
        },
    }));
}

struct Server {
    raft: Raft<Types, Machine>,
    machine: Machine,
    transfer_to_any: bool,
}

impl Application for Server {
    type Types = Types;
    type Machine = Machine;

    async fn start(start: Start) -> Self {
        let machine = Machine::load(&start);
        let (network, log) = (Network::new(start.host.clone()), Log::load(&start));
        let raft = Raft::new(start.id, config(&start.settings), network, log, machine.clone()).await.unwrap();
        if !start.members.is_empty() {
            let _ = raft.initialize(start.members).await; // refused unless the disk is empty
        }
        Self { raft, machine, transfer_to_any: start.settings["transfer_to_any"] == true }
    }

    fn raft(&self) -> &Raft<Types, Machine> {
        &self.raft
    }

    async fn request(&self, Request { f, key, value }: Request) -> Reply {
        match f.as_str() {
            "read" => match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(_) => Reply::Ok(self.machine.get(&key)),
                Err(error) => Reply::fail(error),
            },
            "members" => self.change_voters(serde_json::from_value(value).unwrap()).await,
            "transfer" => self.transfer(value.as_u64().unwrap()).await,
            "snapshot" => self.raft.trigger().snapshot().await.map_or_else(Reply::fail, |()| Reply::Ok(Value::Null)),
            _ => match self.raft.client_write(Command { f, key, value }).await {
                Ok(response) => Reply::Ok(response.data),
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(error))) => Reply::fail(error),
                Err(_) => Reply::Info, // even after `LogEntryDiscarded`, another leader may commit it
            },
        }
    }
}

impl Server {
    /// Changes the voters by joint consensus. New ones first catch up as learners.
    async fn change_voters(&self, wanted: BTreeSet<u64>) -> Reply {
        let voters: BTreeSet<u64> = self.raft.voter_ids().collect();
        for &new in wanted.difference(&voters) {
            if let Err(error) = self.raft.add_learner(new, EmptyNode {}, true).await {
                return Reply::fail(error);
            }
        }
        match self.raft.change_membership(wanted, false).await {
            Ok(_) => Reply::Ok(Value::Null),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => Reply::fail(error),
            Err(_) => Reply::Info, // the first of its two steps may have happened
        }
    }

    async fn transfer(&self, to: u64) -> Reply {
        if !self.transfer_to_any && !self.raft.voter_ids().any(|voter| voter == to) {
            return Reply::fail(format!("node {to} is not a voter"));
        }
        self.raft.trigger().transfer_leader(to).await.map_or_else(Reply::fail, |()| Reply::Ok(Value::Null))
    }
}

fn config(settings: &Value) -> Arc<Config> {
    let number = |name: &str| settings[name].as_u64().unwrap_or_else(|| panic!("{name} must be a whole number"));
    let (election, every) = (number("election_ms"), number("snapshot_every"));
    let config = Config {
        heartbeat_interval: number("heartbeat_ms"),
        election_timeout_min: election,
        election_timeout_max: 2 * election,
        snapshot_policy: if every > 0 { SnapshotPolicy::LogsSinceLast(every) } else { SnapshotPolicy::Never },
        max_payload_entries: number("entries_at_once"),
        max_in_snapshot_log_to_keep: every / 2,
        enable_pre_vote: Some(settings["pre_vote"] == true),
        enable_leader_restore: Some(settings["leader_restore"] == true),
        ..Config::default()
    };
    Arc::new(config.validate().unwrap())
}
