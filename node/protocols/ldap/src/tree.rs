//! The directory information tree: `ou=people`, `ou=groups` and `ou=resources` below the DN of the
//! primary domain.

use std::{collections::HashMap, sync::Arc};

use ldap3_proto::proto::LdapSearchScope as Scope;
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKindView, AccountView, Directory, Domain, DomainId,
    key,
};

use crate::{
    contacts::{PersonalContacts, is_personal_contact, is_shared_contact},
    cost::{CostCounter, MAX_SEARCH_COST},
    dn::{Dn, escape},
    virtual_containers::{
        PERSONAL_CONTACTS_DN, SHARED_CONTACTS_DN, VirtualContainer, is_legacy_base,
    },
};

/// The DN of the subschema subentry.
pub(crate) const SCHEMA_DN: &str = "cn=schema";

/// An entry that is not an account. Its attributes are stored explicitly.
#[derive(Clone, Debug)]
pub(crate) struct StaticEntry {
    pub(crate) dn: String,
    pub(crate) attributes: Vec<(&'static str, Vec<String>)>,
}

/// A snapshot of the tree's upper levels, with a handle to the directory for the accounts.
#[derive(Clone)]
pub(crate) struct DirectoryTree {
    pub(crate) directory: Directory,
    /// The bound user.
    pub(crate) viewer: Option<AccountId>,
    /// The viewer's personal contacts, if the search includes them.
    pub(crate) contacts: Option<Arc<PersonalContacts>>,
    /// The domain to which the tree is restricted, if any.
    pub(crate) domain: Option<DomainId>,
    /// Whether the synchronised groups without an address are visible.
    shows_permission_groups: bool,
    primary: Option<Arc<Domain>>,
    domains: Arc<HashMap<DomainId, String>>,
    /// The base DN, such as `dc=example,dc=test`.
    pub(crate) base: String,
    /// The cost of the search that uses this tree.
    pub(crate) cost: CostCounter,
}

/// An organisational unit of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrgUnit {
    /// Users and contacts.
    People,
    Groups,
    /// Rooms and equipment.
    Resources,
}

impl OrgUnit {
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
    pub(crate) fn for_account(kind: &AccountKindView<'_>) -> Self {
        match kind {
            AccountKindView::User(_) | AccountKindView::Contact(_) | AccountKindView::Alias(_) => {
                Self::People
            }
            AccountKindView::Group(_) => Self::Groups,
            AccountKindView::Resource(_) => Self::Resources,
        }
    }
}

/// The node that a DN resolves to.
pub(crate) enum TreeNode {
    /// The empty DN.
    RootDse,
    Schema,
    /// The base DN of the tree.
    Base,
    Unit(OrgUnit),
    /// A virtual container, such as a legacy base.
    Virtual(Box<VirtualContainer>),
    /// A user, group, contact or resource.
    Leaf(AccountEntry),
}

/// Returns a login name that the authenticator resolves to exactly this user.
pub(crate) fn unambiguous_login(directory: &Directory, user: &Account) -> Option<String> {
    let resolves_to_user =
        |name: &String| directory.user_by_login(name).is_some_and(|found| found.id == user.id);
    let addresses = directory.address_of(user).into_iter().chain(user.addresses.iter().cloned());
    let names = user.user().into_iter().flat_map(|user| user.login_names.iter().cloned());
    addresses.chain(names).chain([user.name.clone()]).find(resolves_to_user)
}

impl DirectoryTree {
    pub(crate) fn new(directory: &Directory) -> Self {
        let all = directory.domains();
        let domains = all.iter().map(|domain| (domain.id, domain.name.clone())).collect();
        let primary = all.into_iter().find(|domain| domain.primary);
        let parts = primary.iter().flat_map(|domain| domain.name.split('.'));
        let base: Vec<String> = parts.map(|part| format!("dc={}", escape(part))).collect();
        let (directory, base) = (directory.clone(), base.join(","));
        let (domains, cost) = (Arc::new(domains), CostCounter::new(MAX_SEARCH_COST));
        Self {
            directory,
            viewer: None,
            contacts: None,
            domain: None,
            shows_permission_groups: false,
            primary,
            domains,
            base,
            cost,
        }
    }

    /// Sets the cost limit of the search.
    pub(crate) fn with_max_cost(self, cost: u64) -> Self {
        Self { cost: CostCounter::new(cost), ..self }
    }

    /// Sets the bound user, whose identity determines what is visible.
    pub(crate) fn with_viewer(self, viewer: Option<AccountId>) -> Self {
        let own_domain_only =
            self.directory.setting(key::LDAP_OWN_DOMAIN_ONLY).as_deref() == Some("true");
        let own = || viewer.and_then(|viewer| self.directory.entry(viewer));
        // If the viewer's account has been removed, the default domain id is used. It matches no
        // domain, so no accounts are visible.
        let domain =
            own_domain_only.then(|| own().map(|own| own.view().domain).unwrap_or_default());
        Self { viewer, domain, ..self }
    }

    pub(crate) fn personal_contacts(&self) -> &[AccountEntry] {
        self.contacts.as_ref().map_or(&[], |contacts| &contacts.entries)
    }

    /// Returns whether the address book shows an account to the viewer.
    pub(crate) fn is_visible(&self, account: &AccountView<'_>) -> bool {
        let is_shown_group = self.shows_permission_groups
            && matches!(account.kind, AccountKindView::Group(_))
            && account.published
            && account.state.is_in_use();
        (account.is_in_address_book() || is_shown_group)
            && self.domain.is_none_or(|domain| domain == account.domain)
    }

    /// Returns the viewer if the search results for this base differ between users, and `None`
    /// otherwise. They differ for legacy bases (`fn=ContactRoot`), which include personal contacts,
    /// and for the root DSE, which depends on the connection.
    pub(crate) fn viewer_if_relevant(&self, base: &str, scope: &Scope) -> Option<AccountId> {
        let differs = Dn::parse(base).is_none_or(|name| {
            is_legacy_base(&name) || (name.0.is_empty() && matches!(scope, Scope::Base))
        });
        self.viewer.filter(|_| differs)
    }

    /// Returns the unique name of a user or group. It includes the domain unless that is the
    /// primary domain.
    pub(crate) fn unique_name(&self, account: &AccountView<'_>) -> String {
        if self.primary.as_ref().is_some_and(|primary| primary.id == account.domain) {
            return account.name.to_owned();
        }
        self.qualified_name(account)
    }

    fn qualified_name(&self, account: &AccountView<'_>) -> String {
        let domain = self.domains.get(&account.domain).map_or("", String::as_str);
        format!("{}@{domain}", account.name)
    }

    /// Returns the `userPrincipalName`, which is normally `name@domain`. If that is not one of the
    /// user's own addresses, it may belong to another account, so the primary address is returned
    /// instead.
    pub(crate) fn user_principal_name(&self, account: &AccountView<'_>) -> String {
        let qualified = self.qualified_name(account);
        match account.primary_address() {
            own if own.is_empty() || self.directory.is_address_of(account.id, &qualified) => {
                qualified
            }
            own => own.to_owned(),
        }
    }

    pub(crate) fn dn(&self, account: &AccountView<'_>) -> String {
        if is_shared_contact(account.id) {
            return format!("entryUUID={},{SHARED_CONTACTS_DN}", account.id.0);
        }
        if is_personal_contact(account.id) {
            return format!("entryUUID={},{PERSONAL_CONTACTS_DN}", account.id.0);
        }
        let leaf = match account.kind {
            AccountKindView::Group(_) | AccountKindView::Resource(_) => {
                format!("cn={}", escape(&self.unique_name(account)))
            }
            AccountKindView::User(_) => format!("uid={}", escape(&self.unique_name(account))),
            AccountKindView::Contact(_) | AccountKindView::Alias(_) => {
                format!("entryUUID={}", account.id.0)
            }
        };
        format!("{leaf},ou={},{}", OrgUnit::for_account(&account.kind).name(), self.base)
    }

    /// Resolves a DN to a visible node.
    pub(crate) fn resolve(&self, name: &Dn) -> Option<TreeNode> {
        if name.0.is_empty() {
            return Some(TreeNode::RootDse);
        }
        if Dn::parse(SCHEMA_DN).as_ref() == Some(name) {
            return Some(TreeNode::Schema);
        }
        if is_legacy_base(name) {
            return self.resolve_legacy_base(name);
        }
        let leaf = name.strip_base(&Dn::parse(&self.base)?)?;
        if let Some(node) = self.resolve_users_container(name, leaf) {
            return Some(node);
        }
        let pair = |at: usize| leaf.get(at).map(|(a, v)| (a.as_str(), v.as_str()));
        let Some(top) = leaf.last() else { return Some(TreeNode::Base) };
        let unit =
            OrgUnit::ALL.into_iter().find(|unit| top == &("ou".into(), unit.name().into()))?;
        match (unit, pair(0), leaf.len()) {
            (unit, _, 1) => Some(TreeNode::Unit(unit)),
            (OrgUnit::People, Some(("uid", name)), 2) => {
                self.find_by_name(name, |kind| matches!(kind, AccountKindView::User(_)))
            }
            (OrgUnit::Groups, Some(("cn", name)), 2) => {
                self.find_by_name(name, |kind| matches!(kind, AccountKindView::Group(_)))
            }
            (OrgUnit::Resources, Some(("cn", name)), 2) => {
                self.find_by_name(name, |kind| matches!(kind, AccountKindView::Resource(_)))
            }
            (OrgUnit::People, Some(("entryuuid", id)), 2) => {
                let entry = self.directory.entry(AccountId(id.parse().ok()?))?;
                let account = entry.view();
                let contact = matches!(account.kind, AccountKindView::Contact(_))
                    && self.is_visible(&account);
                contact.then_some(TreeNode::Leaf(entry))
            }
            _ => None,
        }
    }

    /// Returns the login name for a bind DN, even if the account is hidden, as most device accounts
    /// are. Devices configured for Active Directory use `cn=` and a container that need not exist
    /// here.
    pub(crate) fn login_for_dn(&self, name: &Dn) -> Option<String> {
        let leaf = name.strip_base(&Dn::parse(&self.base)?)?;
        let (attribute, own) = leaf.first().filter(|_| leaf.len() > 1)?;
        if !matches!(attribute.as_str(), "uid" | "cn") {
            return None;
        }
        let account = match own.rsplit_once('@') {
            Some((name, host)) => self.directory.user_by_name(name, host),
            None => None,
        };
        unambiguous_login(&self.directory, &*account.or_else(|| self.directory.user_by_login(own))?)
    }

    /// Returns the visible user with this login name.
    pub(crate) fn user_by_login(&self, name: &str) -> Option<AccountId> {
        let account = self.directory.user_by_login(name)?;
        self.is_visible(&self.directory.entry(account.id)?.view()).then_some(account.id)
    }

    pub(crate) fn find_by_name(
        &self,
        name: &str,
        kind: impl Fn(&AccountKindView<'_>) -> bool,
    ) -> Option<TreeNode> {
        let (name, domain) = match name.rsplit_once('@') {
            Some((name, host)) => (name, self.directory.domain_by_name(host)?.id),
            None => (name, self.primary.as_ref()?.id),
        };
        let fits = |account: AccountView<'_>| kind(&account.kind) && self.is_visible(&account);
        let mut found = self.directory.entries_by_name(domain, name).into_iter();
        found.find(|entry| fits(entry.view())).map(TreeNode::Leaf)
    }

    /// Returns the visible account with this DN.
    pub(crate) fn account_by_dn(&self, name: &str) -> Option<AccountId> {
        match self.resolve(&Dn::parse(name)?)? {
            TreeNode::Leaf(entry) => Some(entry.id()),
            TreeNode::RootDse
            | TreeNode::Schema
            | TreeNode::Base
            | TreeNode::Unit(_)
            | TreeNode::Virtual(_) => None,
        }
    }

    /// Returns the group that a `memberOf` filter names. A synchronised group without an address is
    /// not listed, because it receives no mail, but it can still select people unless it is hidden.
    pub(crate) fn group_by_dn(&self, name: &str) -> Option<AccountId> {
        Self { shows_permission_groups: true, ..self.clone() }.account_by_dn(name)
    }

    fn visible_entries(&self, ids: impl ExactSizeIterator<Item = AccountId>) -> Vec<AccountEntry> {
        self.cost.charge_lookups(ids.len());
        let entries = ids.filter_map(|id| self.directory.entry(id));
        entries.filter(|entry| self.is_visible(&entry.view())).collect()
    }

    /// Returns the visible members of a group.
    pub(crate) fn member_entries(&self, group: &AccountView<'_>) -> Vec<AccountEntry> {
        self.visible_entries(group.members())
    }

    pub(crate) fn member_dns(&self, group: &AccountView<'_>) -> Vec<String> {
        self.member_entries(group).iter().map(|member| self.dn(&member.view())).collect()
    }

    /// Returns the login names of the group members that are users.
    pub(crate) fn member_uids(&self, group: &AccountView<'_>) -> Vec<String> {
        let members = self.member_entries(group);
        let users = members.iter().map(AccountEntry::view).filter(|member| member.user().is_some());
        users.map(|member| self.unique_name(&member)).collect()
    }

    /// Returns the DNs of the groups that contain an account.
    pub(crate) fn group_dns(&self, account: &AccountView<'_>) -> Vec<String> {
        let groups = self.visible_entries(self.directory.groups(account.id).into_iter());
        groups.iter().map(|group| self.dn(&group.view())).collect()
    }

    pub(crate) fn base_entry(&self) -> StaticEntry {
        let primary = self.primary.as_ref().map_or("", |domain| domain.name.as_str());
        let first = primary.split('.').next().unwrap_or_default().to_owned();
        let classes = vec!["top".to_owned(), "domain".to_owned()];
        let below = vec!["TRUE".to_owned()];
        let attributes =
            vec![("objectClass", classes), ("dc", vec![first]), ("hasSubordinates", below)];
        StaticEntry { dn: self.base.clone(), attributes }
    }

    pub(crate) fn unit_entry(&self, unit: OrgUnit) -> StaticEntry {
        let name = unit.name();
        let classes = vec!["top".to_owned(), "organizationalUnit".to_owned()];
        let below = vec!["TRUE".to_owned()];
        let ou = vec![name.to_owned()];
        let attributes = vec![("objectClass", classes), ("ou", ou), ("hasSubordinates", below)];
        StaticEntry { dn: format!("ou={name},{}", self.base), attributes }
    }
}
