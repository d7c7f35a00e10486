//! Documents: small JSON texts about accounts, sources and policies that are replicated and kept until they are removed.
//!
//! What accounts and sources are travels in structures whose shape is fixed by their encoding. Whatever came later is a
//! document: JSON can grow without a new kind of command.

use serde::{Deserialize, Serialize};

/// What documents are about. The order is the number on the wire: new ones come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Space {
    /// Ways to sign on besides the password: application passwords, second factors, derived verifiers, certificates. Key: account,
    /// then the credential's own id, 16 bytes each.
    Credential,
    /// How a source is mapped beyond its [`crate::SourceSpec`]. Key: source.
    SourceOptions,
    /// What becomes of the mail of those who left. Key: account, or domain for what holds in it.
    LeaverPolicy,
    /// Templates for new users. Key: the template's own id.
    Template,
    /// Our machine account in a directory. Key: source.
    Machine,
    /// From where a service may be used. Key: the rule's own id.
    AccessRule,
    /// Who may act as somebody else. Key: account.
    Proxy,
    /// What a user, or the members of a group, may send and receive: [`crate::MailLimits`]. Key: account. Level 6.
    MailLimits,
    /// Who gets the mailbox of a user who is being removed. Key: account. From [`crate::Succession::LEVEL`] on.
    Succession,
    /// Who may send as a group: [`crate::SendAs`]. Key: account. Level 7.
    SendAs,
    /// What the source of an account says of its mail: [`crate::FromSource`]. Key: account. Level 8.
    FromSource,
    /// Who may write to an account, as an administrator decided it: [`crate::Writers`]. Key: account. Level 8.
    Writers,
    /// Servers that take mail for outside: [`crate::Relay`]. Key: domain of the sender, or nought for all others. Level 9.
    Relay,
    /// Servers that have the recipients of a domain that are not here: [`crate::Relay`]. Key: domain. Level 9.
    Elsewhere,
    /// Whose mail is always or never wanted. Key: nought for all, domain or account. Level 9.
    SenderList,
    /// What the administrator has decided about mail from outside. Key: nought. Level 9.
    MailRules,
    /// Scripts that sort mail (Sieve). Key: account, domain or nought for all, then the script's own id, 16 bytes each. Level 9.
    Script,
    /// Networks with a name. Key: the name. Level 9.
    Networks,
    /// Times with a name: [`crate::TimeRange`]. Key: the name. Level 9.
    Times,
    /// Where mail waits until it is asked for: [`crate::Pickup`]. Key: its own id. Level 9.
    Pickup,
    /// Who sees a folder of somebody else: [`crate::Share`]. Key: owner, the folder's number (8 bytes), then who. Level 10.
    Share,
    /// The store with the calendar of a room or thing, if that is not the first one. Key: account. Level 10.
    RoomStore,
    /// Who acts in the name of an account: [`crate::Deputy`]. Key: that account, then who. Level 10.
    Deputy,
    /// Whether somebody's programs show a folder of somebody else. Key: viewer, the folder's number (8 bytes), then its owner. Level 10.
    Subscription,
    /// The terms of a room or thing: [`crate::Booking`]. Key: account. Level 10.
    Booking,
    /// A calendar that is read without a sign-on: [`crate::Publication`]. Key: owner, then the folder's number (8 bytes). Level 10.
    Publication,
    /// A name, an address and a signature that somebody writes with (RFC 8621 §6). Key: account, then its own id. Level 11.
    Identity,
    /// How somebody wants the pages for mail. Key: account. Level 11.
    Preferences,
    /// What the pages for mail look like, and what users may do there. Key: domain, or nought for all others. Level 11.
    Appearance,
    /// How long what was deleted can be got back, and what is cleaned out by age: [`crate::Keeping`]. Key: nought for all, domain or account. Level 12.
    Keeping,
    /// The mailbox of a user who was removed: [`crate::KeptMailbox`]. Key: the account that it had. Level 12.
    KeptMailbox,
    /// What is archived, for how long, and where it lies. Key: nought for the rules, else an id of its own. Level 12.
    Archive,
    /// Mail that must not be erased. Key: its own id. Level 12.
    Hold,
    /// Who may search the archive. Key: account. Level 12.
    ArchiveRight,
    /// Where backups go, and when. Key: its own id. Level 12.
    BackupPlan,
    /// A move from another server or from files. Key: its own id, then that of a person. Level 12.
    Migration,
    /// A user whose mail still goes to the other server of the domain. Key: account. Level 12.
    NotSwitched,
}

impl Space {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::Credential,
        Self::SourceOptions,
        Self::LeaverPolicy,
        Self::Template,
        Self::Machine,
        Self::AccessRule,
        Self::Proxy,
        Self::MailLimits,
        Self::Succession,
        Self::SendAs,
        Self::FromSource,
        Self::Writers,
        Self::Relay,
        Self::Elsewhere,
        Self::SenderList,
        Self::MailRules,
        Self::Script,
        Self::Networks,
        Self::Times,
        Self::Pickup,
        Self::Share,
        Self::RoomStore,
        Self::Deputy,
        Self::Subscription,
        Self::Booking,
        Self::Publication,
        Self::Identity,
        Self::Preferences,
        Self::Appearance,
        Self::Keeping,
        Self::KeptMailbox,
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
            Self::Machine => "machine account",
            Self::AccessRule => "access rule",
            Self::Proxy => "proxy right",
            Self::MailLimits => "mail limit",
            Self::Succession => "removal",
            Self::SendAs => "right to send as a group",
            Self::FromSource => "mail rule of the directory",
            Self::Writers => "rule who may write",
            Self::Relay => "relay host",
            Self::Elsewhere => "server for other recipients",
            Self::SenderList => "list of senders",
            Self::MailRules => "list of mail rules",
            Self::Script => "mail script",
            Self::Networks => "group of networks",
            Self::Times => "group of times",
            Self::Pickup => "server where mail waits",
            Self::Share => "shared folder",
            Self::RoomStore => "store of a room",
            Self::Deputy => "deputy",
            Self::Subscription => "subscription",
            Self::Booking => "rule for booking",
            Self::Publication => "published calendar",
            Self::Identity => "signature",
            Self::Preferences => "preference",
            Self::Appearance => "look of the pages",
            Self::Keeping => "rule for keeping mail",
            Self::KeptMailbox => "kept mailbox",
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
            Self::Machine => "machine account",
            Self::AccessRule => "access rule",
            Self::Proxy => "proxy right",
            Self::MailLimits => "mail limit",
            Self::Succession => "removal",
            Self::SendAs => "right to send as a group",
            Self::FromSource => "mail rule of the directory",
            Self::Writers => "rule who may write",
            Self::Relay => "relay host",
            Self::Elsewhere => "server for other recipients",
            Self::SenderList => "list of senders",
            Self::MailRules => "list of mail rules",
            Self::Script => "mail script",
            Self::Networks => "group of networks",
            Self::Times => "group of times",
            Self::Pickup => "server where mail waits",
            Self::Share => "shared folder",
            Self::RoomStore => "store of a room",
            Self::Deputy => "deputy",
            Self::Subscription => "subscription",
            Self::Booking => "rule for booking",
            Self::Publication => "published calendar",
            Self::Identity => "signature",
            Self::Preferences => "preference",
            Self::Appearance => "look of the pages",
            Self::Keeping => "rule for keeping mail",
            Self::KeptMailbox => "kept mailbox",
            Self::Archive => "rule of the archive",
            Self::Hold => "hold",
            Self::ArchiveRight => "right to search the archive",
            Self::BackupPlan => "plan for backups",
            Self::Migration => "move from elsewhere",
            Self::NotSwitched => "way of mail to the old server",
        }
    }

    /// Agreed level from which on there may be documents of it.
    pub(crate) const fn level(self) -> u32 {
        match self {
            Self::MailLimits => 6,
            Self::Succession => crate::Succession::LEVEL,
            Self::SendAs => 7,
            Self::FromSource | Self::Writers => 8,
            Self::Relay
            | Self::Elsewhere
            | Self::SenderList
            | Self::MailRules
            | Self::Script
            | Self::Networks
            | Self::Times
            | Self::Pickup => crate::Relay::LEVEL,
            Self::Share
            | Self::RoomStore
            | Self::Deputy
            | Self::Subscription
            | Self::Booking
            | Self::Publication => crate::Share::LEVEL,
            Self::Identity | Self::Preferences | Self::Appearance => 11,
            Self::Keeping
            | Self::KeptMailbox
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

    /// Whether keys begin with an account's id, so that the document goes when the account goes.
    pub(crate) const fn is_of_accounts(self) -> bool {
        matches!(
            self,
            Self::Credential
                | Self::LeaverPolicy
                | Self::Proxy
                | Self::MailLimits
                | Self::Succession
                | Self::SendAs
                | Self::FromSource
                | Self::Writers
                | Self::SenderList
                | Self::Script
                | Self::Share
                | Self::RoomStore
                | Self::Deputy
                | Self::Subscription
                | Self::Booking
                | Self::Publication
                | Self::Identity
                | Self::Preferences
                | Self::Keeping
                | Self::ArchiveRight
                | Self::NotSwitched
        )
    }

    /// Whether keys begin with a source's id, so that the document goes when the source goes.
    pub(crate) const fn is_of_sources(self) -> bool {
        matches!(self, Self::SourceOptions | Self::Machine)
    }
}
