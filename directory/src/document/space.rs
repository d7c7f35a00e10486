//! The table of document spaces.

use serde::{Deserialize, Serialize};

/// The object whose id starts the keys of a space. Removing the object removes its documents.
enum RemovedWith {
    Account,
    Source,
    Nothing,
}

macro_rules! document_spaces {
    ($($(#[$doc:meta])* $name:ident: $key:literal, $label:literal, $owner:ident;)*) => {
        /// The namespace of a document.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum DocumentSpace {
            $($(#[$doc])* $name,)*
        }

        impl DocumentSpace {
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The value of the `space` column in the database. It must never change, because
            /// stored documents are found by it.
            pub const fn key(self) -> &'static str {
                match self { $(Self::$name => $key,)* }
            }

            /// The noun for a document of this space in error messages and audit entries.
            pub const fn label(self) -> &'static str {
                match self { $(Self::$name => $label,)* }
            }

            const fn removed_with(self) -> RemovedWith {
                match self { $(Self::$name => RemovedWith::$owner,)* }
            }
        }
    };
}

// The columns are the database key, the label and `RemovedWith`. The position of a row is its tag
// on the wire, so new rows must be appended. They also need a `Feature`.
document_spaces! {
    /// Credentials other than the password: app passwords, second factors, derived verifiers and
    /// certificates. Key: account id, then credential id, 16 bytes each.
    Credential: "credential", "credential", Account;
    /// Mapping options of a source in addition to its [`crate::SourceSpec`]. Key: source.
    SourceOptions: "source options", "directory mapping", Source;
    /// The handling of leavers' mail. Key: account, or domain for the domain's policy.
    LeaverPolicy: "leaver policy", "leaver policy", Account;
    /// Templates for new users. Key: template id.
    Template: "template", "template", Nothing;
    /// The cluster's machine account in an external directory. Key: source.
    MachineAccount: "machine account", "machine account", Source;
    /// Rules that restrict the networks from which a service may be used. Key: rule id.
    AccessRule: "access rule", "access rule", Nothing;
    /// The right to act as another user. Key: account.
    Proxy: "proxy right", "service account permission", Account;
    /// The [`crate::MailLimits`] of a user or of a group's members. Key: account.
    MailLimits: "mail limit", "mail limit", Account;
    /// The pending mailbox transfer of a user who is being removed. Key: account.
    MailboxTransfer: "removal", "mailbox transfer", Account;
    /// A group's [`crate::SendAs`] permission. Key: account.
    SendAs: "right to send as a group", "Send As permission", Account;
    /// The [`crate::SourceAttributes`] of a mapped account. Key: account.
    SourceAttributes: "mail rule of the directory", "set of directory mail attributes", Account;
    /// The [`crate::SenderRestrictions`] that an administrator set. Key: account.
    SenderRestrictions: "rule who may write", "sender restriction", Account;
    /// Relay hosts for outbound mail ([`crate::Relay`]). Key: sender domain, or the nil UUID for
    /// the default.
    Relay: "relay host", "smart host", Nothing;
    /// The server that hosts a split domain's other recipients ([`crate::Relay`]). Key: domain.
    SplitDomain: "server for other recipients", "split-domain server", Nothing;
    /// Sender allow and block lists. Key: account, domain, or the nil UUID for the global lists.
    SenderList: "list of senders", "sender allow and block list", Account;
    /// The administrator's rules for inbound mail. Key: the nil UUID.
    MailRules: "list of mail rules", "list of mail rules", Nothing;
    /// Sieve scripts. Key: account, domain or the nil UUID for global scripts, then script id, 16
    /// bytes each.
    SieveScript: "mail script", "Sieve script", Account;
    /// Named network groups. Key: name.
    Networks: "group of networks", "network group", Nothing;
    /// Named time ranges ([`crate::TimeRange`]). Key: name.
    Times: "group of times", "schedule", Nothing;
    /// Servers that are polled with ETRN ([`crate::EtrnServer`]). Key: entry id.
    EtrnServer: "server where mail waits", "server for ETRN polling", Nothing;
    /// Folder shares ([`crate::Share`]). Key: owner, folder id (8 bytes), then grantee.
    Share: "shared folder", "shared folder", Account;
    /// The store that holds a resource's calendar, unless it is the first store. Key: account.
    RoomStore: "store of a room", "room store assignment", Account;
    /// Delegations ([`crate::Delegate`]). Key: owner, then delegate.
    Delegate: "deputy", "delegate", Account;
    /// Subscriptions to other users' folders. Key: viewer, folder id (8 bytes), then owner.
    Subscription: "subscription", "subscription", Account;
    /// A resource's [`crate::BookingPolicy`]. Key: account.
    Booking: "rule for booking", "booking policy", Account;
    /// Calendars that can be read without authentication ([`crate::Publication`]). Key: owner, then
    /// folder id (8 bytes).
    Publication: "published calendar", "published calendar", Account;
    /// Sender identities, each with a name, an address and a signature (RFC 8621 §6). Key: account,
    /// then identity id.
    Identity: "signature", "signature", Account;
    /// A user's webmail preferences. Key: account.
    Preferences: "preference", "preference", Account;
    /// Webmail branding and user permissions. Key: domain, or the nil UUID for the global settings.
    Appearance: "look of the pages", "webmail appearance setting", Nothing;
    /// Retention policies ([`crate::RetentionPolicy`]). Key: account, domain, or the nil UUID for
    /// the global policy.
    Retention: "rule for keeping mail", "retention policy", Account;
    /// The mailboxes of removed users ([`crate::RetainedMailbox`]). Key: the former account id.
    RetainedMailbox: "kept mailbox", "retained mailbox", Nothing;
    /// The archive's scope, retention periods and location. Key: the nil UUID for the rules,
    /// otherwise an entry id.
    Archive: "rule of the archive", "mail archive setting", Nothing;
    /// Holds on mail that must not be erased. Key: hold id.
    Hold: "hold", "legal hold", Nothing;
    /// The right to search the archive. Key: account.
    ArchiveRight: "right to search the archive", "permission to search the archive", Account;
    /// Backup targets and schedules. Key: plan id.
    BackupPlan: "plan for backups", "backup job", Nothing;
    /// Migrations from another server or from files. Key: migration id, then the id of a migration
    /// user.
    Migration: "move from elsewhere", "migration", Nothing;
    /// Users whose mail is still routed to the other server of a split domain. Key: account.
    NotSwitched: "way of mail to the old server", "pre-cutover mail route", Account;
    /// The floating IP addresses of a site. Key: site name.
    FloatingAddress: "floating address", "floating address", Nothing;
    /// Destinations of alerts and heartbeats. Key: channel id.
    AlertChannel: "alert channel", "alert channel", Nothing;
    /// Silences, which suppress matching alerts for a limited time. Key: silence id.
    AlertSilence: "alert silence", "alert silence", Nothing;
    /// The users who must use two-factor authentication. Key: the nil UUID.
    TwoFactorPolicy: "two-factor policy", "two-factor policy", Nothing;
    /// Passkeys. Key: account id, then passkey id, 16 bytes each.
    Passkey: "passkey", "passkey", Account;
    /// The OpenID Connect provider. Key: the nil UUID.
    OidcProvider: "oidc provider", "identity provider", Nothing;
    /// The identity provider's user who may sign in to an account. Key: account.
    OidcLink: "oidc link", "link to the identity provider", Account;
    /// The hash of a SCIM source's bearer token. Key: source.
    ScimToken: "scim token", "SCIM token", Source;
    /// The attributes of a user or group as its SCIM client sent them. Key: account.
    ScimResource: "scim resource", "SCIM resource", Account;
    /// What an ActiveSync device has reported. Key: account id, then device id, 16 bytes each.
    Device: "device", "device", Account;
    /// The synchronisation state of a device. Key: account id and device id, 16 bytes each, then a
    /// suffix that the protocol defines.
    DeviceSyncState: "device sync state", "device sync state", Account;
    /// An administrator's decision to allow or block a device. Key: as for [`Self::Device`].
    DeviceAccess: "device access", "device access state", Account;
    /// A request to wipe a device. Key: as for [`Self::Device`].
    DeviceWipe: "device wipe", "remote wipe request", Account;
    /// The ActiveSync options of one user. Key: account.
    DeviceUser: "device user", "user's ActiveSync setting", Account;
    /// A domain's [`crate::Disclaimer`]. Key: domain.
    Disclaimer: "disclaimer", "disclaimer", Nothing;
    /// An uploaded [`crate::NoticeTranslation`]. Key: language tag.
    NoticeTranslation: "notice translation", "notice translation", Nothing;
    /// The scores of the built-in spam rules and of the DNS block lists. Key: the nil UUID.
    SpamScoring: "spam scoring", "spam score configuration", Nothing;
    /// The newsgroup name and options of a public mail folder. Key: owner, then folder id (8
    /// bytes).
    Newsgroup: "newsgroup", "newsgroup", Account;
    /// Mailboxes at a provider from which mail is collected. Key: entry id.
    CollectionAccount: "collection account", "collection account", Nothing;
    /// The result of the last run of a collection account. Key: entry id.
    CollectionResult: "collection result", "collection result", Nothing;
    /// The messages that remain in a provider's mailbox. Key: entry id, then a hash of the
    /// message's unique id, 16 bytes each.
    CollectionLedger: "collection ledger", "collection ledger entry", Nothing;
    /// A domain's [`crate::DomainLimits`]. Key: domain.
    DomainLimits: "domain limits", "domain limit", Nothing;
    /// The proxy for outgoing requests ([`crate::HttpProxyConfig`]). Key: the nil UUID.
    HttpProxy: "http proxy", "proxy server configuration", Nothing;
    /// The hold and the sending window for outbound mail. Key: the nil UUID.
    OutboundPolicy: "outbound policy", "outbound mail policy", Nothing;
    /// When mail is forwarded to the other server of a split domain. Key: domain.
    ForwardingPolicy: "forwarding policy", "split-domain forwarding policy", Nothing;
    /// The options that make a group a [`crate::MailingList`]. Key: account.
    MailingList: "mailing list", "mailing list configuration", Account;
    /// A [`crate::ListMember`]. Key: account id, then a hash of the address, 16 bytes each.
    ListMember: "mailing list member", "mailing list member", Account;
    /// The public folder that receives a group's mail ([`crate::GroupFolder`]). Key: account.
    GroupFolder: "group folder", "public folder assignment", Account;
    /// JMAP push subscriptions. Key: account id, then subscription id, 16 bytes each.
    PushSubscription: "push subscription", "push subscription", Account;
    /// What EWS clients store on folders and items, beyond the item model. Key: the id of the
    /// mailbox's owner, then a suffix that the protocol defines.
    ClientData: "client data", "client data", Account;
    /// Records that a domain's DKIM keys have been seen in DNS. Key: domain.
    DkimPublication: "dkim publication", "DKIM publication record", Nothing;
    /// The [`crate::GuardedTime`]. Key: the nil UUID.
    GuardedTime: "guarded time", "guarded time", Nothing;
    /// The [`crate::UpdateConfig`]. Key: the nil UUID.
    UpdateConfig: "update config", "update configuration", Nothing;
    /// An [`crate::AddressHistory`]. Key: domain id in hexadecimal, `/`, then the local part.
    AddressHistory: "address history", "history of an address", Nothing;
    /// A [`crate::FormerDomainName`]. Key: name.
    FormerDomainName: "former domain name", "former domain name", Nothing;
    /// The [`crate::LostAddresses`] of an account, which may have been removed. Key: account.
    LostAddresses: "lost addresses", "list of former addresses", Nothing;
    /// The [`crate::AccountSite`] of a user or room. Key: account.
    AccountSite: "account site", "site assignment", Account;
    /// The [`crate::AccountRules`] of a source. Key: source.
    SiteRules: "site rules", "list of site rules", Source;
    /// A [`crate::StoreSite`]. Key: store.
    StoreSite: "store site", "site of a store", Nothing;
    /// The declaration that a site is a [`crate::Branch`]. Key: the site's name.
    Branch: "branch", "branch declaration", Nothing;
    /// When and from where a device last connected. Only stores hold this space and the next two.
    /// Key: as for [`Self::Device`].
    DeviceActivity: "device activity", "device activity record", Account;
    /// A record of Sieve's `vacation` or `duplicate`. Key: account id, then a hash, 16 bytes each.
    DuplicateRecord: "duplicate record", "Sieve duplicate record", Account;
    /// Audit entries that wait for the directory. Key: account id, then a random id, 16 bytes each.
    PendingAudit: "pending audit", "pending audit entry", Account;
    /// API tokens. Key: the owner's account id, then the token id, 16 bytes each.
    ApiToken: "api token", "API token", Account;
    /// The TLS requirement for mail that is exchanged with a partner domain. Key: domain name.
    TlsPolicy: "tls policy", "TLS policy", Nothing;
    /// The address and the scopes of journaling. Key: the nil UUID.
    Journaling: "journaling", "journaling configuration", Nothing;
    /// A [`crate::MessageRemoval`]. Key: removal id.
    MessageRemoval: "message removal", "message removal", Nothing;
    /// The [`crate::RemovalProgress`] of a message removal. Key: removal id.
    RemovalProgress: "removal progress", "progress of a message removal", Nothing;
    /// The condition that selects the members of a [`crate::DynamicGroup`]. Key: account.
    DynamicGroup: "dynamic group", "membership condition", Account;
    /// The services to which a user cannot sign in. Key: account.
    DisabledServices: "disabled services", "list of disabled protocols", Account;
    /// A [`crate::ServiceOverride`]. Key: the name of the service.
    ServiceOverride: "service override", "service configuration", Nothing;
    /// The [`crate::QuarantineSummaryMark`] of a mailbox. Key: account.
    QuarantineSummaryMark: "quarantine summary mark", "quarantine summary position", Account;
    /// An internal note in a team inbox. Only stores hold this space and the next three. Key:
    /// account id, a hash of a message id and the note id, 16 bytes each.
    ConversationNote: "conversation note", "internal note", Account;
    /// The member who sent a message from a shared mailbox. Key: account id, then a hash, 16 bytes
    /// each.
    MessageAuthor: "message author", "record of an author", Account;
    /// The mark of a member who is replying. Key: account id, thread id (8 bytes), then member.
    ReplyPresence: "reply presence", "presence mark", Account;
    /// What the members of a team inbox share, such as the signature. Key: account id, then a name.
    TeamSetting: "team setting", "team inbox setting", Account;
    /// A subscription to an Internet calendar. Only stores hold this space. Key: account id, then
    /// the slug of the calendar, 16 bytes each.
    InternetCalendar: "internet calendar", "Internet calendar", Account;
    /// The working hours of a user, a resource or a shared mailbox. Only stores hold this space.
    /// Key: account.
    WorkingHours: "working hours", "working hours setting", Account;
    /// The [`crate::AccountStates`] of a mapped account. Key: account.
    AccountStates: "account states", "account state", Account;
    /// The [`crate::SyncOmissions`] of a source. Key: source.
    SyncOmissions: "sync omissions", "list of skipped directory entries", Source;
    /// The [`crate::ForcedRemoval`]. Key: the nil UUID.
    ForcedRemoval: "forced removal", "record of a forced removal", Nothing;
    /// The [`crate::Inheritance`] of a mail folder. Key: owner, then folder id (8 bytes).
    Inheritance: "inheritance", "inheritance of shares", Account;
    /// The [`crate::CopiedShares`] mark of a mailbox. Key: account.
    CopiedShares: "copied shares", "mark for copied shares", Account;
    /// A [`crate::RemovedEvent`], which outlives the user. Key: account id, then a hash of the UID,
    /// 16 bytes each.
    RemovedEvent: "removed event", "record of a removed event", Nothing;
    /// The user who has written a mail rule or a Sieve script. Only stores hold this space. Key:
    /// account id, then a hash that identifies the rule, 16 bytes each.
    RuleAuthor: "rule author", "author of a mail rule", Account;
    /// A [`crate::DeletedDeviceUser`]. Key: the former account id.
    DeletedDeviceUser: "deleted device user", "record of a deleted user's devices", Nothing;
    /// The [`crate::Standby`] of a restored cluster. Key: the nil UUID.
    Standby: "standby", "standby after a restore", Nothing;
    /// A reply that has arrived before its meeting was stored. Only stores hold this space. Key: account
    /// id, then hashes of the UID and of the reply, 16 bytes each.
    EarlyReply: "early reply", "early reply to a meeting", Account;
    /// An invitation that was not added to the calendar. The key and the place are those of `EarlyReply`.
    OpenInvitation: "open invitation", "open invitation", Account;
    /// A collection account whose ledger is kept. Key: its id.
    RemovedCollection: "removed collection", "record of a removed collection account", Nothing;
    /// A request with an idempotency key. Key: account, then the hash of the request.
    RequestReceipt: "request receipt", "record of a request", Account;
    /// The [`crate::Addressing`] of a mapped account. Key: account.
    Addressing: "addressing", "choice of addresses", Account;
    /// A user's [`crate::Forwarding`]. Key: account.
    Forwarding: "forwarding", "forwarding", Account;
    /// A [`crate::FormerEntry`]. Key: account id, then a hash of the source key, 16 bytes each.
    FormerEntry: "former entry", "former directory entry", Account;
    /// A [`crate::MergedAccount`]. Key: the former account id.
    MergedAccount: "merged account", "record of a merged account", Nothing;
    /// A user's [`crate::RuleExceptions`]. Key: account.
    RuleExceptions: "rule exceptions", "list of exceptions from the account rules", Account;
    /// A [`crate::DismissedMatch`]. Key: the ids of the new and of the existing account.
    DismissedMatch: "dismissed match", "dismissed account match", Account;
    /// The [`crate::LeaverSteps`] of a domain. Key: domain.
    LeaverSteps: "leaver steps", "list of leaver steps", Nothing;
    /// A [`crate::LeaverExemption`]. Key: account.
    LeaverExemption: "leaver exemption", "exemption from the leaver policy", Account;
    /// A [`crate::Departure`], which can outlive the user. Key: account.
    Departure: "departure", "departure", Nothing;
    /// A [`crate::RetentionHistory`], which can outlive the user. Key: account.
    RetentionHistory: "retention history", "retention history", Nothing;
    /// The place of a mail folder among its siblings. Only stores hold this space. Key: owner, then
    /// folder id, 16 bytes each.
    FolderPosition: "folder position", "position of a folder", Account;
    /// The [`crate::SupersededRules`] of a source. Key: source.
    SupersededRules: "superseded rules", "list of superseded account rules", Source;
    /// The recorded state and the changes of the configuration. Key: a path.
    ConfigHistory: "config history", "history of the configuration", Nothing;
    /// The pinned configuration file. Key: the nil UUID for its record, or a path for its text.
    ConfigPin: "config pin", "pinned configuration file", Nothing;
    /// An [`crate::EventQueue`] and its events. Key: channel id, then for an event its number, 16
    /// bytes each.
    EventQueue: "event queue", "event queue", Nothing;
}

impl DocumentSpace {
    /// Returns the space that has this database key.
    pub fn from_key(key: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|space| space.key() == key)
    }

    /// Returns whether keys start with an account id, in which case the documents are removed with
    /// the account.
    pub const fn is_keyed_by_account(self) -> bool {
        matches!(self.removed_with(), RemovedWith::Account)
    }

    /// Returns whether clients or jobs write these documents routinely. Such writes are frequent,
    /// so they cause neither an audit entry nor a [`crate::DirectoryUpdate`].
    pub(crate) const fn is_client_state(self) -> bool {
        matches!(self, Self::Device | Self::DeviceSyncState | Self::ListMember)
            || matches!(self, Self::CollectionResult | Self::CollectionLedger | Self::ClientData)
            || matches!(self, Self::GuardedTime | Self::RemovalProgress | Self::CopiedShares)
            || matches!(self, Self::RemovedEvent | Self::RetentionHistory | Self::SupersededRules)
            || matches!(self, Self::EventQueue)
            || matches!(self, Self::QuarantineSummaryMark | Self::SyncOmissions)
            || matches!(self, Self::ConfigHistory | Self::ConfigPin)
    }

    /// Returns whether a write causes a generic audit entry. The device service writes its own
    /// entries, which name the device and the action, and so do API tokens and message removals.
    /// Clients renew push subscriptions routinely.
    pub(crate) const fn is_audited(self) -> bool {
        !self.is_client_state()
            && !matches!(self, Self::DeviceAccess | Self::DeviceWipe | Self::DeviceUser)
            && !matches!(self, Self::MessageRemoval)
            && !matches!(self, Self::PushSubscription | Self::ApiToken)
    }

    /// Returns whether keys start with a source id, in which case the documents are removed with
    /// the source.
    pub(crate) const fn is_keyed_by_source(self) -> bool {
        matches!(self.removed_with(), RemovedWith::Source)
    }
}
