//! What a node tells others of itself, and asking all of them again and again.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_cluster::{
    GroupId, GroupStatus, NodeId, Timestamp,
    env::BoxFuture,
    network::{Handler, LinkError, Network, PeerState, Service},
    placement::Rules,
};
use posthouse_directory::SourceId;
use posthouse_http::MessageSearch;
use posthouse_store::Store;
use serde::{Deserialize, Serialize};

use super::{
    Cluster, Heard, messages,
    moves::Progress,
    seen::{End, Said},
};

/// How often all others are asked.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long an answer is waited for.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
/// After which an answer is too old to be believed.
pub(super) const FRESH: Duration = Duration::from_secs(5);

/// A question to another node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// How are you?
    Status,
    /// Hand the leadership of a group to a node.
    Transfer {
        /// Which group.
        group: GroupId,
        /// To whom.
        to: NodeId,
    },
    /// Read a source now.
    ReadSource {
        /// Which.
        id: SourceId,
        /// Agree that more accounts than the threshold have left.
        confirm: bool,
    },
    /// Make the learner on this node the only voter of a store.
    Promote {
        /// Which.
        group: GroupId,
    },
    /// Ask the directory's controllers; what, only `auth` knows.
    AskDomain(String),
    /// Which sign-ons failed with you?
    Failures {
        /// Only of this name or principal.
        name: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// What became of messages with you?
    Messages(MessageSearch),
    /// How much mail did you have since that day?
    MailCounts(u64),
    /// What have other servers reported to you since then?
    MailReports(u64),
    /// Learn from this message, if you have taken or refused it.
    Correct {
        /// Its id in the logs.
        id: String,
        /// That it is spam, or that it is none.
        is_spam: bool,
    },
    /// What is in your log?
    Log(posthouse_http::LogSearch),
}

/// The answer of a node about itself. What a node with another program does not tell is taken as nothing: one more line here
/// must not hide all that it says while nodes are updated one after the other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NodeStatus {
    /// Version of its program.
    pub(super) version: String,
    /// Highest level that it knows.
    pub(super) level: u32,
    /// When it started.
    pub(super) started: Timestamp,
    /// Its clock.
    pub(super) now: Timestamp,
    /// Days until its certificate ends.
    pub(super) certificate_days: i64,
    /// Fingerprint of the authority that its certificate rests on.
    pub(super) authority: String,
    /// Fingerprints of the authorities that it trusts.
    pub(super) trusts: Vec<String>,
    /// Free bytes where its data is.
    pub(super) disk_free: u64,
    /// Size of that disk.
    pub(super) disk_total: u64,
    /// Its groups.
    pub(super) groups: Vec<GroupStatus>,
    /// Where the logs of those end that have no majority.
    pub(super) ends: Vec<End>,
    /// Its replicas.
    pub(super) replicas: Vec<ReplicaStatus>,
    /// How it reaches others.
    pub(super) peers: Vec<PeerState>,
    /// Moves that it drives.
    pub(super) moves: Vec<Progress>,
    /// What is wrong with its databases, in words. Older programs do not say it.
    #[serde(default)]
    pub(super) damages: Vec<String>,
}

impl NodeStatus {
    /// Whether a full disk prevents the node from accepting writes. Earlier releases report only their free space.
    pub(super) fn is_disk_full(&self) -> bool {
        self.groups.iter().any(GroupStatus::is_disk_full)
            || (self.disk_total > 0 && self.disk_free < Rules::default().low_disk)
    }
}

/// A replica of a store on a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ReplicaStatus {
    /// Which store.
    pub(super) store: GroupId,
    /// Whether it has all bodies.
    pub(super) complete: bool,
    /// Bodies that it has still to get.
    pub(super) missing_bodies: u64,
    /// Mailboxes in it.
    pub(super) mailboxes: u64,
    /// Bytes of items in it.
    pub(super) bytes: u64,
    /// Messages that wait in its spool.
    pub(super) spooled: u64,
}

impl ReplicaStatus {
    async fn of(store: &Store) -> Self {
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
    /// This node's own status.
    async fn own_status(&self) -> NodeStatus {
        let now = self.parts.env.clock.now();
        let (certificate_days, authority) = self.certificate_state(now);
        let local = self.parts.stores.local();
        let mut all = vec![self.parts.directory.group()];
        all.extend(local.iter().map(Store::group));
        let groups: Vec<GroupStatus> = all.iter().map(|group| group.status()).collect();
        let stuck = all.iter().zip(&groups).filter(|(_, status)| !status.quorum);
        let ends = join_all(stuck.map(|(group, _)| End::of(group))).await;
        let (disk_free, disk_total) = self.disk();
        NodeStatus {
            version: super::super::VERSION.to_owned(),
            level: self.config.level(),
            started: self.started,
            now,
            certificate_days,
            authority,
            trusts: self.trusted(),
            disk_free,
            disk_total,
            groups,
            ends: ends.into_iter().flatten().collect(),
            replicas: join_all(local.iter().map(ReplicaStatus::of)).await,
            peers: self.links.peers(),
            moves: self.moving.progress(),
            damages: self.damages(),
        }
    }

    fn disk(&self) -> (u64, u64) {
        match nix::sys::statvfs::statvfs(&self.layout.data) {
            Ok(disk) => {
                let unit = disk.fragment_size();
                (disk.blocks_available() * unit, disk.blocks() * unit)
            }
            Err(_) => (0, 0),
        }
    }

    /// What a node said of itself, if it did lately.
    pub(super) fn heard(&self, node: u64) -> Option<NodeStatus> {
        let now = self.parts.env.clock.monotonic();
        let heard = self.heard.lock();
        let heard = heard.get(&node)?;
        (now.saturating_sub(heard.at) < FRESH).then(|| heard.status.clone())
    }

    /// What all nodes said lately, this one included.
    pub(super) async fn said(&self) -> Said {
        let nodes = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let mut said: Said =
            nodes.filter_map(|node| Some((node.id, self.heard(node.id)?))).collect();
        said.insert(self.parts.node, self.own_status().await);
        said
    }

    /// Asks another node.
    pub(super) async fn ask(&self, node: u64, question: &Question) -> Result<Bytes, LinkError> {
        self.ask_within(node, question, PATIENCE).await
    }

    /// Asks another node and waits so long for the answer.
    pub(super) async fn ask_within(
        &self,
        node: u64,
        question: &Question,
        patience: Duration,
    ) -> Result<Bytes, LinkError> {
        let to = NodeId(node);
        let bytes = serde_json::to_vec(question)
            .map_err(|error| LinkError::Unreachable(to, error.to_string()))?;
        self.links.ask(to, Service::NODE, bytes.into(), patience).await
    }

    async fn ask_status(&self, node: u64) {
        let answer = self.ask(node, &Question::Status).await;
        let status = answer.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let at = self.parts.env.clock.monotonic();
        if let Some(status) = status {
            self.heard.lock().insert(node, Heard { at, status });
        }
    }

    /// Asks all members now.
    pub(super) async fn ask_all(&self) {
        let others = self.parts.directory.nodes().into_iter();
        let others = others.filter(|node| node.is_member() && node.id != self.parts.node);
        join_all(others.map(|node| self.ask_status(node.id))).await;
    }
}

/// Asks all others, again and again.
pub(super) async fn run(cluster: Arc<Cluster>) {
    loop {
        cluster.ask_all().await;
        let members: Vec<u64> = cluster
            .parts
            .directory
            .nodes()
            .into_iter()
            .filter(|node| node.is_member())
            .map(|node| node.id)
            .collect();
        cluster.heard.lock().retain(|node, _| members.contains(node));
        cluster.parts.env.clock.sleep(INTERVAL).await;
    }
}

/// Answers the questions of other nodes.
pub(super) struct Answerer(pub(super) Weak<Cluster>);

impl Handler for Answerer {
    fn handle(&self, from: NodeId, question: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let cluster = self.0.upgrade();
        Box::pin(async move {
            let cluster = cluster.ok_or("the node is stopping")?;
            let question = serde_json::from_slice(&question)
                .map_err(|_| "this program does not know the question".to_owned())?;
            match question {
                Question::Status => serde_json::to_vec(&cluster.own_status().await)
                    .map(Bytes::from)
                    .map_err(|error| error.to_string()),
                Question::Transfer { group, to } => {
                    let found = cluster.node.group(group).ok_or("no such group here")?;
                    tracing::info!(target: "operation", %from, group = group.0, %to, "leadership is handed over");
                    found.transfer(to).await.map(|()| Bytes::new()).map_err(|e| e.to_string())
                }
                Question::ReadSource { id, confirm } => {
                    cluster.read_source(id, confirm).await.map(Bytes::from)
                }
                Question::Promote { group } => {
                    let text = cluster.promote_here(group).await?;
                    Ok(Bytes::from(text))
                }
                Question::AskDomain(question) => {
                    let answer = cluster.parts.auth.answer_for_domain(&question).await;
                    answer.map(Bytes::from)
                }
                Question::Failures { name, limit } => cluster.own_failures(name.as_deref(), limit),
                Question::Messages(search) => {
                    messages::answer(&cluster.own_messages(&search).await)
                }
                Question::MailReports(since) => messages::answer(&cluster.own_reports(since).await),
                Question::Correct { id, is_spam } => {
                    messages::answer(&Vec::from_iter(cluster.own_correction(&id, is_spam).await))
                }
                Question::Log(search) => messages::answer(&cluster.own_log(&search)),
                Question::MailCounts(since) => messages::answer(&cluster.own_counts(since).await),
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
            ends: vec![End::default()],
            replicas: vec![ReplicaStatus::default()],
            peers: vec![PeerState::default()],
            moves: vec![Progress::default()],
            ..NodeStatus::default()
        }
    }

    #[test]
    fn a_full_disk_is_recognized_in_the_status_of_any_release() {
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

    /// The paths of all fields, those of structures in lists too.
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
    fn what_a_node_with_an_older_program_does_not_tell_hides_nothing_else() {
        let whole = serde_json::to_value(full()).unwrap();
        let mut all = Vec::new();
        fields(&whole, "", &mut all);
        assert!(all.iter().any(|path| path == "/groups/0/members/0/voter"), "{all:?}");
        // a span of time is one value, written as two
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
