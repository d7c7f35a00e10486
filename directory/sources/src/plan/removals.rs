//! Decides what happens to the accounts that a source no longer lists. Many removals wait for the
//! administrator's confirmation, but a user whom the directory shuts out loses access at once.

use std::{
    collections::{BTreeSet, HashSet},
    time::Duration,
};

use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountOriginView, AccountView, SourceAccess,
    SourceAttributes, SourceState,
};

use super::{
    EntryRef, KnownAccounts, MailChange, PlanConfig, ReadResult, SyncPlan, WithheldRemovals,
    first_login, is_removed, source_key,
};
use crate::entries::ListedEntry;

/// The number of removals that never needs confirmation, regardless of the percentage threshold.
pub const MIN_REMOVAL_THRESHOLD: usize = 5;
/// Up to a quarter of the accounts may be removed without confirmation, provided that a lookup by
/// key has verified each deletion.
const VERIFIED_REMOVAL_DIVISOR: usize = 4;
/// Removals within this window count together, so that a directory that loses a few accounts every
/// minute also reaches the threshold.
pub const REMOVAL_WINDOW: Duration = Duration::from_hours(24);

/// Determines which accounts have been removed, and whether to disable them or wait for
/// confirmation.
pub(super) fn plan_removals(
    config: &PlanConfig,
    previous: &KnownAccounts,
    read: &ReadResult,
    (existing, rekeyed): (Option<&HashSet<&[u8]>>, &HashSet<AccountId>),
    entries: &[EntryRef<'_>],
    plan: &mut SyncPlan,
) {
    let read_keys: HashSet<&[u8]> = entries.iter().map(|entry| entry.header.key).collect();
    let deleted: HashSet<&[u8]> = read.deleted.iter().map(Vec::as_slice).collect();
    let exists = |key: &[u8]| existing.is_some_and(|keys| keys.contains(key));
    // When entries are selected individually, a full sync retains only the selected ones. Any other
    // entry has been deselected, so it counts as missing even if it still exists.
    let is_listed = |key: &[u8]| (config.selected.is_none() || !read.is_full) && exists(key);
    let planner = RemovalPlanner { config, previous, read };
    let mut missing = MissingAccounts::default();
    for entry in &previous.accounts {
        let account = entry.view();
        let Some(key) = source_key(&account) else { continue };
        if is_removed(&account)
            || rekeyed.contains(&account.id)
            || !previous.follows_source(account.id, &account.state.into())
        {
            continue;
        }
        let counts = planner.counts(&account);
        missing.active += usize::from(counts);
        if read_keys.contains(key) {
            continue;
        }
        if is_listed(key) {
            let access = config.access_after_read(previous.access(account.id), None);
            planner.set_access(account.id, access, plan);
        } else if existing.is_some() || deleted.contains(key) {
            missing.counted += usize::from(counts);
            // A lagging server may not have a recently created or changed account yet, unless it has
            // listed that account before.
            let is_recent = !deleted.contains(key)
                && config.unseen.as_ref().is_none_or(|unseen| unseen.contains(key))
                && (config.may_be_unreplicated(account.changed)
                    || config.may_be_unreplicated(account.created));
            match (counts && !planner.is_shut_out(&account), is_recent) {
                (true, false) => missing.doubtful.push(entry),
                (false, false) => missing.out_anyway.push(entry),
                (_, true) => missing.recent.push(entry),
            }
        }
    }
    let key = |entry: &&AccountEntry| source_key(&entry.view()).map(<[u8]>::to_vec);
    plan.unseen = existing.map(|_| missing.recent.iter().filter_map(key).collect());
    let (removed, kept) = planner.apply_threshold(missing, plan);
    for account in removed.into_iter().map(AccountEntry::view) {
        let state = match source_key(&account).is_some_and(exists) {
            true => SourceState::NotSelected,
            false => SourceState::Removed,
        };
        plan.disables.push((account.id, state.reason().to_owned()));
    }
    kept.into_iter().for_each(|entry| planner.follow_user(&entry.view(), plan));
}

/// The accounts that the source no longer has.
#[derive(Default)]
struct MissingAccounts<'a> {
    /// Those that a mistake would lock out. The threshold applies to them.
    doubtful: Vec<&'a AccountEntry>,
    /// Those that are disabled locally or shut out by the directory.
    out_anyway: Vec<&'a AccountEntry>,
    /// Those that the server may not have received yet.
    recent: Vec<&'a AccountEntry>,
    /// The number of accounts that count towards the threshold, including the missing ones.
    active: usize,
    /// The number of missing accounts among `active`.
    counted: usize,
}

struct RemovalPlanner<'a> {
    config: &'a PlanConfig,
    previous: &'a KnownAccounts,
    read: &'a ReadResult,
}

impl<'a> RemovalPlanner<'a> {
    /// Returns whether the removal of an account counts towards the threshold.
    fn counts(&self, account: &AccountView<'_>) -> bool {
        !self.previous.is_disabled_locally(account.id, &account.state.into())
    }

    fn source_state(&self, account: &AccountView<'_>) -> SourceState {
        self.previous.states_of(account.id, &account.state.into()).source
    }

    /// Returns whether a lookup has found a missing user disabled or expired. The entries of shared
    /// and linked mailboxes always are disabled.
    fn is_shut_out(&self, account: &AccountView<'_>) -> bool {
        let found = source_key(account).and_then(|key| *self.read.lookups.get(key)?);
        found.is_some_and(|found| found.is_shut_out(self.config.now))
            && !matches!(self.source_state(account), SourceState::Shared | SourceState::Linked)
    }

    fn recent_removals(&self) -> usize {
        let is_recent = |account: &AccountView<'_>| {
            is_removed(account)
                && self.config.now.since(account.changed) < REMOVAL_WINDOW
                && self.config.confirmed_at < Some(account.changed)
                && self.counts(account)
        };
        self.previous.accounts.iter().map(AccountEntry::view).filter(is_recent).count()
    }

    /// Returns the accounts that are removed now and those that are kept, and reports withheld
    /// removals in `plan`.
    fn apply_threshold(
        &self,
        missing: MissingAccounts<'a>,
        plan: &mut SyncPlan,
    ) -> (Vec<&'a AccountEntry>, Vec<&'a AccountEntry>) {
        let MissingAccounts { doubtful, out_anyway, recent, active, counted } = missing;
        if doubtful.is_empty() {
            return (out_anyway, recent);
        }
        let config = self.config;
        // If every account is missing, the response is probably faulty.
        let all_missing = counted == active;
        let recent_removals = self.recent_removals();
        let total = active + recent_removals;
        let percent = usize::from(config.removal_threshold_percent);
        let allowed = MIN_REMOVAL_THRESHOLD.max(total.saturating_mul(percent) / 100);
        let verifiable =
            !all_missing && doubtful.len() + recent_removals <= total / VERIFIED_REMOVAL_DIVISOR;
        let key = |entry: &&AccountEntry| source_key(&entry.view()).map(<[u8]>::to_vec);
        let (verified, unverified): (Vec<_>, Vec<_>) = doubtful.into_iter().partition(|entry| {
            verifiable && key(entry).is_some_and(|key| config.verified_deleted.contains(&key))
        });
        let many = all_missing || unverified.len() + recent_removals > allowed;
        if !many || unverified.is_empty() || config.removals_confirmed {
            return ([verified, unverified, out_anyway].concat(), recent);
        }
        let shut_out = out_anyway.iter().filter(|entry| self.counts(&entry.view())).count();
        plan.withheld =
            Some(WithheldRemovals { missing: unverified.len() + shut_out, total: active });
        if verifiable {
            plan.keys_to_verify = unverified.iter().filter_map(key).collect();
        }
        withhold_same_name_accounts(&unverified, plan);
        (verified, [unverified, out_anyway, recent].concat())
    }

    /// Applies what the directory says about a missing user whose account is kept.
    fn follow_user(&self, account: &AccountView<'_>, plan: &mut SyncPlan) {
        let Some(key) = source_key(account).filter(|_| account.user().is_some()) else { return };
        let Some(found) = self.read.lookups.get(key) else {
            return plan.keys_to_look_up.push(key.to_vec());
        };
        let known = self.previous.access(account.id);
        let access = match found {
            Some(found) => self.config.access_after_read(known, found.password_set),
            None => {
                let since = known.missing_since.unwrap_or(self.config.now);
                SourceAccess { missing_since: Some(since), ..known }
            }
        };
        self.set_access(account.id, access, plan);
        let expires = account.user().and_then(|user| user.expires);
        let is_known = self.source_state(account) == SourceState::Disabled
            || expires.is_some_and(|expires| expires <= self.config.now);
        if self.is_shut_out(account) && !is_known {
            plan.disables.push((account.id, SourceState::Disabled.reason().to_owned()));
        }
    }

    fn set_access(&self, account: AccountId, access: SourceAccess, plan: &mut SyncPlan) {
        if self.config.stores_access && access != self.previous.access(account) {
            let known = self.previous.source_mail.get(&account).cloned().unwrap_or_default();
            let source_mail = SourceAttributes { access, ..known };
            plan.mail.push(MailChange {
                account,
                source_mail,
                published: None,
                max_send_size: None,
            });
        }
    }
}

/// Returns the unread groups that list an account which the plan removes, or whose former entry was
/// deleted. A group's entry does not change when Active Directory drops a deleted member from it.
pub(super) fn groups_with_removed_members(
    previous: &KnownAccounts,
    read: &ReadResult,
    plan: &SyncPlan,
) -> Vec<ListedEntry> {
    let removed = plan
        .disables
        .iter()
        .filter(|(_, reason)| SourceState::from_reason(reason) == Some(SourceState::Removed));
    let removed: HashSet<AccountId> = removed.map(|(id, _)| *id).collect();
    let unlinked = read.deleted.iter().filter_map(|key| previous.entries.unlinked_account(key));
    let dropped: HashSet<AccountId> = removed.iter().copied().chain(unlinked).collect();
    if dropped.is_empty() {
        return Vec::new();
    }
    let read: HashSet<AccountId> = plan.mapped.iter().copied().collect();
    let is_affected = |group: &AccountView<'_>| {
        !(is_removed(group) || removed.contains(&group.id) || read.contains(&group.id))
            && group.members().any(|member| dropped.contains(&member))
    };
    let groups = previous.accounts.iter().map(AccountEntry::view).filter(is_affected);
    let listed = |group: AccountView<'_>| match group.origin {
        AccountOriginView::Mapped { key, dn, .. } => {
            Some(ListedEntry { key: key.to_vec(), dn: dn.to_owned() })
        }
        AccountOriginView::Local => None,
    };
    groups.filter_map(listed).collect()
}

/// Withholds new accounts that have the login names of missing ones. Many such pairs indicate a
/// rebuilt directory with new keys, or a wrong key attribute, so an administrator must review them
/// first.
fn withhold_same_name_accounts(missing: &[&AccountEntry], plan: &mut SyncPlan) {
    let names: HashSet<&str> =
        missing.iter().filter_map(|account| first_login(&account.view())).collect();
    let has_same_name = |account: &Account| {
        let login = account.user().and_then(|user| user.login_names.first());
        plan.new.contains(&account.id) && login.is_some_and(|login| names.contains(login.as_str()))
    };
    let withheld_ids: BTreeSet<AccountId> =
        plan.changed.iter().filter(has_same_name).map(|account| account.id).collect();
    if withheld_ids.is_empty() {
        return;
    }
    plan.warnings.push(format!(
        "{} users have the same names as missing users but different keys, and are not mapped; \
         check whether the directory was rebuilt or the key attribute has changed",
        withheld_ids.len()
    ));
    let changed = std::mem::take(&mut plan.changed).drain();
    plan.changed = changed.filter(|account| !withheld_ids.contains(&account.id)).collect();
    plan.mapped.retain(|id| !withheld_ids.contains(id));
    plan.new.retain(|id| !withheld_ids.contains(id));
    plan.mail.retain(|mail| !withheld_ids.contains(&mail.account));
}
