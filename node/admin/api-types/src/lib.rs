//! The requests, responses and constants that the admin API shares with its clients.
//!
//! The command line and the appliance console depend on this crate instead of the API server. It
//! also defines [`LocalToken`], with which they authenticate. Doc comments on the types appear in
//! the OpenAPI document.
#![forbid(unsafe_code)]

mod accounts;
mod aliases;
mod appearance;
mod backups;
mod calendars;
mod client_certificates;
mod cluster;
mod contacts;
mod credentials;
mod domains;
mod groups;
mod imports;
mod leavers;
mod mail;
mod proxy_auth;
mod recoverable_items;
mod resources;
mod retained_mailboxes;
mod sharing;
mod sources;
mod templates;
mod token;
mod updates;
mod users;

pub use accounts::{AccountInput, AccountView, PersonView, RightsName};
pub use aliases::{AliasInput, AliasPage, AliasView, DeadTarget};
pub use appearance::{AppearanceForm, AppearanceLink, logo_url};
pub use backups::LastBackup;
pub use calendars::{
    CalendarImport, CalendarInput, CalendarKind, CalendarList, CalendarView, NotImported,
    OthersCalendarView, PublicationInput, PublicationView,
};
pub use client_certificates::{
    AuthorityInput, CertificateInput, CertificateView, ClientCertificates, TrustedAuthorityView,
    UserCertificate,
};
pub use cluster::{
    AuthorityView, ClusterLink, ClusterNode, ClusterNodeState, ClusterOrder, ClusterOutcome,
    ClusterPlan, ClusterReplica, ClusterStatus, ClusterStore, DomainGroupView, InviteState,
    InviteView, MembershipChange, MoveState, MoveView, NewInvite, PlannedAction, WaitingNode,
};
pub use contacts::{ContactInput, ContactPage, ContactView};
pub use credentials::{
    AccessRuleInput, AccessRuleView, AppPasswordInput, AppPasswordView, CredentialsView,
    NewAppPassword, UnlockInput,
};
pub use domains::{DomainInput, DomainView};
pub use groups::{GroupInput, GroupPage, GroupView, MemberChange, Senders};
pub use imports::{
    DirectoryTable, ImportInput, ImportReport, ImportRow, RowKind, RowState, TableReading,
    TableText, UserTable,
};
pub use leavers::{LeaverChoice, LeaverMailInput, LeaverMailView};
pub use mail::{
    Correction, DnsRecordView, LogLine, LogLines, LogSearch, MailCount, MailReport, MessageEvent,
    MessageList, MessageReason, MessageSearch, RelayTest,
};
pub use proxy_auth::{ProxyInput, ProxyView};
pub use recoverable_items::{
    FolderContentKind, ItemSelectionInput, MailboxAuditAction, MailboxAuditEntryView,
    MailboxAuditList, OriginalFolderView, RecoverableFolderList, RecoverableFolderView,
    RecoverableItemList, RecoverableItemView, RecoveryResultView,
};
pub use resources::{ManagersInput, ResourceInput, ResourcePage, ResourceView};
pub use retained_mailboxes::{RetainedMailboxPage, RetainedMailboxView, TransferTargetInput};
pub use sharing::{
    AccessLevel, ColleagueView, DelegateInput, MailFolderList, MailFolderName, MailFolderView,
    PublicFoldersView, ShareInput, ShareView, SharedMailboxInput, SharedMailboxPage,
    SharedMailboxView,
};
pub use sources::{
    SourceEntryPreview, SourceFieldPreview, SourceFinding, SourcePreview, SourcePreviewEntry,
    SourceReport,
};
pub use templates::{Template, TemplateView};
pub use token::LocalToken;
pub use updates::{
    InstalledRelease, MANUAL_UPDATE_NOTE, NodeUpdate, OfferedUpdate, RoundState, UpdateRound,
    UpdateStatus,
};
pub use users::{
    MailboxPurpose, MailboxTransferView, MustChange, NewPassword, NewState, RemovalView, UserInput,
    UserPage, UserView,
};

/// The path prefix of the API.
pub const API_PREFIX: &str = "/api/v1";

/// The header that every cookie-authenticated write request must carry. A page of another origin
/// cannot send it without a CORS preflight (Fetch §3.2.2), which this server never grants.
pub const CSRF_HEADER: &str = "x-posthouse-request";

/// Largest request body in bytes.
pub const MAX_BODY: usize = 1 << 20;
