//! Forwards manual synchronisations of external directories to the leader of the domain group,
//! regardless of which node received the request.

use std::sync::Arc;

use posthouse_api_types::{SourceEntryPreview, SourcePreview, SourceReport};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_sources::SourceOptions;
use serde::{Deserialize, Serialize};

use super::{Cluster, requests::NodeRequest};
use crate::interface::SourceControl;

/// How long the leader may take to synchronise a source for another node.
const SYNC_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(300);

/// The wire format of a [`SourceReport`] between nodes.
#[derive(Debug, Serialize, Deserialize)]
struct SyncReport {
    changed: usize,
    disabled: usize,
    withheld: usize,
    notes: Vec<String>,
}

/// The cluster-wide implementation of `SourceControl` for this node's API.
pub struct ClusterSources {
    /// This node's own synchronisers.
    pub local: Arc<dyn SourceControl>,
    pub cluster: Arc<Cluster>,
}

impl ClusterSources {
    fn sync_on_leader(
        &self,
        id: SourceId,
        confirm: bool,
    ) -> BoxFuture<Result<SourceReport, String>> {
        let leader = self.cluster.parts.directory.leader().map(|node| node.0);
        match leader {
            Some(leader) if leader != self.cluster.parts.node => {
                let cluster = self.cluster.clone();
                Box::pin(async move { cluster.request_sync(leader, id, confirm).await })
            }
            _ if confirm => self.local.confirm_removals(id),
            _ => self.local.sync(id),
        }
    }
}

impl SourceControl for ClusterSources {
    fn preview(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>> {
        self.local.preview(spec, options, password)
    }

    fn preview_entry(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
        entry: String,
    ) -> BoxFuture<Result<Option<SourceEntryPreview>, String>> {
        self.local.preview_entry(spec, options, password, entry)
    }

    fn sync(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        self.sync_on_leader(id, false)
    }

    fn confirm_removals(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        self.sync_on_leader(id, true)
    }
}

impl Cluster {
    async fn request_sync(
        &self,
        leader: u64,
        id: SourceId,
        confirm: bool,
    ) -> Result<SourceReport, String> {
        let request = NodeRequest::ReadSource { id, confirm };
        let response = self.send_request_with_timeout(leader, &request, SYNC_TIMEOUT).await;
        let response = response.map_err(|error| error.to_string())?;
        let SyncReport { changed, disabled, withheld, notes } =
            serde_json::from_slice(&response).map_err(|error| error.to_string())?;
        // The caller adds conflicts and omissions from this node's replica.
        self.parts.directory.catch_up().await.map_err(|error| error.to_string())?;
        Ok(SourceReport { changed, disabled, withheld, notes, ..SourceReport::default() })
    }

    /// Synchronises a source on this node on behalf of another node.
    pub(super) async fn sync_source_for_peer(
        &self,
        id: SourceId,
        confirm: bool,
    ) -> Result<Vec<u8>, String> {
        let read = match confirm {
            true => self.sources.confirm_removals(id),
            false => self.sources.sync(id),
        };
        let SourceReport { changed, disabled, withheld, notes, .. } = read.await?;
        let report = SyncReport { changed, disabled, withheld, notes };
        serde_json::to_vec(&report).map_err(|error| error.to_string())
    }
}
