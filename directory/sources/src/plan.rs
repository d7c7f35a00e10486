//! Computes the account changes that a sync requires. The planner is pure: it performs no I/O and
//! has no clock or randomness of its own.

mod entry;
mod known_accounts;
mod known_entries;
mod mail;
mod precedence;
mod removals;
mod scope;
mod username;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    time::Duration,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKind, AccountOrigin, AccountOriginView, AccountState,
    AccountStates, AccountView, DomainId, DomainRenames, GroupInfo, LocalState, PasswordSet,
    ResourceInfo, SourceAccess, SourceAttributes, SourceId, SourcePassword, SourceState, StoreId,
    User,
};

pub use known_entries::{KnownEntries, is_same_entry};
pub use mail::MailChange;
use precedence::AddressPrecedence;
use removals::plan_removals;
pub use removals::{MIN_REMOVAL_THRESHOLD, REMOVAL_WINDOW};

use crate::{
    ad::UnreadableStates,
    dn,
    entries::ListedEntry,
    entry_access::Lookups,
    mapped::{
        EntryHeader, EntryHeaderKind, MailboxType, MappedEntry, MappedKind, MappedUser, MemberRef,
    },
    packed_list::PackedList,
};
use entry::EntryPlanner;

/// How long one domain controller may lag behind another. Replication between sites takes three
/// hours by default.
pub const MAX_REPLICATION_LAG: Duration = Duration::from_hours(4);
const CLOCK_SKEW_TOLERANCE: Duration = Duration::from_mins(5);

/// The per-source parameters of a plan.
#[derive(Clone, Debug)]
pub struct PlanConfig {
    pub source: SourceId,
    /// The mail domain into which the source is mapped.
    pub domain: DomainId,
    /// The DNS name of the directory's domain.
    pub directory_domain: String,
    /// The directory's Kerberos realm.
    pub realm: String,
    /// The NetBIOS name of the domain. It is empty except for Active Directory.
    pub netbios: String,
    /// The keys of the selected entries, where a group includes its members, or `None` if all
    /// entries are mapped.
    pub selected: Option<HashSet<Vec<u8>>>,
    /// The keys that a second lookup did not find anywhere in the directory; see
    /// [`SyncPlan::keys_to_verify`].
    pub verified_deleted: HashSet<Vec<u8>>,
    /// The names of all hosted mail domains.
    pub mail_domains: BTreeSet<String>,
    /// The main name of the domain for each domain alias.
    pub domain_aliases: HashMap<String, String>,
    /// The renames that the addresses of entries follow.
    pub renames: DomainRenames,
    /// The store for new users, or `None` to let the directory choose.
    pub store: Option<StoreId>,
    /// [`posthouse_directory::SourceSpec::removal_threshold_percent`].
    pub removal_threshold_percent: u8,
    /// Whether the administrator has confirmed any number of removals for this sync.
    pub removals_confirmed: bool,
    /// When removals were last confirmed. Earlier removals do not count towards the threshold.
    pub confirmed_at: Option<Timestamp>,
    /// The time since the sync switched from another server, if it is less than
    /// [`MAX_REPLICATION_LAG`]. The current server may lack changes that were read before the
    /// switch.
    pub since_failover: Option<Duration>,
    /// [`SyncPlan::unseen`] of the last listing since that switch, if there was one.
    pub unseen: Option<HashSet<Vec<u8>>>,
    /// Whether all nodes can store [`SourceAccess`].
    pub stores_access: bool,
    /// Whether all nodes can store [`SourceAttributes::sid_history`].
    pub stores_sid_history: bool,
    pub now: Timestamp,
}

/// The current local state of a source's accounts. For an incremental sync, it may have only those
/// that the `scope` module selects.
#[derive(Clone, Debug, Default)]
pub struct KnownAccounts {
    pub accounts: Vec<AccountEntry>,
    /// The mail attributes previously synchronised for each account, if any.
    pub source_mail: HashMap<AccountId, SourceAttributes>,
    /// The addresses of each account that the source does not list: former addresses and those
    /// added locally.
    pub extra_addresses: HashMap<AccountId, Vec<String>>,
    /// The sync conflicts of each account that could not be stored as its source defines it. They
    /// distinguish an account that a conflict disabled from one that an administrator disabled.
    pub collisions: HashMap<AccountId, Vec<String>>,
    /// The stored states of the accounts, or `None` until all nodes can store them.
    pub states: Option<HashMap<AccountId, AccountStates>>,
    /// The domains that rules or an administrator have given to accounts.
    pub domains: HashMap<AccountId, DomainId>,
    pub entries: KnownEntries,
}

impl KnownAccounts {
    /// Returns the source's state and the local state of an account whose stored state is `state`.
    pub(crate) fn states_of(&self, id: AccountId, state: &AccountState) -> AccountStates {
        let stored = self.states.as_ref().and_then(|states| states.get(&id));
        let conflicts = self.collisions.get(&id).map(Vec::as_slice).unwrap_or_default();
        stored.cloned().unwrap_or_else(|| AccountStates::decode(state, conflicts))
    }

    fn is_disabled_locally(&self, id: AccountId, state: &AccountState) -> bool {
        self.states_of(id, state).local != LocalState::Enabled
    }

    /// Returns whether the source's state of the account can be stored.
    fn follows_source(&self, id: AccountId, state: &AccountState) -> bool {
        self.states.is_some() || !self.is_disabled_locally(id, state)
    }

    fn access(&self, id: AccountId) -> SourceAccess {
        self.source_mail.get(&id).map(|attributes| attributes.access).unwrap_or_default()
    }
}

/// The data that one sync has read. An interrupted response never reaches the planner.
#[derive(Debug, Default)]
pub struct ReadResult {
    /// The entries that are new or may have changed, or all entries after a full sync.
    pub entries: PackedList<MappedEntry>,
    /// Whether `entries` contains every entry of the source.
    pub is_full: bool,
    /// The keys of all existing entries, if they were listed.
    pub listed_keys: Option<HashSet<Vec<u8>>>,
    /// The keys of the entries that the directory reports as deleted.
    pub deleted: Vec<Vec<u8>>,
    /// The unchanged entries that were read because the key listing showed a difference.
    pub(crate) refetched: Vec<ListedEntry>,
    /// See [`SyncPlan::keys_to_look_up`].
    pub(crate) lookups: Lookups,
}

/// Removals that wait for the administrator's confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WithheldRemovals {
    /// The number of missing accounts.
    pub missing: usize,
    /// The number of active accounts, including the missing ones.
    pub total: usize,
}

/// The changes that a sync will apply.
#[derive(Debug, Default)]
pub struct SyncPlan {
    /// The desired state of each new or changed account.
    pub changed: PackedList<Account>,
    /// After a listing, the keys of the accounts that are kept because the server may not have
    /// received them yet.
    pub unseen: Option<HashSet<Vec<u8>>>,
    /// The ids of all accounts that were read.
    pub mapped: Vec<AccountId>,
    /// The ids of the new accounts.
    pub new: BTreeSet<AccountId>,
    /// The changes to mail attributes.
    pub mail: Vec<MailChange>,
    /// The keys of entries whose mail attributes refer to accounts that are not yet known.
    pub unresolved: Vec<Vec<u8>>,
    /// The accounts to disable, each with the reason.
    pub disables: Vec<(AccountId, String)>,
    pub withheld: Option<WithheldRemovals>,
    /// The keys of the withheld removals, if they are few enough to be applied once a lookup by key
    /// has verified each one.
    pub keys_to_verify: Vec<Vec<u8>>,
    /// The keys of the missing users who are not removed now. The caller must look them up and plan
    /// again.
    pub(crate) keys_to_look_up: Vec<Vec<u8>>,
    /// Accounts that were not read, but compete for an address with an account of this plan or have
    /// a removed member. The caller must read them and plan again.
    pub(crate) competitors: Vec<ListedEntry>,
    pub(crate) unreadable_states: UnreadableStates,
    /// The number of addresses that were omitted, for each domain that is not hosted.
    pub skipped_domains: BTreeMap<String, usize>,
    pub warnings: Vec<String>,
}

/// The header of an entry and its index in the [`ReadResult`].
#[derive(Clone, Copy)]
struct EntryRef<'a> {
    index: usize,
    header: EntryHeader<'a>,
}

/// Compares the entries that were read with the known accounts. `new_id` generates account ids.
/// Entries are decoded one at a time, so that a large directory is never held in memory twice.
pub fn plan_sync(
    config: &PlanConfig,
    previous: &KnownAccounts,
    read: &ReadResult,
    new_id: &mut dyn FnMut() -> AccountId,
) -> SyncPlan {
    let mut plan = SyncPlan::default();
    let mut known: HashMap<&[u8], &AccountEntry> =
        previous.accounts.iter().filter_map(|a| Some((source_key(&a.view())?, a))).collect();
    let entries = deduplicate_by_key(&read.entries, &known, &mut plan.warnings);
    let rekeyed = rekeyed_accounts(config, previous, read, &entries, &known);
    known.extend(rekeyed.iter().copied());
    known.extend(previous.entries.reconnected(&entries, &known));
    let mut unlinked = previous.entries.unlinked_accounts(&entries);
    unlinked.retain(|key, _| !known.contains_key(key));
    let rekeyed: HashSet<AccountId> = rekeyed.iter().map(|(_, account)| account.id()).collect();
    let existing = existing_keys(read, &entries);
    let members = MemberResolver::new(config, previous, &read.entries, &entries);
    let mut entries = match &config.selected {
        None => entries,
        // An incremental sync keeps only the accounts that are already mapped, because only a full
        // sync reveals new members of a selected group.
        Some(_) if !read.is_full => retain_mapped(entries, &known),
        Some(selected) => retain_selected(&read.entries, entries, selected, &members),
    };
    let mut ids: HashMap<&[u8], AccountId> = known.iter().map(|(key, a)| (*key, a.id())).collect();
    entries.retain(|entry| !unlinked.contains_key(entry.header.key));
    ids.extend(unlinked);
    let leavers = &previous.entries.removed_leavers;
    let returned = leavers.sort_out((&read.entries, &mut entries), &ids, config.now);
    plan.new.extend(returned.iter().map(|(_, id)| *id));
    ids.extend(returned);
    for EntryRef { header, .. } in &entries {
        ids.entry(header.key).or_insert_with(|| {
            let id = new_id();
            plan.new.insert(id);
            id
        });
    }
    let login_owners = LoginOwners::new(config, previous, &rekeyed, &entries);
    let builder =
        AccountBuilder { config, ids: &ids, login_owners: &login_owners, members: &members };
    let precedence = AddressPrecedence::new(config, &read.entries, &entries);
    let mut planner = EntryPlanner::new(builder, precedence, previous, &mut plan);
    for EntryRef { index, header } in &entries {
        if let (Some(id), Some(entry)) = (ids.get(header.key), read.entries.get(*index)) {
            let before = known.get(header.key).and_then(|known| known.account());
            planner.plan_entry(*id, *header, entry, before.as_ref());
        }
    }
    let to_disable = planner.finish();
    plan_removals(config, previous, read, (existing.as_ref(), &rekeyed), &entries, &mut plan);
    let reason = SourceState::Disabled.reason();
    plan.disables.extend(to_disable.into_iter().map(|id| (id, reason.to_owned())));
    if !read.is_full {
        plan.competitors =
            precedence::unread_competitors(config, previous, (&read.entries, &entries), &plan);
        let groups = removals::groups_with_removed_members(previous, read, &plan);
        plan.competitors.extend(groups);
    }
    plan
}

impl PlanConfig {
    /// Returns whether a change at this time was read from the previous server so recently that the
    /// current server may not have it yet.
    fn may_be_unreplicated(&self, changed: Timestamp) -> bool {
        let ago = self.now.since(changed);
        self.since_failover.is_some_and(|since| ago > since) && ago < MAX_REPLICATION_LAG
    }

    /// Returns the access of a user whose entry exists.
    fn access_after_read(&self, known: SourceAccess, set: Option<PasswordSet>) -> SourceAccess {
        if !self.stores_access {
            return known;
        }
        let may_lag = self.since_failover.is_some();
        let read =
            set.map(|set| SourcePassword::after_read(known.password, set, self.now, may_lag));
        SourceAccess { password: read.or(known.password), missing_since: None, ..known }
    }

    /// Returns whether the server shows the account as it was before it was disabled, because the
    /// change has not yet replicated.
    fn is_stale_entry(&self, entry: &MappedEntry, before: &Account) -> bool {
        // A removed entry can reappear with its old change time, so it counts as stale only if the
        // removal may not have replicated yet. Re-enabling an entry always updates its change time,
        // so for a disabled account that time can be trusted after any recent failover.
        let was_removed = before.state.view().has_left_source();
        let may_lag = match was_removed {
            true => self.may_be_unreplicated(before.changed),
            false => {
                self.since_failover.is_some()
                    && self.now.since(before.changed) < MAX_REPLICATION_LAG
            }
        };
        may_lag
            && before.state != AccountState::Enabled
            && entry
                .changed
                .is_none_or(|changed| changed.after(CLOCK_SKEW_TOLERANCE) < before.changed)
    }
}

/// Returns the keys of all existing entries, if they are known.
fn existing_keys<'a>(read: &'a ReadResult, entries: &[EntryRef<'a>]) -> Option<HashSet<&'a [u8]>> {
    match (&read.listed_keys, read.is_full) {
        (Some(keys), _) => Some(keys.iter().map(Vec::as_slice).collect()),
        (None, true) => Some(entries.iter().map(|entry| entry.header.key).collect()),
        (None, false) => None,
    }
}

/// Drops entries with a duplicate key. The entry whose DN matches the known account keeps the key;
/// otherwise the first entry does.
fn deduplicate_by_key<'a>(
    entries: &'a PackedList<MappedEntry>,
    known: &HashMap<&[u8], &AccountEntry>,
    warnings: &mut Vec<String>,
) -> Vec<EntryRef<'a>> {
    let mut positions: HashMap<&[u8], usize> = HashMap::with_capacity(entries.len());
    let mut unique: Vec<EntryRef<'_>> = Vec::with_capacity(entries.len());
    let headers = (0..entries.len())
        .filter_map(|index| Some(EntryRef { index, header: entries.header(index)? }));
    for entry in headers {
        let Some(position) = positions.get(entry.header.key).copied() else {
            positions.insert(entry.header.key, unique.len());
            unique.push(entry);
            continue;
        };
        let Some(first) =
            unique.get_mut(position).filter(|first| first.header.dn != entry.header.dn)
        else {
            continue;
        };
        let is_known = |dn: &str| {
            known.get(entry.header.key).is_some_and(|account| {
                matches!(account.view().origin, AccountOriginView::Mapped { dn: known, .. } if known == dn)
            })
        };
        let (winner, loser) = match is_known(entry.header.dn) && !is_known(first.header.dn) {
            true => (entry, *first),
            false => (*first, entry),
        };
        warnings.push(format!(
            "{} and {} have the same key; {} is skipped",
            winner.header.dn, loser.header.dn, loser.header.dn
        ));
        *first = winner;
    }
    unique
}

/// Returns the accounts whose entries have switched to another kind of key (UUID or text), each
/// with its new key. This happens when the bind account sees a different key attribute.
///
/// An entry with the account's DN is treated as a different account if it has another key of the
/// original kind, or if the account's own key still exists or was reported as deleted. No accounts
/// are rekeyed if entries are selected individually, because the selection itself refers to keys
/// and an administrator must review it.
fn rekeyed_accounts<'a>(
    config: &PlanConfig,
    previous: &'a KnownAccounts,
    read: &ReadResult,
    entries: &[EntryRef<'a>],
    known: &HashMap<&[u8], &AccountEntry>,
) -> Vec<(&'a [u8], &'a AccountEntry)> {
    let is_new = |found: &&EntryRef<'_>| !known.contains_key(found.header.key);
    if !config.netbios.is_empty()
        || config.selected.is_some()
        || !entries.iter().any(|entry| is_new(&entry))
    {
        return Vec::new();
    }
    let settled: HashSet<&[u8]> = entries
        .iter()
        .map(|entry| entry.header.key)
        .chain(read.deleted.iter().map(Vec::as_slice))
        .chain(read.listed_keys.iter().flatten().map(Vec::as_slice))
        .collect();
    let named = |account: &'a AccountEntry| match account.view() {
        view if is_removed(&view) => None,
        view => match view.origin {
            AccountOriginView::Mapped { key, dn, .. } if !settled.contains(key) => {
                Some((dn::normalize(dn)?, (crate::options::is_uuid(key), account)))
            }
            AccountOriginView::Mapped { .. } | AccountOriginView::Local => None,
        },
    };
    let by_name: HashMap<String, (bool, &AccountEntry)> =
        previous.accounts.iter().filter_map(named).collect();
    let rekeyed = |found: &EntryRef<'a>| {
        let (by_uuid, account) = by_name.get(&dn::normalize(found.header.dn)?)?;
        let entry = read.entries.get(found.index)?;
        let shows_other = entry.keys.iter().any(|key| crate::options::is_uuid(key) == *by_uuid);
        (!entry.keys.is_empty() && !shows_other).then_some((found.header.key, *account))
    };
    entries.iter().filter(is_new).filter_map(rekeyed).collect()
}

/// Keeps the entries of accounts that are already mapped.
fn retain_mapped<'a>(
    entries: Vec<EntryRef<'a>>,
    known: &HashMap<&[u8], &AccountEntry>,
) -> Vec<EntryRef<'a>> {
    let mapped = |entry: &EntryRef<'_>| {
        known.get(entry.header.key).is_some_and(|account| !is_removed(&account.view()))
    };
    entries.into_iter().filter(mapped).collect()
}

/// Keeps the selected entries and all direct and nested members of selected groups.
fn retain_selected<'a>(
    list: &PackedList<MappedEntry>,
    entries: Vec<EntryRef<'a>>,
    selected: &HashSet<Vec<u8>>,
    members: &MemberResolver<'a>,
) -> Vec<EntryRef<'a>> {
    let by_key: HashMap<&[u8], EntryRef<'a>> =
        entries.iter().map(|entry| (entry.header.key, *entry)).collect();
    let mut included: HashSet<&[u8]> = HashSet::new();
    let mut pending: Vec<EntryRef<'a>> =
        entries.iter().copied().filter(|entry| selected.contains(entry.header.key)).collect();
    while let Some(entry) = pending.pop() {
        if included.insert(entry.header.key)
            && let Some(group) = decode_group(list, &entry)
        {
            pending
                .extend(members.member_keys(&group).into_iter().filter_map(|key| by_key.get(key)));
        }
    }
    entries.into_iter().filter(|entry| included.contains(entry.header.key)).collect()
}

/// Decodes the full entry if it is a group.
fn decode_group(list: &PackedList<MappedEntry>, entry: &EntryRef<'_>) -> Option<MappedEntry> {
    matches!(entry.header.kind, EntryHeaderKind::Group(_)).then(|| list.get(entry.index)).flatten()
}

/// Resolves member references by DN or login name to keys.
struct MemberResolver<'a> {
    by_dn: HashMap<String, &'a [u8]>,
    by_login: HashMap<&'a str, &'a [u8]>,
}

impl<'a> MemberResolver<'a> {
    fn new(
        config: &PlanConfig,
        previous: &'a KnownAccounts,
        list: &PackedList<MappedEntry>,
        entries: &[EntryRef<'a>],
    ) -> Self {
        let mut members = Self { by_dn: HashMap::new(), by_login: HashMap::new() };
        let needed = |found: &EntryRef<'_>| {
            list.get(found.index).is_some_and(|entry| match &entry.kind {
                MappedKind::Group { members, .. }
                    if members
                        .iter()
                        .any(|member| matches!(member, MemberRef::Dn(_) | MemberRef::Login(_))) =>
                {
                    true
                }
                _ => entry.mail.has_name_references(),
            })
        };
        if !entries.iter().any(needed) {
            return members;
        }
        let read_keys: HashSet<&[u8]> = entries.iter().map(|entry| entry.header.key).collect();
        let unlinked = previous.entries.unlinked_dns();
        members.by_dn.extend(unlinked.filter_map(|(key, dn)| Some((dn::normalize(dn)?, key))));
        // Removed accounts are inserted first, so that an active account that has taken over the
        // name wins.
        let known = || previous.accounts.iter().map(AccountEntry::view);
        let (gone, active) = (known().filter(is_removed), known().filter(|one| !is_removed(one)));
        for account in gone.chain(active) {
            let AccountOriginView::Mapped { key, dn, .. } = account.origin else { continue };
            if read_keys.contains(key) {
                continue;
            }
            members.by_dn.extend(dn::normalize(dn).map(|dn| (dn, key)));
            let name = first_login(&account).and_then(|login| config.unqualified_login(login));
            members.by_login.extend(name.map(|name| (name, key)));
        }
        for EntryRef { header, .. } in entries {
            members.by_dn.extend(dn::normalize(header.dn).map(|dn| (dn, header.key)));
            if let EntryHeaderKind::User(name) = header.kind {
                members.by_login.insert(name, header.key);
            }
        }
        members
    }

    fn resolve<'m>(&self, member: &'m MemberRef) -> Option<&'m [u8]>
    where
        'a: 'm,
    {
        match member {
            MemberRef::Key(key) => Some(key.as_slice()),
            MemberRef::Dn(dn) => self.by_dn.get(dn).copied(),
            MemberRef::Login(name) => self.by_login.get(name.as_str()).copied(),
            MemberRef::Account(_) => None,
        }
    }

    /// Returns the distinct keys of the group's members that can be resolved.
    fn member_keys<'m>(&self, entry: &'m MappedEntry) -> Vec<&'m [u8]>
    where
        'a: 'm,
    {
        let MappedKind::Group { members, .. } = &entry.kind else { return Vec::new() };
        let mut keys: Vec<&[u8]> =
            members.iter().filter_map(|member| self.resolve(member)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl PlanConfig {
    /// Strips the source's own domain from a qualified login name.
    fn unqualified_login<'n>(&self, login: &'n str) -> Option<&'n str> {
        let (before, after) = match login.split_once('\\') {
            Some((before, after)) => (before, after),
            None => {
                let (after, before) = login.rsplit_once('@')?;
                (before, after)
            }
        };
        let own = match self.netbios.is_empty() {
            true => &self.directory_domain,
            false => &self.netbios,
        };
        before.eq_ignore_ascii_case(own).then_some(after)
    }
}

fn source_key<'a>(account: &AccountView<'a>) -> Option<&'a [u8]> {
    match account.origin {
        AccountOriginView::Mapped { key, .. } => Some(key),
        AccountOriginView::Local => None,
    }
}

fn first_login<'a>(account: &AccountView<'a>) -> Option<&'a str> {
    account.user()?.login_names.first().copied()
}

/// Returns whether the account was deleted from the source or is no longer selected.
pub(crate) fn is_removed(account: &AccountView<'_>) -> bool {
    account.state.has_left_source()
}

/// The owner of each login name in the domain. It prevents users from claiming another user's name
/// through an attribute that they can edit themselves.
struct LoginOwners<'a>(HashMap<&'a str, &'a [u8]>);

impl<'a> LoginOwners<'a> {
    /// Builds the index. The known keys of the `rekeyed` accounts are ignored.
    fn new(
        config: &PlanConfig,
        previous: &'a KnownAccounts,
        rekeyed: &HashSet<AccountId>,
        entries: &[EntryRef<'a>],
    ) -> Self {
        let mut names = HashMap::new();
        let accounts = previous.accounts.iter().map(AccountEntry::view);
        for account in accounts.filter(|account| !rekeyed.contains(&account.id)) {
            let (Some(user), Some(key)) = (account.user(), source_key(&account)) else { continue };
            let plain = user.login_names.iter().filter_map(|name| config.unqualified_login(name));
            names.extend(plain.map(|name| (name, key)));
        }
        for EntryRef { header, .. } in entries {
            if let EntryHeaderKind::User(name) = header.kind {
                names.insert(name, header.key);
            }
        }
        Self(names)
    }

    fn belongs_to_another(&self, name: &str, key: &[u8]) -> bool {
        self.0.get(name).is_some_and(|owner| *owner != key)
    }
}

/// Builds accounts from mapped entries.
struct AccountBuilder<'a> {
    config: &'a PlanConfig,
    ids: &'a HashMap<&'a [u8], AccountId>,
    login_owners: &'a LoginOwners<'a>,
    members: &'a MemberResolver<'a>,
}

impl AccountBuilder<'_> {
    fn build_account(
        &self,
        id: AccountId,
        entry: &MappedEntry,
        before: Option<&Account>,
    ) -> Account {
        let name = match &entry.kind {
            MappedKind::User(user) => self.username(user, entry, before),
            MappedKind::Group { name, .. } | MappedKind::Resource { name, .. } => {
                sanitize_name(name)
            }
            MappedKind::Contact(_) => sanitize_name(&entry.display_name),
        };
        let addresses = self.hosted_addresses(entry);
        let kind = match &entry.kind {
            MappedKind::User(user) => {
                let user = self.build_user(user, &entry.key, before);
                let quota_bytes = match before {
                    Some(_) => user.quota_bytes,
                    None => entry.mail.quota,
                };
                AccountKind::User(User { quota_bytes, ..user })
            }
            MappedKind::Contact(person) => AccountKind::Contact(person.clone()),
            MappedKind::Resource { info, .. } => AccountKind::Resource(ResourceInfo {
                managers: match before.map(|b| &b.kind) {
                    Some(AccountKind::Resource(resource)) => resource.managers.clone(),
                    _ => Vec::new(),
                },
                ..info.clone()
            }),
            MappedKind::Group { members, .. } => AccountKind::Group(GroupInfo {
                members: self
                    .members
                    .member_keys(entry)
                    .into_iter()
                    .filter_map(|key| self.ids.get(key).copied())
                    .chain(members.iter().filter_map(MemberRef::account))
                    .collect(),
                rights: match before.map(|b| &b.kind) {
                    Some(AccountKind::Group(group)) => group.rights,
                    _ => Default::default(),
                },
            }),
        };
        Account {
            id,
            domain: self.config.domain,
            name,
            display_name: entry.display_name.clone(),
            addresses,
            origin: AccountOrigin::Mapped {
                source: self.config.source,
                key: entry.key.clone(),
                dn: entry.dn.clone(),
            },
            state: source_state(entry),
            published: before.map_or(!entry.mail.hidden, |b| b.published),
            description: before.map(|b| b.description.clone()).unwrap_or_default(),
            kind,
            created: before.map_or(self.config.now, |b| b.created),
            changed: self.config.now,
        }
    }

    /// Returns the entry's addresses in hosted domains. A contact keeps all its addresses, because
    /// they are external.
    fn hosted_addresses(&self, entry: &MappedEntry) -> Vec<String> {
        if matches!(entry.kind, MappedKind::Contact(_)) {
            return entry.addresses.clone();
        }
        entry
            .addresses
            .iter()
            .filter(|address| {
                address
                    .rsplit_once('@')
                    .is_some_and(|(_, domain)| self.config.mail_domains.contains(domain))
            })
            .cloned()
            .collect()
    }

    fn build_user(&self, user: &MappedUser, key: &[u8], before: Option<&Account>) -> User {
        let old = before.and_then(Account::user);
        let realm = &self.config.realm;
        let directory_domain = self.config.directory_domain.to_lowercase();
        let name = &user.account_name;
        let mut principals = vec![format!("{name}@{realm}")];
        let mut login_names = Vec::new();
        if !self.config.netbios.is_empty() {
            login_names.push(format!("{}\\{name}", self.config.netbios.to_lowercase()));
        }
        login_names.push(format!("{name}@{directory_domain}"));
        if let Some((prefix, suffix)) = user.principal_name.rsplit_once('@')
            && !prefix.is_empty()
        {
            let another = self.login_owners.belongs_to_another(prefix, key);
            if suffix != directory_domain {
                // This is an enterprise principal name that was not canonicalised (RFC 6806 §5).
                principals.push(format!("{prefix}\\@{suffix}@{realm}"));
                login_names.push(user.principal_name.clone());
            } else if !another && prefix != name {
                principals.push(format!("{prefix}@{realm}"));
                login_names.push(user.principal_name.clone());
            }
        }
        for principal in &user.principals {
            if let Some((prefix, of)) = principal.rsplit_once('@')
                && of.eq_ignore_ascii_case(realm)
                && !self.login_owners.belongs_to_another(&prefix.to_lowercase(), key)
            {
                let principal = format!("{prefix}@{realm}");
                if !principals.iter().any(|known| known.eq_ignore_ascii_case(&principal)) {
                    principals.push(principal);
                }
            }
        }
        for additional in &user.additional_logins {
            if !self.login_owners.belongs_to_another(additional, key) {
                login_names.push(format!("{additional}@{directory_domain}"));
            }
        }
        User {
            person: user.person.clone(),
            principals,
            login_names,
            password: None,
            expires: user
                .expires
                .or(old.filter(|_| user.is_state_unreadable).and_then(|old| old.expires)),
            rights: old.map(|o| o.rights).unwrap_or_default(),
            quota_bytes: old.and_then(|o| o.quota_bytes),
            quota_items: old.and_then(|o| o.quota_items),
            store: old.map_or(self.config.store, |o| o.store),
        }
    }
}

/// Removes from a group or contact name the characters that mark addresses and login names.
fn sanitize_name(name: &str) -> String {
    let name: String =
        name.chars().filter(|c| !c.is_control() && !matches!(c, '@' | '~' | '\\' | '"')).collect();
    name.trim().to_lowercase()
}

/// Returns whether an entry is that of a user who is disabled, or has expired by `now`.
fn has_left(entry: &MappedEntry, now: Timestamp) -> bool {
    let MappedKind::User(user) = &entry.kind else { return false };
    source_state(entry) == SourceState::Disabled.encode()
        || user.expires.is_some_and(|at| at <= now)
}

/// Returns the account state according to the source.
fn source_state(entry: &MappedEntry) -> AccountState {
    match &entry.kind {
        MappedKind::User(user) if user.disabled || user.is_state_unreadable => {
            match entry.mail.mailbox {
                MailboxType::User => SourceState::Disabled.encode(),
                MailboxType::Shared => AccountState::SharedMailbox,
                MailboxType::Linked => AccountState::LinkedMailbox,
            }
        }
        _ => AccountState::Enabled,
    }
}

/// Returns whether an upsert would change nothing. `extra_addresses` are the account's addresses
/// that the source does not list. Photos, states and domains are compared separately.
fn is_unchanged(before: &Account, desired: &Account, extra_addresses: &[String]) -> bool {
    let addresses = desired.addresses.iter().all(|a| before.addresses.contains(a))
        && before
            .addresses
            .iter()
            .all(|a| desired.addresses.contains(a) || extra_addresses.contains(a))
        && (desired.addresses.is_empty() || before.addresses.first() == desired.addresses.first());
    let sorted = |list: &[String]| list.iter().cloned().collect::<BTreeSet<_>>();
    let kinds = match (&before.kind, &desired.kind) {
        (AccountKind::User(a), AccountKind::User(b)) => {
            a.person == b.person
                && a.expires == b.expires
                && sorted(&a.principals) == sorted(&b.principals)
                && sorted(&a.login_names) == sorted(&b.login_names)
        }
        (AccountKind::Group(a), AccountKind::Group(b)) => {
            let set = |group: &GroupInfo| group.members.iter().copied().collect::<BTreeSet<_>>();
            set(a) == set(b)
        }
        (AccountKind::Contact(a), AccountKind::Contact(b)) => a == b,
        (AccountKind::Resource(a), AccountKind::Resource(b)) => a == b,
        _ => false,
    };
    addresses
        && kinds
        && before.name == desired.name
        && before.display_name == desired.display_name
        && before.origin == desired.origin
}

/// Returns the plural noun that messages use for this kind of account.
pub(crate) fn plural_label(kind: &AccountKind) -> Option<&'static str> {
    match kind {
        AccountKind::User(_) => Some("users"),
        AccountKind::Group(_) => Some("groups"),
        AccountKind::Contact(_) => Some("contacts"),
        AccountKind::Resource(_) => Some("resources"),
        AccountKind::Alias(_) => None,
    }
}

#[cfg(test)]
mod tests;
