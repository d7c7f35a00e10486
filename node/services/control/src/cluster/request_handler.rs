//! Dispatches the requests that other nodes send to this node.

use std::sync::Weak;

use bytes::Bytes;
use posthouse_cluster::{NodeId, env::BoxFuture, network::RequestHandler};

use super::{
    Cluster,
    requests::{NodeRequest, encode_response},
};
use crate::nodes::Nodes;

/// Handles requests from other nodes.
pub(super) struct NodeRequestHandler {
    pub(super) cluster: Weak<Cluster>,
    pub(super) nodes: Weak<Nodes>,
}

impl RequestHandler for NodeRequestHandler {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let running = self.cluster.upgrade().zip(self.nodes.upgrade());
        Box::pin(async move {
            let (cluster, nodes) = running.ok_or("the node is stopping")?;
            if let Some(response) = nodes.handle(&request).await {
                return response.map_err(|error| format!("{error:#}"));
            }
            let request = serde_json::from_slice(&request)
                .map_err(|_| "this version of Posthouse does not support the request".to_owned())?;
            match request {
                NodeRequest::Status => encode_response(&cluster.local_status().await),
                NodeRequest::Transfer { group, to } => {
                    let found =
                        cluster.node.group(group).ok_or("the group is not running on this node")?;
                    tracing::info!(target: "operation", %from, group = group.0, %to,
                        "transferring leadership");
                    found
                        .transfer_leadership(to)
                        .await
                        .map(|()| Bytes::new())
                        .map_err(|e| e.to_string())
                }
                NodeRequest::ReadSource { id, confirm } => {
                    cluster.sync_source_for_peer(id, confirm).await.map(Bytes::from)
                }
                NodeRequest::Promote { group } => {
                    let text = cluster.promote_locally(group).await?;
                    Ok(Bytes::from(text))
                }
                NodeRequest::AskDomain(request) => {
                    let response = cluster.parts.auth.handle_netlogon_request(&request).await;
                    response.map(Bytes::from)
                }
                NodeRequest::FloatingAddress(request) => {
                    cluster.handle_floating_request(from.0, request).await
                }
                NodeRequest::Blocks(blocks) => cluster.merge_blocks(blocks).await,
                NodeRequest::Diverged { id, action } => {
                    encode_response(&cluster.act_on_local_copy(id, action).await?)
                }
                NodeRequest::Stopping => {
                    cluster.poll_status(from.0).await;
                    Ok(Bytes::new())
                }
            }
        })
    }
}
