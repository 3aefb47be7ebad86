//! A map around openraft, as a core for `capsize simulate`: what it promises, and the requests of its clients.

mod machine;
mod members;
mod settings;

use capsize_openraft::{Application, Host, Log, Network, Reply, Request, Runtime, Start};
use machine::{Command, Machine};
use members::{Members, Node};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{Raft, ReadPolicy};
use serde_json::{Value, json};
use std::rc::Rc;

openraft::declare_raft_types!(pub Types:
    D = Command,
    R = Value,
    Node = Node,
    LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>, // one leader in each term, as in the paper
    AsyncRuntime = Runtime,
);

fn main() {
    capsize_openraft::serve::<Server>(json!({
        "name": "openraft 0.10.0-alpha.37",
        "requests": ["read", "write", "cas", "incr", "members", "transfer", "snapshot"],
        "accepts": ["values", "learners", "addresses"],
        "settings": settings::declared(),
        "rare": [
            "unreachable", "partial-append", "snapshot-failed", "snapshot-slow", "short-read", // of `Network` and `Log`
            "apply-lags", "snapshot-deferred", "compacted", "campaign",
        ],
        "drift": {"share": 0, "settings": {"lease_reads": true}}, // its lease has no margin
        // A follower waits for the leader's lease, and then for its own timeout.
        "election_timeout_ms": {"setting": "election_ms", "times": 4},
        "promises": {"stable-leader": {"pre_vote": true}, "transfer": true, "idle-followers": true},
    }));
}

struct Server {
    raft: Raft<Types, Machine>,
    machine: Machine,
    host: Rc<Host>,
    lease_reads: bool,
    transfer_to_any: bool,
}

impl Application for Server {
    type Types = Types;
    type Machine = Machine;

    async fn start(start: Start) -> Self {
        let machine = Machine::load(&start);
        let network = Network::new(start.host.clone()).look_up_addresses(start.settings["look_up_addresses"] == true);
        let log = Log::load(&start);
        let raft = Raft::new(start.id, settings::config(&start.settings), network, log, machine.clone()).await.unwrap();
        if !start.members.is_empty() {
            let first = Members { voters: start.members, learners: None, addresses: start.addresses };
            let _ = raft.initialize(first.nodes()).await; // refused unless the disk is empty
        }
        Self {
            raft,
            machine,
            host: start.host,
            lease_reads: start.settings["lease_reads"] == true,
            transfer_to_any: start.settings["transfer_to_any"] == true,
        }
    }

    fn raft(&self) -> &Raft<Types, Machine> {
        &self.raft
    }

    async fn request(&self, Request { f, key, value }: Request) -> Reply {
        self.operate().await;
        let policy = if self.lease_reads { ReadPolicy::LeaseRead } else { ReadPolicy::ReadIndex };
        match f.as_str() {
            "read" => match self.raft.ensure_linearizable(policy).await {
                Ok(_) => Reply::Ok(self.machine.get(&key)),
                Err(error) => Reply::fail(error),
            },
            "members" => Members::parse(value).establish(&self.raft).await,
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
    /// Makes the rare calls of an operator, in the middle of the clients' requests.
    async fn operate(&self) {
        if self.host.rare("compacted") {
            self.raft.trigger().snapshot().await.unwrap();
            self.raft.trigger().purge_log(self.machine.applied()).await.unwrap();
        }
        if self.host.rare("campaign") {
            self.raft.trigger().elect(true).await.unwrap();
        }
    }

    async fn transfer(&self, to: u64) -> Reply {
        if !self.transfer_to_any && (to == *self.raft.node_id() || !self.raft.voter_ids().any(|voter| voter == to)) {
            return Reply::fail(format!("node {to} is not another voter"));
        }
        self.raft.trigger().transfer_leader(to).await.map_or_else(Reply::fail, |()| Reply::Ok(Value::Null))
    }
}
