//! The status that each node reports about itself, and the polling of all nodes.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::future::join_all;
use posthouse_cluster::{
    Group, GroupId, GroupStatus, LEADER_CHANGE_TIMEOUT, Timestamp,
    network::{Network, PeerState},
};
use posthouse_jobs::Job;
use posthouse_store::Store;
use serde::{Deserialize, Serialize};

use super::{
    CachedStatus, Cluster, group_state::is_any_leader_pending, replica_health::ReplicaProgress,
    requests::NodeRequest,
};

/// The interval at which the status of all other nodes is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which they are polled while a request waits for a new leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The age at which a cached status is ignored.
pub(super) const MAX_STATUS_AGE: Duration = Duration::from_secs(5);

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
    /// Whether the node is shutting down, and wants other nodes to take over its votes.
    pub(super) stopping: bool,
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
    /// Descriptions of the node's database problems.
    #[serde(rename = "damages")]
    pub(super) database_problems: Vec<String>,
    /// How the node's replicas keep up with their groups. The receiver of the status adds this.
    #[serde(skip)]
    pub(super) progress: BTreeMap<GroupId, ReplicaProgress>,
    /// The consequences of reverted and cloned machines.
    pub(super) snapshot_health: super::snapshot_health::SnapshotHealth,
}

impl NodeStatus {
    pub(super) fn group(&self, id: GroupId) -> Option<&GroupStatus> {
        self.groups.iter().find(|group| group.id == id)
    }

    /// Whether a full disk prevents the node from accepting writes.
    pub(super) fn is_disk_full(&self) -> bool {
        self.groups.iter().any(GroupStatus::is_disk_full)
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

/// The statuses of the nodes, including this one, by node id.
pub(super) type NodeStatuses = BTreeMap<u64, NodeStatus>;

/// The end of a group's Raft log on one node. It is reported only while the group has no quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LogPosition {
    pub(super) group: GroupId,
    /// The term of the last entry.
    pub(super) term: u64,
    /// The index of the last entry.
    pub(super) index: u64,
    /// The time of the last change in the log, if it is known.
    pub(super) at: Option<Timestamp>,
}

impl LogPosition {
    /// Reads the end of a group's log on this node. Returns `None` if the log cannot be read.
    pub(super) async fn from_group(group: &Group) -> Option<Self> {
        let id = group.status().id;
        let end = group.log_end().await.ok()?;
        let at = end.command.and_then(|command| match id {
            GroupId::DOMAIN => posthouse_directory::proposed_at(&command),
            _ => posthouse_store::proposed_at(&command),
        });
        Some(Self { group: id, term: end.term, index: end.index, at })
    }

    /// Returns the key by which logs are compared. The log with the greater key contains every
    /// committed entry of the other.
    pub(super) fn sort_key(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Returns the number of entries by which this log lags behind `other`. The result is at least
    /// 1 if `other` is more up to date.
    pub(super) fn lag_behind(&self, other: &Self) -> u64 {
        match self.sort_key() < other.sort_key() {
            true => other.index.saturating_sub(self.index).max(1),
            false => 0,
        }
    }
}

/// The progress of a move, as reported by the node that drives it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MoveProgress {
    /// The id of the move.
    pub(super) id: u128,
    /// The number of messages copied.
    pub(super) items_done: u64,
    /// The number of messages in the mailbox, or 0 if it is not known yet.
    pub(super) items: u64,
    /// The number of bytes copied.
    pub(super) bytes_done: u64,
    /// The number of bytes to copy, or 0 if it is not known yet.
    pub(super) bytes: u64,
    /// The current phase, as one word.
    pub(super) phase: String,
    /// The reason why the move is waiting.
    pub(super) problem: String,
}

impl Cluster {
    pub(super) async fn local_status(&self) -> NodeStatus {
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
            version: crate::VERSION.to_owned(),
            level: self.config.level(),
            started: self.started,
            stopping: self.stopping.load(Ordering::SeqCst),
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
            snapshot_health: self.local_snapshot_health(),
            database_problems: self.database_problems(),
            progress: BTreeMap::new(),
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
        self.replica_health.lock().annotate(&mut statuses);
        statuses
    }

    /// Like [`Self::node_statuses`], but waits briefly for changes of leader to complete. The
    /// statuses differ in age, so neither the old nor the new leader may report itself as the
    /// leader, which would look like a lost quorum.
    pub(super) async fn settled_statuses(&self) -> NodeStatuses {
        let clock = &self.parts.env.clock;
        let mut timeout = clock.sleep(LEADER_CHANGE_TIMEOUT);
        let is_reachable = |node| node == self.parts.node || self.is_reachable(node);
        loop {
            let statuses = self.node_statuses().await;
            if !is_any_leader_pending(&statuses, is_reachable)
                && !self.parts.directory.status().changing_leader
            {
                return statuses;
            }
            let refresh = async {
                clock.sleep(LEADER_POLL_INTERVAL).await;
                self.poll_all_statuses().await;
            };
            tokio::select! {
                () = &mut timeout => return self.node_statuses().await,
                () = refresh => {}
            }
        }
    }

    pub(super) async fn poll_status(&self, node: u64) {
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
        cluster.check_replica_health().await;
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
    fn full_disk_is_recognised_in_the_status_of_a_group() {
        for (json, full) in [
            (r#"{"disk_free":9000000000,"disk_total":9000000000,"groups":[{}]}"#, false),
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
