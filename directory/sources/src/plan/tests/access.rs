//! Tests that a user whom the directory shuts out loses access, whatever else the plan withholds.

use super::*;
use crate::entry_access::EntryAccess;

fn plan(config: &PlanConfig, previous: &KnownAccounts, read: &ReadResult) -> SyncPlan {
    plan_sync(config, previous, read, &mut || panic!("nobody is new"))
}

fn known_with_states(entries: Vec<MappedEntry>) -> KnownAccounts {
    KnownAccounts { states: Some(HashMap::new()), ..known(entries) }
}

fn set_state(previous: &mut KnownAccounts, index: usize, state: AccountState) -> AccountId {
    let account = Account { state, ..previous.accounts[index].account().unwrap() };
    previous.accounts[index] = packed(account);
    previous.accounts[index].id()
}

/// Returns a full read of 47 users without the first `missing`, whose lookups give `found`.
fn without(missing: u8, found: impl Fn(u8) -> Option<EntryAccess>) -> ReadResult {
    let lookups = (1..=missing).map(|number| (key(number), found(number))).collect();
    ReadResult { lookups, ..full(users(47).split_off(missing.into())) }
}

#[test]
fn missing_user_follows_the_entry_while_removals_are_withheld() {
    let enabled = EntryAccess::default();
    let expiring = |expires| EntryAccess { expires: Some(expires), ..enabled };
    let previous = known_with_states(users(47));
    let first = previous.accounts[0].id();
    let unread = ReadResult { lookups: Lookups::new(), ..without(20, |_| None) };
    assert_eq!(plan(&mapping(), &previous, &unread).keys_to_look_up.len(), 20);
    // found → (disabled, suspended)
    for (found, is_disabled, is_suspended) in [
        (Some(enabled), false, false),
        (Some(EntryAccess { is_disabled: true, ..enabled }), true, false),
        (Some(expiring(NOW)), true, false),
        (Some(expiring(Timestamp(NOW.0 + 1))), false, false),
        (None, false, true),
    ] {
        let read = without(20, |number| if number == 1 { found } else { Some(enabled) });
        let plan = plan(&mapping(), &previous, &read);
        assert_eq!(plan.withheld, Some(WithheldRemovals { missing: 20, total: 47 }));
        let disables = Vec::from_iter(is_disabled.then(|| (first, DISABLED_IN_SOURCE.to_owned())));
        assert_eq!(plan.disables, disables, "{found:?}");
        let suspended = plan.mail.iter().map(|m| (m.account, m.source_mail.access.missing_since));
        let expected = Vec::from_iter(is_suspended.then_some((first, Some(NOW))));
        assert_eq!(Vec::from_iter(suspended), expected, "{found:?}");
    }
}

#[test]
fn missing_user_whose_expiry_is_known_is_not_disabled() {
    let mut entries = users(47);
    entries[0] = modify_user(user(1, "u1"), |user| user.expires = Some(NOW));
    let expires = |number: u8| (number == 1).then_some(NOW);
    let read = without(20, |n| Some(EntryAccess { expires: expires(n), ..Default::default() }));
    let plan = plan(&mapping(), &known_with_states(entries), &read);
    assert!(plan.disables.is_empty() && plan.withheld.is_some());
}

#[test]
fn users_who_were_disabled_and_moved_need_no_confirmation_but_shared_mailboxes_do() {
    let read = without(7, |_| Some(EntryAccess { is_disabled: true, ..EntryAccess::default() }));
    let mut previous = known_with_states(users(47));
    let leavers = plan(&mapping(), &previous, &read);
    assert_eq!((leavers.disables.len(), leavers.withheld), (7, None));
    for index in 0..7 {
        set_state(&mut previous, index, SourceState::Shared.encode());
    }
    let mailboxes = plan(&mapping(), &previous, &read);
    assert!(mailboxes.disables.is_empty() && mailboxes.withheld.is_some());
}

#[test]
fn suspension_ends_when_the_entry_is_listed_or_read() {
    let mut previous = known_with_states(users(1));
    let access = SourceAccess { missing_since: Some(NOW), ..SourceAccess::default() };
    let suspended = SourceAttributes { access, ..SourceAttributes::default() };
    previous.source_mail.insert(previous.accounts[0].id(), suspended);
    let listed = ReadResult { listed_keys: Some([key(1)].into()), ..ReadResult::default() };
    for read in [listed, incremental(users(1))] {
        let plan = plan(&mapping(), &previous, &read);
        assert_eq!(plan.mail[0].source_mail.access, SourceAccess::default());
    }
    assert!(plan(&mapping(), &previous, &incremental(Vec::new())).mail.is_empty());
}

#[test]
fn confirmed_removals_do_not_hold_up_a_single_one() {
    let mut previous = known_with_states(users(47));
    for index in 0..20 {
        set_state(&mut previous, index, SourceState::Removed.encode());
    }
    let read = without(21, |_| Some(EntryAccess::default()));
    for (confirmed_at, removed) in [(None, 0), (Some(NOW), 1)] {
        let plan = plan(&PlanConfig { confirmed_at, ..mapping() }, &previous, &read);
        assert_eq!((plan.disables.len(), plan.withheld.is_none()), (removed, removed == 1));
    }
}

#[test]
fn source_state_of_a_locally_disabled_user_is_followed() {
    let mut previous = known_with_states(users(2));
    let left = AccountState::Disabled("left".into());
    let id = set_state(&mut previous, 0, left.clone());
    let upserted = |previous: &KnownAccounts, disabled| {
        let read = incremental(vec![modify_user(user(1, "u1"), |user| user.disabled = disabled)]);
        plan(&mapping(), previous, &read).changed.get(0).map(|account| account.state)
    };
    assert_eq!(upserted(&previous, false), Some(AccountState::Enabled), "it was unknown");
    let states =
        AccountStates { source: SourceState::Enabled, ..AccountStates::decode(&left, &[]) };
    previous.states = Some([(id, states)].into());
    assert_eq!(upserted(&previous, false), None);
    assert_eq!(upserted(&previous, true), Some(SourceState::Disabled.encode()));
    let gone = plan(&mapping(), &previous, &full(users(2).split_off(1)));
    assert_eq!(gone.disables, [(id, DELETED_IN_SOURCE.to_owned())]);
}

#[test]
fn groups_of_a_deleted_user_are_read_again() {
    let mut entries = users(3);
    entries.extend([group(10, "with", &[1, 2]), group(11, "without", &[2])]);
    let read = ReadResult { deleted: vec![key(1)], ..ReadResult::default() };
    let plan = plan(&mapping(), &known_with_states(entries), &read);
    assert_eq!(Vec::from_iter(plan.competitors.into_iter().map(|group| group.key)), [key(10)]);
}
