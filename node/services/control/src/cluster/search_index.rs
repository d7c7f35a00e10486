//! Rebuilds the search index of a mailbox on all replicas.

use posthouse_api_types::SearchIndexRebuild;
use posthouse_store::{MailboxId, StoreError};

use super::{Cluster, requests::NodeRequest};

impl Cluster {
    /// Returns the host name of this node if it has a replica of the mailbox.
    pub(super) async fn rebuild_local_search_index(
        &self,
        mailbox: MailboxId,
    ) -> Result<Option<String>, StoreError> {
        let stores = &self.parts.stores;
        let Some(store) = stores.store(stores.store_of(mailbox)) else { return Ok(None) };
        store.rebuild_search_index(mailbox).await.inspect_err(|error| {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, %error, "cannot rebuild a search index");
        })?;
        tracing::info!(target: "operation", mailbox = %mailbox.0, "rebuilding a search index");
        Ok(Some(self.config.host.clone()))
    }

    pub(crate) async fn rebuild_search_index(&self, mailbox: MailboxId) -> SearchIndexRebuild {
        let request = NodeRequest::RebuildSearchIndex(mailbox);
        let (mut nodes, mut failed) = self.query_peers::<String>(&request).await;
        match self.rebuild_local_search_index(mailbox).await {
            Ok(host) => nodes.extend(host),
            Err(_) => failed.push(self.config.host.clone()),
        }
        SearchIndexRebuild { nodes, failed }
    }
}
