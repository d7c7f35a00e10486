//! The openraft network adapter, through which a group reaches its peers.

use std::{future::Future, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::{Either, select};
use openraft::{
    RaftNetworkFactory, RaftNetworkV2,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};

use super::{WeakGroupRegistry, divergence};
use crate::{
    GroupId, NodeId,
    network::{LinkError, Network, Service},
    raft::{
        Types, Vote,
        machine::SnapshotData,
        snapshot::SnapshotTransfers,
        wire::{self, RaftRequest},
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

fn codec_error(reason: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

impl RaftClient {
    async fn call(
        &self,
        request: &RaftRequest,
        timeout: Duration,
    ) -> Result<Bytes, RPCError<Types>> {
        let PeerFactory { network, group, .. } = &self.peers;
        let bytes = request.encode(*group).map_err(codec_error)?;
        let response = network.request(self.to, Service::RAFT, bytes, timeout).await;
        if response.as_ref().is_err_and(divergence::is_diverged)
            && let Ok(group) = self.peers.registry.get(*group)
        {
            group.allow_learner_reset(self.to).await;
        }
        response.map_err(to_rpc_error)
    }
}

impl RaftNetworkV2<Types> for RaftClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let timeout = match request.entries.is_empty() {
            true => option.hard_ttl(),
            false => APPEND_TIMEOUT.max(option.hard_ttl()),
        };
        let response = self.call(&RaftRequest::Append(request), timeout).await?;
        wire::decode_append_response(response).map_err(codec_error)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let response = self.call(&RaftRequest::Vote(request), option.hard_ttl()).await?;
        wire::decode_vote_response(response).map_err(codec_error)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let response = self.call(&RaftRequest::PreVote(request), option.hard_ttl()).await?;
        wire::decode_vote_response(response).map_err(codec_error)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.call(&RaftRequest::Transfer(request), option.hard_ttl()).await?;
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
