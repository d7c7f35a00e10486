//! The requests, responses and constants that the admin API shares with its clients.
//!
//! The command line and the appliance console depend on this crate instead of the API server. It
//! also defines [`LocalToken`], with which they authenticate. Doc comments on the types appear in
//! the OpenAPI document.
//!
//! This crate depends on no service, so that a change to a service does not rebuild every client.
//! Requests and responses that contain a service's types are in that service's module `api`.
#![forbid(unsafe_code)]

mod access_review;
mod account_links;
mod account_rules;
mod accounts;
mod addresses;
mod aliases;
mod antivirus;
mod api_tokens;
mod appearance;
mod audit;
mod calendars;
mod client_certificates;
mod clock;
mod cluster;
pub mod collection;
mod connections;
mod contacts;
mod credentials;
mod deliverability;
mod diagnostics;
mod disclaimers;
mod disks;
mod diverged;
mod domain_join;
mod domains;
mod etrn;
mod floating_address;
mod forwards;
mod group_activity;
mod groups;
mod http_proxy;
mod imports;
mod internet_calendars;
mod jobs;
mod leavers;
mod login_failures;
mod mail;
mod mail_statistics;
mod mailbox_summaries;
mod mailing_lists;
mod mapping;
mod memberships;
mod message_removals;
mod networks;
mod newsgroups;
mod notice_languages;
mod outlook;
mod performance;
mod permissions;
mod proxy_auth;
mod quarantine;
mod queue;
mod recoverable_items;
mod relay;
mod resolve;
mod resources;
mod retained_mailboxes;
mod rule_targets;
mod saved_rules;
mod search_index;
mod settings;
mod sharing;
mod sign_in;
mod sites;
mod source_preview;
mod sources;
mod status;
mod takeover;
mod templates;
mod time_ranges;
mod tls;
mod tls_policies;
mod token;
mod top_addresses;
mod updates;
mod users;
pub mod validate;

pub use access_review::{
    AccessEntry, AccessFailure, AccessKind, AccessReview, OffboardInput, Procedure,
    ProcedureResult, SecureAccountInput, SignInSummary, UncheckedPart,
};
pub use account_links::{
    AccountMatch, AccountMatches, ConvertedSetting, DismissMatchInput, DismissedMatchView,
    FormerEntryId, FormerEntryView, LinkAccountView, LinkCaveat, LinkInput, LinkPair, LinkResult,
    MakeLocalInput, MakeLocalResult, MatchEvidence, RelinkInput,
};
pub use account_rules::{
    AccountRuleChanges, AccountRuleView, AccountRulesPreview, AccountRulesView, ExplainedSetting,
    RuleChangeCount, RuleExemptionsInput, RuleRetention, SettingOrigin, UserRulesView, UserSetting,
    UserSettingChange,
};
pub use accounts::{AccountInput, AccountView, AdminRole, PersonView};
pub use addresses::{
    AddressConflictList, AddressConflictView, AddressOwnerInput, AddressOwnerView, AliasConversion,
    AliasConversionInput, AliasConversionList,
};
pub use aliases::{AliasInput, AliasPage, AliasView, UnresolvedTarget};
pub use antivirus::{
    AntivirusMode, AntivirusRequirement, AntivirusStatus, BuiltinScannerState,
    ExternalScannerState, NodeAntivirus,
};
pub use api_tokens::{ApiTokenInput, ApiTokenView, CreatedApiToken};
pub use appearance::{AppearanceForm, AppearanceLink, logo_url};
pub use audit::{AuditChange, AuditEntryView, AuditRevert};
pub use calendars::{
    CalendarImport, CalendarInput, CalendarKind, CalendarList, CalendarView, CharsetGuess,
    PublicationInput, PublicationView, SharedCalendarView, SkippedImportEntry,
};
pub use client_certificates::{
    CertificateInput, CertificateView, ClientCertificates, TrustedCaInput, TrustedCaView,
    UserCertificate,
};
pub use clock::{ClockConfirmation, ClockView};
pub use cluster::{
    ClusterCaView, ClusterLink, ClusterNode, ClusterNodeState, ClusterOperation,
    ClusterOperationInput, ClusterOutcome, ClusterPlan, ClusterReplica, ClusterStatus,
    ClusterStore, DomainGroupView, FailedLogEntry, InviteInput, InviteState, InviteView,
    MembershipChange, MoveState, MoveView, NewInvite, NodeApprovalInput, PlannedAction,
    UnreachableSites, WaitingNode,
};
pub use connections::{
    ConnectionKind, ConnectionList, ConnectionSearch, ConnectionView, DisconnectOutcome,
};
pub use contacts::{ContactInput, ContactPage, ContactView};
pub use credentials::{
    AccessRuleInput, AccessRuleView, AppPasswordInput, AppPasswordView, CredentialsView,
    NewAppPassword, UnlockInput,
};
pub use deliverability::{
    Deliverability, DomainRequirementsView, OwnListingView, PauseView, ProviderResults,
    ProviderRoute, RefusalView, ReportProblemKind, ReportProblemView, RequirementCheckView,
    SenderRequirement, SenderRequirementState, SenderRequirements,
};
pub use diagnostics::{
    DebugLogging, DebugLoggingInput, DebugTopic, NodeDebugLogging, NodeServices, ServiceList,
    ServiceSetting, ServiceStatus, ServiceTls, UnboundAddress,
};
pub use disclaimers::{DisclaimerForm, DisclaimerPreview, DisclaimerPreviewInput};
pub use disks::{DataDiskInput, DiskStatus, NodeDisks, UnusedDisk};
pub use diverged::{DivergedReplica, DivergedState};
pub use domain_join::{
    AdministratorInput, ControllerCertificate, DirectoryLocation, DirectoryProbeView,
    DomainAdminCommands, DomainJoinResult, DomainLeaveInput, DomainMembershipNotes, FindingView,
    JoinInput, MembershipView, PasswordRotationResult, ServiceKeysInput,
    ServicePrincipalNamesInput,
};
pub use domains::{DomainInput, DomainView};
pub use etrn::{EtrnServerInput, EtrnServerView};
pub use floating_address::{
    FailoverTest, FloatingAddressInput, FloatingAddressNode, FloatingAddressView,
};
pub use forwards::{ForwardList, ForwardSource, ForwardView, UserForwarding};
pub use group_activity::{GroupActivity, GroupActivityKind, GroupActivityReport, RecordingPeriod};
pub use groups::{
    ConditionMatches, GroupCondition, GroupInput, GroupKind, GroupPage, GroupView, Member,
    MemberChange, NamedSenders, Senders,
};
pub use http_proxy::{HttpProxyInput, HttpProxyView};
pub use imports::{
    DirectoryTable, ImportInput, ImportReport, ImportRow, ImportSettings, MigrationUserPreview,
    MigrationUserRow, MigrationUserTable, RowKind, RowState, TABLE_TOO_LARGE, TableText, UserTable,
};
pub use internet_calendars::{InternetCalendarInput, InternetCalendarView};
pub use jobs::{BackgroundJob, BackgroundJobList, BackgroundJobState};
pub use leavers::{
    DomainLeaverPolicy, LeaverChoice, LeaverConfirmation, LeaverExemptionInput, LeaverMailInput,
    LeaverMailView, LeaverPage, LeaverStatus, LeaverStepKind, LeaverStepState, LeaverStepView,
    LeaverView, ScheduledLeaverStep,
};
pub use login_failures::{FailureList, FailureView};
pub use mail::{
    Correction, DnsRecordView, DnsRecords, LogLine, LogLines, LogSearch, MailCount, MailReport,
    MessageEvent, MessageList, MessageReason, MessageSearch, MessageStatus, SpamTrainingInput,
};
pub use mail_statistics::{MailStatistics, MailTotals, StatisticsInterval};
pub use mailbox_summaries::{
    RecoverableItemSummary, RecoverableItemsSummary, RuleActionSummary, RuleSummary,
    UserRulesSummary,
};
pub use mailing_lists::{
    GroupFolderForm, ListMemberChange, ListMemberPage, ListMemberTable, ListMemberView,
    MailingListInput, MailingListPage, MailingListView, MemberImportPreview, MemberImportRow,
    MemberImportState, ModerationInput,
};
pub use mapping::{
    ClassMappingView, FieldMappingView, MappingInput, MappingPreviewInput, MappingView,
    SourcePasswordChangeMethod, SourceSelectionInput, SourceSelectionMode,
};
pub use memberships::{MailboxRightsView, Memberships, UserGroupView};
pub use message_removals::{
    MessageCopyView, MessageRemovalInput, MessageRemovalPreview, MessageRemovalState,
    MessageRemovalView, MessageSelectionInput, RemovedMessageView,
};
pub use networks::{NetworkGroupInput, NetworkGroupView, NetworkGroups};
pub use newsgroups::{NewsgroupInput, NewsgroupList, NewsgroupView};
pub use notice_languages::NoticeLanguageView;
pub use outlook::{ClientSetupView, DEFAULT_OUTLOOK_PROFILE_PATH, FreeBusyView};
pub use performance::{NodePerformance, PerformanceHistory, PerformancePeriod, PerformancePoint};
pub use permissions::AccountPermissions;
pub use proxy_auth::{ProxyInput, ProxyView};
pub use quarantine::{
    DigestResult, HeldMessageList, HeldMessagePreview, HeldMessageView, HoldReasonKind,
    ReleaseInput,
};
pub use queue::{
    ForwardingForm, QueueAction, QueueBatch, QueueBatchResult, QueueEntry, QueueMatch,
    QueueMatches, QueueRecipient, ScheduledCancellation, ScheduledMessage, ScheduledMessageList,
    SendingPatch, SendingView, SplitDomainForwardingMode,
};
pub use recoverable_items::{
    ErasurePreview, FolderContentKind, ItemSelectionInput, MailboxAuditAction,
    MailboxAuditEntryView, MailboxAuditList, OriginalFolderView, RecoverableFolderList,
    RecoverableFolderView, RecoverableItemList, RecoverableItemView, RecoveryResultView,
};
pub use relay::{
    DkimSignatures, RelayInput, RelayOAuthClient, RelayTest, RelayTestInput, RelayTlsMode,
    RelayView,
};
pub use resolve::{DeliveryTargetView, ResolutionStepView, ResolutionView};
pub use resources::{ManagersInput, ResourceInput, ResourcePage, ResourceView};
pub use retained_mailboxes::{RetainedMailboxPage, RetainedMailboxView, TransferTargetInput};
pub use rule_targets::RuleTarget;
pub use saved_rules::SavedAccountRules;
pub use search_index::SearchIndexRebuild;
pub use settings::{SettingInput, SettingView};
pub use sharing::{
    AccessLevel, ColleagueView, DelegateInput, MailFolderList, MailFolderName, MailFolderView,
    PublicFoldersView, ShareInput, ShareView, SharedMailboxInput, SharedMailboxPage,
    SharedMailboxView,
};
pub use sign_in::{
    OidcLinkInput, OidcProviderInput, OidcProviderView, OidcSettings, PasskeyView,
    TwoFactorDeadline, TwoFactorPolicyInput, TwoFactorPolicyView,
};
pub use sites::{
    AccountSiteView, MailboxPlacementPage, MailboxPlacementState, MailboxPlacementView,
    MailboxSites, SiteAssignmentReason, SiteMovesInput, SiteMovesView, SiteRuleKind, SiteRuleView,
    SiteRulesView,
};
pub use source_preview::{
    SkippedAccountView, SkippedDomainView, SourceEntryPreview, SourceFieldPreview, SourceFinding,
    SourceOmissions, SourcePreview, SourcePreviewEntry, SourceProblem,
};
pub use sources::{
    ScimCredentials, ScimSourceInput, SourceReport, SourceTlsMode, SourceType, SourceView,
    SyncConflictView,
};
pub use status::{
    AlertView, ChecklistItem, ChecklistState, Counts, RaftGroup, Status, StatusProblem,
};
pub use takeover::{Takeover, TakeoverInput, TakeoverStep, TakeoverStepState};
pub use templates::{Template, TemplateView};
pub use time_ranges::{ScheduleInput, ScheduleList, ScheduleView};
pub use tls::{
    AcmeOrdersView, HandshakeFailureView, Pkcs12Input, PresentedCertificate,
    SignedCertificateInput, SigningRequestInput, SigningRequestView, TlsInput, TlsKeyType, TlsView,
};
pub use tls_policies::{TlsPolicyInput, TlsPolicyLevel, TlsPolicyView};
pub use token::LocalToken;
pub use top_addresses::{AddressTotal, TopAddresses};
pub use updates::{
    AvailableRelease, InstallReleaseInput, InstalledRelease, MANUAL_UPDATE_NOTE, NodeUpdate,
    OfferedUpdate, RollingUpdate, RollingUpdateInput, RollingUpdateState, UPDATE_CHECK_JOB,
    UPDATE_WINDOW_JOB, UpdateCheck, UpdateDownloadInput, UpdateSettings, UpdateStatus,
};
pub use users::{
    AccountStateInput, DirectoryState, MailboxPurpose, MailboxTransferView, MustChange,
    NewPassword, PendingAccessChange, RemovalView, UserInput, UserOverrides, UserPage, UserView,
};
pub use validate::InvalidField;

/// The path prefix of the API.
pub const API_PREFIX: &str = "/api/v1";

/// The header that every cookie-authenticated write request must carry. A page of another origin
/// cannot send it without a CORS preflight (Fetch §3.2.2), which this server never grants.
pub const CSRF_HEADER: &str = "x-posthouse-request";

/// The request header with which the creation of an object that exists as requested succeeds.
pub const REPEATABLE_HEADER: &str = "x-posthouse-repeatable";

/// The response header that says with `true` or `false` whether a write has changed anything.
pub const CHANGED_HEADER: &str = "x-posthouse-changed";

/// Largest request body in bytes.
pub const MAX_BODY: usize = 1 << 20;

/// Formats milliseconds since the Unix epoch as a UTC time (RFC 3339).
pub fn format_utc(milliseconds: u64) -> String {
    posthouse_mime::utc::format(milliseconds / 1000, "%FT%TZ").unwrap_or_default()
}
