//! A map around openraft, and nothing else: read, write and cas, one JSON object a line over TCP.
//!
//! A write is answered when the library has committed and applied it, a read when the library has said that this map
//! is up to date. Nothing is tried twice.

mod map;
mod peers;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

use openraft::error::{InitializeError, RaftError};
use openraft::{Config, Raft, ServerState, SnapshotPolicy};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};

use map::Map;
use peers::Peers;
use store::Store;

openraft::declare_raft_types!(
    /// What this program is to the library.
    pub Types: D = Request, R = Value, Node = ()
);

/// What a client asks, and also what stands in the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    id: u64,
    f: String,
    key: Value,
    value: Value,
}

#[derive(Clone)]
struct Server {
    raft: Raft<Types>,
    map: Map,
    names: Arc<Vec<String>>,
    local_reads: bool,
}

impl Server {
    /// "ok", "fail" (it did nothing and never will) or "info" (not known).
    async fn answer(&self, request: Request) -> Value {
        let id = request.id;
        let outcome = match request.f.as_str() {
            "status" => Ok(self.status()),
            "read" if self.local_reads => Ok(self.map.get(&request.key)),
            "read" => match self.raft.ensure_linearizable().await {
                Ok(_) => Ok(self.map.get(&request.key)),
                Err(error) => Err(("fail", error.to_string())),
            },
            "write" | "cas" if !self.leads() => Err(("fail", "not the leader".into())),
            "write" | "cas" => match self.raft.client_write(request).await {
                Ok(written) => Ok(written.data),
                // ForwardToLeader, too: an entry that a new leader had cut from this log may still stand in others
                Err(error) => Err(("info", error.to_string())),
            },
            other => Err(("fail", format!("nothing is called {other}"))),
        };
        match outcome {
            Ok(result) => json!({"id": id, "type": "ok", "result": result}),
            Err((kind, error)) => json!({"id": id, "type": kind, "error": error, "not_leader": !self.leads()}),
        }
    }

    fn leads(&self) -> bool {
        self.raft.metrics().borrow().state == ServerState::Leader
    }

    fn status(&self) -> Value {
        let metrics = self.raft.metrics().borrow().clone();
        let name = |number: u64| self.names[number as usize].clone();
        let leadership = metrics.vote.leader_id;
        json!({
            "role": format!("{:?}", metrics.state).to_lowercase(),
            "term": leadership.term * 1000 + leadership.node_id, // a term may have several leaders, one after the other
            "leader": metrics.current_leader.map(name),
            "applied_index": metrics.last_applied.map(|applied| applied.index),
            "last_index": metrics.last_log_index,
        })
    }

    async fn serve(self, stream: TcpStream) -> Result<(), std::io::Error> {
        let mut stream = BufStream::new(stream);
        let mut line = String::new();
        while stream.read_line(&mut line).await? > 0 {
            let answer = self.answer(serde_json::from_str(&line)?).await;
            stream.write_all(format!("{answer}\n").as_bytes()).await?;
            stream.flush().await?;
            line.clear();
        }
        Ok(())
    }
}

type Failure = Box<dyn std::error::Error>;

/// Arguments: name, address for nodes, address for clients, folder, option=value …, peer@address …
async fn start(arguments: Vec<String>) -> Result<(), Failure> {
    let [name, for_nodes, for_clients, folder, rest @ ..] = arguments.as_slice() else { return Err("arguments?".into()) };
    let options: BTreeMap<&str, &str> = rest.iter().filter_map(|word| word.split_once('=')).collect();
    let mut members: BTreeMap<&str, Option<_>> = [(name.as_str(), None)].into();
    for (peer, address) in rest.iter().filter_map(|word| word.split_once('@')) {
        members.insert(peer, Some(address.parse()?));
    }
    let names: Vec<String> = members.keys().map(|name| name.to_string()).collect(); // the same order on every node
    let number = names.iter().position(|other| other == name).expect("it is one of them") as u64;

    let snapshots = options["snapshots"].parse()?;
    let config = Config {
        heartbeat_interval: 250,
        election_timeout_min: 1000,
        election_timeout_max: 2000,
        install_snapshot_timeout: 2000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshots),
        max_in_snapshot_log_to_keep: snapshots,
        replication_lag_threshold: 2 * snapshots,
        ..Default::default()
    };
    let store = Store::open(&Path::new(folder).join("raft.redb"), options["committed"] == "saved")?;
    let map = Map::open(store.clone(), options["ballast_mb"].parse::<usize>()? << 20)?;
    let peers = Peers(members.into_values().collect());
    let raft = Raft::new(number, Arc::new(config.validate()?), peers, store, map.clone()).await?;
    let server = Server { raft: raft.clone(), map, names: Arc::new(names), local_reads: options["reads"] == "local" };

    let nodes = TcpListener::bind(for_nodes).await?;
    let clients = TcpListener::bind(for_clients).await?;
    let everybody: BTreeSet<u64> = (0..server.names.len() as u64).collect();
    match raft.initialize(everybody).await {
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {} // it was, before
        other => other?,
    }
    tokio::spawn(accept(nodes, move |stream| peers::serve(raft.clone(), stream)));
    accept(clients, move |stream| server.clone().serve(stream)).await;
    Ok(())
}

async fn accept<F: Future<Output = Result<(), std::io::Error>> + Send + 'static>(
    listener: TcpListener,
    serve: impl Fn(TcpStream) -> F,
) {
    while let Ok((stream, _)) = listener.accept().await {
        let _ = stream.set_nodelay(true);
        tokio::spawn(serve(stream));
    }
}

fn main() -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build()?;
    runtime.block_on(start(std::env::args().skip(1).collect()))
}
