//! Documents: small replicated JSON values that describe accounts, sources and policies, and
//! persist until they are removed.
//!
//! Accounts and sources are encoded as structures with a fixed layout. All other data is stored in
//! documents, because JSON can gain fields without a new command type.

use serde::{Deserialize, Serialize};

/// The namespace of a document. A variant's position is its tag on the wire, so new variants must
/// be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DocumentSpace {
    /// Credentials other than the password: app passwords, second factors, derived verifiers and
    /// certificates. Key: account id, then credential id, 16 bytes each.
    Credential,
    /// Mapping options of a source in addition to its [`crate::SourceSpec`]. Key: source.
    SourceOptions,
    /// The handling of leavers' mail. Key: account, or domain for the domain's policy.
    LeaverPolicy,
    /// Templates for new users. Key: template id.
    Template,
    /// The cluster's machine account in an external directory. Key: source.
    MachineAccount,
    /// Rules that restrict the networks from which a service may be used. Key: rule id.
    AccessRule,
    /// The right to act as another user. Key: account.
    Proxy,
    /// The [`crate::MailLimits`] of a user or of a group's members. Key: account. Level 6.
    MailLimits,
    /// The pending mailbox transfer of a user who is being removed. Key: account. Requires
    /// [`crate::MailboxTransfer::LEVEL`].
    MailboxTransfer,
    /// A group's [`crate::SendAs`] permission. Key: account. Level 7.
    SendAs,
    /// The [`crate::SourceAttributes`] of a mapped account. Key: account. Level 8.
    SourceAttributes,
    /// The [`crate::SenderRestrictions`] that an administrator set. Key: account. Level 8.
    SenderRestrictions,
    /// Relay hosts for outbound mail ([`crate::Relay`]). Key: sender domain, or the nil UUID for
    /// the default. Level 9.
    Relay,
    /// The server that hosts a split domain's other recipients ([`crate::Relay`]). Key: domain.
    /// Level 9.
    SplitDomain,
    /// Sender allow and block lists. Key: account, domain, or the nil UUID for the global lists.
    /// Level 9.
    SenderList,
    /// The administrator's rules for inbound mail. Key: the nil UUID. Level 9.
    MailRules,
    /// Sieve scripts. Key: account, domain or the nil UUID for global scripts, then script id, 16
    /// bytes each. Level 9.
    SieveScript,
    /// Named network groups. Key: name. Level 9.
    Networks,
    /// Named time ranges ([`crate::TimeRange`]). Key: name. Level 9.
    Times,
    /// Servers that are polled with ETRN ([`crate::EtrnServer`]). Key: entry id. Level 9.
    EtrnServer,
    /// Folder shares ([`crate::Share`]). Key: owner, folder id (8 bytes), then grantee. Level 10.
    Share,
    /// The store that holds a resource's calendar, unless it is the first store. Key: account.
    /// Level 10.
    RoomStore,
    /// Delegations ([`crate::Delegate`]). Key: owner, then delegate. Level 10.
    Delegate,
    /// Subscriptions to other users' folders. Key: viewer, folder id (8 bytes), then owner.
    /// Level 10.
    Subscription,
    /// A resource's [`crate::BookingPolicy`]. Key: account. Level 10.
    Booking,
    /// Calendars that can be read without authentication ([`crate::Publication`]). Key: owner, then
    /// folder id (8 bytes). Level 10.
    Publication,
    /// Sender identities, each with a name, an address and a signature (RFC 8621 §6). Key: account,
    /// then identity id. Level 11.
    Identity,
    /// A user's webmail preferences. Key: account. Level 11.
    Preferences,
    /// Webmail branding and user permissions. Key: domain, or the nil UUID for the global settings.
    /// Level 11.
    Appearance,
    /// Retention policies ([`crate::RetentionPolicy`]). Key: account, domain, or the nil UUID for
    /// the global policy. Level 12.
    Retention,
    /// The mailboxes of removed users ([`crate::RetainedMailbox`]). Key: the former account id.
    /// Level 12.
    RetainedMailbox,
    /// The archive's scope, retention periods and location. Key: the nil UUID for the rules,
    /// otherwise an entry id. Level 12.
    Archive,
    /// Holds on mail that must not be erased. Key: hold id. Level 12.
    Hold,
    /// The right to search the archive. Key: account. Level 12.
    ArchiveRight,
    /// Backup targets and schedules. Key: plan id. Level 12.
    BackupPlan,
    /// Migrations from another server or from files. Key: migration id, then the id of a migration
    /// user. Level 12.
    Migration,
    /// Users whose mail is still routed to the other server of a split domain. Key: account.
    /// Level 12.
    NotSwitched,
}

impl DocumentSpace {
    pub const ALL: &[Self] = &[
        Self::Credential,
        Self::SourceOptions,
        Self::LeaverPolicy,
        Self::Template,
        Self::MachineAccount,
        Self::AccessRule,
        Self::Proxy,
        Self::MailLimits,
        Self::MailboxTransfer,
        Self::SendAs,
        Self::SourceAttributes,
        Self::SenderRestrictions,
        Self::Relay,
        Self::SplitDomain,
        Self::SenderList,
        Self::MailRules,
        Self::SieveScript,
        Self::Networks,
        Self::Times,
        Self::EtrnServer,
        Self::Share,
        Self::RoomStore,
        Self::Delegate,
        Self::Subscription,
        Self::Booking,
        Self::Publication,
        Self::Identity,
        Self::Preferences,
        Self::Appearance,
        Self::Retention,
        Self::RetainedMailbox,
        Self::Archive,
        Self::Hold,
        Self::ArchiveRight,
        Self::BackupPlan,
        Self::Migration,
        Self::NotSwitched,
    ];

    /// The value of the `space` column in the database. It must never change, because stored documents are found by it.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Credential => "credential",
            Self::SourceOptions => "source options",
            Self::LeaverPolicy => "leaver policy",
            Self::Template => "template",
            Self::MachineAccount => "machine account",
            Self::AccessRule => "access rule",
            Self::Proxy => "proxy right",
            Self::MailLimits => "mail limit",
            Self::MailboxTransfer => "removal",
            Self::SendAs => "right to send as a group",
            Self::SourceAttributes => "mail rule of the directory",
            Self::SenderRestrictions => "rule who may write",
            Self::Relay => "relay host",
            Self::SplitDomain => "server for other recipients",
            Self::SenderList => "list of senders",
            Self::MailRules => "list of mail rules",
            Self::SieveScript => "mail script",
            Self::Networks => "group of networks",
            Self::Times => "group of times",
            Self::EtrnServer => "server where mail waits",
            Self::Share => "shared folder",
            Self::RoomStore => "store of a room",
            Self::Delegate => "deputy",
            Self::Subscription => "subscription",
            Self::Booking => "rule for booking",
            Self::Publication => "published calendar",
            Self::Identity => "signature",
            Self::Preferences => "preference",
            Self::Appearance => "look of the pages",
            Self::Retention => "rule for keeping mail",
            Self::RetainedMailbox => "kept mailbox",
            Self::Archive => "rule of the archive",
            Self::Hold => "hold",
            Self::ArchiveRight => "right to search the archive",
            Self::BackupPlan => "plan for backups",
            Self::Migration => "move from elsewhere",
            Self::NotSwitched => "way of mail to the old server",
        }
    }

    /// The noun for a document of this space in the audit log and in error messages. Nothing is looked up by it.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Credential => "credential",
            Self::SourceOptions => "source options",
            Self::LeaverPolicy => "leaver policy",
            Self::Template => "template",
            Self::MachineAccount => "machine account",
            Self::AccessRule => "access rule",
            Self::Proxy => "proxy right",
            Self::MailLimits => "mail limit",
            Self::MailboxTransfer => "removal",
            Self::SendAs => "right to send as a group",
            Self::SourceAttributes => "mail rule of the directory",
            Self::SenderRestrictions => "rule who may write",
            Self::Relay => "relay host",
            Self::SplitDomain => "server for other recipients",
            Self::SenderList => "list of senders",
            Self::MailRules => "list of mail rules",
            Self::SieveScript => "mail script",
            Self::Networks => "group of networks",
            Self::Times => "group of times",
            Self::EtrnServer => "server where mail waits",
            Self::Share => "shared folder",
            Self::RoomStore => "store of a room",
            Self::Delegate => "deputy",
            Self::Subscription => "subscription",
            Self::Booking => "rule for booking",
            Self::Publication => "published calendar",
            Self::Identity => "signature",
            Self::Preferences => "preference",
            Self::Appearance => "look of the pages",
            Self::Retention => "rule for keeping mail",
            Self::RetainedMailbox => "kept mailbox",
            Self::Archive => "rule of the archive",
            Self::Hold => "hold",
            Self::ArchiveRight => "right to search the archive",
            Self::BackupPlan => "plan for backups",
            Self::Migration => "move from elsewhere",
            Self::NotSwitched => "way of mail to the old server",
        }
    }

    /// Returns the minimum cluster level at which documents may be written to this space.
    pub(crate) const fn level(self) -> u32 {
        match self {
            Self::MailLimits => 6,
            Self::MailboxTransfer => crate::MailboxTransfer::LEVEL,
            Self::SendAs => 7,
            Self::SourceAttributes | Self::SenderRestrictions => 8,
            Self::Relay
            | Self::SplitDomain
            | Self::SenderList
            | Self::MailRules
            | Self::SieveScript
            | Self::Networks
            | Self::Times
            | Self::EtrnServer => crate::Relay::LEVEL,
            Self::Share
            | Self::RoomStore
            | Self::Delegate
            | Self::Subscription
            | Self::Booking
            | Self::Publication => crate::Share::LEVEL,
            Self::Identity | Self::Preferences | Self::Appearance => 11,
            Self::Retention
            | Self::RetainedMailbox
            | Self::Archive
            | Self::Hold
            | Self::ArchiveRight
            | Self::BackupPlan
            | Self::Migration
            | Self::NotSwitched => 12,
            _ => 4,
        }
    }

    /// Returns the space that has this database key.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|space| space.key() == key)
    }

    /// Returns whether keys start with an account id, in which case the documents are removed with
    /// the account.
    pub(crate) const fn is_keyed_by_account(self) -> bool {
        matches!(
            self,
            Self::Credential
                | Self::LeaverPolicy
                | Self::Proxy
                | Self::MailLimits
                | Self::MailboxTransfer
                | Self::SendAs
                | Self::SourceAttributes
                | Self::SenderRestrictions
                | Self::SenderList
                | Self::SieveScript
                | Self::Share
                | Self::RoomStore
                | Self::Delegate
                | Self::Subscription
                | Self::Booking
                | Self::Publication
                | Self::Identity
                | Self::Preferences
                | Self::Retention
                | Self::ArchiveRight
                | Self::NotSwitched
        )
    }

    /// Returns whether keys start with a source id, in which case the documents are removed with
    /// the source.
    pub(crate) const fn is_keyed_by_source(self) -> bool {
        matches!(self, Self::SourceOptions | Self::MachineAccount)
    }
}
