//! Leaves the cluster, and detects that this node has been removed from it.

use std::sync::atomic::Ordering;

use posthouse_cluster::{NodeId, network::Network, placement};
use posthouse_datadir::write_file;
use posthouse_directory::{Actor, Change, MembershipState};

use super::{Cluster, api::to_cluster_error, group_state::may_need_vote, run_blocking};
use crate::interface::ClusterError;

/// The message that is logged when this node detects its removal.
pub const REMOVED_MESSAGE: &str = "this node was permanently removed from the \
    cluster and is stopping. To join again, empty its data directory first";
/// The marker file that records, across restarts, that an administrator asked this node to leave.
const LEAVING_MARKER: &str = "leaving";

impl Cluster {
    /// Starts draining this node. The node leaves the cluster as soon as it is empty.
    pub(super) async fn begin_leave(&self, actor: Actor) -> Result<(), ClusterError> {
        let marker = self.layout.links().join(LEAVING_MARKER);
        run_blocking(move || write_file(&marker, b"", false)).await.map_err(|error| {
            ClusterError::Unavailable(format!("cannot save the request to leave: {error:#}"))
        })?;
        let drain =
            Change::SetNodeState { node: self.parts.node, state: MembershipState::Draining };
        self.parts.directory.change(actor, drain).await.map_err(to_cluster_error)?;
        // The flag is set only after the state has changed to draining, because `try_to_leave`
        // cancels the leave if it finds the flag set on an active node.
        self.leaving.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Cancels a pending leave after an administrator has returned the node to service.
    async fn cancel_leave(&self) {
        let marker = self.layout.links().join(LEAVING_MARKER);
        let removed = run_blocking(move || Ok(std::fs::remove_file(&marker)?)).await;
        if let Err(error) = removed {
            tracing::warn!(target: "warning",
                "cannot save the cancellation of the request to leave: {error:#}");
            return;
        }
        self.leaving.store(false, Ordering::SeqCst);
        tracing::info!(target: "operation", "leave cancelled: this node remains in the cluster");
    }

    /// Resumes a leave that was requested before the last restart. This reads from disk.
    pub(super) fn load_leaving_marker(&self) {
        if self.layout.links().join(LEAVING_MARKER).exists() {
            self.leaving.store(true, Ordering::SeqCst);
        }
    }

    /// Leaves the cluster if that was requested and this node is fully drained.
    pub(super) async fn try_to_leave(&self) {
        if !self.leaving.load(Ordering::SeqCst) {
            return;
        }
        if self.own_info().is_some_and(|info| info.state == MembershipState::Active) {
            return self.cancel_leave().await;
        }
        let statuses = self.node_statuses().await;
        let view = self.placement_view_from(&statuses);
        let me = NodeId(self.parts.node);
        // The membership of a store without a leader is not authoritative, and the store may still
        // need this node's vote. The node therefore stays until the store has a leader.
        if view.stores.iter().any(|store| may_need_vote(store.id, me, &statuses)) {
            tracing::info!(target: "operation", waits_for = "a store has no leader.",
                "this node is leaving the cluster");
            return;
        }
        match placement::can_leave(&view, me) {
            Ok(()) => {
                let change = Change::RemoveNode { id: self.parts.node, force: false };
                let actor = Actor::System("node left the cluster".into());
                if let Err(error) = self.parts.directory.change(actor, change).await {
                    tracing::warn!(target: "warning", %error, "this node cannot leave yet");
                }
            }
            Err(waits_for) => {
                tracing::info!(target: "operation", waits_for = waits_for.join(" "),
                    "this node is leaving the cluster");
            }
        }
    }

    /// Returns whether this node was removed from the cluster, and logs an error if so.
    pub(super) fn is_removed(&self) -> bool {
        let removed =
            self.links.is_removed() || self.own_info().is_some_and(|info| !info.is_member());
        if removed {
            tracing::error!(target: "error", "{REMOVED_MESSAGE}");
        }
        removed
    }

    pub(super) fn is_reachable(&self, node: u64) -> bool {
        self.links.peers().iter().any(|peer| peer.node.0 == node && peer.reachable)
    }
}
