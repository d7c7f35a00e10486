//! Dispatches the requests that other nodes send to this node.

use std::sync::Weak;

use bytes::Bytes;
use posthouse_api_types::NodeServices;
use posthouse_cluster::{NodeId, env::BoxFuture, network::RequestHandler};

use super::{Cluster, message_tracking, requests::NodeRequest};

/// Handles requests from other nodes.
pub(super) struct NodeRequestHandler(pub(super) Weak<Cluster>);

impl RequestHandler for NodeRequestHandler {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let cluster = self.0.upgrade();
        Box::pin(async move {
            let cluster = cluster.ok_or("the node is stopping")?;
            let request = serde_json::from_slice(&request)
                .map_err(|_| "this version of Posthouse does not support the request".to_owned())?;
            match request {
                NodeRequest::Status => serde_json::to_vec(&cluster.local_status().await)
                    .map(Bytes::from)
                    .map_err(|error| error.to_string()),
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
                NodeRequest::Connections(search) => cluster.local_connections(&search),
                NodeRequest::Disconnect(id) => cluster.disconnect_locally(&id).await,
                NodeRequest::Failures { name, limit } => {
                    cluster.local_login_failures(name.as_deref(), limit)
                }
                NodeRequest::Messages(search) => {
                    message_tracking::encode_response(&cluster.local_messages(&search).await)
                }
                NodeRequest::MessageEvents(ids) => {
                    message_tracking::encode_response(&cluster.local_events_of(ids).await)
                }
                NodeRequest::MailReports(since) => {
                    message_tracking::encode_response(&cluster.local_reports(since).await)
                }
                NodeRequest::Correct { id, is_spam } => message_tracking::encode_response(
                    &Vec::from_iter(cluster.reclassify_locally(&id, is_spam).await),
                ),
                NodeRequest::Log(search) | NodeRequest::LogRange(search) => {
                    message_tracking::encode_response(&cluster.local_log(search).await)
                }
                NodeRequest::DebugLogging(change) => message_tracking::encode_response(&[
                    cluster.local_debug_logging(change.as_ref())
                ]),
                NodeRequest::RebuildSearchIndex(mailbox) => {
                    let host = cluster.rebuild_local_search_index(mailbox).await;
                    message_tracking::encode_response(
                        &host.map_err(|error| error.to_string())?.as_slice(),
                    )
                }
                NodeRequest::Jobs => message_tracking::encode_response(
                    &crate::diagnostics::local_jobs(&cluster.parts.env.jobs, &cluster.config.host),
                ),
                NodeRequest::Services => {
                    let items = cluster.services.get().ok_or("the node is starting")?();
                    let host = cluster.config.host.clone();
                    message_tracking::encode_response(&[NodeServices { host, items }])
                }
                NodeRequest::Performance { period, until } => {
                    message_tracking::encode_response(&[cluster
                        .local_performance(period, until)
                        .await])
                }
                NodeRequest::GroupUse => {
                    message_tracking::encode_response(&[cluster.local_group_use().await])
                }
                NodeRequest::TopAddresses(since) => {
                    message_tracking::encode_response(&[cluster.local_top_addresses(since).await])
                }
                NodeRequest::Antivirus { update } => {
                    message_tracking::encode_response(&cluster.local_antivirus(update).as_slice())
                }
                NodeRequest::Diverged { id, action } => {
                    message_tracking::encode_response(&cluster.act_on_local_copy(id, action).await?)
                }
                NodeRequest::Stopping => {
                    cluster.poll_status(from.0).await;
                    Ok(Bytes::new())
                }
                NodeRequest::MailRuleUse => {
                    message_tracking::encode_response(&cluster.local_rule_use().await)
                }
                NodeRequest::MailCounts(since) => {
                    message_tracking::encode_response(&cluster.local_counts(since).await)
                }
            }
        })
    }
}
