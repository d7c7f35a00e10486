//! Operations on each node's replicas of the stores.

use anyhow::Result;
use posthouse_store::MailboxId;
use serde::{Deserialize, Serialize};

use super::{Nodes, Query};

/// Makes each replica of a mailbox discard and rebuild its search index. A node that has a replica
/// answers with its host name.
#[derive(Serialize, Deserialize)]
pub struct RebuildSearchIndex(pub MailboxId);

impl Query for RebuildSearchIndex {
    type Item = String;
    const NAME: &'static str = "RebuildSearchIndex";

    async fn answer(&self, node: &Nodes) -> Result<Vec<String>> {
        let (stores, mailbox) = (&node.state.stores, self.0);
        let Some(store) = stores.store(stores.store_of(mailbox)) else { return Ok(Vec::new()) };
        store.rebuild_search_index(mailbox).await?;
        tracing::info!(target: "operation", mailbox = %mailbox.0, "rebuilding a search index");
        Ok(vec![node.host.clone()])
    }
}
