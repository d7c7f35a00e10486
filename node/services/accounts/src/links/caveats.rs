//! Finds what forbids a link, and what speaks against it.

use std::collections::{BTreeSet, HashMap};

use posthouse_api_types::LinkCaveat;
use posthouse_archive::MailboxHolds;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Directory, LocalState,
    MailboxTransfer, MailingList, Rights, name,
};

use super::{
    Pair,
    candidates::{has_active_entry, has_entry},
    has_placeholder_name, is_same_entry,
};

/// The account that each removed account becomes.
pub(super) type Successors = HashMap<AccountId, AccountId>;

/// Returns why two accounts cannot become one.
pub(super) fn obstacle(directory: &Directory, pair: &Pair) -> Option<&'static str> {
    let Pair { keep, other, takes_entry } = pair;
    let either = |test: &dyn Fn(&Account) -> bool| test(keep) || test(other);
    let is_contact = matches!(other.kind, AccountKind::Contact(_));
    let is_same_kind = std::mem::discriminant(&keep.kind) == std::mem::discriminant(&other.kind);
    let is_special_group = |one: &Account| {
        directory.is_dynamic_group(one.id) || directory.contains::<MailingList>(one.id)
    };
    Some(if keep.id == other.id {
        "both are the same account"
    } else if either(&|one| matches!(one.kind, AccountKind::Alias(_)) || one.is_public()) {
        "aliases and public folders cannot be merged"
    } else if !is_same_kind && (*takes_entry || !is_contact) {
        "only accounts of the same type can be merged"
    } else if matches!(other.kind, AccountKind::Resource(_)) {
        "a resource cannot be merged, because its bookings would be lost"
    } else if !is_contact && either(&is_special_group) {
        "dynamic groups and mailing lists cannot be merged, because they choose their own members"
    } else if either(&|one| directory.contains::<MailboxTransfer>(one.id)) {
        "one of the users is being deleted"
    } else if *takes_entry && !has_entry(directory, other) {
        "the other account has no entry in a connected directory; merge the accounts instead"
    } else {
        return None;
    })
}

/// Compares the personal names of users and contacts. Returns `None` if one is missing.
pub(super) fn names_agree(one: &Account, other: &Account) -> Option<bool> {
    let names = |account: &Account| {
        let person = account.person()?;
        let full = (!person.surname.is_empty())
            .then(|| format!("{} {}", person.given_name, person.surname));
        let all = full.iter().chain([&account.display_name]).map(|it| name::fold_whitespace(it));
        // A display name that repeats the login name says nothing about the person.
        let known: Vec<_> = all.filter(|it| !it.is_empty() && *it != account.name).collect();
        (!known.is_empty()).then_some(known)
    };
    let (ours, theirs) = names(one).zip(names(other))?;
    Some(ours.iter().any(|name| theirs.contains(name)))
}

/// Returns the reasons for which a pair needs a decision of its own, whatever other pairs there are.
pub(super) fn doubts(directory: &Directory, pair: &Pair) -> Vec<LinkCaveat> {
    let Pair { keep, other, takes_entry } = pair;
    let is_shared = |one: &Account| {
        matches!(one.state, AccountState::SharedMailbox | AccountState::LinkedMailbox)
    };
    let lacks_mailbox = |one: &Account| directory.source_attributes(one.id).without_mailbox;
    let is_new_entry = *takes_entry && !is_same_entry(keep, other);
    let differs =
        is_shared(keep) != is_shared(other) || lacks_mailbox(keep) != lacks_mailbox(other);
    let locks_out = keep.state.is_in_use() && !has_active_entry(directory, other);
    select([
        (
            LinkCaveat::NamesDiffer,
            !is_same_entry(keep, other) && names_agree(keep, other) == Some(false),
        ),
        (LinkCaveat::OtherType, is_new_entry && differs),
        (LinkCaveat::EntryDisabled, is_new_entry && locks_out),
    ])
}

/// Returns the consequences that a preview points out.
pub(super) fn consequences(directory: &Directory, pair: &Pair) -> Vec<LinkCaveat> {
    let Pair { keep, other, takes_entry } = pair;
    let has_rights = match &keep.kind {
        AccountKind::Group(group) => group.rights != Rights::None,
        _ => directory.rights(keep.id) != Rights::None,
    };
    let stays_disabled = match directory.account_states(keep.id) {
        Some(states) => has_entry(directory, keep) && states.local != LocalState::Enabled,
        None => !keep.state.is_in_use(),
    };
    let is_user = other.user().is_some();
    select([
        (LinkCaveat::Administrator, *takes_entry && has_rights),
        (LinkCaveat::StaysDisabled, stays_disabled),
        (LinkCaveat::SettingsLost, is_user && !has_placeholder_name(other)),
        (LinkCaveat::OnHold, is_user && MailboxHolds::for_account(directory, other.id).any()),
    ])
}

fn select<const N: usize>(tests: [(LinkCaveat, bool); N]) -> Vec<LinkCaveat> {
    tests.into_iter().filter_map(|(caveat, applies)| applies.then_some(caveat)).collect()
}

/// Returns the members in use that only the group whose member list is dropped has.
pub(super) fn lost_members(
    directory: &Directory,
    pair: &Pair,
    successors: &Successors,
) -> Vec<AccountId> {
    let members = |group: &Account| match &group.kind {
        AccountKind::Group(group) => {
            group.members.iter().map(|id| *successors.get(id).unwrap_or(id)).collect()
        }
        _ => BTreeSet::new(),
    };
    let (keep, other): (BTreeSet<AccountId>, _) = (members(&pair.keep), members(&pair.other));
    let (dropped, result) = if pair.takes_entry { (keep, other) } else { (other, keep) };
    let is_in_use =
        |id: &AccountId| directory.entry(*id).is_some_and(|it| it.view().state.is_in_use());
    dropped.difference(&result).copied().filter(is_in_use).collect()
}

/// Returns the oldest local full administrator if none stays local, given those who `leave`. Such an
/// account is the way in while the directory is down.
pub(super) fn last_local_administrator(
    directory: &Directory,
    leave: &BTreeSet<AccountId>,
) -> Option<AccountId> {
    let all = directory.administrators().into_iter().filter_map(|id| directory.account(id));
    let local: Vec<_> = all
        .filter(|one| one.origin == AccountOrigin::Local && one.state == AccountState::Enabled)
        .filter(|one| one.user().is_some() && directory.rights(one.id) == Rights::Full)
        .collect();
    let oldest = local.iter().min_by_key(|one| (one.created, one.id))?;
    local.iter().all(|one| leave.contains(&one.id)).then_some(oldest.id)
}
