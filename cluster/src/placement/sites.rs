//! Tells headquarters from its branches.

use std::{cmp::Reverse, collections::BTreeMap};

use super::{ClusterView, NodeView};
use crate::NodeId;

impl ClusterView {
    /// Returns the site that must not depend on any other. Declared branches are passed over. Among
    /// three or more sites there is none, unless one is a declared branch and another is the largest.
    ///
    /// Unreachable and draining nodes count, so that an outage or maintenance does not change the
    /// result.
    pub fn headquarters(&self) -> Option<&str> {
        let mut sites: BTreeMap<&str, Vec<&NodeView>> = BTreeMap::new();
        for node in &self.nodes {
            sites.entry(&node.site).or_default().push(node);
        }
        sites.retain(|_, nodes| nodes.iter().any(|node| !node.draining));
        // Such a cluster survives the loss of any site, which only a declaration may give up.
        if sites.len() >= 3 && sites.keys().all(|site| !self.branches.contains_key(*site)) {
            return None;
        }
        if sites.keys().any(|site| !self.branches.contains_key(*site)) {
            sites.retain(|site, _| !self.branches.contains_key(*site));
        }
        if sites.len() >= 3 {
            let largest = sites.values().map(Vec::len).max()?;
            sites.retain(|_, nodes| nodes.len() == largest);
            return sites.keys().next().copied().filter(|_| sites.len() == 1);
        }
        let best = sites.into_iter().max_by_key(|(_, nodes)| {
            // The site with the votes keeps them when the other one outgrows it. The vote of a
            // single node does not count, because a handover moves it.
            let votes = nodes.iter().filter(|node| self.domain.voters.contains(&node.id)).count();
            let oldest = nodes.iter().map(|node| node.id).min();
            ((nodes.len() > 1).then_some(votes), nodes.len(), Reverse(oldest))
        });
        best.map(|(site, _)| site)
    }

    /// Returns whether the node is in a branch that must work without its WAN link.
    pub(super) fn is_in_independent_branch(&self, id: NodeId) -> bool {
        self.site(id).is_some_and(|site| self.branches.get(site) == Some(&true))
    }
}
