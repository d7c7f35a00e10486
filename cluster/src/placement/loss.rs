//! Tells administrators what losing or removing a node would cost.

use std::collections::BTreeSet;

use super::{ClusterView, GroupView, StoreView, format_nodes};
use crate::{GroupId, NodeId};

/// The consequences of losing a node permanently at this moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LossImpact {
    /// The stores whose only complete replica is on the node.
    pub lost: Vec<GroupId>,
    /// The stores that would be unavailable until an administrator promotes the other replica,
    /// which is believed to be complete.
    pub needs_promotion: Vec<GroupId>,
    /// The stores that would be unavailable until other nodes return.
    pub unavailable: Vec<GroupId>,
    /// The stores that are already unavailable, and whose only complete replica may be on the node.
    pub last_replica: Vec<GroupId>,
    /// The stores that are already unavailable, and for which another reachable node has as much
    /// data.
    pub already_unavailable: Vec<GroupId>,
    /// Whether settings would become read-only.
    pub read_only: bool,
}

impl LossImpact {
    /// Returns whether losing the node would have no effect.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl std::fmt::Display for LossImpact {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_empty() {
            return f.write_str("no impact");
        }
        let stores = |stores: &[GroupId]| {
            let numbers: Vec<String> = stores.iter().map(|store| store.0.to_string()).collect();
            match numbers.as_slice() {
                [one] => format!("store {one}"),
                many => format!("stores {}", many.join(", ")),
            }
        };
        let already = |ids: &[GroupId]| {
            let verb = if ids.len() == 1 { "is" } else { "are" };
            format!("{} {verb} already unavailable", stores(ids))
        };
        let mut parts = Vec::new();
        if !self.last_replica.is_empty() {
            let text = already(&self.last_replica);
            parts.push(format!("{text}, and this may be the only complete replica"));
        }
        if !self.already_unavailable.is_empty() {
            parts.push(already(&self.already_unavailable));
        }
        if !self.lost.is_empty() {
            parts.push(format!("{} would be lost", stores(&self.lost)));
        }
        if !self.needs_promotion.is_empty() {
            parts.push(format!(
                "{} would be unavailable until the other replica is promoted",
                stores(&self.needs_promotion)
            ));
        }
        if !self.unavailable.is_empty() {
            parts.push(format!("{} would be unavailable", stores(&self.unavailable)));
        }
        if self.read_only {
            parts.push("the configuration would be read-only".into());
        }
        f.write_str(&parts.join("; "))
    }
}

/// Returns whether a quorum of the group's voters would be reachable without `node`.
fn has_quorum_without(view: &ClusterView, group: &GroupView, node: NodeId) -> bool {
    let rest = group.voters.iter().filter(|voter| **voter != node && view.is_reachable(**voter));
    rest.count() > group.voters.len() / 2
}

/// Returns the other members that are caught up.
fn other_complete_replicas(
    view: &ClusterView,
    group: &GroupView,
    node: NodeId,
) -> BTreeSet<NodeId> {
    let is_other = |id: &NodeId| *id != node && view.node(*id).is_some() && group.contains(*id);
    group.ready.iter().copied().filter(is_other).collect()
}

/// Returns what would be lost or unavailable if `node` failed now.
pub fn impact_of_losing(view: &ClusterView, node: NodeId) -> LossImpact {
    let mut loss = LossImpact::default();
    if view.domain.voters.contains(&node) && !has_quorum_without(view, &view.domain, node) {
        loss.read_only = true;
    }
    for store in &view.stores {
        let Some(group) = &store.group else {
            if store.leaderless.contains(node) || store.replicas.contains(&node) {
                let spare = other_complete_replicas(view, &store.leaderless, node)
                    .iter()
                    .any(|id| view.is_reachable(*id));
                // If `node` is unreachable, it may have more entries than all reachable members, so
                // it counts as possibly the last complete replica.
                match spare && view.is_reachable(node) {
                    true => loss.already_unavailable.push(store.id),
                    false => loss.last_replica.push(store.id),
                }
            }
            continue;
        };
        if !group.contains(node) {
            continue;
        }
        let others = other_complete_replicas(view, group, node);
        if others.is_empty() {
            loss.lost.push(store.id);
        } else if group.voters.contains(&node) && !has_quorum_without(view, group, node) {
            let promotable =
                group.voters.len() == 1 && others.iter().any(|other| view.is_reachable(*other));
            match promotable {
                true => loss.needs_promotion.push(store.id),
                false => loss.unavailable.push(store.id),
            }
        }
    }
    loss
}

/// Checks that `node` can be removed permanently without loss. The error has one sentence per
/// objection.
pub fn can_remove(view: &ClusterView, node: NodeId) -> Result<(), Vec<String>> {
    let mut objections = Vec::new();
    if view.nodes.iter().all(|other| other.id == node || other.draining) {
        objections.push(format!("{node} is the last node in the cluster that is not draining."));
    }
    if !view.has_reachable_quorum(&view.domain.voters) {
        objections.push("The configuration database currently has no quorum.".into());
    } else if !has_other_complete_replica(view, &view.domain, node) {
        objections
            .push("No other node has a complete replica of the configuration database yet.".into());
    } else if !is_vote_dispensable(view, &view.domain, node) {
        objections.push(format!(
            "The configuration database needs {node} for quorum; drain the node first, so that \
             other nodes become voters."
        ));
    }
    objections.extend(view.stores.iter().filter_map(|store| removal_objection(view, store, node)));
    if objections.is_empty() { Ok(()) } else { Err(objections) }
}

/// Returns whether `node` is not a member, or another reachable member is caught up.
fn has_other_complete_replica(view: &ClusterView, group: &GroupView, node: NodeId) -> bool {
    !group.contains(node)
        || other_complete_replicas(view, group, node).iter().any(|other| view.is_reachable(*other))
}

/// Returns whether the other voters have a quorum without `node`.
fn is_vote_dispensable(view: &ClusterView, group: &GroupView, node: NodeId) -> bool {
    !group.voters.contains(&node) || has_quorum_without(view, group, node)
}

fn removal_objection(view: &ClusterView, store: &StoreView, node: NodeId) -> Option<String> {
    let (id, mailboxes) = (store.id.0, store.mailboxes);
    let sole = store.replicas.iter().all(|replica| *replica == node);
    if mailboxes == 0 && store.spooled == Some(0) && sole {
        return None;
    }
    let Some(group) = &store.group else {
        return (store.replicas.contains(&node) || store.home == node)
            .then(|| leaderless_removal_objection(view, store, node));
    };
    let rest: BTreeSet<NodeId> =
        group.voters.union(&group.learners).copied().filter(|other| *other != node).collect();
    if !has_other_complete_replica(view, group, node) {
        return Some(match rest.is_empty() {
            true => format!(
                "{node} has the only replica of store {id} with {mailboxes} mailboxes: they would be lost."
            ),
            false => format!(
                "{node} has the only complete replica of store {id} with {mailboxes} mailboxes; \
                 {} is incomplete or not responding.",
                format_nodes(&rest)
            ),
        });
    }
    (!is_vote_dispensable(view, group, node)).then(|| {
        format!(
            "Store {id} needs {node} for quorum; drain the node first, so that other nodes \
             become voters."
        )
    })
}

/// Returns the reason, if any, why a store that has no leader prevents the removal of `node`.
fn leaderless_removal_objection(view: &ClusterView, store: &StoreView, node: NodeId) -> String {
    let (id, mailboxes) = (store.id.0, store.mailboxes);
    let rest: BTreeSet<NodeId> =
        store.replicas.iter().copied().filter(|other| *other != node).collect();
    let left: BTreeSet<NodeId> =
        rest.iter().copied().filter(|other| view.is_reachable(*other)).collect();
    match (rest.is_empty(), left.is_empty()) {
        (true, _) => format!(
            "{node} has the only replica of store {id} with {mailboxes} mailboxes: they would be \
             lost, together with the mail queued in the store."
        ),
        (false, true) => format!(
            "Store {id} with {mailboxes} mailboxes has no leader, and no other replica responds: \
             the state of the other replicas is unknown."
        ),
        (false, false) => format!(
            "Store {id} with {mailboxes} mailboxes has no leader: the latest changes that {node} \
             accepted may be missing from the replica on {}.",
            format_nodes(&left)
        ),
    }
}

/// Checks that `node` has been drained and can leave without loss. The error lists what is
/// outstanding.
pub fn can_leave(view: &ClusterView, node: NodeId) -> Result<(), Vec<String>> {
    let mut objections = can_remove(view, node).err().unwrap_or_default();
    for store in &view.stores {
        let member = store.group.as_ref().is_some_and(|group| group.contains(node));
        if member || store.replicas.contains(&node) {
            objections.push(format!("{node} still has a replica of store {}.", store.id.0));
        }
    }
    if objections.is_empty() { Ok(()) } else { Err(objections) }
}
