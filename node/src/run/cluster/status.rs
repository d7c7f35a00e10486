//! The requests that nodes send to each other, the status that each node reports, and the polling
//! of all nodes.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_api_types::MessageSearch;
use posthouse_cluster::{
    GroupId, GroupStatus, NodeId, Timestamp,
    env::BoxFuture,
    network::{LinkError, Network, PeerState, RequestHandler, Service},
    placement::PlacementRules,
};
use posthouse_directory::SourceId;
use posthouse_jobs::Job;
use posthouse_store::Store;
use serde::{Deserialize, Serialize};

use super::{
    CachedStatus, Cluster,
    group_state::{LogPosition, NodeStatuses},
    mailbox_moves::MoveProgress,
    message_tracking,
};

/// The interval at which the status of all other nodes is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The age at which a cached status is ignored.
pub(super) const MAX_STATUS_AGE: Duration = Duration::from_secs(5);

/// A request to another node.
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
    /// Synchronises a source now.
    ReadSource {
        id: SourceId,
        /// Confirms that more accounts than the removal threshold allows have left the directory.
        confirm: bool,
    },
    /// Makes the learner on the receiving node the only voter of a store.
    Promote { group: GroupId },
    /// Forwards a request to the domain controllers. Only the `auth` crate interprets the payload.
    AskDomain(String),
    /// Returns the node's failed logins.
    Failures {
        /// Restricts the result to this name or principal.
        name: Option<String>,
        /// The maximum number of results.
        limit: usize,
    },
    /// Searches the node's message tracking log.
    Messages(MessageSearch),
    /// Returns the node's mail statistics since the given day.
    MailCounts(u64),
    /// Returns the reports that other mail servers have sent to the node since the given time.
    MailReports(u64),
    /// Trains the spam filter with a message, if the node accepted or rejected it.
    Correct {
        /// The id of the message in the logs.
        id: String,
        is_spam: bool,
    },
    /// Searches the node's recent log lines.
    Log(posthouse_api_types::LogSearch),
}

/// The status that a node reports about itself. Fields that another release omits get their default
/// values, so that a new field does not make the whole status unreadable during a rolling update.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NodeStatus {
    /// The version of the server binary.
    pub(super) version: String,
    /// The highest feature level that the node supports.
    pub(super) level: u32,
    /// The time at which the node started.
    pub(super) started: Timestamp,
    /// The current time on the node's clock.
    pub(super) now: Timestamp,
    /// The number of days until the node's certificate expires.
    pub(super) certificate_days: i64,
    /// The fingerprint of the CA that issued the node's certificate.
    pub(super) authority: String,
    /// The fingerprints of the CAs that the node trusts.
    pub(super) trusts: Vec<String>,
    /// The free space on the data disk, in bytes.
    pub(super) disk_free: u64,
    /// The size of the data disk, in bytes.
    pub(super) disk_total: u64,
    /// The node's Raft groups.
    pub(super) groups: Vec<GroupStatus>,
    /// The log positions of the groups that have no quorum.
    pub(super) ends: Vec<LogPosition>,
    /// The node's store replicas.
    pub(super) replicas: Vec<ReplicaStatus>,
    /// The state of the node's connections to other nodes.
    pub(super) peers: Vec<PeerState>,
    /// The mailbox moves that the node drives.
    pub(super) moves: Vec<MoveProgress>,
    /// Descriptions of the node's database problems. Earlier releases omit this field.
    #[serde(default)]
    pub(super) damages: Vec<String>,
}

impl NodeStatus {
    /// Whether a full disk prevents the node from accepting writes. Earlier releases report only their free space.
    pub(super) fn is_disk_full(&self) -> bool {
        self.groups.iter().any(GroupStatus::is_disk_full)
            || (self.disk_total > 0 && self.disk_free < PlacementRules::default().low_disk)
    }
}

/// The status of one node's replica of a store.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ReplicaStatus {
    pub(super) store: GroupId,
    /// Whether the replica has all message bodies.
    pub(super) complete: bool,
    /// The number of message bodies that the replica has yet to fetch.
    pub(super) missing_bodies: u64,
    /// The number of mailboxes.
    pub(super) mailboxes: u64,
    /// The total size of all items.
    pub(super) bytes: u64,
    /// The number of messages in the spool.
    pub(super) spooled: u64,
}

impl ReplicaStatus {
    async fn from_store(store: &Store) -> Self {
        let totals = store.totals().await.unwrap_or_default();
        Self {
            store: store.id(),
            complete: store.is_complete(),
            missing_bodies: store.missing_bodies(),
            mailboxes: totals.mailboxes,
            bytes: totals.bytes,
            spooled: totals.spooled,
        }
    }
}

impl Cluster {
    async fn local_status(&self) -> NodeStatus {
        let now = self.parts.env.clock.now();
        let (certificate_days, authority) = self.certificate_state(now);
        let local = self.parts.stores.local();
        let mut all = vec![self.parts.directory.group()];
        all.extend(local.iter().map(Store::group));
        let groups: Vec<GroupStatus> = all.iter().map(|group| group.status()).collect();
        let without_quorum = all.iter().zip(&groups).filter(|(_, status)| !status.quorum);
        let ends = join_all(without_quorum.map(|(group, _)| LogPosition::from_group(group))).await;
        let (disk_free, disk_total) = self.disk_space();
        NodeStatus {
            version: super::super::VERSION.to_owned(),
            level: self.config.level(),
            started: self.started,
            now,
            certificate_days,
            authority,
            trusts: self.trusted_ca_fingerprints(),
            disk_free,
            disk_total,
            groups,
            ends: ends.into_iter().flatten().collect(),
            replicas: join_all(local.iter().map(ReplicaStatus::from_store)).await,
            peers: self.links.peers(),
            moves: self.moves.progress(),
            damages: self.database_problems(),
        }
    }

    fn disk_space(&self) -> (u64, u64) {
        match nix::sys::statvfs::statvfs(&self.layout.data) {
            Ok(disk) => {
                let unit = disk.fragment_size();
                (disk.blocks_available() * unit, disk.blocks() * unit)
            }
            Err(_) => (0, 0),
        }
    }

    /// Returns the cached status of another node, if it is recent enough.
    pub(super) fn peer_status(&self, node: u64) -> Option<NodeStatus> {
        let now = self.parts.env.clock.monotonic();
        let cached = self.peer_statuses.lock();
        let cached = cached.get(&node)?;
        (now.saturating_sub(cached.at) < MAX_STATUS_AGE).then(|| cached.status.clone())
    }

    /// Returns the recent statuses of all nodes, including this one.
    pub(super) async fn node_statuses(&self) -> NodeStatuses {
        let nodes = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let mut statuses: NodeStatuses =
            nodes.filter_map(|node| Some((node.id, self.peer_status(node.id)?))).collect();
        statuses.insert(self.parts.node, self.local_status().await);
        statuses
    }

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

    async fn poll_status(&self, node: u64) {
        let response = self.send_request(node, &NodeRequest::Status).await;
        let status = response.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let at = self.parts.env.clock.monotonic();
        if let Some(status) = status {
            self.peer_statuses.lock().insert(node, CachedStatus { at, status });
        }
    }

    /// Refreshes the cached statuses of all other members now.
    pub(super) async fn poll_all_statuses(&self) {
        let others = self.parts.directory.nodes().into_iter();
        let others = others.filter(|node| node.is_member() && node.id != self.parts.node);
        join_all(others.map(|node| self.poll_status(node.id))).await;
    }
}

/// Polls the status of all other members until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let mut job = Job::every(POLL_INTERVAL, &cluster.parts.env).start_immediately();
    while job.next_run().await {
        cluster.poll_all_statuses().await;
        let members = cluster.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let members: Vec<u64> = members.map(|node| node.id).collect();
        cluster.peer_statuses.lock().retain(|node, _| members.contains(node));
    }
}

/// Handles requests from other nodes.
pub(super) struct NodeRequestHandler(pub(super) Weak<Cluster>);

impl RequestHandler for NodeRequestHandler {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let cluster = self.0.upgrade();
        Box::pin(async move {
            let cluster = cluster.ok_or("the node is stopping")?;
            let request = serde_json::from_slice(&request)
                .map_err(|_| "this program does not know the question".to_owned())?;
            match request {
                NodeRequest::Status => serde_json::to_vec(&cluster.local_status().await)
                    .map(Bytes::from)
                    .map_err(|error| error.to_string()),
                NodeRequest::Transfer { group, to } => {
                    let found = cluster.node.group(group).ok_or("no such group here")?;
                    tracing::info!(target: "operation", %from, group = group.0, %to, "leadership is handed over");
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
                NodeRequest::Failures { name, limit } => {
                    cluster.local_login_failures(name.as_deref(), limit)
                }
                NodeRequest::Messages(search) => {
                    message_tracking::encode_response(&cluster.local_messages(&search).await)
                }
                NodeRequest::MailReports(since) => {
                    message_tracking::encode_response(&cluster.local_reports(since).await)
                }
                NodeRequest::Correct { id, is_spam } => message_tracking::encode_response(
                    &Vec::from_iter(cluster.reclassify_locally(&id, is_spam).await),
                ),
                NodeRequest::Log(search) => {
                    message_tracking::encode_response(&cluster.local_log(&search))
                }
                NodeRequest::MailCounts(since) => {
                    message_tracking::encode_response(&cluster.local_counts(since).await)
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{MemberStatus, SnapshotProgress};
    use serde_json::Value;

    use super::*;

    fn full() -> NodeStatus {
        let group = GroupStatus {
            members: vec![MemberStatus::default()],
            snapshots: vec![SnapshotProgress::default()],
            ..GroupStatus::default()
        };
        NodeStatus {
            groups: vec![group],
            ends: vec![LogPosition::default()],
            replicas: vec![ReplicaStatus::default()],
            peers: vec![PeerState::default()],
            moves: vec![MoveProgress::default()],
            ..NodeStatus::default()
        }
    }

    #[test]
    fn full_disk_is_recognised_in_status_of_any_release() {
        for (json, full) in [
            (r#"{"disk_free":9000000000,"disk_total":9000000000,"groups":[{}]}"#, false),
            (r#"{"disk_free":1000,"disk_total":9000000000,"groups":[{}]}"#, true),
            (r#"{"groups":[{"log_full":true}]}"#, true),
            (r#"{"groups":[{"stopped_by_full_disk":true}]}"#, true),
            ("{}", false),
        ] {
            let status: NodeStatus = serde_json::from_str(json).unwrap();
            assert_eq!(status.is_disk_full(), full, "{json}");
        }
    }

    /// Collects the JSON pointers of all fields, including those of objects in arrays.
    fn fields(value: &Value, path: &str, all: &mut Vec<String>) {
        match value {
            Value::Object(fields_of) => {
                for (name, value) in fields_of {
                    all.push(format!("{path}/{name}"));
                    fields(value, &format!("{path}/{name}"), all);
                }
            }
            Value::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    fields(item, &format!("{path}/{at}"), all);
                }
            }
            _ => {}
        }
    }

    #[test]
    fn status_from_older_release_parses_with_missing_fields() {
        let whole = serde_json::to_value(full()).unwrap();
        let mut all = Vec::new();
        fields(&whole, "", &mut all);
        assert!(all.iter().any(|path| path == "/groups/0/members/0/voter"), "{all:?}");
        // A `Duration` is one value that is serialised as two fields.
        all.retain(|path| !path.ends_with("/secs") && !path.ends_with("/nanos"));
        for path in all {
            let mut older = whole.clone();
            let (parent, name) = path.rsplit_once('/').unwrap();
            older.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(name).unwrap();
            let read = serde_json::from_value::<NodeStatus>(older);
            assert!(read.is_ok(), "without {path}: {read:?}");
        }
    }
}
