//! The directory information tree: `ou=people`, `ou=groups` and `ou=resources` below the DN of the
//! primary domain.

use std::{collections::HashMap, sync::Arc};

use ldap3_proto::proto::LdapSearchScope as Scope;
use posthouse_directory::{
    Account, AccountId, AccountView, Directory, Domain, DomainId, KindView, PersonEntry, key,
};

use crate::{
    dn::{Dn, escape},
    folders::{Folder, PERSONAL, is_old},
    personal::{Contacts, is_personal},
    schema::{AttributeSpec, Kind, subschema},
    steps::{MAX_STEPS, Steps},
};

/// The DN of the subschema subentry.
pub(crate) const SCHEMA_DN: &str = "cn=schema";

/// A group with more members than this counts as large.
const LARGE: usize = 1_000;

/// An entry that is not an account. Its attributes are stored explicitly.
#[derive(Clone, Debug)]
pub(crate) struct Fixed {
    pub(crate) dn: String,
    pub(crate) attributes: Vec<(&'static str, Vec<String>)>,
}

#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Fixed(Arc<Fixed>),
    Person(PersonEntry),
}

/// A decoded view of a [`TreeEntry`], built once for all the attributes that a search reads.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "there is one at a time, on the stack")]
pub(crate) enum Shown<'a> {
    Fixed(&'a Fixed),
    Person(AccountView<'a>),
}

/// A snapshot of the tree's upper levels, with a handle to the directory for the accounts.
#[derive(Clone)]
pub(crate) struct Tree {
    pub(crate) directory: Directory,
    /// The bound user.
    pub(crate) viewer: Option<AccountId>,
    /// The viewer's personal contacts, if the search includes them.
    pub(crate) contacts: Option<Arc<Contacts>>,
    /// The domain to which the tree is restricted, if any.
    pub(crate) domain: Option<DomainId>,
    primary: Option<Arc<Domain>>,
    domains: Arc<HashMap<DomainId, String>>,
    /// The base DN, such as `dc=example,dc=test`.
    pub(crate) base: String,
    /// The cost of the search that uses this tree.
    pub(crate) steps: Steps,
}

/// An organisational unit of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    /// Users and contacts.
    People,
    Groups,
    /// Rooms and equipment.
    Resources,
}

impl Unit {
    pub(crate) const ALL: [Self; 3] = [Self::People, Self::Groups, Self::Resources];

    /// Returns the value of the `ou` attribute.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::People => "people",
            Self::Groups => "groups",
            Self::Resources => "resources",
        }
    }

    /// Returns the unit that contains accounts of this kind.
    pub(crate) fn of(kind: &KindView<'_>) -> Self {
        match kind {
            KindView::User(_) | KindView::Contact(_) | KindView::Alias(_) => Self::People,
            KindView::Group(_) => Self::Groups,
            KindView::Resource(_) => Self::Resources,
        }
    }
}

/// The node that a DN resolves to.
pub(crate) enum Node {
    /// The empty DN.
    Root,
    Schema,
    /// The base DN of the tree.
    Base,
    Unit(Unit),
    /// A virtual container, such as a legacy base.
    Folder(Box<Folder>),
    /// A user, group, contact or resource.
    Leaf(PersonEntry),
}

/// Returns a login name that the authenticator resolves to exactly this user.
pub(crate) fn signs_on_as(directory: &Directory, user: &Account) -> Option<String> {
    let leads = |name: &String| directory.login(name).is_some_and(|found| found.id == user.id);
    let addresses = directory.address_of(user).into_iter().chain(user.addresses.iter().cloned());
    let names = user.user().into_iter().flat_map(|user| user.login_names.iter().cloned());
    addresses.chain(names).chain([user.name.clone()]).find(leads)
}

impl Tree {
    pub(crate) fn new(directory: &Directory) -> Self {
        let all = directory.domains();
        let domains = all.iter().map(|domain| (domain.id, domain.name.clone())).collect();
        let primary = all.into_iter().find(|domain| domain.primary);
        let parts = primary.iter().flat_map(|domain| domain.name.split('.'));
        let base: Vec<String> = parts.map(|part| format!("dc={}", escape(part))).collect();
        let (directory, base) = (directory.clone(), base.join(","));
        let (domains, steps) = (Arc::new(domains), Steps::new(MAX_STEPS));
        Self {
            directory,
            viewer: None,
            contacts: None,
            domain: None,
            primary,
            domains,
            base,
            steps,
        }
    }

    /// Sets the cost limit of the search.
    pub(crate) fn within(self, steps: u64) -> Self {
        Self { steps: Steps::new(steps), ..self }
    }

    /// Sets the bound user, whose identity determines what is visible.
    pub(crate) fn seen_by(self, viewer: Option<AccountId>) -> Self {
        let separate = self.directory.setting(key::LDAP_OWN_DOMAIN_ONLY).as_deref() == Some("true");
        let own = || viewer.and_then(|viewer| self.directory.entry(viewer));
        // If the viewer no longer exists, the default id matches no domain.
        let domain = separate.then(|| own().map(|own| own.view().domain).unwrap_or_default());
        Self { viewer, domain, ..self }
    }

    pub(crate) fn own(&self) -> &[PersonEntry] {
        self.contacts.as_ref().map_or(&[], |contacts| &contacts.entries)
    }

    /// Returns whether the address book shows an account to the viewer.
    pub(crate) fn shows(&self, account: &AccountView<'_>) -> bool {
        account.is_shown() && self.domain.is_none_or(|domain| domain == account.domain)
    }

    /// Returns the viewer if the results for this base depend on it. Legacy bases include personal
    /// contacts, and the root DSE differs per connection.
    pub(crate) fn viewer_of(&self, base: &str, scope: &Scope) -> Option<AccountId> {
        let differs = Dn::parse(base).is_none_or(|name| {
            is_old(&name) || (name.0.is_empty() && matches!(scope, Scope::Base))
        });
        self.viewer.filter(|_| differs)
    }

    /// Returns the unique name of a user or group. It includes the domain unless that is the
    /// primary domain.
    pub(crate) fn unique_name(&self, account: &AccountView<'_>) -> String {
        if self.primary.as_ref().is_some_and(|primary| primary.id == account.domain) {
            return account.name.to_owned();
        }
        self.whole_name(account)
    }

    fn whole_name(&self, account: &AccountView<'_>) -> String {
        let domain = self.domains.get(&account.domain).map_or("", String::as_str);
        format!("{}@{domain}", account.name)
    }

    /// Returns a login name that is one of the user's own addresses. The address formed from the
    /// account name and the domain may belong to another account.
    pub(crate) fn sign_on_name(&self, account: &AccountView<'_>) -> String {
        let whole = self.whole_name(account);
        match account.mail() {
            own if own.is_empty() || self.directory.is_address_of(account.id, &whole) => whole,
            own => own.to_owned(),
        }
    }

    pub(crate) fn dn(&self, account: &AccountView<'_>) -> String {
        if is_personal(account.id) {
            return format!("entryUUID={},{PERSONAL}", account.id.0);
        }
        let leaf = match account.kind {
            KindView::Group(_) | KindView::Resource(_) => {
                format!("cn={}", escape(&self.unique_name(account)))
            }
            KindView::User(_) => format!("uid={}", escape(&self.unique_name(account))),
            KindView::Contact(_) | KindView::Alias(_) => format!("entryUUID={}", account.id.0),
        };
        format!("{leaf},ou={},{}", Unit::of(&account.kind).name(), self.base)
    }

    /// Resolves a DN to a visible node.
    pub(crate) fn node(&self, name: &Dn) -> Option<Node> {
        if name.0.is_empty() {
            return Some(Node::Root);
        }
        if Dn::parse(SCHEMA_DN).as_ref() == Some(name) {
            return Some(Node::Schema);
        }
        if is_old(name) {
            return self.folder(name);
        }
        let leaf = name.below(&Dn::parse(&self.base)?)?;
        if let Some(node) = self.in_users(name, leaf) {
            return Some(node);
        }
        let pair = |at: usize| leaf.get(at).map(|(a, v)| (a.as_str(), v.as_str()));
        let Some(top) = leaf.last() else { return Some(Node::Base) };
        let unit = Unit::ALL.into_iter().find(|unit| top == &("ou".into(), unit.name().into()))?;
        match (unit, pair(0), leaf.len()) {
            (unit, _, 1) => Some(Node::Unit(unit)),
            (Unit::People, Some(("uid", name)), 2) => {
                self.named(name, |kind| matches!(kind, KindView::User(_)))
            }
            (Unit::Groups, Some(("cn", name)), 2) => {
                self.named(name, |kind| matches!(kind, KindView::Group(_)))
            }
            (Unit::Resources, Some(("cn", name)), 2) => {
                self.named(name, |kind| matches!(kind, KindView::Resource(_)))
            }
            (Unit::People, Some(("entryuuid", id)), 2) => {
                let entry = self.directory.entry(AccountId(id.parse().ok()?))?;
                let account = entry.view();
                let contact = matches!(account.kind, KindView::Contact(_)) && self.shows(&account);
                contact.then_some(Node::Leaf(entry))
            }
            _ => None,
        }
    }

    /// Returns the login name for a bind DN, even if the account is hidden, as most device accounts
    /// are. Devices configured for Active Directory use `cn=` and a container that need not exist
    /// here.
    pub(crate) fn user_at(&self, name: &Dn) -> Option<String> {
        let leaf = name.below(&Dn::parse(&self.base)?)?;
        let (attribute, own) = leaf.first().filter(|_| leaf.len() > 1)?;
        if !matches!(attribute.as_str(), "uid" | "cn") {
            return None;
        }
        let called = match own.rsplit_once('@') {
            Some((name, host)) => self.directory.user_called(name, host),
            None => None,
        };
        signs_on_as(&self.directory, &*called.or_else(|| self.directory.login(own))?)
    }

    /// Returns the visible user with this login name.
    pub(crate) fn user_named(&self, name: &str) -> Option<AccountId> {
        let account = self.directory.login(name)?;
        self.shows(&self.directory.entry(account.id)?.view()).then_some(account.id)
    }

    pub(crate) fn named(&self, name: &str, kind: impl Fn(&KindView<'_>) -> bool) -> Option<Node> {
        let (name, domain) = match name.rsplit_once('@') {
            Some((name, host)) => (name, self.directory.domain_named(host)?.id),
            None => (name, self.primary.as_ref()?.id),
        };
        let fits = |account: AccountView<'_>| kind(&account.kind) && self.shows(&account);
        let mut found = self.directory.named(domain, name).into_iter();
        found.find(|entry| fits(entry.view())).map(Node::Leaf)
    }

    /// Returns the visible account with this DN.
    pub(crate) fn account_at(&self, name: &str) -> Option<AccountId> {
        match self.node(&Dn::parse(name)?)? {
            Node::Leaf(entry) => Some(entry.id()),
            Node::Root | Node::Schema | Node::Base | Node::Unit(_) | Node::Folder(_) => None,
        }
    }

    fn shown(&self, ids: impl ExactSizeIterator<Item = AccountId>) -> Vec<PersonEntry> {
        self.steps.count_entries(ids.len());
        let entries = ids.filter_map(|id| self.directory.entry(id));
        entries.filter(|entry| self.shows(&entry.view())).collect()
    }

    /// Returns the visible members of a group.
    pub(crate) fn member_entries(&self, group: &AccountView<'_>) -> Vec<PersonEntry> {
        self.shown(group.members())
    }

    pub(crate) fn members(&self, group: &AccountView<'_>) -> Vec<String> {
        self.member_entries(group).iter().map(|member| self.dn(&member.view())).collect()
    }

    /// Returns the login names of the group members that are users.
    pub(crate) fn member_names(&self, group: &AccountView<'_>) -> Vec<String> {
        let members = self.member_entries(group);
        let users = members.iter().map(PersonEntry::view).filter(|member| member.user().is_some());
        users.map(|member| self.unique_name(&member)).collect()
    }

    /// Returns the DNs of the groups that contain an account.
    pub(crate) fn groups_of(&self, account: &AccountView<'_>) -> Vec<String> {
        let groups = self.shown(self.directory.groups(account.id).into_iter());
        groups.iter().map(|group| self.dn(&group.view())).collect()
    }

    pub(crate) fn base_entry(&self) -> Fixed {
        let primary = self.primary.as_ref().map_or("", |domain| domain.name.as_str());
        let first = primary.split('.').next().unwrap_or_default().to_owned();
        let classes = vec!["top".to_owned(), "domain".to_owned()];
        let below = vec!["TRUE".to_owned()];
        let attributes =
            vec![("objectClass", classes), ("dc", vec![first]), ("hasSubordinates", below)];
        Fixed { dn: self.base.clone(), attributes }
    }

    pub(crate) fn unit(&self, unit: Unit) -> Fixed {
        let name = unit.name();
        let classes = vec!["top".to_owned(), "organizationalUnit".to_owned()];
        let below = vec!["TRUE".to_owned()];
        let ou = vec![name.to_owned()];
        let attributes = vec![("objectClass", classes), ("ou", ou), ("hasSubordinates", below)];
        Fixed { dn: format!("ou={name},{}", self.base), attributes }
    }
}

/// Returns the subschema subentry (RFC 4512 §4.2).
pub(crate) fn schema_entry() -> Fixed {
    Fixed { dn: SCHEMA_DN.to_owned(), attributes: subschema() }
}

impl Entry {
    /// Returns the account id, which breaks ties when sorting.
    pub(crate) fn id(&self) -> Option<AccountId> {
        match self {
            Self::Fixed(_) => None,
            Self::Person(entry) => Some(entry.id()),
        }
    }

    pub(crate) fn shown(&self) -> Shown<'_> {
        match self {
            Self::Fixed(fixed) => Shown::Fixed(fixed),
            Self::Person(entry) => Shown::Person(entry.view()),
        }
    }
}

impl Shown<'_> {
    pub(crate) fn dn(&self, tree: &Tree) -> String {
        match self {
            Self::Fixed(fixed) => fixed.dn.clone(),
            Self::Person(account) => tree.dn(account),
        }
    }

    /// Returns whether the entry is a large group, which is slow to render.
    pub(crate) fn is_large(&self) -> bool {
        match self {
            Self::Fixed(_) => false,
            Self::Person(account) => account.members().len() > LARGE,
        }
    }

    pub(crate) fn kind(&self) -> Kind {
        match self {
            Self::Fixed(fixed) => {
                let classes = fixed.attributes.iter().find(|(name, _)| *name == "objectClass");
                Kind::of_class(classes.and_then(|(_, all)| all.last()).map_or("", String::as_str))
            }
            Self::Person(account) => Kind::of(&account.kind),
        }
    }

    /// Returns the values of an attribute and charges their cost.
    pub(crate) fn values(&self, attribute: &AttributeSpec, tree: &Tree) -> Vec<String> {
        let values = match self {
            Self::Fixed(fixed) => {
                let own = fixed.attributes.iter().find(|(name, _)| *name == attribute.name());
                own.map(|(_, values)| values.clone()).unwrap_or_default()
            }
            Self::Person(account) => (attribute.values)(account, tree),
        };
        tree.steps.count(1 + values.len());
        values
    }
}
