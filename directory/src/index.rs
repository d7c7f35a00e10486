//! The in-memory index that serves all lookups. It mirrors the database and performs no validation.

mod account_rules;
mod address_owners;
mod addresses;
mod conflicts;
mod departures;
mod dynamic_groups;
mod former_addresses;
mod inheritance;
mod link_evidence;
mod links;
mod mail_limits;
mod mailing_lists;
mod names;
mod new_account;
mod pattern;
mod people;
mod resolver;
mod send_as;
mod sender_restrictions;
mod sharing;
mod sites;
mod subaddress;
mod sync_scope;
#[cfg(test)]
mod tests;
mod trigram;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Bound,
    sync::Arc,
};

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use crate::{
    Account, AccountEntry, AccountId, AccountKind, AccountKindView, AccountOrigin,
    AccountOriginView, AccountStateView, AccountView, Addressing, Collision, Document, DocumentKey,
    DocumentSpace, Domain, DomainId, DynamicGroup, Invite, MailboxMove, NodeInfo, Rights, Sid,
    SourceAttributes, SourceId, SourceSpec, StoreId, StoreInfo, UnreadableDocument,
    account::own_rights,
    claim::{DomainLookup, assigned_addresses, implicit_address},
    cluster::store_of,
    document::UnreadableDocuments,
    name, settings,
};
pub(crate) use account_rules::StoredRules;
use addresses::qualified_addresses;
pub use conflicts::SyncConflict;
use names::{AccountMap, ByName, HashedNameMap, SortKey};
use pattern::WildcardAliases;
use sharing::SharingIndex;
use sites::SiteLookup;
pub use sync_scope::SyncScope;
use trigram::TrigramIndex;

/// The settings and the other small tables.
#[derive(Default)]
pub(crate) struct DirectoryConfig {
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) secrets: BTreeMap<String, Arc<Vec<u8>>>,
    pub(crate) sources: Vec<Arc<SourceSpec>>,
    pub(crate) nodes: Vec<NodeInfo>,
    pub(crate) stores: Vec<StoreInfo>,
    pub(crate) invites: Vec<Invite>,
    /// The cluster level.
    pub(crate) level: u32,
    /// The cluster's random id.
    pub(crate) cluster: Option<u128>,
    /// The collisions, sorted by account.
    pub(crate) collisions: Vec<Collision>,
    /// The addresses that the entry of each account with a collision lists.
    pub(crate) wanted_addresses: HashMap<AccountId, Vec<String>>,
}

impl DirectoryConfig {
    /// Returns the JSON value of a setting, or its default. Returns `None` if the setting does not
    /// exist.
    pub(crate) fn setting(&self, key: &str) -> Option<String> {
        let spec = settings::spec(key)?;
        let stored = self.settings.get(spec.stored_key).cloned();
        stored.or_else(|| Some(settings::stored::default_at(spec, self.level).to_owned()))
    }

    /// Returns the value of a text setting, or its default. Returns an empty string if `key` is not
    /// a text setting.
    pub(crate) fn text(&self, key: &str) -> String {
        self.setting(key).and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
    }
}

/// A value and its expiry time.
type Ephemeral = (Arc<Vec<u8>>, Timestamp);

/// The in-memory index of the directory's current state.
#[derive(Default)]
pub(crate) struct Index {
    domains: BTreeMap<DomainId, Arc<Domain>>,
    domain_names: HashMap<String, DomainId>,
    entries: HashMap<AccountId, AccountEntry>,
    /// Users, contacts, groups and resources, keyed by the domain and local part of their assigned
    /// addresses.
    by_address: HashedNameMap,
    /// Mapped users, keyed by the implicit address formed from their name. See
    /// [`Index::recipients`].
    by_implicit_address: HashedNameMap,
    /// Non-wildcard aliases, keyed by domain and local part.
    aliases: HashedNameMap,
    /// Non-wildcard aliases, keyed by the [`send_as::target_key`] of their first target.
    aliases_by_target: HashedNameMap,
    /// Contact addresses and non-ASCII addresses, keyed by their search form.
    by_search_address: HashedNameMap,
    patterns: HashMap<DomainId, WildcardAliases>,
    logins: HashedNameMap,
    principals: HashedNameMap,
    /// Accounts, keyed by [`SourceAttributes::sid`].
    sids: HashedNameMap,
    /// Mapped accounts, keyed by source and source key.
    mapped: HashedNameMap,
    by_source: HashMap<SourceId, BTreeSet<AccountId>>,
    groups_of: AccountMap<AccountId>,
    /// Users that have full rights, and groups that grant them.
    full_admins: BTreeSet<AccountId>,
    by_name: BTreeSet<ByName>,
    search_index: TrigramIndex,
    pub(crate) people: people::PeopleSummary,
    pub(crate) configuration: DirectoryConfig,
    pub(crate) moves: BTreeMap<u128, MailboxMove>,
    /// The number of mailboxes in each store.
    pub(crate) mailbox_counts: BTreeMap<StoreId, u64>,
    ephemerals: HashMap<String, HashMap<Vec<u8>, Ephemeral>>,
    documents: BTreeMap<DocumentSpace, BTreeMap<Vec<u8>, Arc<str>>>,
    /// The addresses of mapped accounts that do not come from their source.
    pub(crate) extra_addresses: HashMap<AccountId, Vec<String>>,
    /// The parsed documents of [`DocumentSpace::Addressing`].
    addressing: HashMap<AccountId, Addressing>,
    /// The parsed documents of [`DocumentSpace::SourceAttributes`].
    source_attributes: HashMap<AccountId, SourceAttributes>,
    /// The accounts whose source attributes restrict senders or are unreadable.
    restricted_by_source: BTreeSet<AccountId>,
    /// The accounts that have [`SourceAttributes::outranked`] addresses.
    outranked: BTreeSet<AccountId>,
    /// The conditions of the dynamic groups. An unreadable one is `None`, and selects nobody.
    conditions: BTreeMap<AccountId, Option<DynamicGroup>>,
    /// The state from which the members of groups with a site condition were derived.
    sites: SiteLookup,
    /// The parsed account rules and templates.
    pub(crate) rules: StoredRules,
    sharing: SharingIndex,
    departures: departures::DepartureIndex,
    unreadable: Arc<UnreadableDocuments>,
}

impl DomainLookup for Index {
    fn domain_by_name(&self, name: &str) -> Option<DomainId> {
        self.domain_names.get(name).copied()
    }
}

impl Index {
    pub(crate) fn new(unreadable: Arc<UnreadableDocuments>) -> Self {
        Self { unreadable, ..Self::default() }
    }

    /// Sets the domains of a new index. It must be called before any account is added.
    pub(crate) fn set_domains(&mut self, domains: Vec<Domain>) {
        for domain in domains {
            for name in std::iter::once(&domain.name).chain(&domain.aliases) {
                self.domain_names.insert(name.clone(), domain.id);
            }
            self.domains.insert(domain.id, Arc::new(domain));
        }
    }

    /// See [`crate::Directory::is_lost`].
    pub(crate) fn is_lost(&self, store: StoreId) -> bool {
        let stores = &self.configuration.stores;
        match stores.iter().find(|known| known.id == store) {
            Some(known) => known.replicas.is_empty(),
            // An unlisted store counts as lost only if a later store is listed or a move refers to
            // it. Otherwise this node may simply not have learned of the store yet.
            None => {
                stores.iter().any(|known| known.id > store)
                    || self.moves.values().any(|one| one.to == store || one.from == store)
            }
        }
    }

    pub(crate) fn set_configuration(&mut self, configuration: DirectoryConfig) {
        self.configuration = configuration;
    }

    /// Adds or replaces an account.
    pub(crate) fn put_account(&mut self, account: Account) {
        let id = account.id;
        let mut local_addresses = self.unlink(id);
        local_addresses.extend(self.insert(account));
        self.refresh_implicit_addresses(&local_addresses, id);
    }

    /// Removes an account if it exists.
    pub(crate) fn remove_account(&mut self, id: AccountId) {
        let local_addresses = self.unlink(id);
        self.refresh_implicit_addresses(&local_addresses, id);
    }

    /// Re-indexes the mapped users whose names match one of `local_addresses`, because they may
    /// have gained or lost their implicit address.
    fn refresh_implicit_addresses(
        &mut self,
        local_addresses: &[(DomainId, String)],
        except: AccountId,
    ) {
        for (domain, local) in local_addresses {
            let namesakes = self.by_implicit_address.get((*domain, local.as_str())).to_vec();
            for id in namesakes.into_iter().filter(|id| *id != except) {
                self.reindex(id);
            }
        }
    }

    /// Indexes an account again, after a change of something on which its entry depends.
    fn reindex(&mut self, id: AccountId) {
        if let Some(account) = self.entries.get(&id).and_then(AccountEntry::account) {
            self.unlink(id);
            self.insert(account);
        }
    }

    /// Returns the accounts that receive mail at a local address: those to which it is assigned,
    /// and the mapped user of that name unless another account has it. Only a local group of an
    /// earlier release shares an address with the user of the same name.
    pub(crate) fn recipients(
        &self,
        domain: DomainId,
        local: &str,
    ) -> impl Iterator<Item = AccountId> + use<'_> {
        let assigned = self.by_address.get((domain, local));
        let implicit = match self.is_assigned(domain, local) {
            true => &[],
            false => self.by_implicit_address.get((domain, local)),
        };
        let implicit = implicit.iter().filter(|user| !self.is_name_withheld(**user));
        assigned.iter().chain(implicit).copied()
    }

    /// Returns whether an address is assigned to an account that does not share it with the user of
    /// that name.
    fn is_assigned(&self, domain: DomainId, local: &str) -> bool {
        self.by_address.get((domain, local)).iter().any(|id| !self.is_local_group(*id))
    }

    fn is_local_group(&self, id: AccountId) -> bool {
        self.view(id).is_some_and(|account| {
            matches!(account.kind, AccountKindView::Group(_))
                && account.origin == AccountOriginView::Local
        })
    }

    /// Indexes an account that is not yet in the index, and returns its assigned addresses.
    fn insert(&mut self, account: Account) -> Vec<(DomainId, String)> {
        let id = account.id;
        let addresses = qualified_addresses(&account, self);
        for address in search_addresses(&account, addresses.iter().map(String::as_str)) {
            self.by_search_address.add(address.as_str(), id);
        }
        let local_addresses = assigned_addresses(&account, self);
        for (domain, local) in &local_addresses {
            self.by_address.add((*domain, local.as_str()), id);
        }
        if let Some((domain, local)) = implicit_address(&account, &local_addresses) {
            self.by_implicit_address.add((domain, local.as_str()), id);
        }
        match &account.kind {
            AccountKind::User(user) => {
                user.login_names.iter().for_each(|name| self.logins.add(name.as_str(), id));
                user.principals.iter().for_each(|name| self.principals.add(name.as_str(), id));
                *self.mailbox_counts.entry(store_of(user.store)).or_default() += 1;
            }
            AccountKind::Group(group) => {
                group.members.iter().for_each(|member| self.groups_of.add(*member, id));
            }
            AccountKind::Alias(_) if name::is_wildcard(&account.name) => {
                self.patterns.entry(account.domain).or_default().add(&account.name, id);
            }
            AccountKind::Alias(alias) => {
                self.aliases.add((account.domain, account.name.as_str()), id);
                if let Some(target) = alias.targets.first() {
                    self.aliases_by_target.add(send_as::target_key(target), id);
                }
            }
            AccountKind::Resource(room) => self.sharing.add_room(id, &room.managers),
            AccountKind::Contact(_) => {}
        }
        if own_rights(&account) == Rights::Full {
            self.full_admins.insert(id);
        }
        if let AccountOrigin::Mapped { source, key, .. } = &account.origin {
            self.mapped.add((*source, key.as_slice()), id);
            self.by_source.entry(*source).or_default().insert(id);
        }
        let nickname =
            self.source_attributes.get(&id).map_or("", |attributes| attributes.nickname.as_str());
        let entry = AccountEntry::with_nickname(account, &addresses, nickname);
        let view = entry.view();
        let host = self.domain(view.domain).map_or("", |domain| domain.name.as_str());
        let text = trigram::text(&view, host);
        self.search_index.put(id, &text);
        self.people.add(&view);
        self.by_name.insert(ByName(entry.clone()));
        self.entries.insert(id, entry);
        local_addresses
    }

    /// Removes an account from all lookup tables, and returns its assigned addresses.
    fn unlink(&mut self, id: AccountId) -> Vec<(DomainId, String)> {
        let Some(entry) = self.entries.remove(&id) else { return Vec::new() };
        self.search_index.remove(id);
        self.people.remove(&entry.view());
        let Some(account) = &entry.account() else { return Vec::new() };
        for address in search_addresses(account, entry.view().addresses()) {
            self.by_search_address.remove(address.as_str(), id);
        }
        let local_addresses = assigned_addresses(account, self);
        for (domain, local) in &local_addresses {
            self.by_address.remove((*domain, local.as_str()), id);
        }
        if let Some((domain, local)) = implicit_address(account, &local_addresses) {
            self.by_implicit_address.remove((domain, local.as_str()), id);
        }
        match &account.kind {
            AccountKind::User(user) => {
                user.login_names.iter().for_each(|name| self.logins.remove(name.as_str(), id));
                user.principals.iter().for_each(|name| self.principals.remove(name.as_str(), id));
                let count = self.mailbox_counts.entry(store_of(user.store)).or_default();
                *count = count.saturating_sub(1);
            }
            AccountKind::Group(group) => {
                group.members.iter().for_each(|member| self.groups_of.remove(member, id));
            }
            AccountKind::Alias(_) if name::is_wildcard(&account.name) => {
                if let Some(patterns) = self.patterns.get_mut(&account.domain) {
                    patterns.remove(&account.name, id);
                }
            }
            AccountKind::Alias(alias) => {
                self.aliases.remove((account.domain, account.name.as_str()), id);
                if let Some(target) = alias.targets.first() {
                    self.aliases_by_target.remove(send_as::target_key(target), id);
                }
            }
            AccountKind::Resource(room) => self.sharing.remove_room(id, &room.managers),
            AccountKind::Contact(_) => {}
        }
        if let AccountOrigin::Mapped { source, key, .. } = &account.origin {
            self.mapped.remove((*source, key.as_slice()), id);
            if let Some(ids) = self.by_source.get_mut(source) {
                ids.remove(&id);
            }
        }
        self.full_admins.remove(&id);
        self.by_name.remove(&ByName(entry));
        local_addresses
    }

    pub(crate) fn put_ephemeral(
        &mut self,
        space: String,
        key: Vec<u8>,
        value: Vec<u8>,
        expires: Timestamp,
    ) {
        self.ephemerals.entry(space).or_default().insert(key, (Arc::new(value), expires));
    }

    pub(crate) fn remove_ephemeral(&mut self, space: &str, key: &[u8]) {
        if let Some(keys) = self.ephemerals.get_mut(space) {
            keys.remove(key);
        }
    }

    pub(crate) fn ephemeral(
        &self,
        space: &str,
        key: &[u8],
        now: Timestamp,
    ) -> Option<Arc<Vec<u8>>> {
        let (value, expires) = self.ephemerals.get(space)?.get(key)?;
        (*expires > now).then(|| value.clone())
    }

    pub(crate) fn ephemerals(&self, space: &str, now: Timestamp) -> Vec<(Vec<u8>, Arc<Vec<u8>>)> {
        let all = self.ephemerals.get(space).into_iter().flatten();
        let present = all.filter(|(_, (_, expires))| *expires > now);
        present.map(|(key, (value, _))| (key.clone(), value.clone())).collect()
    }

    /// Returns whether any ephemeral entry had expired by `before`.
    pub(crate) fn has_expired(&self, before: Timestamp) -> bool {
        let mut all = self.ephemerals.values().flat_map(HashMap::values);
        all.any(|(_, expires)| *expires <= before)
    }

    /// Stores a document, or removes it if `text` is `None`.
    pub(crate) fn put_document(
        &mut self,
        space: DocumentSpace,
        key: Vec<u8>,
        text: Option<String>,
    ) {
        let text = text.map(Arc::<str>::from);
        if space == DocumentSpace::SourceAttributes
            && let Ok(id) = Uuid::from_slice(&key)
        {
            let read = text.as_ref().and_then(|text| self.decode(&key, text).ok());
            let id = AccountId(id);
            let before = match read {
                Some(attributes) => self.source_attributes.insert(id, attributes),
                None => self.source_attributes.remove(&id),
            };
            let attributes = self.source_attributes.get(&id);
            let is_open = attributes.is_some_and(|one| one.sender_restrictions.is_unrestricted());
            if text.is_none() || is_open {
                self.restricted_by_source.remove(&id);
            } else {
                self.restricted_by_source.insert(id);
            }
            if attributes.is_some_and(|one| !one.outranked.is_empty()) {
                self.outranked.insert(id);
            } else {
                self.outranked.remove(&id);
            }
            if let Some(sid) = before.as_ref().and_then(|attributes| attributes.sid.as_ref()) {
                self.sids.remove(sid, id);
            }
            if let Some(sid) =
                self.source_attributes.get(&id).and_then(|attributes| attributes.sid.as_ref())
            {
                self.sids.add(sid, id);
            }
            let [old, new] = [before.as_ref(), self.source_attributes.get(&id)]
                .map(|attributes| attributes.map_or(&[][..], |attributes| &attributes.delegates));
            self.sharing.set_source_delegates(id, old, new);
            let indexed = |attributes: Option<&SourceAttributes>| {
                attributes.map(|one| (one.nickname.clone(), one.without_mailbox))
            };
            if indexed(before.as_ref()).unwrap_or_default()
                != indexed(self.source_attributes.get(&id)).unwrap_or_default()
            {
                self.reindex(id);
            }
        }
        match space {
            DocumentSpace::Share => {
                // An unreadable share grants nothing.
                let access = text.as_ref().and_then(|text| self.decode(&key, text).ok());
                self.sharing.set_share(&key, access);
            }
            DocumentSpace::Inheritance => {
                let inheritance = text.as_ref().and_then(|text| self.decode(&key, text).ok());
                self.sharing.set_inheritance(&key, inheritance);
            }
            DocumentSpace::DynamicGroup => match (AccountId::decode(&key), &text) {
                (Some(group), Some(text)) => {
                    let condition = self.decode(&key, text).ok();
                    self.conditions.insert(group, condition);
                }
                (Some(group), None) => drop(self.conditions.remove(&group)),
                (None, _) => {}
            },
            DocumentSpace::Addressing => {
                if let Some(id) = AccountId::decode(&key) {
                    match text.as_ref().and_then(|text| self.decode(&key, text).ok()) {
                        Some(addressing) => drop(self.addressing.insert(id, addressing)),
                        None => drop(self.addressing.remove(&id)),
                    }
                    self.reindex(id);
                }
            }
            DocumentSpace::Departure => self.set_departure(&key, text.as_ref()),
            DocumentSpace::SiteRules | DocumentSpace::Template => {
                self.put_rules(space, &key, text.as_ref());
            }
            DocumentSpace::Delegate => self.sharing.set_delegate(&key, text.as_deref()),
            _ => {}
        }
        let documents = self.documents.entry(space).or_default();
        match text {
            Some(text) => drop(documents.insert(key, text)),
            None => drop(documents.remove(&key)),
        }
    }

    /// Returns the documents in `space` whose keys start with `prefix`, in key order.
    pub(crate) fn documents(
        &self,
        space: DocumentSpace,
        prefix: &[u8],
    ) -> Vec<(Vec<u8>, Arc<str>)> {
        let Some(documents) = self.documents.get(&space) else { return Vec::new() };
        documents
            .range(prefix.to_vec()..)
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, text)| (key.clone(), text.clone()))
            .collect()
    }

    pub(crate) fn document(&self, space: DocumentSpace, key: &[u8]) -> Option<Arc<str>> {
        self.documents.get(&space)?.get(key).cloned()
    }

    /// See [`crate::Directory::get`].
    pub(crate) fn get<T: Document>(&self, key: T::Key) -> Result<Option<T>, UnreadableDocument> {
        let key = key.encode();
        self.document(T::SPACE, &key).map(|text| self.decode(&key, &text)).transpose()
    }

    /// Decodes a stored text, and reports the document if that fails.
    pub(crate) fn decode<T: Document>(
        &self,
        key: &[u8],
        text: &Arc<str>,
    ) -> Result<T, UnreadableDocument> {
        serde_json::from_str(text)
            .map_err(|error| self.unreadable.report(T::SPACE, key, text, &error))
    }

    pub(crate) fn entry(&self, id: AccountId) -> Option<&AccountEntry> {
        self.entries.get(&id)
    }

    /// Returns all rooms and equipment.
    pub(crate) fn rooms(&self) -> impl Iterator<Item = AccountId> {
        self.sharing.rooms.iter().copied()
    }

    /// Returns a borrowed view of an account.
    pub(crate) fn view(&self, id: AccountId) -> Option<AccountView<'_>> {
        self.entry(id).map(AccountEntry::view)
    }

    pub(crate) fn mapped(&self, source: SourceId, key: &[u8]) -> Option<&AccountEntry> {
        self.entry(*self.mapped.get((source, key)).first()?)
    }

    pub(crate) fn accounts_of(&self, source: SourceId) -> Vec<AccountEntry> {
        let ids = self.by_source.get(&source).into_iter().flatten();
        ids.filter_map(|id| self.entry(*id).cloned()).collect()
    }

    /// Returns all domains, with the primary domain first and the others sorted by name.
    pub(crate) fn domains(&self) -> Vec<Arc<Domain>> {
        let mut domains: Vec<_> = self.domains.values().cloned().collect();
        domains.sort_by(|a, b| (!a.primary, &a.name).cmp(&(!b.primary, &b.name)));
        domains
    }

    pub(crate) fn primary(&self) -> Option<&Arc<Domain>> {
        self.domains.values().find(|domain| domain.primary)
    }

    fn domain(&self, id: DomainId) -> Option<&Arc<Domain>> {
        self.domains.get(&id)
    }

    /// Finds the user who owns an address, without expanding groups, aliases or wildcards.
    fn user_by_address(&self, domain: DomainId, local: &str) -> Option<AccountView<'_>> {
        let mut accounts = self.recipients(domain, local).filter_map(|id| self.view(id));
        accounts.find(|account| account.user().is_some())
    }

    /// Finds the user with this name, regardless of which account owns the matching address.
    pub(crate) fn user_by_name(&self, domain: DomainId, name: &str) -> Option<AccountView<'_>> {
        let ids = self
            .by_implicit_address
            .get((domain, name))
            .iter()
            .chain(self.by_address.get((domain, name)));
        let mut accounts = ids.filter_map(|id| self.view(*id));
        accounts.find(|one| one.user().is_some() && one.domain == domain && one.name == name)
    }

    /// Finds the user who logs in with this name. A domain alias is accepted only if it is the
    /// former name of a renamed domain.
    pub(crate) fn user_by_login(&self, name: &str) -> Option<&AccountEntry> {
        let by_address = match name.contains('@') {
            true => name::split(name).and_then(|(local, host)| {
                let domain = self.domain(self.domain_by_name(&host)?)?;
                (domain.name == host).then(|| self.user_by_address(domain.id, &local)).flatten()
            }),
            // An unqualified name is matched as a user name first, and only then as an address.
            false => self.primary().and_then(|domain| {
                let name = name::local(name)?;
                self.user_by_name(domain.id, &name)
                    .or_else(|| self.user_by_address(domain.id, &name))
            }),
        };
        let by_login = || self.logins.get(name::fold(name.trim()).as_str()).first().copied();
        let by_source_login = || self.user_by_source_login(self.primary()?.id, name);
        let found = by_address.map(|account| account.id).or_else(by_login).or_else(by_source_login);
        self.entry(found.or_else(|| self.user_by_former_domain(name))?)
    }

    /// Finds the mapped user of a domain whose login name in the source is `name`, if that name
    /// cannot be a username, such as `zoë` or `anne marie`.
    pub(crate) fn user_by_source_login(&self, domain: DomainId, name: &str) -> Option<AccountId> {
        if name.contains('@') || name::local(name).is_some() {
            return None;
        }
        let sources = self.configuration.sources.iter().filter(|source| source.domain == domain);
        let users = sources.filter_map(|source| {
            let login = name::fold(&format!("{}@{}", name.trim(), source.directory_domain));
            self.view(*self.logins.get(login.as_str()).first()?)
        });
        // The account of a former user must not hide an enabled user of another source.
        users.min_by_key(|user| user.state != AccountStateView::Enabled).map(|user| user.id)
    }

    pub(crate) fn user_by_principal(&self, principal: &str) -> Option<&AccountEntry> {
        self.entry(*self.principals.get(name::principal(principal)?.as_str()).first()?)
    }

    pub(crate) fn accounts_by_sid(&self, sid: &Sid) -> &[AccountId] {
        self.sids.get(sid)
    }

    /// Returns the enabled groups that contain the account, directly or through nesting.
    pub(crate) fn groups(&self, account: AccountId) -> BTreeSet<AccountId> {
        self.groups_where(account, |group| group.state == AccountStateView::Enabled)
    }

    /// Returns all groups that contain the account, including nested and disabled ones.
    pub(crate) fn memberships(&self, account: AccountId) -> BTreeSet<AccountId> {
        self.groups_where(account, |_| true)
    }

    fn groups_where(
        &self,
        account: AccountId,
        predicate: impl Fn(&AccountView<'_>) -> bool,
    ) -> BTreeSet<AccountId> {
        let mut found = BTreeSet::new();
        let mut pending = vec![account];
        while let Some(id) = pending.pop() {
            for group in self.groups_of.get(&id) {
                let predicate = self.view(*group).is_some_and(|group| predicate(&group));
                if predicate && found.insert(*group) {
                    pending.push(*group);
                }
            }
        }
        found
    }

    /// Returns the strongest of the user's own rights and those of the user's groups.
    /// Membership through a dynamic group does not count.
    pub(crate) fn rights(&self, account: AccountId) -> Rights {
        let own = self.view(account).filter(|account| account.user().is_some());
        let Some(own) = own.map(|account| account.own_rights()) else { return Rights::None };
        let groups = self.groups_where(account, |group| {
            group.state == AccountStateView::Enabled && !self.is_dynamic(group.id)
        });
        let given = groups.iter().filter_map(|id| self.view(*id)).map(|group| group.own_rights());
        given.fold(own, Rights::max)
    }

    /// Returns the enabled users that have full rights.
    pub(crate) fn administrators(&self) -> BTreeSet<AccountId> {
        let mut found = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut pending: Vec<AccountId> = self.full_admins.iter().copied().collect();
        while let Some(id) = pending.pop() {
            let Some(account) = self.view(id).filter(|a| a.state == AccountStateView::Enabled)
            else {
                continue;
            };
            match &account.kind {
                AccountKindView::User(_) => _ = found.insert(id),
                AccountKindView::Group(_) if !self.is_dynamic(id) && seen.insert(id) => {
                    pending.extend(account.members());
                }
                AccountKindView::Group(_)
                | AccountKindView::Contact(_)
                | AccountKindView::Alias(_)
                | AccountKindView::Resource(_) => {}
            }
        }
        found
    }

    /// Returns the entries whose name, address or telephone number contains one of `needles`, in no
    /// particular order. Returns all entries if `needles` is empty.
    pub(crate) fn search(&self, needles: &[String]) -> Vec<&AccountEntry> {
        self.search_with_limit(needles, usize::MAX).0
    }

    /// Returns the entries whose department or job title contains `needle`. These fields are not in
    /// the trigram index, because an address book search must not match them.
    pub(crate) fn search_job(&self, needle: &str) -> impl Iterator<Item = &AccountEntry> + use<'_> {
        let needle = name::search_form(needle);
        self.sorted_entries().filter(move |entry| {
            let person = entry.view().person();
            let fields = [person.department, person.title];
            fields.iter().any(|text| !text.is_empty() && name::search_form(text).contains(&needle))
        })
    }

    /// Returns an upper bound on the number of entries that [`Index::search`] examines.
    pub(crate) fn search_cost(&self, needles: &[String]) -> usize {
        if needles.is_empty() { self.entries.len() } else { self.search_index.search_cost(needles) }
    }

    /// Works like [`Index::search`], but stops after about `limit` matches. The flag tells whether
    /// the result is complete.
    pub(crate) fn search_with_limit(
        &self,
        needles: &[String],
        limit: usize,
    ) -> (Vec<&AccountEntry>, bool) {
        if needles.is_empty() {
            let all = self.entries.len() <= limit;
            return (self.entries.values().take(limit).collect(), all);
        }
        let (found, all) = self.search_index.search(needles, limit);
        (found.into_iter().filter_map(|id| self.entries.get(&id)).collect(), all)
    }

    /// Returns the entries that have one of these addresses, without duplicates.
    pub(crate) fn entries_by_addresses(&self, addresses: &[String]) -> Vec<AccountEntry> {
        let mut ids = BTreeSet::new();
        for (local, host) in addresses.iter().filter_map(|address| name::split(address)) {
            if let Some(domain) = self.domain_by_name(&host) {
                ids.extend(self.recipients(domain, &local));
            }
            ids.extend(self.by_search_address.get(search_key(&local, &host).as_str()));
        }
        ids.iter().filter_map(|id| self.entries.get(id).cloned()).collect()
    }

    /// Returns the entries of any kind that have exactly this name in a domain. Several aliases can
    /// share a name.
    pub(crate) fn entries_by_name(&self, domain: DomainId, name: &str) -> Vec<AccountEntry> {
        let from: &dyn SortKey = &(name, AccountId::default());
        let same = self.by_name.range::<dyn SortKey, _>((Bound::Included(from), Bound::Unbounded));
        let same = same.map(|ByName(entry)| entry).take_while(|e| e.name_and_id().0 == name);
        same.filter(|entry| entry.view().domain == domain).cloned().collect()
    }

    /// Iterates over all entries in name order.
    pub(crate) fn sorted_entries(&self) -> impl Iterator<Item = &AccountEntry> {
        self.by_name.iter().map(|ByName(entry)| entry)
    }
}

/// Returns the keys under which [`Index::entries_by_addresses`] finds an account in addition to its
/// local addresses: a contact's addresses, and addresses with accents, which a search may omit.
fn search_addresses<'a>(
    account: &Account,
    addresses: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let contact = matches!(account.kind, AccountKind::Contact(_));
    let mine = addresses.filter(|address| contact || !address.is_ascii()).filter_map(name::split);
    mine.map(|(local, host)| search_key(&local, &host)).collect()
}

fn search_key(local: &str, host: &str) -> String {
    format!("{}@{host}", name::search_form(local))
}
