//! The faults that start a node from an earlier copy of its disk.
//!
//! The links admit only one instance of a node at a time. To Raft, a clone is therefore a revert
//! while the original is down, followed by a second one when the original returns.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use rand::RngExt;

use super::cluster::{SimCluster, ms};
use crate::{
    NodeId,
    raft::{LogId, Membership, codec},
    sim::{CrashKind, SimDisk},
};

/// The time after which the node restarts from its own disk if no revert has become survivable.
const MAX_DOWNTIME: Duration = Duration::from_secs(3);

/// A revert in progress.
pub(super) struct RevertFault {
    node: NodeId,
    snapshot: SimDisk,
    /// The membership in the snapshot. The voters of an earlier one could form a second quorum.
    membership: Membership,
    original_returns: bool,
    phase: Phase,
}

#[derive(Clone, Copy)]
enum Phase {
    Running {
        until: Duration,
    },
    /// The node is down. Once an entry after `promised` is committed, a quorum of other nodes has
    /// all its votes and entries, and the revert is survivable whatever fails next.
    Down {
        promised: LogId,
    },
}

impl Phase {
    fn running(cluster: &mut SimCluster) -> Self {
        Self::Running { until: cluster.world.now() + ms(cluster.random.random_range(50..1500)) }
    }
}

impl RevertFault {
    /// Takes a snapshot of `node`, unless it is down or its group cannot do without it.
    pub(super) fn begin(cluster: &mut SimCluster, node: NodeId, is_clone: bool) -> Option<Self> {
        let membership = stable_membership(cluster, node)?;
        let snapshot = cluster.world.disk(node)?.snapshot();
        let phase = Phase::running(cluster);
        Some(Self { node, snapshot, membership, original_returns: is_clone, phase })
    }

    /// Advances by one millisecond. Returns `None` when the fault has ended or was abandoned.
    pub(super) fn step(self, cluster: &mut SimCluster) -> Option<Self> {
        match self.phase {
            Phase::Running { until } if cluster.world.now() >= until => self.power_off(cluster),
            Phase::Down { .. } if cluster.world.is_up(self.node) => None,
            Phase::Down { promised } if last_applied(cluster) > Some(promised) => {
                self.swap_disks(cluster)
            }
            _ => Some(self),
        }
    }

    fn power_off(self, cluster: &mut SimCluster) -> Option<Self> {
        stable_membership(cluster, self.node).filter(|current| *current == self.membership)?;
        let log = cluster.running(self.node)?.1.group.inner.engine.state(super::cluster::GROUP);
        let promised = LogId::new(codec::decode_vote(&log.vote?).ok()?.leader_id, log.next);
        cluster.crash(self.node, CrashKind::Power, MAX_DOWNTIME);
        Some(Self { phase: Phase::Down { promised }, ..self })
    }

    fn swap_disks(self, cluster: &mut SimCluster) -> Option<Self> {
        let original = cluster.world.disk(self.node)?.snapshot();
        cluster.revert(self.node, &self.snapshot);
        cluster.count(REVERT_COUNT);
        let phase = Phase::running(cluster);
        self.original_returns.then_some(Self {
            snapshot: original,
            original_returns: false,
            phase,
            ..self
        })
    }
}

/// The name under which completed reverts are counted.
pub(super) const REVERT_COUNT: &str = "node started from an earlier disk";

/// Returns a node's membership if it is applied, is not changing and has at least three voters.
fn stable_membership(cluster: &SimCluster, node: NodeId) -> Option<Membership> {
    let group = cluster.running(node)?.1.group;
    let metrics = group.inner.raft().metrics().borrow_watched().clone();
    let members = group.members();
    let is_stable = members.voters.len() >= 3
        && members.changing.is_empty()
        && metrics.last_applied > *metrics.membership_config.log_id();
    is_stable.then(|| (*metrics.membership_config).clone())
}

fn last_applied(cluster: &SimCluster) -> Option<LogId> {
    let running = cluster.nodes().into_iter().filter_map(|node| cluster.running(node));
    running
        .filter_map(|(_, node)| node.group.inner.raft().metrics().borrow_watched().last_applied)
        .max()
}
