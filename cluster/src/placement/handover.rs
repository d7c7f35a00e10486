//! Chooses the member that takes over a group from a node that is stopping.

use super::{ClusterView, GroupView, NodeView};
use crate::NodeId;

/// Returns the member that becomes the only voter of `group`, because the group cannot do without
/// the vote of a stopping node. That node stays a learner.
pub fn successor(view: &ClusterView, group: &GroupView) -> Option<NodeId> {
    let voters = group.voters.iter().filter_map(|id| view.node(*id));
    let stopping = voters.filter(|node| node.stopping).find(|node| is_needed(view, group, node))?;
    let may_take_over = |node: &&NodeView| {
        // A node that returns while the link is down cannot take its vote back.
        let needs_link = node.site != stopping.site
            && [node.id, stopping.id].into_iter().any(|id| view.is_in_independent_branch(id));
        let is_current = group.ready.contains(&node.id) || group.voters.contains(&node.id);
        node.reachable && !node.stopping && is_current && !needs_link
    };
    let best = view.nodes.iter().filter(may_take_over).min_by_key(|node| {
        (!group.voters.contains(&node.id), node.site != stopping.site, node.draining, node.id)
    });
    best.map(|node| node.id)
}

/// Returns whether `node` is the only voter, one of two during a handover, or one of two in a site
/// that is cut off from the third. Three voters in one site keep their votes, so that any two of
/// them can resume after a shutdown of all.
fn is_needed(view: &ClusterView, group: &GroupView, node: &NodeView) -> bool {
    let is_cut_off = |id: &NodeId| view.site(*id) != Some(&node.site) && !view.is_reachable(*id);
    let mut present = group.voters.iter().filter(|id| !is_cut_off(id));
    match group.voters.len() {
        ..=2 => true,
        3 => present.clone().count() == 2 && present.all(|id| view.site(*id) == Some(&node.site)),
        _ => false,
    }
}
