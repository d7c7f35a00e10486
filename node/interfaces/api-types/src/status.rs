//! The status overview of a node.

use posthouse_cluster::GroupStatus;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The status of the node.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = NodeStatusView)]
pub struct Status {
    /// The server version.
    pub version: String,
    /// Host name.
    pub host: String,
    /// The node's current time, in milliseconds since the Unix epoch.
    pub now: u64,
    /// When the node started.
    pub started: u64,
    /// Whether all services are available.
    pub ready: bool,
    /// The free bytes on the data disk; null if the value cannot be read.
    pub disk_free: Option<u64>,
    /// The numbers of accounts, domains, sources and queued messages.
    pub counts: Counts,
    /// Raft groups of this node.
    pub groups: Vec<RaftGroup>,
    /// The problems that need attention, most severe first.
    pub problems: Vec<StatusProblem>,
    /// The go-live checklist. The server is ready for production when every item is done.
    #[serde(default)]
    pub checklist: Vec<ChecklistItem>,
    /// When the oldest queued message was accepted; null if no message was found.
    pub oldest_queued: Option<u64>,
    /// Whether a store did not respond, so that its queued messages are not included.
    #[serde(default)]
    pub queue_incomplete: bool,
    /// When the newest complete backup started, whether a backup job or a download; null if there
    /// is none.
    pub last_backup: Option<u64>,
    /// When the TLS certificate that this node presents to clients expires.
    pub certificate_expires: Option<u64>,
}

/// A task of the go-live checklist.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ChecklistItem {
    /// The stable name of the task: `users`, `dns`, `certificate` or `backup`.
    pub name: String,
    /// What the administrator has to do.
    pub task: String,
    /// Whether the task is done.
    pub state: ChecklistState,
    /// The path of the admin console page for the task.
    pub page: String,
}

/// The state of a task of the go-live checklist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChecklistState {
    /// The node has verified the task.
    Done,
    /// The task is not done.
    Open,
    /// The check has not run yet, or it gave no result.
    Unchecked,
}

/// The numbers of accounts, domains, sources and queued messages.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectCounts)]
pub struct Counts {
    /// Domains.
    pub domains: usize,
    /// Users.
    pub users: usize,
    /// Groups.
    pub groups: usize,
    /// Aliases.
    pub aliases: usize,
    /// Contacts.
    pub contacts: usize,
    /// Sources.
    pub sources: usize,
    /// Messages in the queue, counted up to 1,000.
    pub queue: usize,
}

/// One Raft group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RaftGroup {
    /// The group ID.
    pub id: u64,
    /// The group name.
    pub name: String,
    /// The leader node, if known.
    pub leader: Option<u64>,
    /// Current term.
    pub term: u64,
    /// Last index in the log.
    pub last_log: u64,
    /// The last applied index.
    pub applied: u64,
    /// Last index that is in a durable checkpoint.
    pub checkpoint: u64,
    /// The reason why the replica has stopped acknowledging writes, if it has.
    pub failed: Option<String>,
    /// Whether a full disk prevents this replica from accepting writes.
    pub disk_full: bool,
}

impl From<GroupStatus> for RaftGroup {
    fn from(group: GroupStatus) -> Self {
        Self {
            disk_full: group.is_disk_full(),
            id: group.id.0,
            name: group.name,
            leader: group.leader.map(|node| node.0),
            term: group.term,
            last_log: group.last_log,
            applied: group.applied,
            checkpoint: group.checkpoint,
            failed: group.failed,
        }
    }
}

/// A problem that needs attention.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct StatusProblem {
    /// The stable name of the class of problem, such as `node_unreachable`.
    #[serde(default)]
    pub kind: String,
    /// The affected object, such as a host name; empty if the kind can occur only once. Together
    /// with the kind, it identifies the problem for as long as it lasts.
    #[serde(default)]
    pub subject: String,
    /// The node that the problem concerns; null if it concerns the cluster.
    pub node: Option<u64>,
    /// Whether the problem is critical, that is, something is failing now.
    pub grave: bool,
    /// A description of the problem.
    pub message: String,
    /// The suggested remedy.
    pub remedy: String,
    /// The path of the admin console page for the remedy, such as `/backup`.
    #[serde(default)]
    pub page: String,
}

/// An active finding.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AlertView {
    /// The finding, as the status lists it.
    #[serde(flatten)]
    pub problem: StatusProblem,
    /// Whether a silence suppresses its alerts.
    pub silenced: bool,
}
