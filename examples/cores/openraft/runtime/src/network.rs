//! openraft's calls between nodes, as messages of the simulator.

use crate::host::{Body, Host, decode};
use crate::runtime::Runtime;
use openraft::async_runtime::Select2;
use openraft::entry::RaftEntry;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{AsyncRuntime, Raft, RaftNetworkFactory, RaftNetworkV2, RaftTypeConfig, alias};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::to_raw_value;
use std::marker::PhantomData;
use std::rc::Rc;

/// The kinds of calls. The answer to `Vote` is a `VoteReply`.
pub(crate) const CALLS: [&str; 5] = ["Append", "PreVote", "Snapshot", "TransferLeader", "Vote"];

/// The network for `Raft::new`. `S` is the `SnapshotData` of the state machine; a snapshot travels as one message.
/// If your `Node` has a number in a field `address`, messages go there.
pub struct Network<S> {
    host: Rc<Host>,
    looks_up: bool,
    snapshot: PhantomData<S>,
}

pub struct Peer<S> {
    host: Rc<Host>,
    address: u64,
    looked_up: Option<u64>, // the node whose present address replaces `address`
    snapshot: PhantomData<S>,
}

impl<S> Network<S> {
    /// A connection keeps the address that openraft made it for.
    pub fn new(host: Rc<Host>) -> Self {
        Self { host, looks_up: false, snapshot: PhantomData }
    }

    /// Lets each call take its address from the node's present configuration instead.
    pub fn look_up_addresses(self, looks_up: bool) -> Self {
        Self { looks_up, ..self }
    }
}

pub(crate) fn address_of(node: &impl Serialize) -> Option<u64> {
    serde_json::json!(node)["address"].as_u64()
}

impl<C: RaftTypeConfig<NodeId = u64>, S: Serialize + 'static> RaftNetworkFactory<C> for Network<S> {
    type Network = Peer<S>;
    async fn new_client(&mut self, target: u64, node: &C::Node) -> Peer<S> {
        let (address, looked_up) = (address_of(node).unwrap_or(target), self.looks_up.then_some(target));
        Peer { host: self.host.clone(), address, looked_up, snapshot: PhantomData }
    }
}

impl<S> Peer<S> {
    async fn call<C: RaftTypeConfig, A: DeserializeOwned>(
        &self,
        kind: &str,
        request: &impl Serialize,
        option: RPCOption,
    ) -> Result<A, RPCError<C>> {
        if self.host.rare("unreachable") {
            return Err(Unreachable::from_string("connection refused").into());
        }
        let present = self.looked_up.and_then(|node| self.host.addresses.borrow().get(&node).copied());
        let answer = self.host.call(present.unwrap_or(self.address), kind, request, option.soft_ttl()).await;
        let answer = answer.ok_or_else(|| NetworkError::from_string("no answer"))?;
        Ok(decode(answer.get().as_bytes()))
    }
}

impl<C: RaftTypeConfig, S: Serialize + 'static> RaftNetworkV2<C> for Peer<S> {
    type SnapshotData = S;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<C>, RPCError<C>> {
        if request.entries.len() < 2 || !self.host.rare("partial-append") {
            return self.call("Append", &request, option).await;
        }
        request.entries.truncate(request.entries.len() / 2);
        let last = request.entries.last().map(RaftEntry::log_id);
        match self.call("Append", &request, option).await? {
            AppendEntriesResponse::Success => Ok(AppendEntriesResponse::PartialSuccess(last)),
            response => Ok(response),
        }
    }
    async fn vote(&mut self, request: VoteRequest<C>, option: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        self.call("Vote", &request, option).await
    }
    async fn pre_vote(&mut self, request: VoteRequest<C>, option: RPCOption) -> Result<VoteResponse<C>, RPCError<C>> {
        self.call("PreVote", &request, option).await
    }
    async fn full_snapshot(
        &mut self,
        vote: C::Vote,
        snapshot: alias::SnapshotOf<C, S>,
        cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        let send = async {
            self.host.lag("snapshot-slow").await;
            if self.host.rare("snapshot-failed") {
                Runtime::sleep(option.soft_ttl()).await;
                return Err(NetworkError::from_string("connection reset").into());
            }
            Ok(self.call("Snapshot", &(vote, snapshot.meta, snapshot.snapshot), option).await?)
        };
        // Otherwise a deposed leader goes on trying, with snapshots of later terms, and the receiver panics.
        match Runtime::select2(cancel, send).await {
            Select2::First(closed) => Err(closed.into()),
            Select2::Second(sent) => sent,
        }
    }
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<C>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<C>, RPCError<C>> {
        self.call("TransferLeader", &request, option).await
    }
}

/// Carries out a call from another node. Returns the answer, or `None` if the library has stopped.
pub(crate) async fn carry_out<C, M>(raft: &Raft<C, M>, kind: &str, request: &[u8]) -> Option<Body>
where
    C: RaftTypeConfig,
    M: RaftStateMachine<C, SnapshotData: DeserializeOwned>,
{
    let answer = match kind {
        "Append" => to_raw_value(&raft.append_entries(decode(request)).await.ok()?),
        "Vote" => to_raw_value(&raft.vote(decode(request)).await.ok()?),
        "PreVote" => to_raw_value(&raft.pre_vote(decode(request)).await.ok()?),
        "TransferLeader" => to_raw_value(&raft.handle_transfer_leader(decode(request)).await.ok()?),
        "Snapshot" => {
            let (vote, meta, snapshot) = decode(request);
            to_raw_value(&raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await.ok()?)
        }
        _ => panic!("unknown kind of call {kind}"),
    };
    Some(answer.unwrap())
}
