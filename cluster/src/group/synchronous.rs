//! Lets a sole voter wait for nearby learners, so that it acknowledges from two disks while both
//! work. It never depends on a learner: one that is unreachable or slow is left to catch up.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use openraft::async_runtime::WatchReceiver;

use super::Group;
use crate::NodeId;

/// The learners that may be waited for.
pub(crate) type SynchronousCandidates = BTreeMap<NodeId, Readmission>;

/// What a learner that has been slow must reach before writes wait for it again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readmission {
    index: u64,
    monotonic: Duration,
}

impl Group {
    /// How long a write waits for a synchronous learner.
    pub const SYNCHRONOUS_TIMEOUT: Duration = Duration::from_secs(2);
    /// How long writes do not wait for a learner that has been slow.
    pub(super) const SYNCHRONOUS_PAUSE: Duration = Duration::from_secs(60);

    /// Sets the nodes that are near enough for every write to wait for them.
    pub fn set_nearby_nodes(&self, nodes: &BTreeSet<NodeId>) {
        let mut known = self.inner.synchronous.lock();
        *known = nodes
            .iter()
            .map(|node| (*node, known.get(node).copied().unwrap_or_default()))
            .collect();
    }

    /// Returns the learners for which a write waits now.
    pub fn synchronous_learners(&self) -> Vec<NodeId> {
        self.learners_before(u64::MAX)
    }

    /// Returns the synchronous learners that lack the entry at `index`.
    fn learners_before(&self, index: u64) -> Vec<NodeId> {
        let candidates = self.inner.synchronous.lock().clone();
        if candidates.is_empty() {
            return Vec::new();
        }
        let metrics = self.inner.raft().metrics();
        let metrics = metrics.borrow_watched();
        if !metrics.membership_config.voter_ids().eq([self.inner.node.0]) {
            return Vec::new();
        }
        let matched = |node: NodeId| Some((*metrics.replication.as_ref()?.get(&node.0)?)?.index);
        let now = self.inner.env.clock.monotonic();
        let is_awaited = |(node, from): &(NodeId, Readmission)| {
            from.monotonic <= now
                && matched(*node).is_some_and(|matched| (from.index..index).contains(&matched))
        };
        let mut awaited = Vec::from_iter(candidates.into_iter().filter(is_awaited).map(|it| it.0));
        drop(metrics);
        awaited.retain(|node| self.inner.network.recent_round_trip(*node).is_some());
        awaited
    }

    /// Waits until the synchronous learners have the entry at `index` on disk.
    pub(super) async fn wait_for_learners(&self, index: u64) {
        if self.learners_before(index).is_empty() {
            return;
        }
        let mut metrics = self.inner.raft().metrics();
        let written = async {
            while !self.learners_before(index).is_empty() && metrics.changed().await.is_ok() {}
        };
        if self.with_timeout(Self::SYNCHRONOUS_TIMEOUT, written).await.is_some() {
            return;
        }
        self.learners_before(index).into_iter().for_each(|node| self.report_slow_learner(node));
    }

    /// Stops waiting for a learner until it has caught up, and at least for a while.
    pub fn report_slow_learner(&self, node: NodeId) {
        tracing::warn!(target: "warning", group = self.inner.spec.name, %node,
            "a replica is slow, so writes do not wait for it until it has caught up");
        let index = self.inner.raft().metrics().borrow_watched().last_log_index.unwrap_or(0);
        let monotonic = self.inner.env.clock.monotonic() + Self::SYNCHRONOUS_PAUSE;
        self.inner.synchronous.lock().insert(node, Readmission { index, monotonic });
    }
}
