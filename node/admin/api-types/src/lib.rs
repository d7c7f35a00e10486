//! The requests, responses and constants that the admin API shares with its clients.
//!
//! The command line and the appliance console depend on this crate instead of the API server. It
//! also defines [`LocalToken`], with which they authenticate. Doc comments on the types appear in
//! the OpenAPI document.
#![forbid(unsafe_code)]

mod backups;
mod cluster;
mod mail;
mod sources;
mod token;
mod updates;

pub use backups::LastBackup;
pub use cluster::{
    AuthorityView, ClusterLink, ClusterNode, ClusterNodeState, ClusterOrder, ClusterOutcome,
    ClusterPlan, ClusterReplica, ClusterStatus, ClusterStore, DomainGroupView, InviteState,
    InviteView, MembershipChange, MoveState, MoveView, NewInvite, PlannedAction, WaitingNode,
};
pub use mail::{
    Correction, DnsRecordView, LogLine, LogLines, LogSearch, MailCount, MailReport, MessageEvent,
    MessageList, MessageReason, MessageSearch, RelayTest,
};
pub use sources::{
    SourceEntryPreview, SourceFieldPreview, SourceFinding, SourcePreview, SourcePreviewEntry,
    SourceReport,
};
pub use token::LocalToken;
pub use updates::{
    InstalledRelease, MANUAL_UPDATE_NOTE, NodeUpdate, OfferedUpdate, RoundState, UpdateRound,
    UpdateStatus,
};

/// The path prefix of the API.
pub const API_PREFIX: &str = "/api/v1";

/// The header that every cookie-authenticated write request must carry. A page of another origin
/// cannot send it without a CORS preflight (Fetch §3.2.2), which this server never grants.
pub const CSRF_HEADER: &str = "x-posthouse-request";

/// Largest request body in bytes.
pub const MAX_BODY: usize = 1 << 20;
