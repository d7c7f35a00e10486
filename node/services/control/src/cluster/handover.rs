//! Lets a stopping node hand over the votes without which its groups would lose their quorum.
//!
//! The node only reports that it is stopping, and waits. The leaders move the votes like any other
//! placement, so an interrupted handover is completed or undone when the nodes are back.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
    time::Duration,
};

use futures_util::future::join_all;
use posthouse_cluster::{
    GroupId, NodeId,
    placement::{self, ClusterView, GroupView},
};

use super::{Cluster, requests::NodeRequest};

/// How long the stop is delayed at most.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Waits until other nodes have taken over the groups that cannot do without this one. The
    /// cluster's tasks must still be running.
    pub async fn hand_over_votes(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        let me = NodeId(self.parts.node);
        // The cached status of a node that has just restarted still says that it is stopping.
        let others = self.parts.directory.nodes().into_iter().map(|node| node.id);
        let others = others.filter(|node| *node != me.0 && self.is_reachable(*node));
        join_all(others.map(|node| self.poll_status(node))).await;
        let view = self.placement_view().await;
        let led = groups(&view).filter(|(_, group)| group.leader.is_some());
        let successors: BTreeMap<GroupId, NodeId> = led
            .filter_map(|(id, group)| Some((id, expected_successor(&view, group, me)?)))
            .collect();
        if successors.is_empty() {
            return;
        }
        tracing::info!(target: "operation", groups = successors.len(),
            "handing over this node's votes before stopping");
        tokio::select! {
            () = self.wait_for_successors(&successors) => {}
            () = self.parts.env.clock.sleep(HANDOVER_TIMEOUT) => {
                tracing::warn!(target: "warning",
                    "the handover did not finish in time: mailboxes or settings may be unavailable \
                     until this node is started again");
            }
        }
    }

    async fn wait_for_successors(&self, successors: &BTreeMap<GroupId, NodeId>) {
        let me = NodeId(self.parts.node);
        let nodes: BTreeSet<u64> = successors.values().map(|node| node.0).collect();
        // If this fails, the successor learns of the stop from its next poll.
        let request = NodeRequest::Stopping;
        join_all(nodes.iter().map(|node| self.send_request(*node, &request))).await;
        loop {
            join_all(nodes.iter().map(|node| self.poll_status(*node))).await;
            let view = self.placement_view().await;
            if !groups(&view)
                .any(|(id, group)| successors.contains_key(&id) && is_pending(&view, group, me))
            {
                return;
            }
            self.parts.env.clock.sleep(POLL_INTERVAL).await;
        }
    }
}

fn groups(view: &ClusterView) -> impl Iterator<Item = (GroupId, &GroupView)> {
    let stores = view.stores.iter();
    let stores = stores.map(|store| (store.id, store.group.as_ref().unwrap_or(&store.leaderless)));
    stores.chain([(GroupId::DOMAIN, &view.domain)])
}

/// Returns the member that takes over the vote of `me` once it has caught up.
fn expected_successor(view: &ClusterView, group: &GroupView, me: NodeId) -> Option<NodeId> {
    let caught_up = GroupView { ready: &group.voters | &group.learners, ..group.clone() };
    placement::successor(view, &caught_up).filter(|_| group.voters.contains(&me))
}

/// Returns whether the group still needs `me`: for its vote, or because the new leader has yet to
/// fetch the last message bodies from it.
fn is_pending(view: &ClusterView, group: &GroupView, me: NodeId) -> bool {
    if group.voters.contains(&me) {
        return expected_successor(view, group, me).is_some();
    }
    !group.leader.is_some_and(|leader| group.ready.contains(&leader))
}
