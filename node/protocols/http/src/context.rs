//! The interfaces through which the HTTP listener uses the rest of the node.

mod backups;
mod cluster;
mod cluster_types;
mod mail;
mod updates;

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use posthouse_auth::{Authenticator, ServerTls};
use posthouse_cluster::{Environment, GroupStatus, Timestamp, env::BoxFuture};
use posthouse_directory::{Directory, SourceId, SourceSpec};
use posthouse_sources::SourceOptions;
use posthouse_store::Stores;
use serde::Serialize;
use utoipa::ToSchema;

pub use backups::{BackupBytes, BackupControl, BackupRequest, Backups, LastBackup, NoBackups};
pub use cluster::{ClusterControl, ClusterError, ClusterResult, NoCluster, PeerHealth};
pub use cluster_types::{
    AuthorityView, ClusterLink, ClusterNode, ClusterNodeState, ClusterOrder, ClusterOutcome,
    ClusterPlan, ClusterReplica, ClusterStatus, ClusterStore, DomainGroupView, InviteState,
    InviteView, MembershipChange, MoveState, MoveView, NewInvite, PlannedAction, WaitingNode,
};

pub use mail::{
    Correction, DnsRecordView, LogLine, LogLines, LogSearch, MailControl, MailCount, MailReport,
    MessageEvent, MessageList, MessageReason, MessageSearch, NoMail, RelayTest,
};
pub use updates::{
    InstalledRelease, NoUpdates, NodeUpdate, OfferedUpdate, RoundState, UpdateControl, UpdateRound,
    UpdateStatus,
};

use crate::LocalToken;

/// The services that the HTTP listener uses. It is created once at start-up.
pub struct HttpContext {
    /// Accounts, domains and settings.
    pub directory: Directory,
    pub auth: Authenticator,
    /// Mailboxes and spool.
    pub stores: Stores,
    /// Certificates of this node's listeners.
    pub tls: ServerTls,
    /// Clock, disk, randomness.
    pub env: Environment,
    /// Host name of this node, as clients know it.
    pub host: String,
    /// The server version.
    pub version: String,
    /// The directory whose free space the status reports.
    pub data_dir: PathBuf,
    /// When the node started.
    pub started: Timestamp,
    /// Authenticates the local command line.
    pub token: LocalToken,
    /// Synchronises external directories.
    pub sources: Arc<dyn SourceControl>,
    /// Nodes, stores, invites, moves.
    pub cluster: Arc<dyn ClusterControl>,
    /// Appliance updates.
    pub updates: Arc<dyn UpdateControl>,
    pub backups: Backups,
    /// The mail service.
    pub mail: Arc<dyn MailControl>,
    /// Returns the status of all Raft groups on this node.
    pub groups: Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>,
    /// Returns the metrics in Prometheus text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Returns whether the node can serve requests, or the reason why it cannot.
    pub ready: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
    /// Returns the ports that the node has failed to bind.
    pub unbound_ports: Arc<dyn Fn() -> Vec<UnboundPort> + Send + Sync>,
}

/// A port that the node has failed to bind. The node keeps retrying.
#[derive(Clone, Debug)]
pub struct UnboundPort {
    /// The name of the service in `node.toml`.
    pub service: &'static str,
    /// The configured listen address.
    pub address: SocketAddr,
    /// The reason why binding failed.
    pub reason: String,
    /// The suggested remedy.
    pub remedy: String,
}

impl std::fmt::Display for UnboundPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} does not listen on {}: {}", self.service, self.address, self.reason)
    }
}

/// Operations on a source other than changing its settings.
pub trait SourceControl: Send + Sync {
    /// Reads the source that `spec` describes and reports what would be mapped, without changing
    /// anything. The error message is meant for the administrator.
    fn preview(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>>;
    /// Reads one entry by login name, address, name or distinguished name and reports how it would
    /// be mapped, without changing anything. Returns `None` if no such entry would be mapped.
    fn preview_entry(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
        entry: String,
    ) -> BoxFuture<Result<Option<SourceEntryPreview>, String>>;
    /// Synchronises the source now.
    fn sync(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
    /// Allows more removals than the threshold for one sync, and synchronises the source now.
    fn confirm_removals(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
}

/// The accounts that a source would provide.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreview {
    /// The domain controller that responded.
    pub controller: String,
    /// Users that would be mapped.
    pub users: usize,
    /// Groups.
    pub groups: usize,
    /// Contacts.
    pub contacts: usize,
    /// Rooms and equipment.
    pub resources: usize,
    /// Other features that were recognised: shared mailboxes, hidden users and lists with sender
    /// restrictions.
    pub understood: Vec<SourceFinding>,
    /// A sample of at most 50 accounts.
    pub sample: Vec<SourcePreviewEntry>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// A feature that was recognised in a directory.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFinding {
    /// A short description.
    pub what: String,
    /// The number of entries with this feature.
    pub count: usize,
}

impl SourcePreview {
    /// The maximum number of entries in the sample.
    pub const SAMPLE: usize = 50;
}

/// A field of an entry.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFieldPreview {
    /// Name of the field.
    pub field: String,
    /// The attributes or rules that are consulted.
    pub attributes: Vec<String>,
    /// The first few values in the entry.
    pub values: Vec<String>,
}

/// A directory entry and how it would be mapped.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceEntryPreview {
    /// Distinguished name.
    pub dn: String,
    /// The key that identifies the entry; empty if it is not mapped.
    pub key: String,
    /// The resulting account; null if the entry is not mapped.
    pub account: Option<SourcePreviewEntry>,
    /// The fields with the entry's values.
    pub fields: Vec<SourceFieldPreview>,
    /// The login names.
    pub login_names: Vec<String>,
    /// Kerberos principals.
    pub principals: Vec<String>,
    /// Addresses besides the name.
    pub addresses: Vec<String>,
    /// Direct members that a group lists.
    pub members: usize,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
}

/// An account that a source would provide.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreviewEntry {
    /// `user`, `group`, `resource` or `contact`.
    pub kind: String,
    /// Login name or group name.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address.
    pub mail: String,
    /// The reason why the account would be disabled; empty if it would be enabled.
    pub state: String,
}

/// The result of synchronising a source.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceReport {
    /// The number of accounts created or updated.
    pub changed: usize,
    /// The number of accounts disabled because they were deleted or disabled in the directory.
    pub disabled: usize,
    /// The number of removals that were withheld because they exceed the threshold. The accounts
    /// stay until the removals are confirmed.
    pub withheld: usize,
    /// Notes for the administrator, one sentence each.
    pub notes: Vec<String>,
}
