//! Tests the conflict reports, and logins with names that are not valid in an address.

use crate::{
    Account, AccountKind, AccountState, Change, DocumentSpace, SourceState, SyncConflict,
    testing::{DOMAIN, OTHER, SOURCE, TestDirectory, entry, id, user},
};

fn conflicts(fixture: &TestDirectory) -> Vec<SyncConflict> {
    fixture.shared.index.read().conflicts(SOURCE)
}

#[test]
fn recreated_user_is_reported_until_the_former_account_is_deleted() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![entry(20, "leaver", &["leaver@example.test"])], &[]);
    fixture.sync(vec![entry(21, "leaver", &["leaver@example.test"])], &[20]);
    let [conflict] = &conflicts(&fixture)[..] else { panic!("{:?}", conflicts(&fixture)) };
    assert!(conflict.message.starts_with("leaver is disabled as leaver~"), "{conflict:?}");
    assert!(conflict.remedy.contains("user remove leaver@example.test"), "{conflict:?}");
    // A password login finds the former account by name, and a ticket finds the new one by SID.
    for number in [20, 21] {
        assert_eq!(fixture.shared.index.read().login_conflict(id(number)).as_ref(), Some(conflict));
    }
    fixture.ok(Change::RemoveAccount(id(20)));
    assert_eq!(conflicts(&fixture), []);
    assert_eq!(fixture.account(id(21)).state, AccountState::Enabled);
}

#[test]
fn local_user_never_passes_for_a_removed_one() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.put(Account { state: SourceState::Removed.encode(), ..user(10, "leaver", &[]) });
    fixture.sync(vec![entry(21, "leaver", &[])], &[]);
    let [conflict] = &conflicts(&fixture)[..] else { panic!("{:?}", conflicts(&fixture)) };
    assert!(conflict.remedy.contains("other account"), "{conflict:?}");
    assert_eq!(fixture.shared.index.read().login_conflict(id(10)), None);
}

#[test]
fn only_current_conflicts_of_accounts_in_use_are_listed() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.put(user(10, "info", &[]));
    let disabled = SourceState::Disabled.encode();
    let entries = vec![
        entry(20, "anna", &["info@example.test"]),
        entry(21, "иван", &[]),
        Account { state: disabled, ..entry(22, "gone", &["info@example.test"]) },
        entry(23, "hans", &["a@example.test"]),
        entry(24, "petra", &["b@example.test"]),
    ];
    fixture.sync(entries, &[]);
    let swapped = [(23, "hans", "b@example.test"), (24, "petra", "a@example.test")];
    fixture.sync(swapped.map(|(n, name, address)| entry(n, name, &[address])).into(), &[]);
    fixture.ok(Change::PutDocument {
        space: DocumentSpace::SourceAttributes,
        key: id(23).0.as_bytes().to_vec(),
        value: Some(r#"{"outranked":["a@example.test"]}"#.to_owned()),
    });
    let expected = [
        (20, false, "info@example.test", "other account"),
        (21, false, "иван is disabled", "an address in a hosted domain"),
        (23, true, "assigns a@example.test to petra", "Remove the address"),
    ];
    let found = conflicts(&fixture);
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (conflict, (number, decided, message, remedy)) in found.iter().zip(expected) {
        assert_eq!((conflict.account, conflict.decided_by_source), (id(number), decided));
        assert!(conflict.message.contains(message), "{conflict:?}");
        assert!(conflict.remedy.contains(remedy), "{conflict:?}");
    }
    fixture.sync(Vec::new(), &[20, 21, 23]);
    assert_eq!(conflicts(&fixture), []);
}

#[test]
fn unqualified_source_login_name_identifies_its_user() {
    let mut fixture = TestDirectory::new().with_source();
    let users = [(20, "zoe", "zoë"), (21, "anne.marie", "anne marie"), (22, "obrien", "o'brien")];
    let accounts = users.map(|(number, name, login)| {
        let mut account = entry(number, name, &[]);
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names = vec![format!("{login}@ad.example.test")];
        }
        account
    });
    fixture.sync(accounts.into(), &[]);
    let index = fixture.shared.index.read();
    for (name, expected) in [
        ("zoë", Some(20)),
        ("ZOË", Some(20)),
        ("zoe\u{308}", Some(20)),
        (" Anne Marie ", Some(21)),
        ("O'Brien", Some(22)),
        ("zoé", None),
        ("zoë@other.test", None),
        ("", None),
    ] {
        assert_eq!(index.user_by_login(name).map(|entry| entry.id()), expected.map(id), "{name}");
    }
    assert!(index.user_by_source_login(DOMAIN, "zoë").is_some());
    assert!(index.user_by_source_login(OTHER, "zoë").is_none());
}
