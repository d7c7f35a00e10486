//! Collects failed logins from all nodes for administrators. Each node records only the failures
//! that occurred on it.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_api_types::{FailureList, FailureView};

use super::{Cluster, requests::NodeRequest};
use crate::diagnostics::newest_failures;

/// The timeout for another node's response. It is short because the web UI is waiting.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Cluster {
    /// Returns this node's failed logins, serialised for another node.
    pub(super) fn local_login_failures(
        &self,
        name: Option<&str>,
        limit: usize,
    ) -> Result<Bytes, String> {
        let failures = newest_failures(&self.parts.auth, &self.config.host, name, limit);
        serde_json::to_vec(&failures).map(Bytes::from).map_err(|error| error.to_string())
    }

    /// Returns the failed logins of all other nodes. The combined list is not sorted.
    pub(super) async fn peer_login_failures(
        &self,
        name: Option<String>,
        limit: usize,
    ) -> FailureList {
        let mut others = self.parts.directory.nodes();
        others.retain(|node| node.is_member() && node.id != self.parts.node);
        let request = &NodeRequest::Failures { name, limit };
        let requests = others.into_iter().map(|node| async move {
            let found = match self.is_reachable(node.id) {
                true => self.fetch_login_failures(node.id, request).await,
                false => None,
            };
            (node.host.clone(), found)
        });
        let mut all = FailureList::default();
        for (host, found) in join_all(requests).await {
            match found {
                Some(found) => all.items.extend(found.into_iter().take(limit)),
                None => all.silent.push(host),
            }
        }
        all
    }

    async fn fetch_login_failures(
        &self,
        node: u64,
        request: &NodeRequest,
    ) -> Option<Vec<FailureView>> {
        let response = self.send_request_with_timeout(node, request, PEER_TIMEOUT).await.ok()?;
        serde_json::from_slice(&response).ok()
    }
}
