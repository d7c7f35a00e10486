//! Computes the account changes that a sync requires. The planner is pure: it performs no I/O and
//! has no clock or randomness of its own.

mod mail;
mod precedence;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    time::Duration,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, AccountView, DomainId, FromSource, GroupInfo, Kind, Origin, OriginView,
    PersonEntry, ResourceInfo, SourceId, State, StateView, StoreId, User,
};

pub use mail::MailChange;
use mail::Named;
use precedence::Precedence;

use crate::{
    dn,
    mapped::{Head, HeadKind, Mailbox, MappedEntry, MappedKind, Member, Users},
    reader::Listed,
    spool::Spool,
};

/// See [`AccountState::DISABLED_IN_SOURCE`].
pub const DISABLED_THERE: &str = State::DISABLED_THERE;
/// See [`AccountState::REMOVED_FROM_SOURCE`].
pub const GONE_THERE: &str = State::GONE_THERE;
/// See [`AccountState::NOT_SELECTED`].
pub const NOT_CHOSEN: &str = State::NOT_CHOSEN;
/// This many removals never need confirmation, whatever the percentage threshold.
pub const FEW_REMOVALS: usize = 5;
/// One in this many accounts may be removed without confirmation if a lookup by key has verified
/// each deletion.
const PROVEN_SHARE: usize = 4;
/// How long one domain controller may lag behind another. Replication between sites takes three
/// hours by default.
pub const REPLICATION: Duration = Duration::from_hours(4);
const SKEW: Duration = Duration::from_mins(5);
/// Removals within this window count together, so that a directory that loses a few accounts every
/// minute also reaches the threshold.
pub const REMOVAL_WINDOW: Duration = Duration::from_hours(24);

/// The per-source parameters of a plan.
#[derive(Clone, Debug)]
pub struct Mapping {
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
    pub chosen: Option<HashSet<Vec<u8>>>,
    /// The keys that a second lookup did not find anywhere in the directory; see
    /// [`SyncPlan::keys_to_verify`].
    pub proven_gone: HashSet<Vec<u8>>,
    /// The names of all hosted mail domains.
    pub mail_domains: BTreeSet<String>,
    /// The main name of the domain for each domain alias.
    pub domain_aliases: HashMap<String, String>,
    /// The store for new users, or `None` to let the directory choose.
    pub store: Option<StoreId>,
    /// [`posthouse_directory::SourceSpec::removal_threshold_percent`].
    pub removal_threshold_percent: u8,
    /// Whether the administrator has confirmed any number of removals for this sync.
    pub removals_confirmed: bool,
    /// The time since the sync switched from another server, if it is less than
    /// [`MAX_REPLICATION_LAG`]. The current server may lack changes that were read before the
    /// switch.
    pub lags: Option<Duration>,
    /// Whether the cluster level allows mail attributes to be stored.
    pub mail_facts: bool,
    pub now: Timestamp,
}

/// The current local state of a source's accounts.
#[derive(Clone, Debug, Default)]
pub struct Previous {
    pub accounts: Vec<PersonEntry>,
    /// The mail attributes previously synchronised for each account, if any.
    pub said: HashMap<AccountId, FromSource>,
    /// The addresses of each account that the source does not list: former addresses and those
    /// added locally.
    pub kept: HashMap<AccountId, Vec<String>>,
    /// The problems of each account that could not be applied in full. An account that is disabled
    /// for such a problem was disabled by the collision, not by an administrator.
    pub collided: HashMap<AccountId, Vec<String>>,
}

impl Previous {
    /// Returns whether the account was disabled by a local decision, which its source cannot
    /// override.
    fn is_decided(&self, id: AccountId, state: &State) -> bool {
        let problems = self.collided.get(&id).map(Vec::as_slice);
        state.is_decided_here(problems.unwrap_or_default())
    }
}

/// The data that one sync has read. An interrupted response never reaches the planner.
#[derive(Debug, Default)]
pub struct Reading {
    /// The entries that are new or may have changed, or all entries after a full sync.
    pub entries: Spool<MappedEntry>,
    /// Whether `entries` contains every entry of the source.
    pub whole: bool,
    /// The keys of all existing entries, if they were listed.
    pub present: Option<HashSet<Vec<u8>>>,
    /// The keys of the entries that the directory reports as deleted.
    pub deleted: Vec<Vec<u8>>,
    /// The unchanged entries that were read because the key listing showed a difference.
    pub(crate) unread: Vec<Listed>,
}

/// Removals that wait for the administrator's confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Withheld {
    /// The number of missing accounts.
    pub missing: usize,
    /// The number of active accounts, including the missing ones.
    pub of: usize,
}

/// The changes that a sync will apply.
#[derive(Debug, Default)]
pub struct Plan {
    /// The desired state of each new or changed account.
    pub changed: Spool<Account>,
    /// The ids of all accounts that were read.
    pub mapped: Vec<AccountId>,
    /// The ids of the new accounts.
    pub new: BTreeSet<AccountId>,
    /// The changes to mail attributes.
    pub mail: Vec<MailChange>,
    /// The keys of entries whose mail attributes refer to accounts that are not yet known.
    pub incomplete: Vec<Vec<u8>>,
    /// The accounts to disable, each with the reason.
    pub disables: Vec<(AccountId, String)>,
    pub withheld: Option<Withheld>,
    /// The keys of the withheld removals, if they are few enough to be applied once a lookup by key
    /// has verified each one.
    pub doubtful: Vec<Vec<u8>>,
    /// Accounts that compete for an address with an account of this plan but were not read. The caller must read them and plan
    /// again.
    pub(crate) rivals: Vec<Listed>,
    pub warnings: Vec<String>,
}

/// The header of an entry and its index in the [`ReadResult`].
#[derive(Clone, Copy)]
struct Found<'a> {
    at: usize,
    head: Head<'a>,
}

/// Compares the entries that were read with the known accounts. `new_id` generates account ids.
/// Entries are decoded one at a time, so that a large directory is never held in memory twice.
pub fn plan(
    mapping: &Mapping,
    previous: &Previous,
    reading: &Reading,
    fresh: &mut dyn FnMut() -> AccountId,
) -> Plan {
    let mut plan = Plan::default();
    let mut known: HashMap<&[u8], &PersonEntry> =
        previous.accounts.iter().filter_map(|a| Some((key_of(&a.view())?, a))).collect();
    let entries = each_key_once(&reading.entries, &known, &mut plan.warnings);
    let renewed = renewed_keys(mapping, previous, reading, &entries, &known);
    known.extend(renewed.iter().copied());
    let renewed: HashSet<AccountId> = renewed.iter().map(|(_, account)| account.id()).collect();
    let present = present(reading, &entries);
    let members = Members::of(mapping, previous, &reading.entries, &entries);
    let entries = match &mapping.chosen {
        None => entries,
        // Only a full sync reveals new members of a selected group.
        Some(_) if !reading.whole => only_mapped(entries, &known),
        Some(chosen) => only_chosen(&reading.entries, entries, chosen, &members),
    };
    let mut ids: HashMap<&[u8], AccountId> = known.iter().map(|(key, a)| (*key, a.id())).collect();
    for Found { head, .. } in &entries {
        ids.entry(head.key).or_insert_with(|| {
            let id = fresh();
            plan.new.insert(id);
            id
        });
    }
    let people = Names::of(mapping, previous, &renewed, &entries);
    let wanted = Wanted { mapping, ids: &ids, people: &people, members: &members };
    let precedence = Precedence::of(mapping, &reading.entries, &entries);
    let mut foreign = 0;
    let (mut turned, mut turned_off) = (Vec::new(), Vec::new());
    for Found { at, head } in &entries {
        let (Some(id), Some(mut entry)) = (ids.get(head.key), reading.entries.get(*at)) else {
            continue;
        };
        let before = known.get(head.key).and_then(|known| known.account());
        if let (Some(user), MappedKind::Resource { disabled, .. }) =
            (before.as_ref().filter(|before| before.user().is_some()), &entry.kind)
        {
            // The mailbox may contain mail, so the account stays a user until an administrator
            // removes it.
            turned.push(head.dn);
            turned_off.extend((*disabled && user.state == State::Enabled).then_some(*id));
            continue;
        }
        let collided = previous.collided.contains_key(id);
        let outranked = precedence.outranked(&entry);
        // The account name may be derived from an address; an outranked address is the last choice for that.
        entry.addresses.sort_by_key(|address| outranked.contains(address));
        let mut account = wanted.account(*id, &entry, before.as_ref());
        foreign += entry.addresses.len().saturating_sub(account.addresses.len());
        account.addresses.retain(|address| !outranked.contains(address));
        if !outranked.is_empty() {
            plan.warnings.push(format!(
                "{} does not receive mail for {}, because another entry has a proxy address that takes precedence",
                entry.dn,
                outranked.join(", ")
            ));
        }
        if let Some(before) = before.as_ref().filter(|before| {
            previous.is_decided(before.id, &before.state) || mapping.is_older(&entry, before)
        }) {
            account.state = before.state.clone();
        }
        if mapping.mail_facts {
            let named = Named { ids: &ids, members: &members };
            let (said, complete) = named.said(&entry.mail);
            let sid = match &entry.kind {
                MappedKind::User(user) => user.sid.clone(),
                _ => None,
            };
            let said = FromSource { sid, outranked, ..said };
            if !complete {
                plan.incomplete.push(head.key.to_vec());
            }
            let old = previous.said.get(id);
            let was_hidden = old.is_some_and(|old| old.hidden);
            let turned = before.as_ref().filter(|_| said.hidden != was_hidden);
            let published =
                turned.is_some_and(|b| b.published == said.hidden).then_some(!said.hidden);
            let largest_message = entry.mail.largest_message.filter(|_| before.is_none());
            let same = *old.unwrap_or(&FromSource::default()) == said;
            if !same || published.is_some() || largest_message.is_some() {
                plan.mail.push(MailChange { account: *id, said, published, largest_message });
            }
        }
        plan.mapped.push(*id);
        let kept = previous.kept.get(id).map(Vec::as_slice).unwrap_or_default();
        if before.is_none_or(|before| collided || !same(&before, &account, kept))
            && plan.changed.push(&account).is_err()
        {
            plan.warnings.push(format!("{} is too large; it is left as it is", entry.dn));
        }
    }
    if foreign > 0 {
        plan.warnings.push(format!(
            "{foreign} addresses are in domains that are not ours; they are left out"
        ));
    }
    warn_of_turned(&turned, &mut plan);
    removals(mapping, previous, reading, (present.as_ref(), &renewed), &entries, &mut plan);
    plan.disables.extend(turned_off.into_iter().map(|id| (id, DISABLED_THERE.to_owned())));
    if mapping.mail_facts && !reading.whole {
        plan.rivals = precedence::rivals(mapping, previous, (&reading.entries, &entries), &plan);
    }
    plan
}

impl Mapping {
    /// Returns whether a change at this time was read from the previous server so recently that the
    /// current server may not have it yet.
    fn is_news_elsewhere(&self, changed: Timestamp) -> bool {
        let ago = self.now.since(changed);
        self.lags.is_some_and(|since| ago > since) && ago < REPLICATION
    }

    /// Returns whether the server shows the account as it was before it was disabled, because the
    /// change has not yet replicated.
    fn is_older(&self, entry: &MappedEntry, before: &Account) -> bool {
        // An entry that disappears and returns need not have changed. An entry that the directory
        // enables always changes, regardless of the last local write.
        let vanished = matches!(&before.state, State::Disabled(cause) if [GONE_THERE, NOT_CHOSEN].contains(&&**cause));
        let may_lag = match vanished {
            true => self.is_news_elsewhere(before.changed),
            false => self.lags.is_some() && self.now.since(before.changed) < REPLICATION,
        };
        may_lag
            && before.state != State::Enabled
            && entry.changed.is_none_or(|changed| changed.after(SKEW) < before.changed)
    }
}

/// Warns about local users whose directory entries are now rooms or equipment.
fn warn_of_turned(names: &[&str], plan: &mut Plan) {
    const NAMED: usize = 5;
    if names.is_empty() {
        return;
    }
    plan.warnings.push(format!(
        "{} rooms or things of the directory are users here, from before: {}{}. Remove these users; they become rooms when \
         everything is read again, once a day or after a change of the mapping",
        names.len(),
        names.iter().take(NAMED).copied().collect::<Vec<_>>().join("; "),
        if names.len() > NAMED { "; …" } else { "" }
    ));
}

/// Returns the keys of all existing entries, if they are known.
fn present<'a>(reading: &'a Reading, entries: &[Found<'a>]) -> Option<HashSet<&'a [u8]>> {
    match (&reading.present, reading.whole) {
        (Some(keys), _) => Some(keys.iter().map(Vec::as_slice).collect()),
        (None, true) => Some(entries.iter().map(|entry| entry.head.key).collect()),
        (None, false) => None,
    }
}

/// Drops entries with a duplicate key. The entry whose DN matches the known account keeps the key;
/// otherwise the first entry does.
fn each_key_once<'a>(
    entries: &'a Spool<MappedEntry>,
    known: &HashMap<&[u8], &PersonEntry>,
    warnings: &mut Vec<String>,
) -> Vec<Found<'a>> {
    let mut places: HashMap<&[u8], usize> = HashMap::with_capacity(entries.len());
    let mut kept: Vec<Found<'_>> = Vec::with_capacity(entries.len());
    let heads = (0..entries.len()).filter_map(|at| Some(Found { at, head: entries.head(at)? }));
    for entry in heads {
        let Some(place) = places.get(entry.head.key).copied() else {
            places.insert(entry.head.key, kept.len());
            kept.push(entry);
            continue;
        };
        let Some(first) = kept.get_mut(place).filter(|first| first.head.dn != entry.head.dn) else {
            continue;
        };
        let is_known = |dn: &str| {
            known.get(entry.head.key).is_some_and(|account| {
                matches!(account.view().origin, OriginView::Mapped { dn: known, .. } if known == dn)
            })
        };
        let (stays, goes) = match is_known(entry.head.dn) && !is_known(first.head.dn) {
            true => (entry, *first),
            false => (*first, entry),
        };
        warnings.push(format!(
            "{} and {} have the same key; {} is left out",
            stays.head.dn, goes.head.dn, goes.head.dn
        ));
        *first = stays;
    }
    kept
}

/// Returns the accounts whose entries have switched to another kind of key, each with its new key.
/// This happens when the bind account sees a different key attribute.
///
/// An entry belongs to someone else if it has a different key of the account's original kind, or if
/// the account's own key still exists or was reported as deleted. No accounts are rekeyed in
/// selective mode, because the selection itself refers to keys and an administrator must review it.
fn renewed_keys<'a>(
    mapping: &Mapping,
    previous: &'a Previous,
    reading: &Reading,
    entries: &[Found<'a>],
    known: &HashMap<&[u8], &PersonEntry>,
) -> Vec<(&'a [u8], &'a PersonEntry)> {
    let is_new = |found: &&Found<'_>| !known.contains_key(found.head.key);
    if !mapping.mail_facts
        || !mapping.netbios.is_empty()
        || mapping.chosen.is_some()
        || !entries.iter().any(|entry| is_new(&entry))
    {
        return Vec::new();
    }
    let settled: HashSet<&[u8]> = entries
        .iter()
        .map(|entry| entry.head.key)
        .chain(reading.deleted.iter().map(Vec::as_slice))
        .chain(reading.present.iter().flatten().map(Vec::as_slice))
        .collect();
    let named = |account: &'a PersonEntry| match account.view() {
        view if is_gone(&view) => None,
        view => match view.origin {
            OriginView::Mapped { key, dn, .. } if !settled.contains(key) => {
                Some((dn::normal(dn)?, (crate::options::is_uuid(key), account)))
            }
            OriginView::Mapped { .. } | OriginView::Local => None,
        },
    };
    let by_name: HashMap<String, (bool, &PersonEntry)> =
        previous.accounts.iter().filter_map(named).collect();
    let renewed = |found: &Found<'a>| {
        let (by_uuid, account) = by_name.get(&dn::normal(found.head.dn)?)?;
        let entry = reading.entries.get(found.at)?;
        let shows_other = entry.keys.iter().any(|key| crate::options::is_uuid(key) == *by_uuid);
        (!entry.keys.is_empty() && !shows_other).then_some((found.head.key, *account))
    };
    entries.iter().filter(is_new).filter_map(renewed).collect()
}

/// Keeps the entries of accounts that are already mapped.
fn only_mapped<'a>(
    entries: Vec<Found<'a>>,
    known: &HashMap<&[u8], &PersonEntry>,
) -> Vec<Found<'a>> {
    let mapped = |entry: &Found<'_>| {
        known.get(entry.head.key).is_some_and(|account| !is_gone(&account.view()))
    };
    entries.into_iter().filter(mapped).collect()
}

/// Keeps the selected entries and all direct and nested members of selected groups.
fn only_chosen<'a>(
    spool: &Spool<MappedEntry>,
    entries: Vec<Found<'a>>,
    chosen: &HashSet<Vec<u8>>,
    members: &Members<'a>,
) -> Vec<Found<'a>> {
    let by_key: HashMap<&[u8], Found<'a>> =
        entries.iter().map(|entry| (entry.head.key, *entry)).collect();
    let mut wanted: HashSet<&[u8]> = HashSet::new();
    let mut open: Vec<Found<'a>> =
        entries.iter().copied().filter(|entry| chosen.contains(entry.head.key)).collect();
    while let Some(entry) = open.pop() {
        if wanted.insert(entry.head.key)
            && let Some(group) = group_at(spool, &entry)
        {
            open.extend(members.keys(&group).into_iter().filter_map(|key| by_key.get(key)));
        }
    }
    entries.into_iter().filter(|entry| wanted.contains(entry.head.key)).collect()
}

/// Decodes the full entry if it is a group.
fn group_at(spool: &Spool<MappedEntry>, entry: &Found<'_>) -> Option<MappedEntry> {
    matches!(entry.head.kind, HeadKind::Group(_)).then(|| spool.get(entry.at)).flatten()
}

/// Resolves member references by DN or login name to keys.
struct Members<'a> {
    by_dn: HashMap<String, &'a [u8]>,
    by_login: HashMap<&'a str, &'a [u8]>,
}

impl<'a> Members<'a> {
    fn of(
        mapping: &Mapping,
        previous: &'a Previous,
        spool: &Spool<MappedEntry>,
        entries: &[Found<'a>],
    ) -> Self {
        let mut members = Self { by_dn: HashMap::new(), by_login: HashMap::new() };
        let needed = |found: &Found<'_>| {
            let is_group = matches!(found.head.kind, HeadKind::Group(_));
            let entry = (is_group || mapping.mail_facts).then(|| spool.get(found.at)).flatten();
            entry.is_some_and(|entry| match &entry.kind {
                MappedKind::Group { members, .. }
                    if members.iter().any(|member| !matches!(member, Member::Key(_))) =>
                {
                    true
                }
                _ => mapping.mail_facts && entry.mail.has_names(),
            })
        };
        if !entries.iter().any(needed) {
            return members;
        }
        let came: HashSet<&[u8]> = entries.iter().map(|entry| entry.head.key).collect();
        // Removed accounts are inserted first, so that an active account that has taken over the
        // name wins.
        let known = || previous.accounts.iter().map(PersonEntry::view);
        let (gone, there) = (known().filter(is_gone), known().filter(|one| !is_gone(one)));
        for account in gone.chain(there) {
            let OriginView::Mapped { key, dn, .. } = account.origin else { continue };
            if came.contains(key) {
                continue;
            }
            members.by_dn.extend(dn::normal(dn).map(|dn| (dn, key)));
            let name = first_login(&account).and_then(|login| mapping.plain_name(login));
            members.by_login.extend(name.map(|name| (name, key)));
        }
        for Found { head, .. } in entries {
            members.by_dn.extend(dn::normal(head.dn).map(|dn| (dn, head.key)));
            if let HeadKind::User(name) = head.kind {
                members.by_login.insert(name, head.key);
            }
        }
        members
    }

    fn key<'m>(&self, member: &'m Member) -> Option<&'m [u8]>
    where
        'a: 'm,
    {
        match member {
            Member::Key(key) => Some(key.as_slice()),
            Member::Dn(dn) => self.by_dn.get(dn).copied(),
            Member::Login(name) => self.by_login.get(name.as_str()).copied(),
        }
    }

    /// Returns the distinct keys of the group's members that can be resolved.
    fn keys<'m>(&self, entry: &'m MappedEntry) -> Vec<&'m [u8]>
    where
        'a: 'm,
    {
        let MappedKind::Group { members, .. } = &entry.kind else { return Vec::new() };
        let mut keys: Vec<&[u8]> = members.iter().filter_map(|member| self.key(member)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl Mapping {
    /// Strips the source's own domain from a qualified login name.
    fn plain_name<'n>(&self, login: &'n str) -> Option<&'n str> {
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

fn key_of<'a>(account: &AccountView<'a>) -> Option<&'a [u8]> {
    match account.origin {
        OriginView::Mapped { key, .. } => Some(key),
        OriginView::Local => None,
    }
}

fn first_login<'a>(account: &AccountView<'a>) -> Option<&'a str> {
    account.user()?.login_names.first().copied()
}

/// Returns whether the account was deleted from the source or is no longer selected.
pub(crate) fn is_gone(account: &AccountView<'_>) -> bool {
    matches!(account.state, StateView::Disabled(GONE_THERE | NOT_CHOSEN))
}

/// Determines which accounts have been removed, and whether to disable them or wait for
/// confirmation.
fn removals(
    mapping: &Mapping,
    previous: &Previous,
    reading: &Reading,
    (present, renewed): (Option<&HashSet<&[u8]>>, &HashSet<AccountId>),
    entries: &[Found<'_>],
    plan: &mut Plan,
) {
    // Accounts that were disabled by a local decision do not count as removals.
    let is_there = |entry: &&PersonEntry| {
        let account = entry.view();
        !is_gone(&account)
            && !renewed.contains(&account.id)
            && !previous.is_decided(account.id, &account.state.into())
    };
    let there = || previous.accounts.iter().filter(is_there);
    let came: HashSet<&[u8]> = entries.iter().map(|entry| entry.head.key).collect();
    let deleted: HashSet<&[u8]> = reading.deleted.iter().map(Vec::as_slice).collect();
    let listed = |key: &[u8]| {
        // In a full sync in selective mode, any entry that was not retained is no longer selected.
        (mapping.chosen.is_none() || !reading.whole)
            && present.is_some_and(|keys| keys.contains(key))
    };
    // A lagging server does not yet have the accounts from the last few hours.
    let is_young = |entry: &&PersonEntry| {
        let account = entry.view();
        let known_gone = key_of(&account).is_some_and(|key| deleted.contains(key));
        !known_gone
            && (mapping.is_news_elsewhere(account.changed)
                || mapping.is_news_elsewhere(account.created))
    };
    let is_missing = |entry: &&PersonEntry| {
        key_of(&entry.view()).is_some_and(|key| match present {
            Some(_) => !listed(key) && !came.contains(key),
            None => deleted.contains(key) && !came.contains(key),
        })
    };
    let nobody_left = there().all(|entry| is_missing(&entry));
    let missing: Vec<&PersonEntry> =
        there().filter(is_missing).filter(|entry| !is_young(entry)).collect();
    if missing.is_empty() {
        return;
    }
    let recently = previous
        .accounts
        .iter()
        .map(PersonEntry::view)
        .filter(|a| is_gone(a) && mapping.now.since(a.changed) < REMOVAL_WINDOW)
        .count();
    let there = there().count();
    let of = there + recently;
    let percent = usize::from(mapping.removal_threshold_percent);
    let allowed = FEW_REMOVALS.max(of.saturating_mul(percent) / 100);
    let is_proven = |entry: &&PersonEntry| {
        key_of(&entry.view()).is_some_and(|key| mapping.proven_gone.contains(key))
    };
    let provable = !nobody_left && missing.len() + recently <= of / PROVEN_SHARE;
    let (mut missing, doubtful): (Vec<_>, Vec<_>) =
        missing.into_iter().partition(|entry| provable && is_proven(entry));
    let many = nobody_left || doubtful.len() + recently > allowed;
    if many && !doubtful.is_empty() && !mapping.removals_confirmed {
        plan.withheld = Some(Withheld { missing: doubtful.len(), of: there });
        if provable {
            let keys =
                doubtful.iter().filter_map(|entry| key_of(&entry.view()).map(<[u8]>::to_vec));
            plan.doubtful = keys.collect();
        }
        hold_back_namesakes(&doubtful, plan);
    } else {
        missing.extend(doubtful);
    }
    let cause = |account: &PersonEntry| {
        let present =
            present.zip(key_of(&account.view())).is_some_and(|(keys, key)| keys.contains(key));
        match present {
            true => NOT_CHOSEN,
            false => GONE_THERE,
        }
    };
    plan.disables =
        missing.iter().map(|account| (account.id(), cause(account).to_owned())).collect();
}

/// Withholds new accounts that have the login names of missing ones. Many such pairs indicate a
/// rebuilt directory with new keys, or a wrong key attribute, so an administrator must review them
/// first.
fn hold_back_namesakes(missing: &[&PersonEntry], plan: &mut Plan) {
    let names: HashSet<&str> =
        missing.iter().filter_map(|account| first_login(&account.view())).collect();
    let is_namesake = |account: &Account| {
        let login = account.user().and_then(|user| user.login_names.first());
        plan.new.contains(&account.id) && login.is_some_and(|login| names.contains(login.as_str()))
    };
    let namesakes: BTreeSet<AccountId> =
        plan.changed.iter().filter(is_namesake).map(|account| account.id).collect();
    if namesakes.is_empty() {
        return;
    }
    plan.warnings.push(format!(
        "{} users have the names of missing ones but other keys; they are not mapped: was the directory built anew, or is \
         another attribute its key?",
        namesakes.len()
    ));
    let changed = std::mem::take(&mut plan.changed).drain();
    plan.changed = changed.filter(|account| !namesakes.contains(&account.id)).collect();
    plan.mapped.retain(|id| !namesakes.contains(id));
    plan.new.retain(|id| !namesakes.contains(id));
    plan.mail.retain(|mail| !namesakes.contains(&mail.account));
}

/// The owner of each login name in the domain. It prevents users from claiming another user's name
/// through an attribute that they can edit themselves.
struct Names<'a>(HashMap<&'a str, &'a [u8]>);

impl<'a> Names<'a> {
    /// Builds the index. The known keys of the `rekeyed` accounts are ignored.
    fn of(
        mapping: &Mapping,
        previous: &'a Previous,
        renewed: &HashSet<AccountId>,
        entries: &[Found<'a>],
    ) -> Self {
        let mut names = HashMap::new();
        let accounts = previous.accounts.iter().map(PersonEntry::view);
        for account in accounts.filter(|account| !renewed.contains(&account.id)) {
            let (Some(user), Some(key)) = (account.user(), key_of(&account)) else { continue };
            let plain = user.login_names.iter().filter_map(|name| mapping.plain_name(name));
            names.extend(plain.map(|name| (name, key)));
        }
        for Found { head, .. } in entries {
            if let HeadKind::User(name) = head.kind {
                names.insert(name, head.key);
            }
        }
        Self(names)
    }

    fn belongs_to_another(&self, name: &str, key: &[u8]) -> bool {
        self.0.get(name).is_some_and(|owner| *owner != key)
    }
}

/// Builds accounts from mapped entries.
struct Wanted<'a> {
    mapping: &'a Mapping,
    ids: &'a HashMap<&'a [u8], AccountId>,
    people: &'a Names<'a>,
    members: &'a Members<'a>,
}

impl Wanted<'_> {
    fn account(&self, id: AccountId, entry: &MappedEntry, before: Option<&Account>) -> Account {
        let name = match &entry.kind {
            MappedKind::User(user) => self.mail_name(user, entry),
            MappedKind::Group { name, .. } | MappedKind::Resource { name, .. } => title(name),
            MappedKind::Contact(_) => title(&entry.display_name),
        };
        let addresses = self.ours(entry);
        let kind = match &entry.kind {
            MappedKind::User(user) => {
                let user = self.user(user, &entry.key, before);
                let quota_bytes = match before {
                    Some(_) => user.quota_bytes,
                    None => entry.mail.quota.filter(|_| self.mapping.mail_facts),
                };
                Kind::User(User { quota_bytes, ..user })
            }
            MappedKind::Contact(person) => Kind::Contact(person.clone()),
            MappedKind::Resource { info, .. } => Kind::Resource(ResourceInfo {
                managers: match before.map(|b| &b.kind) {
                    Some(Kind::Resource(resource)) => resource.managers.clone(),
                    _ => Vec::new(),
                },
                ..info.clone()
            }),
            MappedKind::Group { .. } => Kind::Group(GroupInfo {
                members: self
                    .members
                    .keys(entry)
                    .into_iter()
                    .filter_map(|key| self.ids.get(key).copied())
                    .collect(),
                rights: match before.map(|b| &b.kind) {
                    Some(Kind::Group(group)) => group.rights,
                    _ => Default::default(),
                },
            }),
        };
        Account {
            id,
            domain: self.mapping.domain,
            name,
            display_name: entry.display_name.clone(),
            addresses,
            origin: Origin::Mapped {
                source: self.mapping.source,
                key: entry.key.clone(),
                dn: entry.dn.clone(),
            },
            state: state(entry),
            published: before.map_or(!entry.mail.hidden, |b| b.published),
            description: before.map(|b| b.description.clone()).unwrap_or_default(),
            kind,
            created: before.map_or(self.mapping.now, |b| b.created),
            changed: self.mapping.now,
        }
    }

    /// Returns the entry's addresses in hosted domains. A contact keeps all its addresses, because
    /// they are external.
    fn ours(&self, entry: &MappedEntry) -> Vec<String> {
        if matches!(entry.kind, MappedKind::Contact(_)) {
            return entry.addresses.clone();
        }
        entry
            .addresses
            .iter()
            .filter(|address| {
                address
                    .rsplit_once('@')
                    .is_some_and(|(_, domain)| self.mapping.mail_domains.contains(domain))
            })
            .cloned()
            .collect()
    }

    /// Chooses the account's local part: the login name if it is valid as one, otherwise the local
    /// part of a hosted address that is not another user's login name.
    fn mail_name(&self, user: &Users, entry: &MappedEntry) -> String {
        if is_local_part(&user.account_name) {
            return user.account_name.clone();
        }
        let addresses = entry.addresses.iter().filter_map(|address| address.rsplit_once('@'));
        let mut ours = addresses.filter(|(local, domain)| {
            self.mapping.mail_domains.contains(*domain)
                && is_local_part(local)
                && !self.people.belongs_to_another(local, &entry.key)
        });
        ours.next().map_or_else(|| user.account_name.clone(), |(local, _)| local.to_owned())
    }

    fn user(&self, user: &Users, key: &[u8], before: Option<&Account>) -> User {
        let old = before.and_then(Account::user);
        let realm = &self.mapping.realm;
        let directory_domain = self.mapping.directory_domain.to_lowercase();
        let name = &user.account_name;
        let mut principals = vec![format!("{name}@{realm}")];
        let mut login_names = Vec::new();
        if !self.mapping.netbios.is_empty() {
            login_names.push(format!("{}\\{name}", self.mapping.netbios.to_lowercase()));
        }
        login_names.push(format!("{name}@{directory_domain}"));
        if let Some((prefix, suffix)) = user.principal_name.rsplit_once('@')
            && !prefix.is_empty()
        {
            let another = self.people.belongs_to_another(prefix, key);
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
                && !self.people.belongs_to_another(&prefix.to_lowercase(), key)
            {
                let principal = format!("{prefix}@{realm}");
                if !principals.iter().any(|known| known.eq_ignore_ascii_case(&principal)) {
                    principals.push(principal);
                }
            }
        }
        for further in &user.further_names {
            if !self.people.belongs_to_another(further, key) {
                login_names.push(format!("{further}@{directory_domain}"));
            }
        }
        User {
            person: user.person.clone(),
            principals,
            login_names,
            password: None,
            expires: user.expires,
            rights: old.map(|o| o.rights).unwrap_or_default(),
            quota_bytes: old.and_then(|o| o.quota_bytes),
            quota_items: old.and_then(|o| o.quota_items),
            store: old.map_or(self.mapping.store, |o| o.store),
        }
    }
}

/// Applies the same rules as the cluster's directory (F10-3), which has the final say.
fn is_local_part(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= 64
        && !name.starts_with('.')
        && !name.ends_with('.')
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-+'".contains(&b))
}

/// Removes from a group or contact name the characters that mark addresses and login names.
fn title(name: &str) -> String {
    let name: String =
        name.chars().filter(|c| !c.is_control() && !matches!(c, '@' | '~' | '\\' | '"')).collect();
    name.trim().to_lowercase()
}

/// Returns the account state according to the source.
fn state(entry: &MappedEntry) -> State {
    match &entry.kind {
        MappedKind::User(user) if user.disabled => {
            let cause = match entry.mail.mailbox {
                Mailbox::Own => DISABLED_THERE,
                Mailbox::Shared => State::SHARED,
                Mailbox::Linked => State::LINKED,
            };
            State::Disabled(cause.to_owned())
        }
        _ => State::Enabled,
    }
}

/// Returns whether an upsert would change nothing. `extra_addresses` are the account's addresses
/// that the source does not list. Photos are compared separately.
fn same(before: &Account, wanted: &Account, kept: &[String]) -> bool {
    let addresses = wanted.addresses.iter().all(|a| before.addresses.contains(a))
        && before.addresses.iter().all(|a| wanted.addresses.contains(a) || kept.contains(a))
        && (wanted.addresses.is_empty() || before.addresses.first() == wanted.addresses.first());
    let sorted = |list: &[String]| list.iter().cloned().collect::<BTreeSet<_>>();
    let kinds = match (&before.kind, &wanted.kind) {
        (Kind::User(a), Kind::User(b)) => {
            a.person == b.person
                && a.expires == b.expires
                && sorted(&a.principals) == sorted(&b.principals)
                && sorted(&a.login_names) == sorted(&b.login_names)
        }
        (Kind::Group(a), Kind::Group(b)) => {
            let set = |group: &GroupInfo| group.members.iter().copied().collect::<BTreeSet<_>>();
            set(a) == set(b)
        }
        (Kind::Contact(a), Kind::Contact(b)) => a == b,
        (Kind::Resource(a), Kind::Resource(b)) => a == b,
        _ => false,
    };
    addresses
        && kinds
        && before.domain == wanted.domain
        && before.name == wanted.name
        && before.display_name == wanted.display_name
        && before.origin == wanted.origin
        && before.state == wanted.state
}

/// Returns the plural noun that messages use for this kind of account.
pub(crate) fn plural(kind: &Kind) -> Option<&'static str> {
    match kind {
        Kind::User(_) => Some("users"),
        Kind::Group(_) => Some("groups"),
        Kind::Contact(_) => Some("contacts"),
        Kind::Resource(_) => Some("resources"),
        Kind::Alias(_) => None,
    }
}

#[cfg(test)]
mod tests;
