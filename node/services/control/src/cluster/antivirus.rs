//! Collects the status of the virus scanners from all nodes.

use posthouse_api_types::{AntivirusStatus, NodeAntivirus};

use super::{Cluster, requests::NodeRequest};

impl Cluster {
    /// Returns the status of this node. With `update`, it first requests a signature update.
    pub(crate) fn local_antivirus(&self, update: bool) -> Option<NodeAntivirus> {
        Some(self.antivirus.get()?.status(update))
    }

    /// Like [`Self::local_antivirus`], for all nodes.
    pub(crate) async fn antivirus_status(&self, update: bool) -> AntivirusStatus {
        let (others, silent) = self.query_peers(&NodeRequest::Antivirus { update }).await;
        let nodes = self.local_antivirus(update).into_iter().chain(others).collect();
        AntivirusStatus { nodes, silent }
    }
}
