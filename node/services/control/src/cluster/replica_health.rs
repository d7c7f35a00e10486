//! Checks each replica by the position that its own node reports, and finds the replicas and nodes
//! that make no progress, whatever the cause.

use std::{collections::BTreeMap, time::Duration};

use posthouse_alerts::{Finding, kind};
use posthouse_cluster::{GroupId, GroupStatus};

use super::{
    Cluster,
    group_state::leader_status,
    status::{NodeStatus, NodeStatuses},
};

/// How long a replica or a node may make no progress. This exceeds a starting node's wait for a quorum.
const STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// What a replica lacks. The value changes whenever the replica makes progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backlog {
    Entries { applied: u64, snapshot_bytes: u64 },
    Bodies(u64),
}

/// How one replica keeps up with its group.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReplicaProgress {
    /// The index that the leader had applied at the latest poll.
    leader_applied: u64,
    /// The same at the poll before. Statuses differ in age, so only this much can be expected.
    expected: u64,
    backlog: Option<Backlog>,
    /// The time for which the backlog has not changed.
    unchanged_for: Duration,
}

impl ReplicaProgress {
    /// Returns the progress of the replica on `node` after another poll.
    fn next(self, node: u64, own: &NodeStatus, leader: &GroupStatus, elapsed: Duration) -> Self {
        let applied = own.applied(leader.id);
        let backlog = if applied < self.leader_applied {
            let snapshots = leader.snapshots.iter().filter(|snapshot| snapshot.peer.0 == node);
            Some(Backlog::Entries {
                applied,
                snapshot_bytes: snapshots.map(|snapshot| snapshot.done).sum(),
            })
        } else {
            let replica = own.replicas.iter().find(|replica| replica.store == leader.id);
            replica
                .map(|replica| replica.missing_bodies)
                .filter(|count| *count > 0)
                .map(Backlog::Bodies)
        };
        let unchanged_for =
            if backlog == self.backlog { self.unchanged_for + elapsed } else { Duration::ZERO };
        Self {
            leader_applied: leader.applied,
            expected: self.leader_applied,
            backlog,
            unchanged_for,
        }
    }

    fn stalled_at(&self) -> Option<Backlog> {
        self.backlog.filter(|_| self.unchanged_for >= STALL_TIMEOUT)
    }
}

impl NodeStatus {
    fn applied(&self, group: GroupId) -> u64 {
        self.group(group).map_or(0, |status| status.applied)
    }

    /// Returns the number of entries that this node's replica should have applied, but has not.
    pub(super) fn lag(&self, group: GroupId) -> u64 {
        let expected = self.progress.get(&group).map_or(0, |progress| progress.expected);
        expected.saturating_sub(self.applied(group))
    }

    /// Returns whether this node's replica must not count as a copy, however small its lag is.
    pub(super) fn is_impaired(&self, group: GroupId) -> bool {
        self.group(group).is_some_and(|status| status.reverted || status.stale)
            || self.progress.get(&group).is_some_and(|progress| progress.stalled_at().is_some())
    }

    pub(super) fn has_stalled_log(&self) -> bool {
        let mut backlogs = self.progress.values().filter_map(ReplicaProgress::stalled_at);
        backlogs.any(|backlog| matches!(backlog, Backlog::Entries { .. }))
    }
}

/// What successive polls have shown about a connected node.
#[derive(Debug, Default)]
struct NodeHealth {
    replicas: BTreeMap<GroupId, ReplicaProgress>,
    /// The time for which the node has reported no status, if it reports none.
    silent_for: Option<Duration>,
    is_reverted: bool,
    was_reverted: bool,
}

impl NodeHealth {
    fn next(&self, node: u64, statuses: &NodeStatuses, elapsed: Duration) -> Self {
        let Some(own) = statuses.get(&node) else {
            let silent_for = Some(self.silent_for.map_or(Duration::ZERO, |time| time + elapsed));
            return Self { silent_for, ..Self::default() };
        };
        let groups = statuses.values().flat_map(|status| &status.groups);
        let led = groups.filter(|group| group.quorum && !group.members.is_empty());
        let replicas = led
            .filter_map(|group| leader_status(group.id, statuses))
            .filter(|leader| leader.members.iter().any(|member| member.node.0 == node))
            .map(|leader| {
                let previous = self.replicas.get(&leader.id).copied().unwrap_or_default();
                (leader.id, previous.next(node, own, leader, elapsed))
            });
        Self {
            replicas: replicas.collect(),
            silent_for: None,
            is_reverted: own.groups.iter().any(|group| group.reverted),
            was_reverted: own.groups.iter().any(|group| group.recently_reverted),
        }
    }

    fn findings(&self, node: u64, host: &str) -> Vec<Finding> {
        let mut all = Vec::new();
        let mut add = |kind, text: &str, remedy: &str| {
            let message = format!("node {node} ({host}) {text}");
            all.push(Finding::new(kind, host, message, remedy).on_node(node));
        };
        if self.silent_for >= Some(STALL_TIMEOUT) {
            let remedy = "Check that node's log or console. It may be waiting for its replica of the \
                configuration database.";
            add(kind::NODE_NOT_SERVING, "is connected, but is not serving", remedy);
        }
        let stalled: Vec<_> = self.replicas.iter().filter_map(describe_stall).collect();
        if !stalled.is_empty() {
            let remedy = "Check that node's log, disk and network connections, then restart it. Do not \
                stop another node until the replica has caught up.";
            add(
                kind::REPLICA_STALLED,
                &format!("makes no progress: {}", stalled.join("; ")),
                remedy,
            );
        }
        if self.is_reverted || self.was_reverted {
            let state = if self.is_reverted { "is being" } else { "has been" };
            let text = format!("lost data that it had acknowledged, and {state} refilled");
            let remedy = "Do not stop or revert another node until the refill has finished. If the node \
                was not reverted to a snapshot, check its disks and their write caches.";
            add(kind::REPLICA_REVERTED, &text, remedy);
        }
        all
    }
}

fn describe_stall((group, progress): (&GroupId, &ReplicaProgress)) -> Option<String> {
    let missing = match progress.stalled_at()? {
        Backlog::Entries { .. } => "changes",
        Backlog::Bodies(_) => "message bodies",
    };
    Some(match *group {
        GroupId::DOMAIN => format!("its configuration database lacks {missing}"),
        GroupId(store) => format!("its replica of store {store} lacks {missing}"),
    })
}

/// The health of all connected members.
#[derive(Debug, Default)]
pub(super) struct ReplicaHealth {
    nodes: BTreeMap<u64, NodeHealth>,
    /// The monotonic time of the latest poll.
    polled_at: Duration,
}

impl ReplicaHealth {
    fn observe(&mut self, connected: &[u64], statuses: &NodeStatuses, now: Duration) {
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.polled_at, now));
        self.nodes.retain(|node, _| connected.contains(node));
        for node in connected {
            let health = self.nodes.entry(*node).or_default();
            *health = health.next(*node, statuses, elapsed);
        }
    }

    /// Adds the progress of each node's replicas to its status.
    pub(super) fn annotate(&self, statuses: &mut NodeStatuses) {
        for (node, health) in &self.nodes {
            if let Some(status) = statuses.get_mut(node) {
                status.progress.clone_from(&health.replicas);
            }
        }
    }
}

impl Cluster {
    /// Evaluates the statuses that have just been polled.
    pub(super) async fn check_replica_health(&self) {
        if self.parts.directory.is_single_node() {
            return self.replica_health.lock().nodes.clear();
        }
        let statuses = self.node_statuses().await;
        let members = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let is_connected = |node: &u64| *node == self.parts.node || self.is_reachable(*node);
        let connected: Vec<_> = members.map(|node| node.id).filter(is_connected).collect();
        self.replica_health.lock().observe(&connected, &statuses, self.parts.env.clock.monotonic());
    }

    pub(super) fn replica_findings(&self) -> Vec<Finding> {
        let nodes = self.parts.directory.nodes();
        let health = self.replica_health.lock();
        let findings = nodes
            .iter()
            .filter_map(|node| Some(health.nodes.get(&node.id)?.findings(node.id, &node.host)));
        findings.flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{MemberStatus, NodeId};

    use super::{
        super::{group_state::GroupState, status::ReplicaStatus},
        *,
    };

    const STORE: GroupId = GroupId(1);

    fn replica(applied: u64, missing_bodies: u64) -> NodeStatus {
        NodeStatus {
            groups: vec![GroupStatus { id: STORE, applied, ..Default::default() }],
            replicas: vec![ReplicaStatus { store: STORE, missing_bodies, ..Default::default() }],
            ..Default::default()
        }
    }

    /// Polls for 20 seconds while node 1 leads, applies an entry per second from index 100 on, and
    /// believes that node 2 is current. Returns the lag and the findings of node 2.
    fn assess(report: impl Fn(u64) -> Option<NodeStatus>) -> (u64, Vec<&'static str>) {
        let mut health = ReplicaHealth::default();
        let mut statuses = NodeStatuses::new();
        for second in 0..=20 {
            let mut leader = replica(100 + second, 0);
            leader.groups[0].quorum = true;
            leader.groups[0].members = vec![MemberStatus { node: NodeId(2), ..Default::default() }];
            statuses = NodeStatuses::from([(1, leader)]);
            statuses.extend(report(second).map(|status| (2, status)));
            health.observe(&[1, 2], &statuses, Duration::from_secs(second));
        }
        health.annotate(&mut statuses);
        let lag = GroupState::from_statuses(STORE, &statuses).member(2).unwrap().lag.unwrap();
        (lag, health.nodes[&2].findings(2, "n2").iter().map(|found| found.kind.name).collect())
    }

    #[test]
    fn replica_that_makes_progress_is_not_reported() {
        assert_eq!(assess(|second| Some(replica(99 + second, 0))), (0, vec![]));
        assert_eq!(assess(|second| Some(replica(second, 0))), (99, vec![]));
        assert_eq!(assess(|second| Some(replica(100 + second, 50 - second))), (0, vec![]));
        assert_eq!(assess(|second| (second < 10).then(|| replica(100 + second, 0))), (0, vec![]));
    }

    #[test]
    fn lack_of_progress_is_reported_whatever_the_leader_believes() {
        let stalled = |lag| (lag, vec!["replica_stalled"]);
        assert_eq!(assess(|_| Some(replica(95, 0))), stalled(24));
        assert_eq!(assess(|_| Some(NodeStatus::default())), stalled(119));
        assert_eq!(assess(|second| Some(replica(100 + second, 3))), stalled(0));
        assert_eq!(assess(|_| None), (0, vec!["node_not_serving"]));
    }
}
