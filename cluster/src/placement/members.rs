//! Moves a group from its current membership to its target membership.

use std::collections::BTreeSet;

use super::{ClusterView, GroupView, format_nodes};
use crate::NodeId;

/// The desired membership of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipTarget {
    /// All members, including the voters.
    pub members: BTreeSet<NodeId>,
    pub voters: BTreeSet<NodeId>,
    /// The preferred leader, or `None` if any voter may lead.
    pub home: Option<NodeId>,
}

/// One change of a group's membership or leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// Adds a non-voting member.
    AddLearner(NodeId),
    /// Replaces the set of voters. Former voters become learners.
    SetVoters(BTreeSet<NodeId>),
    /// Removes a learner.
    Remove(NodeId),
    /// Transfers leadership to a voter.
    Transfer(NodeId),
}

impl std::fmt::Display for MemberStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::AddLearner(node) => write!(f, "add a replica on {node}"),
            Self::SetVoters(voters) => write!(f, "set the voters to {}", format_nodes(voters)),
            Self::Remove(node) => write!(f, "remove the replica on {node}"),
            Self::Transfer(node) => write!(f, "transfer leadership to {node}"),
        }
    }
}

/// Returns a group's next change towards its target and the reason, or `None` if there is nothing
/// to do now. The group's leader performs the change and then calls this again.
pub fn next_step(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    // The disk check comes first, because a leader with a full disk cannot commit any other change.
    leave_full_disk(view, group, target)
        .or_else(|| add_learner(view, group, target))
        .or_else(|| change_voters(view, group, target))
        .or_else(|| remove_learner(view, group, target))
        .or_else(|| transfer(view, group, target))
}

fn add_learner(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    let new =
        target.members.iter().find(|node| !group.contains(**node) && view.is_reachable(**node))?;
    Some((MemberStep::AddLearner(*new), format!("{new} is missing its assigned replica")))
}

fn change_voters(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    let voters = next_voters(view, group, target);
    if voters == group.voters || voters.is_empty() || !view.has_reachable_quorum(&voters) {
        return None;
    }
    let shrinks = group.voters.iter().any(|node| !voters.contains(node));
    if shrinks && !voters.iter().any(|node| is_complete(view, group, *node)) {
        return None;
    }
    let gone: Vec<String> = group
        .voters
        .difference(&voters)
        .map(|node| view.describe_problem(*node))
        .filter(|problem| !problem.is_empty())
        .collect();
    let reason = match (gone.is_empty(), group.voters.len() < voters.len()) {
        (false, _) => gone.join(", "),
        (true, true) => "the replicas have caught up and can vote".to_owned(),
        (true, false) => "this distributes the voters better".to_owned(),
    };
    Some((MemberStep::SetVoters(voters), reason))
}

/// Returns the next set of voters on the way to the target. Voters that the target drops keep their
/// vote until a replacement has caught up, and reachable ones are kept first. A growing set skips
/// even sizes, which need a larger quorum without tolerating more failures.
fn next_voters(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> BTreeSet<NodeId> {
    let mut voters: BTreeSet<NodeId> = group.voters.intersection(&target.voters).copied().collect();
    let mut new: Vec<NodeId> = target
        .voters
        .difference(&group.voters)
        .filter(|node| group.learners.contains(node) && is_complete(view, group, **node))
        .copied()
        .collect();
    let mut leaving: Vec<NodeId> = group.voters.difference(&target.voters).copied().collect();
    leaving.sort_by_key(|node| (view.node(*node).is_none(), !view.is_reachable(*node), *node));
    let limit = target.voters.len();
    let mut size = voters.len() + new.len();
    for node in leaving {
        if size >= limit {
            break;
        }
        voters.insert(node);
        size += 1;
    }
    if size < limit && size.is_multiple_of(2) && size > group.voters.len() {
        new.pop();
    }
    voters.extend(new);
    voters
}

/// Returns whether the node is reachable and caught up.
fn is_complete(view: &ClusterView, group: &GroupView, node: NodeId) -> bool {
    view.is_reachable(node) && group.ready.contains(&node)
}

fn remove_learner(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    let complete = |node: &NodeId| is_complete(view, group, *node);
    if !target.members.iter().any(complete) {
        return None;
    }
    let all = target.members.iter().filter(|node| view.is_reachable(**node)).all(complete);
    let useless = |node: &NodeId| view.node(*node).is_none() || !view.is_reachable(*node);
    let surplus = group.learners.difference(&target.members).find(|node| all || useless(node))?;
    let problem = view.describe_problem(*surplus);
    let reason = match problem.is_empty() {
        true => format!("{surplus} is no longer assigned a replica"),
        false => problem,
    };
    Some((MemberStep::Remove(*surplus), reason))
}

/// Transfers leadership from a leader that is low on disk space, and so refuses writes, to a
/// replica with enough space.
fn leave_full_disk(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    let leader = group.leader?;
    let left = view.low_disk_space(leader)?;
    let to = group
        .voters
        .iter()
        .filter(|node| {
            **node != leader && is_complete(view, group, **node) && view.has_enough_disk(**node)
        })
        .filter_map(|node| view.node(*node))
        .max_by_key(|node| (!node.draining, target.home == Some(node.id), node.disk_free))?;
    let reason = format!("the disk of {leader} is full ({} MiB free)", left >> 20);
    Some((MemberStep::Transfer(to.id), reason))
}

fn transfer(
    view: &ClusterView,
    group: &GroupView,
    target: &MembershipTarget,
) -> Option<(MemberStep, String)> {
    let leader = group.leader?;
    let eligible = |node: NodeId| {
        group.voters.contains(&node) && is_complete(view, group, node) && view.is_settled(node)
    };
    match target.home {
        Some(home) if home != leader && eligible(home) && view.has_enough_disk(home) => Some((
            MemberStep::Transfer(home),
            format!("{home} is the home node and is available again"),
        )),
        None if view.node(leader).is_none_or(|node| node.draining) => {
            let to = group.voters.iter().copied().find(|node| {
                *node != leader && eligible(*node) && view.node(*node).is_some_and(|n| !n.draining)
            })?;
            Some((MemberStep::Transfer(to), view.describe_problem(leader)))
        }
        _ => None,
    }
}
