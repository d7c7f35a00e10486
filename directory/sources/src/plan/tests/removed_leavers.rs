//! Tests for the entries of the users whom the leaver policy has removed.

use super::*;
use crate::plan::known_entries::removed_leavers::RemovedLeaver;

#[test]
fn removed_leaver_gets_the_former_account_only_after_a_return() {
    let former = AccountId(Uuid::from_u128(5));
    let anna = || user(1, "anna");
    let disabled = modify_user(anna(), |user| user.disabled = true);
    let expired = modify_user(anna(), |user| user.expires = Some(NOW));
    let named = MappedEntry { key: b"anna".to_vec(), ..anna() };
    // The last column says whether an account is created, and whether it is the former one.
    for (entry, mailbox, expected) in [
        (disabled.clone(), Some(former), None),
        (disabled, None, None),
        (expired, Some(former), None),
        (anna(), Some(former), Some(true)),
        (anna(), None, Some(false)),
        (named, Some(former), Some(false)),
    ] {
        let mut previous = KnownAccounts::default();
        let leaver = RemovedLeaver { dn: entry.dn.clone(), is_own: true, mailbox };
        previous.entries.removed_leavers.0.insert(entry.key.clone(), leaver);
        let plan = run(&mapping(), &previous, &full(vec![entry]));
        assert_eq!(plan.new.first().map(|id| *id == former), expected, "{plan:?}");
        assert_eq!(plan.accounts.len(), plan.new.len());
    }
}

#[test]
fn disabled_entry_keeps_the_manager_that_a_script_has_cleared() {
    let manager = Some(AccountId(Uuid::from_u128(5)));
    for (disabled, expected) in [(true, manager), (false, None)] {
        let mut previous = known(vec![user(1, "anna")]);
        let anna = previous.accounts[0].id();
        previous.source_mail.insert(anna, SourceAttributes { manager, ..Default::default() });
        let entry = modify_user(user(1, "anna"), |user| user.disabled = disabled);
        let plan = plan_sync(&mapping(), &previous, &full(vec![entry]), &mut AccountId::default);
        let stored = plan.mail.first().map_or(manager, |change| change.source_mail.manager);
        assert_eq!(stored, expected);
    }
}
