//! The requests that nodes send to each other.

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::{
    GroupId, NodeId,
    network::{LinkError, Network, Service},
};
use posthouse_directory::SourceId;
use serde::{Deserialize, Serialize};

use super::{Cluster, floating_address::FloatingRequest};

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A request to one other node. Requests to all nodes are [queries](crate::nodes::Query).
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum NodeRequest {
    /// Returns the node's status.
    Status,
    /// Transfers the leadership of a group.
    Transfer {
        group: GroupId,
        /// The new leader.
        to: NodeId,
    },
    /// Synchronises the accounts of an external directory now.
    ReadSource {
        id: SourceId,
        /// Confirms the removal of accounts that have disappeared from the external directory, even
        /// if their number exceeds the removal threshold.
        confirm: bool,
    },
    /// Makes the learner on the receiving node the only voter of a store.
    Promote { group: GroupId },
    /// Forwards a request to the domain controllers. Only the `auth` crate interprets the payload.
    AskDomain(String),
    /// Concerns the floating addresses of a site.
    FloatingAddress(FloatingRequest),
    /// Acts on a diverged replica that the node keeps.
    Diverged { id: String, action: super::diverged::DivergedAction },
    /// Merges these blocks into the node's own, and returns the result.
    Blocks(Vec<posthouse_auth::Block>),
    /// Makes the node poll the status of the sender, which has begun to stop.
    Stopping,
}

pub(super) fn encode_response(value: &impl Serialize) -> Result<Bytes, String> {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| error.to_string())
}

impl Cluster {
    /// Sends a request to another node, with the default timeout.
    pub(super) async fn send_request(
        &self,
        node: u64,
        request: &NodeRequest,
    ) -> Result<Bytes, LinkError> {
        self.send_request_with_timeout(node, request, REQUEST_TIMEOUT).await
    }

    pub(super) async fn send_request_with_timeout(
        &self,
        node: u64,
        request: &NodeRequest,
        timeout: Duration,
    ) -> Result<Bytes, LinkError> {
        let to = NodeId(node);
        let bytes = serde_json::to_vec(request)
            .map_err(|error| LinkError::Unreachable(to, error.to_string()))?;
        self.links.request(to, Service::NODE, bytes.into(), timeout).await
    }
}
