//! Tells administrators what losing or removing a node would cost.

use std::collections::BTreeSet;

use super::{GroupView, StoreView, View, list};
use crate::{GroupId, NodeId};

/// The consequences of losing a node permanently at this moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// The stores whose only complete replica is on the node.
    pub lost: Vec<GroupId>,
    /// The stores that would be unavailable until an administrator promotes the other replica,
    /// which is believed to be complete.
    pub promotion: Vec<GroupId>,
    /// The stores that would be unavailable until other nodes return.
    pub still: Vec<GroupId>,
    /// The stores that are already unavailable, and whose only complete replica may be on the node.
    pub last: Vec<GroupId>,
    /// The stores that are already unavailable, and for which another reachable node has as much
    /// data.
    pub stuck: Vec<GroupId>,
    /// Whether settings would become read-only.
    pub read_only: bool,
}

impl Loss {
    /// Returns whether losing the node would have no effect.
    pub fn is_nothing(&self) -> bool {
        *self == Self::default()
    }
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_nothing() {
            return f.write_str("everything would go on");
        }
        let stores = |stores: &[GroupId]| {
            let numbers: Vec<String> = stores.iter().map(|store| store.0.to_string()).collect();
            match numbers.as_slice() {
                [one] => format!("store {one}"),
                many => format!("stores {}", many.join(", ")),
            }
        };
        let already = |ids: &[GroupId]| {
            let verb = if ids.len() == 1 { "stands" } else { "stand" };
            format!("{} {verb} still already", stores(ids))
        };
        let mut parts = Vec::new();
        if !self.last.is_empty() {
            let text = already(&self.last);
            parts.push(format!("{text}, and this is perhaps the only whole copy"));
        }
        if !self.stuck.is_empty() {
            parts.push(already(&self.stuck));
        }
        if !self.lost.is_empty() {
            parts.push(format!("{} would be lost", stores(&self.lost)));
        }
        if !self.promotion.is_empty() {
            parts.push(format!(
                "{} would stand still until the other replica is promoted",
                stores(&self.promotion)
            ));
        }
        if !self.still.is_empty() {
            parts.push(format!("{} would stand still", stores(&self.still)));
        }
        if self.read_only {
            parts.push("settings could not be changed".into());
        }
        f.write_str(&parts.join("; "))
    }
}

/// Returns whether a quorum of the group's voters would be reachable without `node`.
fn goes_on(view: &View, group: &GroupView, node: NodeId) -> bool {
    let rest = group.voters.iter().filter(|voter| **voter != node && view.answers(**voter));
    rest.count() > group.voters.len() / 2
}

/// Returns the other members that are caught up.
fn others(view: &View, group: &GroupView, node: NodeId) -> BTreeSet<NodeId> {
    let is_other = |id: &NodeId| *id != node && view.node(*id).is_some() && group.has(*id);
    group.ready.iter().copied().filter(is_other).collect()
}

/// Returns what would be lost or unavailable if `node` failed now.
pub fn what_if_lost(view: &View, node: NodeId) -> Loss {
    let mut loss = Loss::default();
    if view.domain.voters.contains(&node) && !goes_on(view, &view.domain, node) {
        loss.read_only = true;
    }
    for store in &view.stores {
        let Some(group) = &store.group else {
            if store.stuck.has(node) || store.replicas.contains(&node) {
                let spare = others(view, &store.stuck, node).iter().any(|id| view.answers(*id));
                // An unreachable node may have more entries than all reachable ones.
                match spare && view.answers(node) {
                    true => loss.stuck.push(store.id),
                    false => loss.last.push(store.id),
                }
            }
            continue;
        };
        if !group.has(node) {
            continue;
        }
        let others = others(view, group, node);
        if others.is_empty() {
            loss.lost.push(store.id);
        } else if group.voters.contains(&node) && !goes_on(view, group, node) {
            let promotable =
                group.voters.len() == 1 && others.iter().any(|other| view.answers(*other));
            match promotable {
                true => loss.promotion.push(store.id),
                false => loss.still.push(store.id),
            }
        }
    }
    loss
}

/// Checks that `node` can be removed permanently without loss. The error has one sentence per
/// objection.
pub fn can_remove(view: &View, node: NodeId) -> Result<(), Vec<String>> {
    let mut against = Vec::new();
    if view.nodes.iter().all(|other| other.id == node || other.draining) {
        against.push(format!("{node} is the last node of the cluster that is not being emptied."));
    }
    if !view.majority_answers(&view.domain.voters) {
        against.push("The directory has no majority at the moment.".into());
    } else if !survives(view, &view.domain, node) {
        against.push("No other node has a complete directory yet.".into());
    } else if !decides(view, &view.domain, node) {
        against.push(format!(
            "The directory needs the vote of {node}; empty the node first, so that others vote."
        ));
    }
    against.extend(view.stores.iter().filter_map(|store| against_removal(view, store, node)));
    if against.is_empty() { Ok(()) } else { Err(against) }
}

/// Returns whether `node` is not a member, or another reachable member is caught up.
fn survives(view: &View, group: &GroupView, node: NodeId) -> bool {
    !group.has(node) || others(view, group, node).iter().any(|other| view.answers(*other))
}

/// Returns whether the other voters have a quorum without `node`.
fn decides(view: &View, group: &GroupView, node: NodeId) -> bool {
    !group.voters.contains(&node) || goes_on(view, group, node)
}

fn against_removal(view: &View, store: &StoreView, node: NodeId) -> Option<String> {
    let (id, mailboxes) = (store.id.0, store.mailboxes);
    let sole = store.replicas.iter().all(|replica| *replica == node);
    if mailboxes == 0 && store.spooled == Some(0) && sole {
        return None;
    }
    let Some(group) = &store.group else {
        return (store.replicas.contains(&node) || store.home == node)
            .then(|| against_removal_of_stuck(view, store, node));
    };
    let rest: BTreeSet<NodeId> =
        group.voters.union(&group.learners).copied().filter(|other| *other != node).collect();
    if !survives(view, group, node) {
        return Some(match rest.is_empty() {
            true => format!(
                "{node} has the only replica of store {id} with {mailboxes} mailboxes: they would be lost."
            ),
            false => format!(
                "{node} has the only complete replica of store {id} with {mailboxes} mailboxes; {} is not complete \
                 or does not answer.",
                list(&rest)
            ),
        });
    }
    (!decides(view, group, node)).then(|| {
        format!("Store {id} needs the vote of {node}; empty the node first, so that others vote.")
    })
}

/// Returns the objection to removing `node` for a store without a leader.
fn against_removal_of_stuck(view: &View, store: &StoreView, node: NodeId) -> String {
    let (id, mailboxes) = (store.id.0, store.mailboxes);
    let rest: BTreeSet<NodeId> =
        store.replicas.iter().copied().filter(|other| *other != node).collect();
    let left: BTreeSet<NodeId> =
        rest.iter().copied().filter(|other| view.answers(*other)).collect();
    match (rest.is_empty(), left.is_empty()) {
        (true, _) => format!(
            "{node} has the only replica of store {id} with {mailboxes} mailboxes: they would be lost, and mail that waits in it."
        ),
        (false, true) => format!(
            "Nobody leads store {id} with {mailboxes} mailboxes, and no other replica of it answers: what they have is not known."
        ),
        (false, false) => format!(
            "Nobody leads store {id} with {mailboxes} mailboxes: what {node} took last may be missing in the replica on {}.",
            list(&left)
        ),
    }
}

/// Checks that `node` has been drained and can leave without loss. The error lists what is
/// outstanding.
pub fn can_leave(view: &View, node: NodeId) -> Result<(), Vec<String>> {
    let mut against = can_remove(view, node).err().unwrap_or_default();
    for store in &view.stores {
        let member = store.group.as_ref().is_some_and(|group| group.has(node));
        if member || store.replicas.contains(&node) {
            against.push(format!("{node} still has a replica of store {}.", store.id.0));
        }
    }
    if against.is_empty() { Ok(()) } else { Err(against) }
}
