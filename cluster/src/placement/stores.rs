//! Chooses the home node (the preferred leader) and the replicas of a store.

use std::collections::BTreeSet;

use super::{
    ClusterView, GroupView, NodeLoad, PlacementChange, PlacementRules, PlannedAction, StoreView,
    format_nodes,
};
use crate::NodeId;

/// The maximum number of replicas that catch up on one node at the same time.
const MAX_SYNCING_REPLICAS: usize = 2;

/// Returns the next change for a store. Only one change is made at a time.
pub(super) fn plan(
    view: &ClusterView,
    store: &StoreView,
    load: &mut NodeLoad,
) -> Option<PlannedAction> {
    let remove = |reason: &str| {
        Some(PlannedAction {
            change: PlacementChange::RemoveStore(store.id),
            reason: reason.to_owned(),
        })
    };
    if store.retired && store.mailboxes == 0 && store.replicas.is_empty() {
        return remove("its last replica is gone, and it contains no mailboxes");
    }
    let group = store.group.as_ref()?;
    if store.retired && store.mailboxes == 0 && store.spooled == Some(0) {
        return remove("it is unused and empty");
    }
    let planner = StorePlanner { view, store, group, site: current_site(view, store) };
    let (home, replicas, reason) = planner
        .replace_home(load)
        .or_else(|| planner.return_home(load))
        .or_else(|| planner.rebalance_home(load))
        .or_else(|| planner.add_replica(load))
        .or_else(|| planner.remove_replica(load))?;
    for new in replicas.difference(&store.replicas) {
        *load.replicas.entry(*new).or_default() += 1;
        *load.syncing.entry(*new).or_default() += 1;
    }
    if home != store.home && store.mailboxes > 0 {
        *load.homes.entry(home).or_default() += 1;
        load.homes.entry(store.home).and_modify(|homes| *homes = homes.saturating_sub(1));
    }
    Some(PlannedAction {
        change: PlacementChange::Store { store: store.id, home, replicas },
        reason,
    })
}

/// Returns the site in which the store should be now: its own or, while that has no usable node,
/// the site of its home.
fn current_site<'a>(view: &'a ClusterView, store: &'a StoreView) -> &'a str {
    let is_usable =
        view.nodes.iter().any(|node| node.site == store.site && view.is_usable(node.id));
    view.site(store.home).filter(|_| !is_usable).unwrap_or(&store.site)
}

/// The new home, the new replicas and the reason.
type ReplicaChange = (NodeId, BTreeSet<NodeId>, String);

struct StorePlanner<'a> {
    view: &'a ClusterView,
    store: &'a StoreView,
    group: &'a GroupView,
    site: &'a str,
}

impl StorePlanner<'_> {
    fn is_complete(&self, node: NodeId) -> bool {
        self.view.is_reachable(node) && self.group.ready.contains(&node)
    }

    /// Returns the replicas on usable nodes.
    fn usable_replicas(&self) -> impl Iterator<Item = NodeId> {
        self.store.replicas.iter().copied().filter(|node| self.view.is_usable(*node))
    }

    /// Counts the usable replicas that are reachable and caught up.
    fn complete_count(&self) -> usize {
        self.usable_replicas().filter(|node| self.is_complete(*node)).count()
    }

    /// Returns the desired number of replicas, limited by the number of nodes that are not
    /// draining. Unreachable nodes are counted, because they may return and reducing the number of
    /// voters would not help.
    fn target_count(&self) -> usize {
        let nodes = self.view.nodes.iter().filter(|node| !node.draining).count();
        usize::from(self.store.wanted).clamp(1, nodes.max(1))
    }

    /// Returns whether no replica is catching up.
    fn is_settled(&self) -> bool {
        let view = self.view;
        self.store.replicas.iter().all(|node| !view.is_reachable(*node) || self.is_complete(*node))
    }

    fn is_in_site(&self, node: NodeId) -> bool {
        self.view.site(node) == Some(self.site)
    }

    /// Moves the home to another replica if its node is draining, was removed, or has been
    /// unreachable for so long that its replica was replaced.
    fn replace_home(&self, load: &NodeLoad) -> Option<ReplicaChange> {
        let (view, store) = (self.view, self.store);
        let has_replica = store.replicas.contains(&store.home);
        if has_replica && view.is_usable(store.home) {
            return None;
        }
        let draining = view.node(store.home).is_none_or(|node| node.draining);
        if !draining && has_replica && self.usable_replicas().count() < self.target_count() {
            return None;
        }
        let home =
            self.usable_replicas().filter(|node| self.is_complete(*node)).min_by_key(|node| {
                (!self.is_in_site(*node), NodeLoad::count(&load.homes, *node), *node)
            })?;
        let mut replicas = store.replicas.clone();
        replicas.retain(|node| view.node(*node).is_some());
        Some((home, replicas, view.describe_problem(store.home)))
    }

    /// Moves the home back to the store's site as soon as a replica there is complete.
    fn return_home(&self, load: &NodeLoad) -> Option<ReplicaChange> {
        if self.is_in_site(self.store.home) {
            return None;
        }
        let home = self
            .usable_replicas()
            .filter(|node| self.is_complete(*node) && self.is_in_site(*node))
            .min_by_key(|node| (NodeLoad::count(&load.homes, *node), *node))?;
        Some((
            home,
            self.store.replicas.clone(),
            format!("the store belongs to site {}", self.site),
        ))
    }

    /// Moves a store's home from a node that is home to several stores to an idle node in the same
    /// site. A node is idle if it is home to no mailboxes, for example because it is new, was
    /// drained or was down.
    fn rebalance_home(&self, load: &NodeLoad) -> Option<ReplicaChange> {
        let (view, store) = (self.view, self.store);
        let idle_store = store.retired || store.mailboxes == 0;
        if idle_store || NodeLoad::count(&load.homes, store.home) < 2 {
            return None;
        }
        let idle =
            |node: &NodeId| view.is_settled(*node) && NodeLoad::count(&load.homes, *node) == 0;
        let home = self
            .usable_replicas()
            .filter(|node| self.is_complete(*node) && self.is_in_site(*node))
            .find(idle)?;
        Some((home, store.replicas.clone(), format!("{home} is not the leader for any mailboxes")))
    }

    /// Adds a replica if there are too few, or if one is outside the store's site.
    fn add_replica(&self, load: &NodeLoad) -> Option<ReplicaChange> {
        let (view, store) = (self.view, self.store);
        if !self.is_settled() {
            return None;
        }
        let usable: BTreeSet<NodeId> = self.usable_replicas().collect();
        let too_few = usable.len() < self.target_count();
        let off_site = usable.len() == self.target_count()
            && self.view.is_usable(store.home)
            && usable.iter().any(|node| !self.is_in_site(*node));
        if !too_few && !off_site {
            return None;
        }
        let required_space = PlacementRules::space_for_replica(store.bytes);
        let new = view
            .nodes
            .iter()
            .filter(|node| node.reachable && !node.draining && !store.replicas.contains(&node.id))
            .filter(|node| too_few || self.is_in_site(node.id))
            // A joining node is reachable before it has reported its free space.
            .filter(|node| node.disk_free.unwrap_or(0) >= required_space)
            .filter(|node| NodeLoad::count(&load.syncing, node.id) < MAX_SYNCING_REPLICAS)
            .min_by_key(|node| {
                let replicas = NodeLoad::count(&load.replicas, node.id);
                (!self.is_in_site(node.id), replicas, std::cmp::Reverse(node.disk_free), node.id)
            })?;
        let bad: Vec<String> = store
            .replicas
            .iter()
            .filter(|node| !usable.contains(node))
            .map(|node| view.describe_problem(*node))
            .collect();
        let reason = match (too_few, bad.is_empty()) {
            (true, true) => format!("{} replicas are configured", store.wanted),
            (true, false) => bad.join(", "),
            (false, _) => format!("{} is in the store's site", new.id),
        };
        let mut replicas = store.replicas.clone();
        replicas.insert(new.id);
        Some((store.home, replicas, reason))
    }

    /// Removes a replica once enough complete replicas exist without it.
    fn remove_replica(&self, load: &NodeLoad) -> Option<ReplicaChange> {
        let (view, store) = (self.view, self.store);
        if !self.is_settled() || self.complete_count() < self.target_count() {
            return None;
        }
        let surplus = self.usable_replicas().count() > self.target_count();
        let victim = store
            .replicas
            .iter()
            .copied()
            .filter(|node| *node != store.home)
            .filter(|node| !view.is_usable(*node) || (surplus && self.is_redundant(*node)))
            .max_by_key(|node| {
                let replicas = NodeLoad::count(&load.replicas, *node);
                let gone = view.node(*node).is_none();
                (
                    gone,
                    !view.is_usable(*node),
                    !view.is_reachable(*node),
                    !self.is_in_site(*node),
                    replicas,
                    *node,
                )
            })?;
        let mut replicas = store.replicas.clone();
        replicas.remove(&victim);
        let reason = match view.describe_problem(victim) {
            problem if problem.is_empty() => {
                format!("{} replicas are sufficient", format_nodes(&replicas))
            }
            problem => problem,
        };
        Some((store.home, replicas, reason))
    }

    /// Returns whether enough complete replicas remain without `node`.
    fn is_redundant(&self, node: NodeId) -> bool {
        self.complete_count() - usize::from(self.is_complete(node)) >= self.target_count()
    }
}
