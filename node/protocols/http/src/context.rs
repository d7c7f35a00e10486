//! What the listener needs from the rest of the node.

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

pub use backups::{BackupBytes, BackupControl, Backups, LastBackup, NoBackups, WantedBackup};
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

/// What the listener needs from the rest of the node; made once at start-up.
pub struct Context {
    /// Who is in the domain.
    pub directory: Directory,
    /// Sign-on.
    pub auth: Authenticator,
    /// Mailboxes and spool.
    pub stores: Stores,
    /// Certificates of this node's listeners.
    pub tls: ServerTls,
    /// Clock, disk, randomness.
    pub env: Environment,
    /// Host name of this node, as clients know it.
    pub host: String,
    /// Version of the program.
    pub version: String,
    /// Folder whose free space the status shows.
    pub data_folder: PathBuf,
    /// When the node started.
    pub started: Timestamp,
    /// Lets the command line of this machine in.
    pub token: LocalToken,
    /// Reading of external directories.
    pub sources: Arc<dyn SourceControl>,
    /// Nodes, stores, invites, moves.
    pub cluster: Arc<dyn ClusterControl>,
    /// Updates of appliances.
    pub updates: Arc<dyn UpdateControl>,
    /// Backups.
    pub backups: Backups,
    /// The mail service.
    pub mail: Arc<dyn MailControl>,
    /// State of all groups of this node.
    pub groups: Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>,
    /// Prometheus text.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Whether the node can serve; the error says why not.
    pub ready: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
    /// Ports that it should listen on and does not.
    pub silent: Arc<dyn Fn() -> Vec<SilentPort> + Send + Sync>,
}

/// A port that the node should listen on and cannot. It is tried again.
#[derive(Clone, Debug)]
pub struct SilentPort {
    /// The service, as `node.toml` calls it.
    pub service: &'static str,
    /// Where it should listen.
    pub address: SocketAddr,
    /// What is in the way.
    pub reason: String,
    /// What to do.
    pub remedy: String,
}

impl std::fmt::Display for SilentPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} does not listen on {}: {}", self.service, self.address, self.reason)
    }
}

/// What can be done with a source besides changing its settings.
pub trait SourceControl: Send + Sync {
    /// Reads the source as `spec` describes it and says what would be mapped; writes nothing. The
    /// error is for the administrator.
    fn preview(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>>;
    /// Reads one entry by login name, address, name or distinguished name, and says what becomes of it; writes nothing. `None`:
    /// nothing of that name would be mapped.
    fn preview_entry(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
        entry: String,
    ) -> BoxFuture<Result<Option<SourceEntryPreview>, String>>;
    /// Reads the source now.
    fn sync(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
    /// Agrees once that more accounts than the threshold have left, and reads the source now.
    fn confirm_removals(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>>;
}

/// What a source would bring.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreview {
    /// The controller that answered.
    pub controller: String,
    /// Users that would be mapped.
    pub users: usize,
    /// Groups.
    pub groups: usize,
    /// Contacts.
    pub contacts: usize,
    /// Rooms and equipment.
    pub resources: usize,
    /// What was understood besides: shared mailboxes, hidden people, lists for some senders only.
    pub understood: Vec<SourceFinding>,
    /// At most [`SourcePreview::SAMPLE`] of them.
    pub sample: Vec<SourcePreviewEntry>,
    /// What stands out, one sentence each.
    pub warnings: Vec<String>,
}

/// Something that was understood of a directory.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFinding {
    /// What, in a few words.
    pub what: String,
    /// How many entries are like that.
    pub count: usize,
}

impl SourcePreview {
    /// Most entries in the sample.
    pub const SAMPLE: usize = 50;
}

/// A field of an entry.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceFieldPreview {
    /// Name of the field.
    pub field: String,
    /// Attributes or rules that are looked at.
    pub attributes: Vec<String>,
    /// What the entry has, the first few values.
    pub values: Vec<String>,
}

/// One entry of a directory, and what becomes of it.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceEntryPreview {
    /// Distinguished name.
    pub dn: String,
    /// What it is known by; empty if it is not mapped.
    pub key: String,
    /// What it would be; missing if it is not mapped.
    pub account: Option<SourcePreviewEntry>,
    /// The fields with what the entry has for them.
    pub fields: Vec<SourceFieldPreview>,
    /// Names to sign on with.
    pub login_names: Vec<String>,
    /// Kerberos principals.
    pub principals: Vec<String>,
    /// Addresses besides the name.
    pub addresses: Vec<String>,
    /// Direct members that a group lists.
    pub members: usize,
    /// What stands out, one sentence each.
    pub warnings: Vec<String>,
}

/// One account that a source would bring.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourcePreviewEntry {
    /// `user`, `group`, `resource` or `contact`.
    pub kind: String,
    /// Login name or group name.
    pub name: String,
    /// How it is shown.
    pub display_name: String,
    /// Its address.
    pub mail: String,
    /// Empty when enabled, else why it would be disabled.
    pub state: String,
}

/// What a reading of a source did.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct SourceReport {
    /// Accounts made or changed.
    pub changed: usize,
    /// Accounts disabled because they are gone or disabled there.
    pub disabled: usize,
    /// Accounts that are gone and more than the threshold allows: they stay until that is confirmed. 0: none.
    pub withheld: usize,
    /// What the administrator should know, one sentence each.
    pub notes: Vec<String>,
}
