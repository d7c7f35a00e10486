use posthouse_directory::SyncScope;

use super::*;
use crate::{mapped::ForwardTarget, plan::scope::scope_of};

/// Returns the accounts of `u1`, `u2` and so on, who have the addresses of their names.
fn company(size: u8) -> Vec<AccountEntry> {
    let with_address = |entry: &AccountEntry| {
        let account = entry.account().unwrap();
        let address = format!("{}@example.test", account.name);
        AccountEntry::new(account, &[address])
    };
    known(users(size)).accounts.iter().map(with_address).collect()
}

fn within(scope: &SyncScope, accounts: &[AccountEntry]) -> Vec<AccountEntry> {
    let is_mentioned = |entry: &&AccountEntry| {
        let account = entry.view();
        let key = source_key(&account).unwrap().to_vec();
        let login = first_login(&account).unwrap().to_owned();
        scope.read_keys.contains(&key)
            || scope.referenced_keys.contains(&key)
            || scope.logins.contains(&login)
            || scope.addresses.contains(&account.primary_address().to_owned())
    };
    accounts.iter().filter(is_mentioned).cloned().collect()
}

fn outcome(accounts: Vec<AccountEntry>, read: &ReadResult) -> String {
    let previous = KnownAccounts { accounts, ..KnownAccounts::default() };
    let plan = plan_sync(&mapping(), &previous, read, &mut AccountId::default);
    format!("{:?} {plan:?}", Vec::from_iter(plan.changed.iter()))
}

/// Returns changed entries whose plans depend on the account of `u2`.
fn dependent_entries() -> Vec<MappedEntry> {
    let first = || user(1, "u1");
    let second = || MemberRef::Key(key(2));
    let none = MailAttributes::default;
    let with_mail = |mail| MappedEntry { mail, ..first() };
    vec![
        MappedEntry { addresses: vec!["u2@example.test".into()], ..first() },
        modify_user(first(), |user| user.principal_name = "u2@ad.example.test".into()),
        modify_user(first(), |user| user.principals = vec!["U2@AD.EXAMPLE.TEST".into()]),
        modify_user(first(), |user| user.additional_logins = vec!["u2".into()]),
        user(1, "ü2"),
        group(250, "team", &[2]),
        with_mail(MailAttributes { manager: Some(second()), ..none() }),
        with_mail(MailAttributes { allowed_senders: Some(vec![second()]), ..none() }),
        with_mail(MailAttributes { blocked_senders: vec![second()], ..none() }),
        with_mail(MailAttributes { forward: Some(ForwardTarget::Member(second())), ..none() }),
    ]
}

#[test]
fn two_accounts_give_the_same_plan_as_all_accounts_at_any_size() {
    for size in [5, 200] {
        let all = company(size);
        for entry in dependent_entries() {
            let read = incremental(vec![entry.clone()]);
            let few = within(&scope_of(&mapping(), &read).unwrap(), &all);
            assert!(few.len() <= 2, "{entry:?}");
            let expected = outcome(all.clone(), &read);
            assert_eq!(outcome(few, &read), expected, "{entry:?}");
            assert_ne!(outcome(all[..1].to_vec(), &read), expected, "{entry:?}");
        }
    }
}

#[test]
fn removals_and_references_by_name_need_all_accounts() {
    let changed = || incremental(users(1));
    let managed_by = |manager| {
        let mail = MailAttributes { manager: Some(manager), ..MailAttributes::default() };
        incremental(vec![MappedEntry { mail, ..user(1, "u1") }])
    };
    for (config, read) in [
        (mapping(), full(users(1))),
        (mapping(), ReadResult { listed_keys: Some(HashSet::new()), ..changed() }),
        (mapping(), ReadResult { deleted: vec![key(2)], ..changed() }),
        (mapping(), managed_by(MemberRef::Dn("cn=u2".into()))),
        (mapping(), managed_by(MemberRef::Login("u2".into()))),
        (PlanConfig { netbios: String::new(), ..mapping() }, changed()),
    ] {
        assert_eq!(scope_of(&config, &read), None, "{read:?}");
    }
}
