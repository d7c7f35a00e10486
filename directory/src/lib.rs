//! The replicated directory: domains, accounts, addresses, settings and nodes, and the state
//! machine of the domain group.
//!
//! All of this data is replicated to every node. Reads never wait, because lookups use an in-memory
//! index that is updated as commands are applied. All writes go through [`Directory::change`].
#![forbid(unsafe_code)]

mod account;
mod account_rules;
mod account_states;
mod actor;
mod address_owner;
mod addressing;
mod appearance;
mod audit;
mod bayes;
mod booking;
mod change;
mod claim;
mod cluster;
pub mod collection;
mod delegates;
mod deleted_device_user;
mod departure;
mod directory;
mod disclaimer;
pub mod dn;
mod document;
mod domain_limits;
mod domain_renames;
mod dynamic_group;
mod entry;
mod etrn;
mod event;
mod feature;
mod floating_address;
mod forced_removal;
mod former_address;
mod forwarding;
mod guarded_time;
mod http_proxy;
mod index;
mod inheritance;
mod leaver;
mod linear_model;
mod link;
mod link_evidence;
mod machine;
mod mail_limits;
mod mailing_list;
mod message_removal;
pub mod name;
mod networks;
mod notice_translation;
mod person;
mod publication;
mod quarantine_summary;
mod relay;
mod resolve;
mod retained_mailbox;
mod retention;
mod send_as;
mod service_override;
mod settings;
mod shared_index;
mod sharee;
mod shares;
mod sid;
mod site;
mod source;
mod source_access;
mod source_attributes;
mod standby;
mod state_encoding;
mod store_site;
mod submit;
mod sync_omissions;
#[cfg(test)]
mod testing;
mod time_range;
mod update;
mod update_config;

pub use account::*;
pub use account_rules::{
    AccountRule, AccountRules, AddressPattern, AffectedAccounts, DevicePolicy, FoundUnit,
    NameParts, RuleAttribute, RuleCondition, RuleDisclaimer, RuleDomain, RuleExceptions,
    RuleOutcome, RuleSet, RuleSubject, RuleTemplate, RuleValue, RuleWatch, TrackedUnit, UnitId,
    UnitSurvey, nested_members,
};
pub use account_states::{AccountStates, LocalState, SourceState};
pub use actor::Actor;
pub use address_owner::{AddressOwner, AddressTenure};
pub use addressing::{
    Addressing, FallbackPrimary, GeneratedAddress, HostedAddress, ManualAddressing, RuleAddressing,
};
pub use appearance::{Appearance, BrandingLink, Preferences, UserPermissions};
pub use audit::{
    AuditAction, AuditDetails, AuditDraft, AuditObject, Difference, DocumentWrite,
    LIMITED_GRANT_PLACEHOLDER, ValueChange,
};
pub use bayes::{BayesTable, BayesTotals, SampleSource, TrainingSample, UserSample, Witness};
pub use booking::BookingPolicy;
pub use change::*;
pub use cluster::*;
pub use delegates::{Delegate, DelegateOptions, MeetingDelivery};
pub use deleted_device_user::DeletedDeviceUser;
pub use departure::{
    Departure, DepartureState, LeaverExemption, LeaverRemoval, LeaverSchedule, LeaverStep,
    LeaverSteps, Presence,
};
pub use directory::guard::ChangeGuard;
pub use directory::writes::{Writes, is_observing_writes, note_write, observe_writes};
pub use directory::{
    AccountFilter, Directory, DirectoryOptions, PersonQuery,
    copied_shares::{Adoption, ShareHistory},
    level::UpgradeBlocker,
    proxies::proxy_services,
};
pub use disclaimer::Disclaimer;
pub use document::{Document, DocumentKey, DocumentSpace, UnreadableDocument};
pub use domain_limits::DomainLimits;
pub use domain_renames::DomainRenames;
pub use dynamic_group::DynamicGroup;
pub use entry::{
    AccountEntry, AccountKindView, AccountOriginView, AccountStateView, AccountView, AliasView,
    GroupView, ResourceView, UserView,
};
pub use etrn::EtrnServer;
pub use event::{
    BackupEnd, Event, EventAccount, EventFact, EventPermission, EventQueue, PermissionAction,
    PermissionChange,
};
pub use feature::Feature;
pub use floating_address::FloatingAddresses;
pub use forced_removal::ForcedRemoval;
pub use former_address::{AddressHistory, FormerDomainName, FormerOwner, LostAddresses};
pub use forwarding::Forwarding;
pub use guarded_time::{ClockStatus, GuardedTime};
pub use http_proxy::HttpProxyConfig;
pub use index::{SyncConflict, SyncScope};
pub use inheritance::{CopiedShares, Inheritance};
pub use leaver::{LeaverAction, LeaverMail, LeaverPolicy, MailboxTransfer};
pub use linear_model::{LinearModel, LinearTotals, LinearWeight};
pub use link::{AccountMerge, FormerEntry, MergedAccount};
pub use link_evidence::DismissedMatch;
pub use machine::{
    BACKUP_FILE, PredictedSync, RestoredCluster, ScratchTraining, SyncDryRun,
    init_cluster_from_backup, lost_audit_entries, proposed_at, read_cluster_level,
};
pub use mail_limits::{MailLimitViolations, MailLimits};
pub use mailing_list::{
    GroupFolder, ListAddress, ListFunction, ListMember, MailingList, MemberStatus, PostingRule,
    ReplyToMode, SubscriptionPolicy,
};
pub use message_removal::{MessageRemoval, RemovalProgress, RemovedEvent, RemovedMessage};
pub use networks::{NetworkGroup, network_group_names, parse_networks};
pub use notice_translation::NoticeTranslation;
pub use person::{
    AddressParts, CertificateDigest, Certificates, NumberKind, Person, PersonDetails, PersonView,
};
pub use publication::Publication;
pub use quarantine_summary::QuarantineSummaryMark;
pub use relay::{Relay, RelayDkim, RelayOAuth, RelayTls};
pub use resolve::{
    DeliveryTarget, QueuedRecipientFlags, Resolution, ResolveStep, SenderResolution,
};
pub use retained_mailbox::RetainedMailbox;
pub use retention::{RetentionHistory, RetentionPolicy, RetentionScope, SupersededRules};
pub use send_as::SendAs;
pub use service_override::{ClientPort, ClientPorts, ServiceOverride};
pub use settings::*;
pub use sharee::{ShareeError, ShareeScope};
pub use shares::{MailboxAccess, Share, ShareAccess, ShareChange};
pub use sid::Sid;
pub use site::{AccountSite, MailboxPlacer, SiteAssignment, SiteReason};
pub use source::{SourceKind, SourceSpec, SourceTls};
pub use source_access::{PasswordSet, SourceAccess, SourcePassword};
pub use source_attributes::{
    Forward, ForwardTo, SenderIdentity, SenderRestrictions, SourceAttributes,
};
pub use standby::Standby;
pub use store_site::{Branch, StoreSite};
pub use sync_omissions::{
    ExchangeDynamicGroup, GroupProblem, SkipReason, SkippedAccount, SyncOmissions,
    UnresolvedMembers, UnresolvedReason,
};
pub use time_range::{LocalTime, TimeRange, TimeSchedule};
pub use update::DirectoryUpdate;
pub use update_config::UpdateConfig;
