//! The API types for cluster status and cluster commands.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The status of the cluster. Values that no node could report are null. Times are in milliseconds
/// since the Unix epoch.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Name of the cluster: its primary domain.
    pub name: String,
    /// The ID of the responding node.
    pub this_node: u64,
    /// Whether settings can currently be changed on this node.
    pub settings_writable: bool,
    /// The reason why settings are read-only, as a sentence fragment; empty if they are writable.
    pub read_only_reason: String,
    /// The group that replicates the directory and all settings.
    pub domain_group: DomainGroupView,
    /// All nodes, including removed ones.
    pub nodes: Vec<ClusterNode>,
    /// The connectivity between each pair of nodes.
    pub matrix: Vec<ClusterLink>,
    /// All stores.
    pub stores: Vec<ClusterStore>,
    /// The running and waiting mailbox moves.
    pub moves: Vec<MoveView>,
    /// The actions that the cluster is about to take automatically.
    pub planned: Vec<PlannedAction>,
    /// The CA that issues node certificates.
    pub authority: ClusterCaView,
    /// What a recovery from lost nodes is waiting for on the responding node; empty if no recovery
    /// is in progress.
    pub recovery: String,
    /// The log entries at which replicas have stopped.
    #[serde(default)]
    pub failed_entries: Vec<FailedLogEntry>,
    /// The diverged replicas that the responding nodes keep.
    #[serde(default)]
    pub diverged_replicas: Vec<crate::DivergedReplica>,
    /// The sites that the responding node's site cannot reach.
    #[serde(default)]
    pub unreachable_sites: UnreachableSites,
    /// The problems that need attention, most severe first, one sentence each.
    pub warnings: Vec<String>,
}

/// The sites of which no node responds. They may still be working.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UnreachableSites {
    /// The names of the sites.
    pub names: Vec<String>,
    /// Their nodes.
    pub nodes: Vec<u64>,
    /// The replication groups that have no quorum here, but may have one in these sites: the numbers
    /// of stores, and 0 for the configuration database.
    pub groups: Vec<u64>,
}

impl UnreachableSites {
    /// Returns whether the quorum of the configuration database is in these sites.
    pub fn have_configuration(&self) -> bool {
        self.groups.contains(&0)
    }

    /// Returns whether the quorums of all `stores` are in these sites.
    pub fn have_all(&self, stores: &[ClusterStore]) -> bool {
        !stores.is_empty() && stores.iter().all(|store| self.groups.contains(&store.id))
    }
}

/// A log entry that cannot be applied because of an internal error.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FailedLogEntry {
    /// The replication group: the number of a store, or 0 for the configuration database.
    pub group: u64,
    /// The index of the entry in the log of the group.
    pub index: u64,
    /// The kind of its command.
    pub kind: String,
    /// The nodes whose replicas have stopped at the entry.
    pub nodes: Vec<u64>,
    /// Whether another replica has applied or skipped the entry.
    pub others_continued: bool,
}

/// The Raft group that replicates the directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DomainGroupView {
    /// The leader; null while there is none.
    pub leader: Option<u64>,
    /// Whether a quorum of the voters is responding.
    pub quorum: bool,
    /// The voting nodes.
    pub voters: Vec<u64>,
    /// The nodes that have a non-voting replica.
    pub learners: Vec<u64>,
    /// The feature level that all nodes support.
    pub level: u32,
    /// The membership change in progress, if any.
    pub membership_change: Option<MembershipChange>,
}

/// An unfinished Raft membership change (joint consensus). Until it finishes, the group needs a majority of both sets of voters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MembershipChange {
    /// The voters before the change.
    pub old_voters: Vec<u64>,
    /// The voters after the change.
    pub new_voters: Vec<u64>,
}

/// A node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterNode {
    /// The node ID, which is never reused.
    pub id: u64,
    /// The node's host name.
    pub host: String,
    /// The node's site.
    pub site: String,
    /// The node's state.
    pub state: ClusterNodeState,
    /// Whether the responding node can reach this node.
    pub reachable: bool,
    /// When the node last became reachable or unreachable.
    pub since: Option<u64>,
    /// The addresses at which other nodes reach this node.
    pub addresses: Vec<String>,
    /// The server version.
    pub version: String,
    /// The highest feature level that the node supports.
    pub level: u32,
    /// The number of days until the node certificate expires.
    pub certificate_days: Option<i64>,
    /// The node's clock minus that of the responding node, in milliseconds.
    pub clock_difference_ms: Option<i64>,
    /// The free bytes on the data disk.
    pub disk_free: Option<u64>,
    /// The size of the data disk in bytes.
    pub disk_total: Option<u64>,
    /// The uptime in seconds.
    pub uptime: Option<u64>,
    /// The number of directory changes that the node has yet to receive. Without a leader, this
    /// counts the changes that another node has and this one lacks.
    pub domain_lag: Option<u64>,
    /// The time of the node's latest directory change. It is reported only while there is no
    /// leader.
    pub domain_last_change: Option<u64>,
    /// The stores that the node leads.
    pub stores_led: Vec<u64>,
    /// The stores of which the node has a replica.
    pub stores_held: Vec<u64>,
    /// A description of what would be lost or interrupted if the node failed permanently now.
    pub what_if_lost: String,
    /// A description of the node's problem; empty if it is healthy.
    pub problem: String,
}

/// State of a node in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClusterNodeState {
    /// The node is in service.
    #[default]
    Active,
    /// The node is handing over its data and roles. It then leaves the cluster, or stays a member
    /// without mailboxes.
    Draining,
    /// The node was removed and is rejected permanently.
    Removed,
}

/// The connectivity from one node to another, as measured by the first.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterLink {
    /// The measuring node.
    pub from: u64,
    /// The measured node.
    pub to: u64,
    /// Whether the measured node responded.
    pub reachable: bool,
    /// The median round-trip time of the latest measurements, in microseconds.
    pub round_trip_us: Option<u64>,
    /// The reason why the node is unreachable.
    pub problem: String,
}

/// A store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterStore {
    /// The store ID.
    pub id: u64,
    /// The site to which the store belongs, and to which it returns after an outage.
    #[serde(default)]
    pub site: String,
    /// Whether that site must work without its WAN link; null if it is not a branch.
    #[serde(default)]
    pub independent: Option<bool>,
    /// The preferred leader.
    pub home: u64,
    /// The leader; null while there is none.
    pub leader: Option<u64>,
    /// The desired number of replicas.
    pub wanted: u32,
    /// The replicas.
    pub replicas: Vec<ClusterReplica>,
    /// The number of mailboxes.
    pub mailboxes: u64,
    /// The size of the store in bytes, including message bodies.
    pub bytes: u64,
    /// Whether a quorum of the voters is responding, so that the store accepts mail and changes.
    pub quorum: bool,
    /// The membership change in progress, if any.
    pub membership_change: Option<MembershipChange>,
}

/// A replica of a store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterReplica {
    /// The node that holds the replica.
    pub node: u64,
    /// Whether the replica is a voter.
    pub voter: bool,
    /// Whether the replica responds to the leader.
    pub reachable: bool,
    /// The number of log entries that the replica has yet to receive. Without a leader, this counts
    /// the entries that another replica has and this one lacks.
    pub lag: Option<u64>,
    /// The time of the replica's latest change. It is reported only while there is no leader.
    pub last_change: Option<u64>,
    /// Whether the replica has all log entries and message bodies.
    pub complete: bool,
    /// The number of message bodies that the replica has yet to receive.
    pub missing_bodies: Option<u64>,
    /// The progress of the initial copy (seeding) in percent; null if the replica is not being
    /// seeded.
    pub progress: Option<f64>,
}

/// An action that the cluster is about to take automatically.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PlannedAction {
    /// The action, such as `node 4 becomes a voter of the domain group`.
    pub action: String,
    /// The reason for the action.
    pub reason: String,
}

/// The cluster's certificate authority.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterCaView {
    /// The SHA-256 fingerprint of the CA certificate, in hexadecimal.
    pub fingerprint: String,
    /// The number of days until the CA certificate expires.
    pub days: Option<i64>,
    /// The SHA-256 fingerprint of the new CA during a rotation; otherwise empty.
    pub next_fingerprint: String,
    /// The nodes that do not yet have a certificate from the new CA.
    pub waiting_for: Vec<u64>,
}

/// A new invite for a node to join the cluster. Its code is shown only once.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct NewInvite {
    /// The invite ID, for revoking it.
    pub id: Uuid,
    /// The invite code. Anyone who has it can add one node to the cluster until the invite expires.
    pub code: String,
    /// The expiry time.
    pub expires: u64,
    /// The cluster addresses that the code contains. The new node must be able to reach one of
    /// them.
    pub addresses: Vec<String>,
}

impl NewInvite {
    /// The maximum lifetime of an invite.
    pub const MAX_LIFETIME: Duration = Duration::from_secs(7 * 24 * 60 * 60);
}

// `Debug` is not derived, because the code is a secret.
impl fmt::Debug for NewInvite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewInvite").field("id", &self.id).finish_non_exhaustive()
    }
}

/// An invite, without its code.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct InviteView {
    /// The invite ID.
    pub id: Uuid,
    /// The host name of the only node that may use the invite; empty for any node.
    pub host: String,
    /// The creation time.
    pub created: u64,
    /// The expiry time.
    pub expires: u64,
    /// The state of the invite.
    pub state: InviteState,
    /// The node that has sent a join request with this invite and awaits an administrator's
    /// approval.
    pub waiting: Option<WaitingNode>,
    /// The node that joined with this invite.
    pub node: Option<u64>,
}

/// A node that awaits an administrator's approval to join (setting `cluster.confirm_joins`).
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WaitingNode {
    /// The host name that the node reports.
    pub host: String,
    /// The address from which the join request came.
    pub from: String,
    /// The node's fingerprint. Compare it with the one that the node itself displays.
    pub fingerprint: String,
    /// When the node started waiting.
    pub since: u64,
}

/// The state of an invite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum InviteState {
    /// The invite can be used.
    Open,
    /// A node has joined with the invite.
    Used,
    /// The invite has expired.
    Expired,
    /// The invite was revoked.
    Revoked,
}

/// A move of a mailbox to another store.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MoveView {
    /// The move ID.
    pub id: Uuid,
    /// The ID of the mailbox's account.
    pub account: Uuid,
    /// The account name.
    pub name: String,
    /// The source store.
    pub from: u64,
    /// The destination store.
    pub to: u64,
    /// The state of the move.
    pub state: MoveState,
    /// Messages copied.
    pub messages_done: u64,
    /// Messages in the mailbox; 0 while unknown.
    pub messages: u64,
    /// Bytes copied.
    pub bytes_done: u64,
    /// Bytes to copy; 0 while unknown.
    pub bytes: u64,
    /// When the move was requested.
    pub created: u64,
    /// When the move ended.
    pub ended: Option<u64>,
    /// The reason why the move is waiting or has failed.
    pub problem: String,
}

/// The state of a mailbox move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MoveState {
    /// The move is queued.
    Waiting,
    /// Messages are being copied, and the mailbox remains usable.
    Copying,
    /// The final changes are being copied.
    Switching,
    /// The mailbox is in its new store.
    Done,
    /// The move is being cancelled, and the copied data is discarded.
    Cancelling,
    /// The move was cancelled, and the mailbox is still in its original store.
    Cancelled,
    /// The move failed, and the mailbox is still in its original store.
    Failed,
}

/// A command that changes the cluster. Every command supports a dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum ClusterOperation {
    /// Removes a node permanently. Without `force`, the command is rejected while the node has data
    /// that no other node has.
    Remove {
        /// The node ID.
        node: u64,
        /// Removes a dead node even if data may be lost. The plan lists what is at risk.
        #[serde(default)]
        force: bool,
    },
    /// Makes the responding node hand over its data and roles to other nodes and leave the cluster.
    Leave,
    /// Creates an invite for a replacement node, which takes over the stores and votes of the dead
    /// node. The dead node is removed.
    Replace {
        /// The dead node.
        node: u64,
    },
    /// Assigns a node to another site.
    SetSite {
        /// The node ID.
        node: u64,
        /// The site.
        site: String,
    },
    /// Rotates the cluster CA. At first both CAs are trusted and all nodes get new certificates.
    /// With `finish`, the old CA stops being trusted.
    RotateAuthority {
        /// Whether to complete the rotation.
        #[serde(default)]
        finish: bool,
    },
    /// Makes a non-voting replica (learner) the only voter of a store that has lost its quorum.
    /// Data that only the lost replica had is lost.
    Promote {
        /// The store.
        store: u64,
        /// The node that holds the non-voting replica.
        node: u64,
    },
    /// Recovers after the directory or some stores have permanently lost their quorum. The lost
    /// nodes are removed, this node runs the cluster alone if necessary, and each store continues
    /// from its best remaining replica. The plan lists what may be lost. The recovery has started
    /// when the response is sent, and this node may restart; see `recovery` in the cluster status.
    Recover {
        /// The lost nodes. If the list is empty, only the stores whose other replicas have already
        /// been removed are recovered.
        lost: Vec<u64>,
    },
    /// Moves a mailbox to another store while it stays in use.
    MoveMailbox {
        /// The ID of the mailbox's account.
        account: Uuid,
        /// The new store.
        store: u64,
    },
    /// Cancels a move. The mailbox stays in its original store.
    CancelMove {
        /// The move ID.
        id: Uuid,
    },
    /// Drains a node by moving its leader roles, its replicas and the mailboxes in its stores to
    /// other nodes. The node stays a member.
    Drain {
        /// The node ID.
        node: u64,
    },
    /// Returns a draining or leaving node to service.
    Activate {
        /// The node ID.
        node: u64,
    },
    /// Sets how many replicas a store should have.
    SetReplicas {
        /// The store.
        store: u64,
        /// The number of replicas.
        replicas: u32,
    },
    /// Transfers the leadership of a store to another node.
    Transfer {
        /// The store.
        store: u64,
        /// The node that becomes the leader.
        node: u64,
    },
    /// Skips one of the `failed_entries` of the cluster status on all replicas, whose nodes then
    /// restart. The command is rejected unless every replica responds and none has applied the entry.
    SkipEntry {
        /// The replication group: the number of a store, or 0 for the configuration database.
        group: u64,
        /// The index of the entry.
        index: u64,
    },
    /// Starts restoring the items that only a diverged replica has. The cluster status shows the
    /// result.
    RestoreDiverged {
        /// The ID of the diverged replica.
        id: String,
    },
    /// Permanently deletes a diverged replica. For the configuration database, the plan lists the
    /// lost changes.
    DiscardDiverged {
        /// The ID of the diverged replica.
        id: String,
    },
    /// Declares that a single node, or all nodes, were restored from a snapshot or a VM backup. All
    /// clients then synchronise from the beginning.
    Restored,
    /// Assigns a store to a site, to which its replicas and its home node then move.
    SetStoreSite {
        /// The store.
        store: u64,
        /// The site.
        site: String,
    },
    /// Declares whether a site is a branch, and sets the replicas of its stores accordingly.
    SetBranch {
        /// The site.
        site: String,
        /// Whether the branch must work without its WAN link; null if the site is not a branch.
        #[serde(default)]
        independent: Option<bool>,
    },
}

impl fmt::Display for ClusterOperation {
    /// Formats the command as it appears in the audit log, after "requested to".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Remove { node, force: false } => write!(f, "remove node {node}"),
            Self::Remove { node, force: true } => write!(f, "remove node {node} by force"),
            Self::Leave => write!(f, "remove this node from the cluster"),
            Self::Replace { node } => write!(f, "replace the failed node {node}"),
            Self::SetSite { node, site } => write!(f, "assign node {node} to the site {site}"),
            Self::RotateAuthority { finish: false } => {
                write!(f, "replace the cluster's certificate authority")
            }
            Self::RotateAuthority { finish: true } => {
                write!(f, "distrust the cluster's old certificate authority")
            }
            Self::Promote { store, node } => {
                write!(f, "make node {node} the only voter of store {store}")
            }
            Self::Recover { lost } => {
                write!(f, "recover the cluster without the lost nodes {lost:?}")
            }
            Self::MoveMailbox { account, store } => {
                write!(f, "move the mailbox {account} to store {store}")
            }
            Self::CancelMove { id } => write!(f, "cancel the mailbox move {id}"),
            Self::SkipEntry { group, index } => {
                write!(f, "skip log entry {index} of group {group}")
            }
            Self::RestoreDiverged { id } => {
                write!(f, "restore the missing items from the diverged replica {id}")
            }
            Self::DiscardDiverged { id } => write!(f, "discard the diverged replica {id}"),
            Self::Restored => write!(f, "renew all synchronisation states after a restore"),
            Self::SetStoreSite { store, site } => {
                write!(f, "assign store {store} to the site {site}")
            }
            Self::SetBranch { site, independent } => match independent {
                Some(true) => write!(f, "make the site {site} an independent branch"),
                Some(false) => write!(f, "make the site {site} a dependent branch"),
                None => write!(f, "stop treating the site {site} as a branch"),
            },
            Self::Drain { node } => write!(f, "drain node {node}"),
            Self::Activate { node } => write!(f, "reactivate node {node}"),
            Self::SetReplicas { store, replicas } => {
                write!(f, "keep {replicas} replicas of store {store}")
            }
            Self::Transfer { store, node } => {
                write!(f, "make node {node} the leader of store {store}")
            }
        }
    }
}

/// The plan for a cluster command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterPlan {
    /// The steps in order, one sentence each.
    pub steps: Vec<String>,
    /// Warnings about what may be lost, and what will be interrupted for how long.
    pub warnings: Vec<String>,
    /// The reasons why the command is rejected; empty if it can be carried out.
    pub refuses: Vec<String>,
}

/// The result of a cluster command.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClusterOutcome {
    /// The plan.
    #[serde(flatten)]
    pub plan: ClusterPlan,
    /// Whether the command was completed or started. It is false after a dry run or a rejection.
    pub done: bool,
    /// The invite that a `replace` command creates.
    pub invite: Option<NewInvite>,
}

/// An invite to create.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteInput {
    /// The host name of the only node that may use the invite; empty for any node.
    #[serde(default)]
    pub host: String,
    /// The lifetime in minutes, up to seven days. The default is the setting
    /// `cluster.invite_minutes`.
    #[serde(default)]
    pub minutes: Option<u32>,
    /// For a node at a branch: whether the branch must work without its WAN link. The replicas of
    /// the site's stores are set accordingly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub independent: Option<bool>,
}

/// The approval of a node that is waiting to join.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeApprovalInput {
    /// The node's fingerprint, as shown in the invite's `waiting` field.
    pub fingerprint: String,
}

/// A request to change the cluster.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterOperationInput {
    /// The command to run.
    pub order: ClusterOperation,
    /// Whether to return the plan without carrying it out.
    #[serde(default)]
    pub dry_run: bool,
}
