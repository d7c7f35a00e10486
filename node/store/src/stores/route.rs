//! Routes a call to the leader of a store on any node.

use std::{pin::pin, time::Duration};

use futures_util::future::{BoxFuture, Either, select};
use posthouse_cluster::{Backoff, GroupId, NodeId, network::LinkError};

use super::Stores;
use crate::{Call, Request, Response, Store, StoreError, peer::StoreResponse, store::AttemptError};

/// The delays between rounds over all replicas. The last one repeats. A leadership transfer
/// completes within the first few, and a local replica ends the delay early when it learns of a new
/// leader.
const BACKOFF: Backoff = Backoff::Schedule(&[
    Duration::from_millis(2),
    Duration::from_millis(4),
    Duration::from_millis(8),
    Duration::from_millis(16),
    Duration::from_millis(30),
    Duration::from_millis(100),
    Duration::from_millis(200),
    Duration::from_millis(300),
]);
/// The timeout for a store that was unreachable on the last attempt.
const DOWN_STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for another node to execute a call, which is longer than any request takes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which a pending call checks that its node is still reachable and the leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The time for which a call is retried after a disk error, because another replica may take over.
const STORAGE_ERROR_TIMEOUT: Duration = Duration::from_secs(2);

/// The replica to which a call is sent.
enum ReplicaTarget {
    Local(Store),
    Remote(NodeId),
}

/// The routing state of one call.
struct RoutingState {
    store: GroupId,
    /// The nodes that have been tried in this round.
    tried: Vec<NodeId>,
    /// The node that was reported to be the leader.
    leader_hint: Option<NodeId>,
    /// The call may have taken effect on some node.
    may_have_applied: bool,
    storage_error: Option<String>,
    reason: String,
}

/// The outcome of sending a call to one replica.
enum AttemptOutcome {
    Done(Result<Response, StoreError>),
    TryNext,
}

impl Stores {
    /// Like [`Stores::call`], in a specific store.
    pub fn call_in(
        &self,
        store: GroupId,
        call: Call,
    ) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(async move {
            let captures = self.origin.captures(&call, &*self.inner.locator);
            let mut call = Call { request: self.wrap_audited(call.request), ..call };
            if !captures.is_empty() {
                call.request = Request::Archived { request: Box::new(call.request), captures };
            }
            let mut routing = RoutingState::new(store);
            // Fast path: the local replica is the leader.
            if let Some(local) = self.store(store)
                && local.group().leader() == Some(local.node())
                && let AttemptOutcome::Done(result) =
                    Box::pin(self.call_local(&mut routing, &local, call.clone())).await
            {
                self.mark_reachable(store);
                return result;
            }
            Box::pin(self.call_with_retries(routing, call)).await
        })
    }

    /// Retries the call until it gets a response or times out.
    async fn call_with_retries(
        &self,
        mut routing: RoutingState,
        call: Call,
    ) -> Result<Response, StoreError> {
        let (inner, store) = (&self.inner, routing.store);
        let clock = &inner.env.clock;
        let started = clock.monotonic();
        let timeout = match self.last_call_succeeded(store) {
            true => self.timeout,
            false => self.timeout.min(DOWN_STORE_TIMEOUT),
        };
        routing.leader_hint = inner.leaders.lock().get(&store).copied();
        let local = self.store(store);
        let leader = || local.as_ref().and_then(|local| local.group().leader());
        for round in 0.. {
            let known = leader();
            if let Some(result) = self.try_replicas(&mut routing, &call).await {
                self.mark_reachable(store);
                return result;
            }
            let waited = clock.monotonic().saturating_sub(started);
            if let Some(text) =
                routing.storage_error.take_if(|_| waited >= STORAGE_ERROR_TIMEOUT.min(timeout))
            {
                return Err(StoreError::Storage(text));
            }
            if waited >= timeout {
                break;
            }
            let delay = BACKOFF.delay(round).min(timeout.saturating_sub(waited));
            select(clock.sleep(delay), pin!(leader_changed(local.as_ref(), &[known]))).await;
        }
        if inner.down.write().insert(store) {
            tracing::warn!(target: "warning", store = store.0, reason = ?routing.reason,
                "store is unreachable");
        }
        Err(routing.into_error())
    }

    fn mark_reachable(&self, store: GroupId) {
        if !self.last_call_succeeded(store) && self.inner.down.write().remove(&store) {
            tracing::info!(target: "operation", store = store.0, "store is reachable again");
        }
    }

    /// Tries each replica in turn. Returns `None` if none gives a final result.
    async fn try_replicas(
        &self,
        routing: &mut RoutingState,
        call: &Call,
    ) -> Option<Result<Response, StoreError>> {
        routing.tried.clear();
        while let Some(target) = self.next_target(routing) {
            let attempt = match target {
                ReplicaTarget::Local(store) => self.call_local(routing, &store, call.clone()).await,
                // The future is boxed, because most calls do not need its space.
                ReplicaTarget::Remote(node) => {
                    Box::pin(self.call_remote(routing, node, call.clone())).await
                }
            };
            if let AttemptOutcome::Done(result) = attempt {
                return Some(result);
            }
        }
        None
    }

    /// Returns the next replica to try: the presumed leader first, and then every other replica
    /// once.
    fn next_target(&self, routing: &RoutingState) -> Option<ReplicaTarget> {
        let local = self.store(routing.store);
        let is_new = |node: &NodeId| !routing.tried.contains(node);
        let known = [local.as_ref().and_then(current_leader), routing.leader_hint];
        let replicas = || self.inner.locator.replicas(routing.store).into_iter();
        let me = local.as_ref().map(Store::node);
        let next = known
            .into_iter()
            .flatten()
            .find(is_new)
            .or_else(|| me.filter(is_new))
            .or_else(|| replicas().find(is_new))?;
        match local {
            Some(store) if next == store.node() => Some(ReplicaTarget::Local(store)),
            _ => Some(ReplicaTarget::Remote(next)),
        }
    }

    async fn call_local(
        &self,
        routing: &mut RoutingState,
        store: &Store,
        call: Call,
    ) -> AttemptOutcome {
        routing.tried.push(store.node());
        match store.attempt(call).await {
            Ok(response) => AttemptOutcome::Done(Ok(response)),
            Err(AttemptError::NotLeader(leader)) => routing.not_leader(store.node(), leader),
            Err(AttemptError::Failed(error)) => routing.failed(error),
        }
    }

    async fn call_remote(
        &self,
        routing: &mut RoutingState,
        node: NodeId,
        call: Call,
    ) -> AttemptOutcome {
        routing.tried.push(node);
        if self.inner.peers.is_unreachable(node) {
            routing.reason = format!("{node} cannot be reached");
            return AttemptOutcome::TryNext;
        }
        let pending = self.inner.peers.call(node, routing.store, call, RESPONSE_TIMEOUT);
        let result =
            match select(pin!(pending), pin!(self.wait_until_pointless(routing.store, node))).await
            {
                Either::Left((result, _)) => result,
                Either::Right((reason, _)) => Err(LinkError::Lost(node, reason)),
            };
        match result {
            Ok(StoreResponse::Done(response)) => {
                self.inner.leaders.lock().insert(routing.store, node);
                AttemptOutcome::Done(Ok(response))
            }
            Ok(StoreResponse::NotLeader(leader)) => routing.not_leader(node, leader),
            Ok(StoreResponse::Failed(error)) => routing.failed(error.into()),
            Ok(StoreResponse::Chunked(_) | StoreResponse::State(_)) => {
                routing.failed(StoreError::Unavailable(format!("unexpected response from {node}")))
            }
            Err(error) => {
                routing.may_have_applied |= matches!(error, LinkError::Lost(..));
                routing.reason = error.to_string();
                AttemptOutcome::TryNext
            }
        }
    }

    /// Returns when waiting for `node` has become pointless, because it is unreachable or the local
    /// replica knows a different leader.
    async fn wait_until_pointless(&self, store: GroupId, node: NodeId) -> String {
        let local = self.store(store);
        let known = [Some(node), local.as_ref().and_then(|local| local.group().leader())];
        loop {
            let newer = pin!(leader_changed(local.as_ref(), &known));
            select(self.inner.env.clock.sleep(LEADER_CHECK_INTERVAL), newer).await;
            if self.inner.peers.is_unreachable(node) {
                return "the node became unreachable during the request".into();
            }
            let leader = self.store(store).as_ref().and_then(current_leader);
            if leader.is_some_and(|leader| leader != node) {
                return "the node is no longer the leader".into();
            }
        }
    }
}

/// Returns the leader that the local replica knows. A failed replica no longer learns of elections,
/// so its last leader is ignored.
fn current_leader(local: &Store) -> Option<NodeId> {
    local.group().leader().filter(|_| local.group().failure().is_none())
}

/// Returns when the local replica learns of a leader that is not in `known`. Without a working
/// local replica, it never returns.
async fn leader_changed(local: Option<&Store>, known: &[Option<NodeId>]) {
    match local.filter(|local| local.group().failure().is_none()) {
        Some(local) => local.group().wait_for_other_leader(known).await,
        None => std::future::pending().await,
    }
}

impl RoutingState {
    fn new(store: GroupId) -> Self {
        Self {
            store,
            tried: Vec::new(),
            leader_hint: None,
            may_have_applied: false,
            storage_error: None,
            reason: "no replica is known".into(),
        }
    }

    fn not_leader(&mut self, node: NodeId, leader: Option<NodeId>) -> AttemptOutcome {
        self.leader_hint = leader.filter(|leader| *leader != node);
        self.reason = match self.leader_hint {
            Some(leader) => format!("{node} reports {leader} as the leader"),
            None => format!("{node} reports no leader"),
        };
        AttemptOutcome::TryNext
    }

    fn failed(&mut self, error: StoreError) -> AttemptOutcome {
        match error {
            StoreError::Unavailable(text) => {
                self.may_have_applied = true;
                self.reason = text;
                AttemptOutcome::TryNext
            }
            StoreError::Unreachable(text) => {
                self.reason = text;
                AttemptOutcome::TryNext
            }
            StoreError::Storage(text) => {
                self.storage_error = Some(text);
                AttemptOutcome::TryNext
            }
            damaged @ StoreError::Damaged(_) => AttemptOutcome::Done(Err(damaged)),
        }
    }

    fn into_error(self) -> StoreError {
        let text = format!(
            "store {} is unreachable: no connection to its nodes, or no quorum ({})",
            self.store.0, self.reason
        );
        match self.may_have_applied {
            true => StoreError::Unavailable(text),
            false => StoreError::Unreachable(text),
        }
    }
}
