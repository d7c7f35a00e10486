//! Skips a log entry whose command cannot be applied, on all replicas or on none.
//!
//! Raft has stopped at such an entry, so the replicas agree in a two-phase commit. Each first
//! promises durably not to apply the entry, and the entry is marked as skipped only when all have
//! promised. The markers are the only state, so any node can complete an interrupted attempt.

mod replica;

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::{BoxFuture, join_all};

pub(super) use self::replica::SkipService;
use self::replica::{EntryState, SkipRequest, Step};
use super::Node;
use crate::{
    FailedEntry, GroupId, NodeId, OpenError, network::Service, raft::skip_markers::SkipMarkers,
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What [`Node::skip_entry`] does in the current state of the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipPlan {
    /// No replica has applied the entry, and all of them skip it.
    Skip,
    /// An interrupted attempt has skipped the entry on some replicas, and the others follow.
    Complete,
    /// This node applied the entry during an interrupted attempt. The promises of that attempt are
    /// withdrawn, so that the other replicas can apply it too.
    Cancel(NodeId),
}

/// The reason why an entry was not skipped on all replicas.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SkipError {
    #[error("{0} has applied the entry, so skipping it would make the replicas differ")]
    Applied(NodeId),
    #[error("every replica must take part, but the request to {0} failed: {1}")]
    Unavailable(NodeId, String),
}

impl Node {
    /// Asks `replicas` what [`Self::skip_entry`] would do.
    pub fn plan_skip<'a>(
        &'a self,
        group: GroupId,
        entry: &'a FailedEntry,
        replicas: &'a BTreeSet<NodeId>,
    ) -> BoxFuture<'a, Result<SkipPlan, SkipError>> {
        Box::pin(async move { Coordinator { node: self, group, entry, replicas }.plan().await })
    }

    /// Skips `entry` on `replicas`, which must include every member of the group that can ever
    /// return. Each of these nodes then reports [`Self::needs_restart`].
    pub fn skip_entry<'a>(
        &'a self,
        group: GroupId,
        entry: &'a FailedEntry,
        replicas: &'a BTreeSet<NodeId>,
    ) -> BoxFuture<'a, Result<SkipPlan, SkipError>> {
        Box::pin(Coordinator { node: self, group, entry, replicas }.run())
    }

    /// Returns whether a stopped group can continue past its failed entry once it is restarted.
    pub fn needs_restart(&self) -> bool {
        self.inner.skip.needs_restart()
    }

    pub(super) async fn load_skip_markers(&self, group: GroupId) -> Result<SkipMarkers, OpenError> {
        let disk = self.inner.env.disk.clone();
        let log = self.inner.options.log.clone();
        let loaded = self.inner.env.blocking(move || SkipMarkers::load(disk.as_ref(), log, group));
        let loaded = loaded.await.map_err(OpenError::Storage)?;
        loaded.map_err(|error| OpenError::Storage(error.to_string()))
    }
}

struct Coordinator<'a> {
    node: &'a Node,
    group: GroupId,
    entry: &'a FailedEntry,
    replicas: &'a BTreeSet<NodeId>,
}

/// The state of the entry on each replica.
struct Responses(Vec<(NodeId, EntryState)>);

impl Responses {
    fn find(&self, wanted: EntryState) -> Option<NodeId> {
        self.0.iter().find(|(_, state)| *state == wanted).map(|(node, _)| *node)
    }
}

impl Coordinator<'_> {
    async fn plan(&self) -> Result<SkipPlan, SkipError> {
        let states = self.send_to_all(Step::Query).await?;
        // A replica that is past a skipped entry without a marker has received it as a blank entry.
        if states.find(EntryState::Skipped).is_some() {
            return Ok(SkipPlan::Complete);
        }
        match (states.find(EntryState::Applied), states.find(EntryState::Held)) {
            (None, _) => Ok(SkipPlan::Skip),
            (Some(node), Some(_)) => Ok(SkipPlan::Cancel(node)),
            (Some(node), None) => Err(SkipError::Applied(node)),
        }
    }

    async fn run(self) -> Result<SkipPlan, SkipError> {
        let mut plan = self.plan().await?;
        if plan == SkipPlan::Skip
            && let Some(node) = self.send_to_all(Step::Hold).await?.find(EntryState::Applied)
        {
            plan = SkipPlan::Cancel(node);
        }
        let decision = match plan {
            SkipPlan::Skip | SkipPlan::Complete => Step::Skip,
            SkipPlan::Cancel(_) => Step::Release,
        };
        self.send_to_all(decision).await?;
        Ok(plan)
    }

    async fn send_to_all(&self, step: Step) -> Result<Responses, SkipError> {
        let send = |node: NodeId| async move {
            let state = self.send(node, step).await;
            state.map(|state| (node, state)).map_err(|reason| SkipError::Unavailable(node, reason))
        };
        let requests: Vec<_> = self.replicas.iter().copied().map(send).collect();
        join_all(requests).await.into_iter().collect::<Result<_, _>>().map(Responses)
    }

    async fn send(&self, to: NodeId, step: Step) -> Result<EntryState, String> {
        let request = SkipRequest { group: self.group, entry: self.entry.clone(), step };
        if to == self.node.id() {
            return self.node.inner.skip.execute(request).await;
        }
        let bytes = postcard::to_vec(&request).map_err(|error| error.to_string())?;
        let response =
            self.node.network().request(to, Service::SKIP, bytes.into(), REQUEST_TIMEOUT);
        let response = response.await.map_err(|error| error.to_string())?;
        postcard::from_bytes(&response).map_err(|error| error.to_string())
    }
}
