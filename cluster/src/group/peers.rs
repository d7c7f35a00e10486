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

use super::{Neighbours, history};
use crate::{
    GroupId, NodeId,
    network::{LinkError, Network, Service},
    raft::{
        Types, Vote,
        machine::SnapshotData,
        snapshot::Copies,
        wire::{self, Question},
    },
};

/// How long a member may take to write entries. Retrying earlier would add load to a slow disk, and
/// a broken connection is detected sooner anyway.
const WRITTEN: Duration = Duration::from_secs(2);

/// Creates the clients for one group's peers.
#[derive(Clone)]
pub(crate) struct Peers {
    pub network: Arc<dyn Network>,
    pub group: GroupId,
    pub copies: Copies,
    /// The registry in which the group itself is looked up.
    pub home: Neighbours,
}

/// The client for one peer.
pub(crate) struct Peer {
    peers: Peers,
    to: NodeId,
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _: &openraft::BasicNode) -> Peer {
        Peer { peers: self.clone(), to: NodeId(target) }
    }
}

fn no_answer(error: LinkError) -> RPCError<Types> {
    match error {
        // openraft retries after a backoff.
        LinkError::Unreachable(..) | LinkError::Refused(..) => {
            RPCError::Unreachable(Unreachable::from_string(error))
        }
        // openraft retries immediately.
        LinkError::Lost(..) => RPCError::Network(NetworkError::from_string(error)),
    }
}

fn unreadable(reason: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

impl Peer {
    async fn ask(&self, question: &Question, patience: Duration) -> Result<Bytes, RPCError<Types>> {
        let Peers { network, group, .. } = &self.peers;
        let bytes = question.encode(*group).map_err(unreadable)?;
        let answer = network.ask(self.to, Service::RAFT, bytes, patience).await;
        if answer.as_ref().is_err_and(history::is_diverged)
            && let Ok(group) = self.peers.home.get(*group)
        {
            group.begins_anew(self.to).await;
        }
        answer.map_err(no_answer)
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        let patience = match request.entries.is_empty() {
            true => option.hard_ttl(),
            false => WRITTEN.max(option.hard_ttl()),
        };
        let answer = self.ask(&Question::Append(request), patience).await?;
        wire::decode_appended(answer).map_err(unreadable)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let answer = self.ask(&Question::Vote(request), option.hard_ttl()).await?;
        wire::decode_voted(answer).map_err(unreadable)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let answer = self.ask(&Question::PreVote(request), option.hard_ttl()).await?;
        wire::decode_voted(answer).map_err(unreadable)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.ask(&Question::Transfer(request), option.hard_ttl()).await?;
        Ok(Ok(()))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        // The snapshot that is sent is at least as new as this one, because openraft resumes
        // replication from this position.
        snapshot: openraft::alias::SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let at_least = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let sent = self.peers.copies.send(self.peers.network.as_ref(), self.to, vote, at_least);
        match select(pin!(sent), pin!(cancel)).await {
            Either::Left((outcome, _)) => outcome,
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }
}
