//! Domains and accounts.

use std::{cmp::Ordering, collections::BTreeSet};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountStateView, Person, SourceState};

/// The id of an account of any kind. An id is never reused. A user's mailbox has the same id as the
/// user.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct AccountId(pub Uuid);

/// The id of a mail domain.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct DomainId(pub Uuid);

/// The id of a source, that is, an external directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SourceId(pub Uuid);

/// The id of a store, which is the number of its Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoreId(pub u64);

/// A mail domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    pub id: DomainId,
    /// The domain name, in lower-case A-labels.
    pub name: String,
    /// Domain aliases, including the names that the domain had before a rename.
    pub aliases: Vec<String>,
    /// Whether this is the primary domain, to which unqualified names belong. Exactly one domain is
    /// primary.
    pub primary: bool,
    /// A description for administrators.
    pub description: String,
}

/// The origin of an account: local, or mapped from an external directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountOrigin {
    /// The account exists only in this cluster.
    Local,
    /// The account is mapped from a source.
    Mapped {
        source: SourceId,
        /// The entry's immutable identifier in the source, such as `objectGUID`.
        key: Vec<u8>,
        /// The distinguished name as of the last sync. It is used only for display and for LDAP
        /// binds.
        dn: String,
    },
}

/// Whether an account can log in, and otherwise why not. `state_encoding` defines the stored form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AccountState {
    #[default]
    Enabled,
    /// The account cannot log in, but mail is still delivered. The string is the reason, as text
    /// for people; code asks [`Self::source_state`].
    Disabled(String),
    /// A mailbox such as `info@`, which its members open with their own accounts.
    SharedMailbox,
    /// A mailbox whose owner logs in with an account of another Active Directory domain.
    LinkedMailbox,
    /// The mailbox that holds the public folders of its domain.
    PublicFolders,
}

impl AccountState {
    /// Returns the borrowed form.
    pub fn view(&self) -> AccountStateView<'_> {
        match self {
            Self::Enabled => AccountStateView::Enabled,
            Self::Disabled(reason) => AccountStateView::Disabled(reason),
            Self::SharedMailbox => AccountStateView::SharedMailbox,
            Self::LinkedMailbox => AccountStateView::LinkedMailbox,
            Self::PublicFolders => AccountStateView::PublicFolders,
        }
    }

    /// See [`AccountStateView::reason`].
    pub fn reason(&self) -> Option<&str> {
        self.view().reason()
    }

    /// See [`AccountStateView::source_state`].
    pub fn source_state(&self) -> Option<SourceState> {
        self.view().source_state()
    }

    /// Returns whether the account was disabled by a local decision, rather than by its source or
    /// by one of the sync conflicts in `problems`.
    pub fn is_disabled_locally(&self, problems: &[String]) -> bool {
        use SourceState::{Disabled, NotSelected, Removed};
        match self {
            Self::Disabled(_) => {
                let by_source =
                    matches!(self.source_state(), Some(Disabled | Removed | NotSelected));
                !by_source && !self.view().is_disabled_by_conflict(problems)
            }
            Self::PublicFolders => true,
            Self::Enabled | Self::SharedMailbox | Self::LinkedMailbox => false,
        }
    }

    /// Returns whether the account receives mail normally and appears in the address book. This
    /// includes shared and linked mailboxes, which cannot log in.
    pub fn is_in_use(&self) -> bool {
        self.view().is_in_use()
    }
}

/// The administrative rights of an account. The position of a variant is its stored encoding, and
/// [`Self::rank`] defines the order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rights {
    /// No administrative rights.
    #[default]
    None,
    /// Administration of the accounts in the account's own domain.
    OwnDomain,
    /// Read-only access to everything.
    ReadOnly,
    /// Full access to everything.
    Full,
    /// A fixed list of support operations on the users of all domains.
    HelpDesk,
}

impl Rights {
    /// Returns the position from weakest to strongest. The help desk ranks above a domain
    /// administrator, who could otherwise reach other domains through a help desk account.
    pub const fn rank(self) -> u8 {
        match self {
            Self::None => 0,
            Self::OwnDomain => 1,
            Self::HelpDesk => 2,
            Self::ReadOnly => 3,
            Self::Full => 4,
        }
    }

    /// Returns whether these rights allow everything that `other` allows. A higher rank does not
    /// imply this: a read-only administrator cannot make the changes of the roles below.
    pub fn includes(self, other: Self) -> bool {
        self == other || self == Self::Full || other == Self::None
    }

    /// Returns the name of the role in audit entries.
    pub const fn label(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::OwnDomain => "domain administrator",
            Self::HelpDesk => "help desk",
            Self::ReadOnly => "read-only administrator",
            Self::Full => "full administrator",
        }
    }
}

impl Ord for Rights {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl PartialOrd for Rights {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A local user's password verifier, or a secret derived from the password. It never appears in an
/// API response or in a log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordVerifier(pub String);

impl std::fmt::Debug for PasswordVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PasswordVerifier(…)")
    }
}

/// The kind of an account, with the data specific to that kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountKind {
    /// A person with a mailbox.
    User(User),
    /// A person without a mailbox who only appears in the address book.
    Contact(Person),
    Group(GroupInfo),
    /// A name or wildcard pattern that expands to other addresses.
    Alias(AliasInfo),
    /// A bookable room or piece of equipment.
    Resource(ResourceInfo),
}

/// The user-specific data of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub person: Person,
    /// The user's Kerberos principals, as `user@REALM` with the realm in upper case.
    pub principals: Vec<String>,
    /// Additional login names in lower case, such as `DOMAIN\name` and the userPrincipalName.
    pub login_names: Vec<String>,
    /// The password verifier of a local user.
    pub password: Option<PasswordVerifier>,
    /// The time from which the user cannot sign in and counts as a leaver.
    pub expires: Option<Timestamp>,
    /// The rights assigned directly. The effective rights are the strongest of these and the rights
    /// of the user's groups.
    pub rights: Rights,
    /// The maximum total size of all items, in bytes.
    pub quota_bytes: Option<u64>,
    /// The maximum number of items.
    pub quota_items: Option<u64>,
    /// The store that holds the mailbox.
    pub store: Option<StoreId>,
}

impl User {
    /// The [`User::quota_bytes`] value of a mailbox that is unlimited regardless of the default.
    /// Zero cannot be used for this, because releases before level 7 treat it as a mailbox that is
    /// always full.
    pub const UNLIMITED: u64 = i64::MAX as u64;

    /// See [`crate::Directory::quota`]. The arguments apply where the user has no limit.
    pub(crate) fn quota(&self, bytes: u64, items: Option<u64>) -> (Option<u64>, Option<u64>) {
        let limit = |limit: u64| (1..Self::UNLIMITED).contains(&limit).then_some(limit);
        (limit(self.quota_bytes.unwrap_or(bytes)), self.quota_items.or(items).and_then(limit))
    }
}

/// The group-specific data of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// The members, which can be users, groups and contacts.
    pub members: Vec<AccountId>,
    /// The rights that the group grants to its members.
    pub rights: Rights,
}

impl GroupInfo {
    /// Removes the members in `remove`, then adds those in `add`.
    pub fn edit(&mut self, add: &[AccountId], remove: &[AccountId]) {
        let remove: BTreeSet<&AccountId> = remove.iter().collect();
        self.members.retain(|member| !remove.contains(member));
        self.members.extend(add);
    }
}

/// The alias-specific data of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AliasInfo {
    /// The targets: full addresses, local or external, or names in the domain of the alias.
    pub targets: Vec<String>,
}

/// The type of a bookable resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ResourceKind {
    #[default]
    Room,
    /// Any resource other than a room, such as a car or a projector.
    Equipment,
}

/// The resource-specific data of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceInfo {
    pub kind: ResourceKind,
    /// The number of people that a room holds.
    pub capacity: Option<u32>,
    /// The location of the resource.
    pub place: String,
    /// The users and groups that manage the resource and receive its mail. A resource without
    /// managers accepts no mail.
    pub managers: Vec<AccountId>,
}

/// A user, group, contact, alias or resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    pub id: AccountId,
    pub domain: DomainId,
    /// The lower-case name within the domain: a user's login name, a group's name, or an alias
    /// pattern (`sales`, `info*`, `*`).
    pub name: String,
    pub display_name: String,
    /// The addresses at which the account receives mail. A user also receives mail at
    /// `name@domain`, but a group does not. Each address is a local part in the account's domain or
    /// a full address in any local domain. The first one is the primary address.
    pub addresses: Vec<String>,
    pub origin: AccountOrigin,
    /// For a mapped account, the result of its [`crate::AccountStates`].
    pub state: AccountState,
    /// Whether the account is listed in the address book.
    pub published: bool,
    /// A description for administrators.
    pub description: String,
    pub kind: AccountKind,
    pub created: Timestamp,
    /// The time of the last modification.
    pub changed: Timestamp,
}

impl Account {
    /// Returns an enabled, published local account without further addresses or timestamps.
    pub fn new(
        id: AccountId,
        domain: DomainId,
        name: impl Into<String>,
        kind: AccountKind,
    ) -> Self {
        Self {
            id,
            domain,
            name: name.into(),
            display_name: String::new(),
            addresses: Vec::new(),
            origin: AccountOrigin::Local,
            state: AccountState::Enabled,
            published: true,
            description: String::new(),
            kind,
            created: Timestamp(0),
            changed: Timestamp(0),
        }
    }

    /// Returns whether the account is a shared mailbox, such as `info@`.
    pub fn is_shared_mailbox(&self) -> bool {
        self.state == AccountState::SharedMailbox
    }

    /// Returns whether the account's mailbox holds the public folders of its domain.
    pub fn is_public(&self) -> bool {
        self.state == AccountState::PublicFolders
    }

    /// Returns the display name, or the account name if the display name is empty.
    pub fn display_name_or_login(&self) -> &str {
        if self.display_name.is_empty() { &self.name } else { &self.display_name }
    }

    /// Returns the user-specific data if the account is a user.
    pub fn user(&self) -> Option<&User> {
        match &self.kind {
            AccountKind::User(user) => Some(user),
            _ => None,
        }
    }
}

/// Returns the rights that a user has directly or that a group grants.
pub(crate) fn own_rights(account: &Account) -> Rights {
    match &account.kind {
        AccountKind::User(user) => user.rights,
        AccountKind::Group(group) => group.rights,
        AccountKind::Contact(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => Rights::None,
    }
}
