//! The in-memory representation of accounts in the index. Each account is packed into one
//! allocation, which takes a fifth of the memory of separately allocated strings. Searches and
//! address resolution read it in place through an [`AccountView`]; callers that need a full account
//! unpack a copy.

use std::sync::Arc;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Account, AccountId, AccountKind, AccountState, DomainId, NumberKind, PersonDetails, PersonView,
    ResourceKind, Rights, SourceId, StoreId, leaver,
};

/// A packed account with its fully qualified addresses. It is cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct AccountEntry(Arc<[u8]>);

/// The postcard-encoded part of an entry. A group's member ids follow it, 16 bytes each, so that
/// reading the group's name does not require skipping them. It is decoded as [`AccountView`], which
/// must have the same fields in the same order.
#[derive(Serialize, Deserialize)]
struct PackedAccount {
    /// The fully qualified addresses, one per line.
    addresses: String,
    account: Account,
    nickname: String,
    /// The encoded [`PersonDetails`], or nothing. They are separate so that a view can skip them.
    details: Vec<u8>,
}

impl AccountEntry {
    /// Packs an account. `addresses` lists all of its addresses, with the primary address first.
    pub fn new(account: Account, addresses: &[String]) -> Self {
        Self::with_nickname(account, addresses, "")
    }

    /// Packs an account that can also be found by a nickname.
    pub(crate) fn with_nickname(
        mut account: Account,
        addresses: &[String],
        nickname: &str,
    ) -> Self {
        let members = match &mut account.kind {
            AccountKind::Group(group) => std::mem::take(&mut group.members),
            AccountKind::User(_)
            | AccountKind::Contact(_)
            | AccountKind::Alias(_)
            | AccountKind::Resource(_) => Vec::new(),
        };
        let nickname = nickname.to_owned();
        let details = account.person_mut().map(|person| &mut *person.details);
        let details = details.filter(|details| !details.is_empty()).map(std::mem::take);
        let details = details.and_then(|one| postcard::to_vec(&one).ok()).unwrap_or_default();
        let packed = PackedAccount { addresses: addresses.join("\n"), account, nickname, details };
        // Serialisation fails only for sequences of unknown length, and an account has none.
        let mut bytes = postcard::to_vec(&packed).unwrap_or_default();
        members.iter().for_each(|member| bytes.extend_from_slice(member.0.as_bytes()));
        Self(bytes.into())
    }

    /// Returns a copy of a group's entry with other members.
    pub(crate) fn with_members(&self, members: &[AccountId]) -> Self {
        let mut bytes = self.0.strip_suffix(self.view().members).unwrap_or_default().to_vec();
        members.iter().for_each(|member| bytes.extend_from_slice(member.0.as_bytes()));
        Self(bytes.into())
    }

    /// Decodes the entry without copying its strings.
    pub fn view(&self) -> AccountView<'_> {
        let read = postcard::take_from_bytes::<AccountView<'_>>(&self.0);
        read.map(|(view, members)| AccountView { members, ..view }).unwrap_or_default()
    }

    pub fn id(&self) -> AccountId {
        self.name_and_id().1
    }

    /// Decodes only the sort key: [`AccountView::name`] and [`AccountView::id`].
    pub(crate) fn name_and_id(&self) -> (&str, AccountId) {
        type Prefix<'a> = (&'a str, AccountId, DomainId, &'a str);
        let read = postcard::take_from_bytes::<Prefix<'_>>(&self.0);
        read.map(|((_, id, _, name), _)| (name, id)).unwrap_or_default()
    }

    /// Unpacks a copy of the full account. The result is never `None` for an entry packed by this
    /// module.
    pub fn account(&self) -> Option<Account> {
        let (PackedAccount { mut account, details, .. }, rest) =
            postcard::take_from_bytes(&self.0).ok()?;
        if let Some(person) = account.person_mut().filter(|_| !details.is_empty()) {
            person.details = postcard::from_bytes(&details).ok()?;
        }
        if let AccountKind::Group(group) = &mut account.kind {
            group.members = decode_ids(rest).collect();
        }
        Some(account)
    }
}

impl std::fmt::Debug for AccountEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.view().fmt(f)
    }
}

fn decode_ids(bytes: &[u8]) -> impl ExactSizeIterator<Item = AccountId> + Clone {
    let (ids, _) = bytes.as_chunks::<16>();
    ids.iter().map(|id| AccountId(Uuid::from_bytes(*id)))
}

/// An [`Account`] with borrowed strings.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct AccountView<'a> {
    qualified_addresses: &'a str,
    pub id: AccountId,
    pub domain: DomainId,
    pub name: &'a str,
    pub display_name: &'a str,
    /// [`Account::addresses`] as stored. [`AccountView::addresses`] returns them fully qualified.
    #[serde(borrow)]
    pub(crate) raw_addresses: Vec<&'a str>,
    pub origin: AccountOriginView<'a>,
    pub state: AccountStateView<'a>,
    pub published: bool,
    pub description: &'a str,
    pub kind: AccountKindView<'a>,
    pub created: Timestamp,
    pub changed: Timestamp,
    /// An additional short name for searches. It is usually empty.
    pub nickname: &'a str,
    packed_details: &'a [u8],
    /// The packed ids of a group's members.
    #[serde(skip)]
    members: &'a [u8],
}

/// A borrowed [`crate::AccountOrigin`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum AccountOriginView<'a> {
    #[default]
    Local,
    Mapped {
        source: SourceId,
        /// The entry's immutable identifier in the source.
        key: &'a [u8],
        /// The distinguished name as of the last sync.
        dn: &'a str,
    },
}

/// A borrowed [`crate::AccountState`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AccountStateView<'a> {
    #[default]
    Enabled,
    /// The account is disabled for the given reason.
    Disabled(&'a str),
    SharedMailbox,
    LinkedMailbox,
    PublicFolders,
}

impl AccountStateView<'_> {
    /// See [`AccountState::is_in_use`].
    pub fn is_in_use(&self) -> bool {
        matches!(self, Self::Enabled | Self::SharedMailbox | Self::LinkedMailbox)
    }
}

impl From<AccountStateView<'_>> for AccountState {
    fn from(state: AccountStateView<'_>) -> Self {
        match state {
            AccountStateView::Enabled => Self::Enabled,
            AccountStateView::Disabled(cause) => Self::Disabled(cause.to_owned()),
            AccountStateView::SharedMailbox => Self::SharedMailbox,
            AccountStateView::LinkedMailbox => Self::LinkedMailbox,
            AccountStateView::PublicFolders => Self::PublicFolders,
        }
    }
}

/// A borrowed [`AccountKind`].
#[derive(Clone, Debug, Deserialize)]
pub enum AccountKindView<'a> {
    #[serde(borrow)]
    User(UserView<'a>),
    Contact(PersonView<'a>),
    /// A group. [`AccountView::members`] returns its members.
    Group(GroupView),
    Alias(AliasView<'a>),
    Resource(ResourceView<'a>),
}

impl Default for AccountKindView<'_> {
    fn default() -> Self {
        Self::Alias(AliasView::default())
    }
}

/// A borrowed [`crate::User`].
#[derive(Clone, Debug, Default, Deserialize)]
#[expect(missing_docs, reason = "the same fields as those of User")]
pub struct UserView<'a> {
    #[serde(borrow)]
    pub person: PersonView<'a>,
    pub principals: Vec<&'a str>,
    pub login_names: Vec<&'a str>,
    _password: Option<SkippedString>,
    pub expires: Option<Timestamp>,
    pub rights: Rights,
    pub quota_bytes: Option<u64>,
    pub quota_items: Option<u64>,
    pub store: Option<StoreId>,
}

/// A string that is skipped during decoding.
#[derive(Clone, Copy, Debug)]
struct SkippedString;

impl<'de> Deserialize<'de> for SkippedString {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&str>::deserialize(deserializer).map(|_| Self)
    }
}

/// A [`crate::GroupInfo`] without the members.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct GroupView {
    /// Always empty, because the members are packed separately.
    _members: Vec<AccountId>,
    /// The rights that the group grants to its members.
    pub rights: Rights,
}

/// A borrowed [`crate::AliasInfo`].
#[derive(Clone, Debug, Default, Deserialize)]
pub struct AliasView<'a> {
    /// Full addresses, or names in the domain of the alias.
    #[serde(borrow)]
    pub targets: Vec<&'a str>,
}

/// A borrowed [`crate::ResourceInfo`].
#[derive(Clone, Debug, Default, Deserialize)]
#[expect(missing_docs, reason = "the same fields as those of ResourceInfo")]
pub struct ResourceView<'a> {
    pub kind: ResourceKind,
    pub capacity: Option<u32>,
    pub place: &'a str,
    pub managers: Vec<AccountId>,
}

impl<'a> AccountView<'a> {
    /// Returns all addresses, with the primary address first.
    pub fn addresses(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.qualified_addresses.split_terminator('\n')
    }

    /// Returns the primary address, or an empty string if the account has none.
    pub fn primary_address(&self) -> &'a str {
        self.addresses().next().unwrap_or_default()
    }

    /// Returns whether the address book lists the account: it must be published, in use and not an
    /// alias. Mapped groups without an address are omitted because they exist only to grant rights.
    pub fn is_in_address_book(&self) -> bool {
        let is_listable = match self.kind {
            AccountKindView::Alias(_) => false,
            AccountKindView::Group(_) => {
                self.origin == AccountOriginView::Local || !self.qualified_addresses.is_empty()
            }
            AccountKindView::User(_)
            | AccountKindView::Contact(_)
            | AccountKindView::Resource(_) => true,
        };
        self.published && self.state.is_in_use() && is_listable
    }

    /// Returns the user-specific data if the account is a user.
    pub fn user(&self) -> Option<&UserView<'a>> {
        match &self.kind {
            AccountKindView::User(user) => Some(user),
            _ => None,
        }
    }

    /// Returns the personal details of a user or contact. They are empty for other kinds.
    pub fn person(&self) -> PersonView<'a> {
        match &self.kind {
            AccountKindView::User(user) => user.person,
            AccountKindView::Contact(person) => *person,
            AccountKindView::Group(_)
            | AccountKindView::Alias(_)
            | AccountKindView::Resource(_) => PersonView::default(),
        }
    }

    /// Returns whether [`Self::details`] has any value.
    pub fn has_details(&self) -> bool {
        !self.packed_details.is_empty()
    }

    /// Decodes the further details of a user or contact.
    pub fn details(&self) -> PersonDetails<&'a str> {
        let details = self.has_details().then(|| postcard::from_bytes(self.packed_details));
        details.and_then(Result::ok).unwrap_or_default()
    }

    /// Returns all telephone numbers. The main number of each kind precedes the further ones.
    pub fn numbers(&self) -> impl Iterator<Item = (NumberKind, &'a str)> + use<'a> {
        let person = self.person();
        let main = [
            (NumberKind::Business, person.phone),
            (NumberKind::Mobile, person.mobile),
            (NumberKind::Fax, person.fax),
            (NumberKind::Home, person.home_phone),
        ];
        main.into_iter().chain(self.details().numbers).filter(|(_, number)| !number.is_empty())
    }

    /// Returns the members of a group. Other kinds have none.
    pub fn members(&self) -> impl ExactSizeIterator<Item = AccountId> + use<'a> {
        decode_ids(self.members)
    }

    /// See [`Account::has_left`].
    pub(crate) fn has_left(&self, now: Timestamp) -> bool {
        let in_use = self.state.is_in_use();
        self.user().is_some_and(|user| leaver::has_left(in_use, user.expires, now))
    }

    /// Returns the name of the kind, as used by [`crate::AccountFilter::kind`].
    pub(crate) fn kind_name(&self) -> &'static str {
        match self.kind {
            AccountKindView::User(_) => "user",
            AccountKindView::Contact(_) => "contact",
            AccountKindView::Group(_) => "group",
            AccountKindView::Alias(_) => "alias",
            AccountKindView::Resource(_) => "resource",
        }
    }

    /// Returns the rights that a user has directly or that a group grants.
    pub(crate) fn own_rights(&self) -> Rights {
        match &self.kind {
            AccountKindView::User(user) => user.rights,
            AccountKindView::Group(group) => group.rights,
            AccountKindView::Contact(_)
            | AccountKindView::Alias(_)
            | AccountKindView::Resource(_) => Rights::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        AccountOrigin, AliasInfo, GroupInfo, PasswordVerifier, Person, ResourceInfo, User,
        testing::{SOURCE, account, id},
    };

    fn person() -> Person {
        Person {
            given_name: "Anna".into(),
            surname: "Groß".into(),
            title: "Dr.".into(),
            department: "Sales".into(),
            company: "Example".into(),
            office: "12".into(),
            phone: "+49 30 1".into(),
            mobile: "+49 170 2".into(),
            fax: "+49 30 3".into(),
            home_phone: "+49 30 4".into(),
            postal_address: "A street 1\nBerlin".into(),
            photo: None,
            details: Box::new(PersonDetails {
                numbers: vec![(NumberKind::Extension, "214".into())],
                attributes: vec![("employeeID".into(), "7".into())],
                ..PersonDetails::default()
            }),
        }
    }

    fn user() -> User {
        User {
            person: person(),
            principals: vec!["anna@AD.TEST".into()],
            login_names: vec!["ad\\anna".into(), "anna@ad.test".into()],
            password: Some(PasswordVerifier("secret-verifier".into())),
            expires: Some(Timestamp(77)),
            rights: Rights::ReadOnly,
            quota_bytes: Some(1 << 40),
            quota_items: None,
            store: Some(StoreId(3)),
        }
    }

    /// Returns one account of each kind, with every field populated.
    fn accounts() -> Vec<Account> {
        let resource = ResourceInfo {
            kind: ResourceKind::Equipment,
            capacity: Some(300),
            place: "cellar".into(),
            managers: vec![id(8), id(9)],
        };
        let kinds = [
            AccountKind::User(user()),
            AccountKind::Contact(person()),
            AccountKind::Group(GroupInfo {
                members: (1..500).map(id).collect(),
                rights: Rights::Full,
            }),
            AccountKind::Group(GroupInfo::default()),
            AccountKind::Alias(AliasInfo { targets: vec!["anna".into(), "b@remote.test".into()] }),
            AccountKind::Resource(resource),
        ];
        let full = |(at, kind)| Account {
            display_name: "Anna Groß".into(),
            addresses: vec!["a.gross".into(), "anna@other.test".into()],
            origin: AccountOrigin::Mapped {
                source: SOURCE,
                key: vec![0, 200, 7],
                dn: "CN=Anna".into(),
            },
            state: AccountState::Disabled("for a test".into()),
            published: false,
            description: "somebody".into(),
            created: Timestamp(1_700_000_000_000),
            changed: Timestamp(1_800_000_000_000),
            ..account(at, "anna", kind)
        };
        (100..).zip(kinds).map(full).collect()
    }

    #[test]
    fn account_round_trips_through_entry() {
        for account in accounts() {
            let entry = AccountEntry::new(account.clone(), &["a@x.test".into(), "b@x.test".into()]);
            assert_eq!(entry.account().as_ref(), Some(&account));
            assert_eq!(entry.name_and_id(), ("anna", account.id));
            assert_eq!(entry.view().addresses().collect::<Vec<_>>(), ["a@x.test", "b@x.test"]);
        }
    }

    #[test]
    fn view_matches_account() {
        for account in accounts() {
            let entry = AccountEntry::new(account.clone(), &[]);
            let view = entry.view();
            assert_eq!((view.id, view.domain, view.name), (account.id, account.domain, "anna"));
            assert_eq!((view.display_name, view.primary_address()), ("Anna Groß", ""));
            assert_eq!(view.raw_addresses, account.addresses);
            let origin =
                AccountOriginView::Mapped { source: SOURCE, key: &[0, 200, 7], dn: "CN=Anna" };
            assert_eq!(
                (view.origin, view.state),
                (origin, AccountStateView::Disabled("for a test"))
            );
            assert_eq!((view.published, view.description), (false, "somebody"));
            assert_eq!((view.created, view.changed), (account.created, account.changed));
            assert_eq!(view.kind_name(), crate::audit::kind_name(&account));
            assert_eq!(view.own_rights(), crate::account::own_rights(&account));
            assert!(!view.is_in_address_book());
            let now = Timestamp(0);
            assert_eq!(view.has_left(now), account.has_left(now));
            let members = match &account.kind {
                AccountKind::Group(group) => group.members.as_slice(),
                _ => &[],
            };
            assert_eq!(view.members().collect::<Vec<_>>(), members);
        }
    }

    #[test]
    fn view_exposes_kind_specific_fields() {
        for account in accounts() {
            let entry = AccountEntry::new(account.clone(), &[]);
            let view = entry.view();
            match (&account.kind, &view.kind) {
                (AccountKind::User(_), AccountKindView::User(view)) => {
                    let user = user();
                    assert_eq!(view.principals, user.principals);
                    assert_eq!(view.login_names, user.login_names);
                    assert_eq!((view.expires, view.store), (user.expires, user.store));
                    assert_eq!((view.quota_bytes, view.quota_items), (Some(1 << 40), None));
                }
                (AccountKind::Alias(alias), AccountKindView::Alias(view)) => {
                    assert_eq!(view.targets, alias.targets);
                }
                (AccountKind::Resource(room), AccountKindView::Resource(view)) => {
                    assert_eq!((view.kind, view.capacity), (room.kind, room.capacity));
                    assert_eq!((view.place, &view.managers), (&*room.place, &room.managers));
                }
                (AccountKind::Contact(_), AccountKindView::Contact(_))
                | (AccountKind::Group(_), AccountKindView::Group(_)) => {}
                (account, view) => panic!("{account:?} became {view:?}"),
            }
            if matches!(account.kind, AccountKind::User(_) | AccountKind::Contact(_)) {
                let (actual, person) = (view.person(), person());
                let read = [
                    (actual.given_name, person.given_name),
                    (actual.surname, person.surname),
                    (actual.title, person.title),
                    (actual.department, person.department),
                    (actual.company, person.company),
                    (actual.office, person.office),
                    (actual.phone, person.phone),
                    (actual.mobile, person.mobile),
                    (actual.fax, person.fax),
                    (actual.home_phone, person.home_phone),
                    (actual.postal_address, person.postal_address),
                ];
                read.iter().for_each(|(view, text)| assert_eq!(view, text));
            }
            assert!(!format!("{entry:?}").contains("secret-verifier"));
        }
    }
}
