//! Handles Raft and snapshot requests from other members.

use std::{sync::atomic::Ordering, time::Duration};

use bytes::Bytes;
use openraft::{
    async_runtime::WatchReceiver,
    raft::{AppendError, VoteRequest},
};

use super::{Group, WeakGroupRegistry, failover::ROUNDING_MARGIN};
use crate::{
    NodeId,
    env::BoxFuture,
    network::RequestHandler,
    raft::{
        Raft, Types, Vote, snapshot,
        wire::{self, RaftRequest},
    },
    sim::injected_bug::{self, InjectedBug},
};

/// Handles Raft requests for all groups of a node.
pub(crate) struct RaftService(pub WeakGroupRegistry);

impl RequestHandler for RaftService {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let groups = self.0.clone();
        Box::pin(async move {
            let (id, request) = RaftRequest::decode(request)?;
            handle_raft_request(&groups.get(id)?, from, request).await
        })
    }
}

/// Handles snapshot requests for all groups of a node.
pub(crate) struct SnapshotService(pub WeakGroupRegistry);

impl RequestHandler for SnapshotService {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let groups = self.0.clone();
        Box::pin(async move {
            let request = snapshot::SnapshotRequest::decode(request)?;
            let group = groups.get(request.group())?;
            if let snapshot::SnapshotRequest::Begin(begin) = &request {
                group.check_snapshot_divergence(from, begin).await?;
            }
            let group = group.inner;
            let next = group.applied.borrow().next;
            group.snapshots.handle_request(&group.raft, next, from, request).await
        })
    }
}

async fn handle_raft_request(
    group: &Group,
    from: NodeId,
    message: RaftRequest,
) -> Result<Bytes, String> {
    let raft = group.inner.raft();
    let failed =
        |error: &dyn std::fmt::Display| format!("the group cannot handle the request: {error}");
    match message {
        RaftRequest::Append(mut request) => {
            check_sender(from, &request.vote)?;
            if injected_bug::is_active(InjectedBug::NoTermCheck) {
                let known = raft.server_metrics().borrow_watched().vote;
                if known > request.vote {
                    request.vote = known;
                }
            }
            let own_vote = raft.server_metrics().borrow_watched().vote;
            if request.vote >= own_vote {
                group.track_leader(&raft, &request);
                if let Some(committed) = request.leader_commit {
                    group.track_commit(committed);
                }
            }
            group.check_divergence(&raft, &request).await?;
            let response = raft.append_entries(request).await.map_err(|error| failed(&error))?;
            if !matches!(response, Err(AppendError::HigherVote(_))) {
                let now = group.inner.env.clock.monotonic().max(Duration::from_millis(1));
                group.inner.leader_heard_ms.store(now.as_millis() as u64, Ordering::Relaxed);
            }
            Ok(wire::encode_append_response(&response))
        }
        RaftRequest::Vote { mut request, is_transfer } => {
            check_sender(from, &request.vote)?;
            check_candidate(&raft, from, &request)?;
            match is_transfer {
                true => request.leadership_transfer_from = transferring_leader(&raft, &request),
                false => wait_for_lease_expiry(group).await,
            }
            group.check_candidate_log(&request)?;
            let response = raft.vote(request).await.map_err(|error| failed(&error))?;
            Ok(wire::encode_vote_response(&response))
        }
        RaftRequest::PreVote(request) => {
            check_sender(from, &request.vote)?;
            check_candidate(&raft, from, &request)?;
            wait_for_lease_expiry(group).await;
            group.check_candidate_log(&request)?;
            let response = raft.pre_vote(request).await.map_err(|error| failed(&error))?;
            Ok(wire::encode_vote_response(&response))
        }
        RaftRequest::Transfer(request) => {
            check_sender(from, request.from_leader())?;
            let response = raft.handle_transfer_leader(request).await;
            match response.map_err(|error| failed(&error))? {
                Ok(()) => Ok(Bytes::new()),
                Err(error) => Err(failed(&error)),
            }
        }
    }
}

/// Returns the leader whose lease a transfer election may override. The request does not name it,
/// but its successor campaigns in the next term, so a delayed request cannot displace a leader of a
/// later term.
fn transferring_leader(raft: &Raft, request: &VoteRequest<Types>) -> Option<Vote> {
    let own = raft.server_metrics().borrow_watched().vote;
    (own.leader_id.term.checked_add(1) == Some(request.vote.leader_id.term)).then_some(own)
}

/// Delays a vote request that arrives just before the leader's lease expires. A member that heard
/// from the dead leader slightly later than the candidate would otherwise refuse, and the election
/// would restart after a full round of timeouts. A live leader renews its lease during the delay,
/// and the candidate is refused as usual.
async fn wait_for_lease_expiry(group: &Group) {
    let inner = &group.inner;
    let timing = *inner.timing.read();
    let heard = Duration::from_millis(inner.leader_heard_ms.load(Ordering::Relaxed));
    let left = (heard + timing.lease()).saturating_sub(inner.env.clock.monotonic());
    if !left.is_zero() && left <= timing.heartbeat * 2 {
        inner.env.clock.sleep(left + ROUNDING_MARGIN).await;
    }
}

/// Checks that the vote in a request belongs to the authenticated sender.
fn check_sender(from: NodeId, vote: &Vote) -> Result<(), String> {
    match vote.leader_id.node_id == from.0 {
        true => Ok(()),
        false => {
            Err(format!("{from} sent a request in the name of node {}", vote.leader_id.node_id))
        }
    }
}

/// Checks that a candidate may request a vote. A node that is not a known voter is accepted only if
/// its log is newer than the local one, because it may then know a newer membership. This keeps a
/// removed node that restarts with its old data from raising the term.
fn check_candidate(raft: &Raft, from: NodeId, request: &VoteRequest<Types>) -> Result<(), String> {
    let members = raft.server_metrics().borrow_watched().membership_config.clone();
    let last = raft.data_metrics().borrow_watched().last_log;
    let known = members.voter_ids().any(|voter| voter == from.0);
    if !known && last.is_some() && request.last_log_id <= last {
        return Err(format!("{from} is not a voter in the group"));
    }
    Ok(())
}
