//! Collects failed logins from all nodes for administrators. Each node records only the failures
//! that occurred on it.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_http::{FailureList, FailureView};

use super::{Cluster, status::Question};

/// The timeout for another node's response. It is short because the web UI is waiting.
const PATIENCE: Duration = Duration::from_secs(1);

impl Cluster {
    /// Returns this node's failed logins, serialised for another node.
    pub(super) fn own_failures(&self, name: Option<&str>, limit: usize) -> Result<Bytes, String> {
        let failures = FailureView::newest(&self.parts.auth, &self.config.host, name, limit);
        serde_json::to_vec(&failures).map(Bytes::from).map_err(|error| error.to_string())
    }

    /// Returns the failed logins of all other nodes. The combined list is not sorted.
    pub(super) async fn failures_of_others(
        &self,
        name: Option<String>,
        limit: usize,
    ) -> FailureList {
        let mut others = self.parts.directory.nodes();
        others.retain(|node| node.is_member() && node.id != self.parts.node);
        let question = &Question::Failures { name, limit };
        let asked = others.into_iter().map(|node| async move {
            let found = match self.is_reachable(node.id) {
                true => self.ask_failures(node.id, question).await,
                false => None,
            };
            (node.host.clone(), found)
        });
        let mut all = FailureList::default();
        for (host, found) in join_all(asked).await {
            match found {
                Some(found) => all.items.extend(found.into_iter().take(limit)),
                None => all.silent.push(host),
            }
        }
        all
    }

    async fn ask_failures(&self, node: u64, question: &Question) -> Option<Vec<FailureView>> {
        let answer = self.ask_within(node, question, PATIENCE).await.ok()?;
        serde_json::from_slice(&answer).ok()
    }
}
