//! Placement: which nodes vote in the domain group, which nodes hold replicas of each store, and a
//! group's next step towards that. These are pure functions of what the domain group's leader sees,
//! without a clock or network.
//!
//! [`plan`] computes the desired state. The domain group's leader runs it, and writes its changes
//! to the directory or applies them to the domain group. [`next_step`] moves a group towards its
//! target, one membership change at a time. The leader of each store's group runs it, as does
//! [`plan`] for the domain group. Repeated runs converge, and every change carries a readable
//! reason.
//!
//! These invariants hold at every step, for any view:
//! - The last complete replica of a store is never removed.
//! - After a change of voters, a quorum of the new voters is reachable.
//! - An unreachable member is replaced, never just dropped.

mod handover;
mod loss;
mod members;
mod sites;
mod stores;
#[cfg(test)]
mod tests;
mod voters;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{GroupId, NodeId, log::LogOptions};

pub use handover::successor;
pub use loss::{LossImpact, can_leave, can_remove, impact_of_losing};
pub use members::{MemberStep, MembershipTarget, next_step};

/// The maximum number of voters in a group.
pub const MAX_VOTERS: usize = 5;

/// A member of the cluster. Removed nodes are not listed, so a group member without a `NodeView`
/// has been removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    pub id: NodeId,
    pub site: String,
    /// Whether the node is being drained.
    pub draining: bool,
    /// Whether the node is shutting down, and waits for others to take over its votes.
    pub stopping: bool,
    pub reachable: bool,
    /// How long the node has been reachable or unreachable.
    pub since: Duration,
    /// The free bytes on the node's data disk, if known.
    pub disk_free: Option<u64>,
}

/// The current membership of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupView {
    pub voters: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
    pub leader: Option<NodeId>,
    /// The members, including the leader, that are caught up: they have the log except for a short
    /// tail and, for a store, all message bodies.
    pub ready: BTreeSet<NodeId>,
}

impl GroupView {
    fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// The desired state of a store according to the directory, and its actual state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreView {
    pub id: GroupId,
    /// The site to which the store belongs, even while its home is elsewhere.
    pub site: String,
    /// The preferred leader.
    pub home: NodeId,
    /// The nodes that should have a replica.
    pub replicas: BTreeSet<NodeId>,
    /// The desired number of replicas.
    pub wanted: u8,
    /// Whether the store is removed once it is empty.
    pub retired: bool,
    /// The number of mailboxes in the store.
    pub mailboxes: u64,
    /// The number of messages in the store's spool, or `None` if it is unknown because no replica
    /// responds.
    pub spooled: Option<u64>,
    /// The size of the store in bytes.
    pub bytes: u64,
    /// The store's group, or `None` if it has no reachable leader.
    pub group: Option<GroupView>,
    /// The membership as the reachable members know it, for use while `group` is `None`. Members
    /// count as ready if they have the longest log and all message bodies. The state of unreachable
    /// members is unknown.
    pub leaderless: GroupView,
}

/// The placement policy. See the `cluster.*` settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacementRules {
    /// How long a node may be unreachable before it is replaced.
    pub replace_after: Duration,
    /// How long a home node must have been reachable before leadership returns to it.
    pub settle_time: Duration,
    /// The free bytes below which a leader transfers leadership to a replica with enough space,
    /// because its log and database will soon refuse writes.
    pub low_disk: u64,
    /// The free bytes at which a node has enough space to lead. This exceeds `low_disk`, so that
    /// leadership does not flap.
    pub enough_disk: u64,
}

impl PlacementRules {
    /// Returns the free bytes that a node needs to receive a replica of a store of this size.
    pub fn space_for_replica(store_bytes: u64) -> u64 {
        store_bytes.saturating_add(store_bytes / 4)
    }
}

impl Default for PlacementRules {
    fn default() -> Self {
        let log = LogOptions::default().min_free;
        Self {
            replace_after: Duration::from_secs(600),
            settle_time: Duration::from_secs(30),
            low_disk: log,
            enough_disk: 2 * log,
        }
    }
}

/// The cluster as the domain group's leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// All members, including draining ones.
    pub nodes: Vec<NodeView>,
    pub domain: GroupView,
    pub stores: Vec<StoreView>,
    /// The sites that were declared branches, and whether each must work without its WAN link.
    pub branches: BTreeMap<String, bool>,
    pub rules: PlacementRules,
}

impl ClusterView {
    fn node(&self, id: NodeId) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Returns whether the node is listed and reachable.
    fn is_reachable(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.reachable)
    }

    /// Returns whether the node has enough disk space to lead. Unknown free space counts as enough.
    fn has_enough_disk(&self, id: NodeId) -> bool {
        let free = self.node(id).and_then(|node| node.disk_free);
        free.is_none_or(|free| free >= self.rules.enough_disk)
    }

    /// Returns the node's free bytes if they are below the `low_disk` threshold.
    fn low_disk_space(&self, id: NodeId) -> Option<u64> {
        self.node(id)?.disk_free.filter(|free| *free < self.rules.low_disk)
    }

    fn site(&self, id: NodeId) -> Option<&str> {
        self.node(id).map(|node| node.site.as_str())
    }

    /// Returns whether the node is not draining, and is reachable or only briefly unreachable.
    fn is_usable(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| {
            !node.draining && (node.reachable || node.since <= self.rules.replace_after)
        })
    }

    /// Returns whether the node has been reachable for long enough to take its roles back.
    fn is_settled(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| {
            node.reachable && !node.stopping && node.since >= self.rules.settle_time
        })
    }

    /// Returns whether a majority of `voters` is reachable.
    fn has_reachable_quorum(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.iter().filter(|node| self.is_reachable(**node)).count() > voters.len() / 2
    }

    /// Describes what is wrong with a node. Returns an empty string if the node is healthy.
    fn describe_problem(&self, id: NodeId) -> String {
        match self.node(id) {
            None => format!("{id} was removed"),
            Some(node) if node.draining => format!("{id} is draining"),
            Some(node) if node.stopping => format!("{id} is stopping"),
            Some(node) if !node.reachable => {
                format!("{id} has not responded for {} s", node.since.as_secs())
            }
            Some(_) => String::new(),
        }
    }
}

/// A change that the planner requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementChange {
    /// A membership change of the domain group.
    Domain(MemberStep),
    /// The new home and replicas of a store, to be written to the directory.
    Store {
        store: GroupId,
        /// The preferred leader.
        home: NodeId,
        /// The nodes that should have a replica, including the home.
        replicas: BTreeSet<NodeId>,
    },
    /// The removal of an empty, retired store from the directory.
    RemoveStore(GroupId),
}

/// A change and its reason, which is a phrase such as `node 3 has not answered for 700 s`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedAction {
    pub change: PlacementChange,
    pub reason: String,
}

impl std::fmt::Display for PlannedAction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.change {
            PlacementChange::Domain(step) => write!(f, "configuration database: {step}")?,
            PlacementChange::Store { store, home, replicas } => {
                write!(
                    f,
                    "store {}: replicas on {}, home is {home}",
                    store.0,
                    format_nodes(replicas)
                )?;
            }
            PlacementChange::RemoveStore(store) => write!(f, "store {}: removed", store.0)?,
        }
        write!(f, " ({})", self.reason)
    }
}

/// Formats node ids for a message.
pub(crate) fn format_nodes(nodes: &BTreeSet<NodeId>) -> String {
    let numbers: Vec<String> = nodes.iter().map(|node| node.0.to_string()).collect();
    match numbers.as_slice() {
        [] => "no node".into(),
        [one] => format!("node {one}"),
        many => format!("nodes {}", many.join(", ")),
    }
}

/// Returns the actions to perform now, in order. The list is empty if the cluster is in its desired
/// state or nothing can be done at the moment.
pub fn plan(view: &ClusterView) -> Vec<PlannedAction> {
    let mut actions = Vec::new();
    if let Some((step, reason)) = next_step(view, &view.domain, &domain_target(view)) {
        actions.push(PlannedAction { change: PlacementChange::Domain(step), reason });
    }
    let mut load = NodeLoad::from_view(view);
    for store in &view.stores {
        if let Some(action) = stores::plan(view, store, &mut load) {
            actions.push(action);
        }
    }
    actions
}

/// Returns the target of the domain group: all nodes are members, and the selected ones vote.
pub fn domain_target(view: &ClusterView) -> MembershipTarget {
    MembershipTarget {
        members: view.nodes.iter().map(|node| node.id).collect(),
        voters: handover_voters(view, &view.domain).unwrap_or_else(|| voters::domain_voters(view)),
        home: None,
    }
}

/// Returns the target membership of a store's group.
pub fn store_target(view: &ClusterView, store: &StoreView) -> MembershipTarget {
    let empty = GroupView::default();
    let group = store.group.as_ref().unwrap_or(&empty);
    MembershipTarget {
        members: store.replicas.clone(),
        voters: handover_voters(view, group)
            .unwrap_or_else(|| voters::store_voters(view, store, group)),
        home: Some(store.home),
    }
}

fn handover_voters(view: &ClusterView, group: &GroupView) -> Option<BTreeSet<NodeId>> {
    successor(view, group).map(|node| BTreeSet::from([node]))
}

/// The load of each node, which is updated while a plan is built.
#[derive(Debug, Default)]
struct NodeLoad {
    replicas: BTreeMap<NodeId, usize>,
    /// The number of stores with mailboxes that have their home on each node. The empty store with
    /// which a new node starts does not count.
    homes: BTreeMap<NodeId, usize>,
    /// The number of replicas that are still catching up on each node.
    syncing: BTreeMap<NodeId, usize>,
}

impl NodeLoad {
    fn from_view(view: &ClusterView) -> Self {
        let mut load = Self::default();
        for store in &view.stores {
            *load.homes.entry(store.home).or_default() += usize::from(store.mailboxes > 0);
            for replica in &store.replicas {
                *load.replicas.entry(*replica).or_default() += 1;
                let ready = store.group.as_ref().is_none_or(|group| group.ready.contains(replica));
                if !ready {
                    *load.syncing.entry(*replica).or_default() += 1;
                }
            }
        }
        load
    }

    fn count(map: &BTreeMap<NodeId, usize>, node: NodeId) -> usize {
        map.get(&node).copied().unwrap_or(0)
    }
}
