//! The openraft network adapter, through which a group reaches its peers.

use std::{future::Future, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{Either, select};
use openraft::{
    RaftNetworkFactory, RaftNetworkV2,
    async_runtime::WatchReceiver,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};

use super::{WeakGroupRegistry, forward};
use crate::{
    GroupId, NodeId,
    network::{LinkError, Network, Service},
    raft::{
        LogId, Types, Vote,
        election_timing::RPC_TIMEOUT_FACTOR,
        machine::SnapshotData,
        snapshot::SnapshotTransfers,
        wire::{self, RaftRequest, SentEntries},
    },
};

/// The timeout for a member to write appended entries. A shorter one would cause retries that add
/// load to a slow disk, and a broken connection is detected sooner anyway.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the clients for one group's peers.
#[derive(Clone)]
pub(crate) struct PeerFactory {
    pub network: Arc<dyn Network>,
    pub group: GroupId,
    pub snapshots: SnapshotTransfers,
    /// The registry in which the group itself is looked up.
    pub registry: WeakGroupRegistry,
}

/// The client for one peer.
pub(crate) struct RaftClient {
    peers: PeerFactory,
    to: NodeId,
}

impl RaftNetworkFactory<Types> for PeerFactory {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, _: &openraft::BasicNode) -> RaftClient {
        RaftClient { peers: self.clone(), to: NodeId(target) }
    }
}

fn to_rpc_error(error: LinkError) -> RPCError<Types> {
    match error {
        // openraft retries after a backoff.
        LinkError::Unreachable(..) | LinkError::Refused(..) => {
            RPCError::Unreachable(Unreachable::from_string(error))
        }
        // openraft retries immediately.
        LinkError::Lost(..) => RPCError::Network(NetworkError::from_string(error)),
    }
}

fn unreachable_error(reason: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

fn timeout_of(option: &RPCOption) -> Duration {
    option.hard_ttl() * RPC_TIMEOUT_FACTOR
}

impl RaftClient {
    /// Reports a revert if the peer has acknowledged the entry that it now lacks. Each heartbeat
    /// names the last acknowledged entry, so this also works in an idle group.
    fn detect_revert(&self, vote: Vote, missing: LogId) {
        let Ok(group) = self.peers.registry.get(self.peers.group) else { return };
        let metrics = group.inner.raft().metrics().borrow_watched().clone();
        let acknowledged = metrics.replication.and_then(|all| *all.get(&self.to.0)?);
        if metrics.vote == vote && acknowledged >= Some(missing) {
            tracing::warn!(target: "warning", group = group.inner.spec.name, node = %self.to,
                index = missing.index, "a replica has lost acknowledged entries and will be refilled");
            forward::report_revert(&group, self.to);
        }
    }

    fn check_own_log(&self, request: &VoteRequest<Types>) -> Result<(), RPCError<Types>> {
        let group = self.peers.registry.get(self.peers.group).map_err(unreachable_error)?;
        group.check_candidate_log(request).map_err(unreachable_error)
    }

    async fn call(
        &self,
        request: &RaftRequest,
        timeout: Duration,
    ) -> Result<Bytes, RPCError<Types>> {
        let PeerFactory { network, group, .. } = &self.peers;
        let bytes = request.encode(*group).map_err(unreachable_error)?;
        let response = network.request(self.to, Service::RAFT, bytes, timeout).await;
        response.map_err(to_rpc_error)
    }
}

impl RaftNetworkV2<Types> for RaftClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let timeout = match request.entries.is_empty() {
            true => timeout_of(&option),
            false => APPEND_TIMEOUT.max(timeout_of(&option)),
        };
        // A leader without a quorum still sends heartbeats. It announces no commit position in them,
        // so that its followers do not take them for a sign that the group is working.
        if !self.peers.registry.get(self.peers.group).is_ok_and(|group| group.has_quorum()) {
            request.leader_commit = None;
        }
        let (vote, sent) = (request.vote, SentEntries::of(&request));
        let response = self.call(&RaftRequest::Append(request), timeout).await?;
        let response = wire::decode_append_response(response, sent).map_err(unreachable_error)?;
        if let Err(AppendError::Conflict { log_id, .. }) = &response {
            self.detect_revert(vote, *log_id);
        }
        Ok(response)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.check_own_log(&request)?;
        let is_transfer = request.leadership_transfer_from.is_some();
        let request = RaftRequest::Vote { request, is_transfer };
        let response = self.call(&request, timeout_of(&option)).await?;
        wire::decode_vote_response(response).map_err(unreachable_error)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.check_own_log(&request)?;
        let response = self.call(&RaftRequest::PreVote(request), timeout_of(&option)).await?;
        wire::decode_vote_response(response).map_err(unreachable_error)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call(&RaftRequest::Transfer(request), timeout_of(&option)).await?;
        Ok(Ok(()))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        // The snapshot that is actually sent must be at least as new as this one, because openraft
        // resumes replication from this snapshot's position.
        snapshot: openraft::alias::SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let at_least = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let sent = self.peers.snapshots.send(self.peers.network.as_ref(), self.to, vote, at_least);
        match select(pin!(sent), pin!(cancel)).await {
            Either::Left((outcome, _)) => outcome,
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }
}
