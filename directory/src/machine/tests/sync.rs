//! Tests that a sync never fails as a whole, and that local accounts win conflicts.

use crate::{
    AccountKind, AccountState, Change, ChangeRefusedError, Rights, SourceState, SyncBatch,
    testing::{SOURCE, TestDirectory, admin, group, id, mapped, source, user},
};

fn batch(upserts: Vec<crate::Account>) -> SyncBatch {
    SyncBatch { source: SOURCE, upserts, disables: Vec::new(), watermark: None, problem: None }
}

fn sync(upserts: Vec<crate::Account>) -> Change {
    Change::Sync(Box::new(batch(upserts)))
}

fn fixture() -> TestDirectory {
    fixture_at_level(5)
}

fn fixture_at_level(level: u32) -> TestDirectory {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(level));
    fixture.ok(Change::PutSource(Box::new(source())));
    fixture
}

#[test]
fn mapped_account_with_taken_name_is_disabled_until_name_is_free() {
    let mut fixture = fixture();
    fixture.put(user(10, "anna", &[]));
    let outcome = fixture
        .ok(sync(vec![mapped(user(20, "Anna", &["a.s"]), 1), mapped(user(21, "bob", &[]), 2)]));
    assert_eq!(outcome.collisions.len(), 1);
    assert_eq!(outcome.collisions[0].account, id(20));
    assert!(outcome.collisions[0].problems[0].contains("anna@example.test"), "{outcome:?}");
    assert_eq!(
        fixture.shared.index.read().user_by_login("anna").map(|a| a.id()),
        Some(id(10)),
        "local wins"
    );
    assert!(matches!(fixture.account(id(20)).state, AccountState::Disabled(_)));
    assert_eq!(fixture.targets("anna@example.test"), ["anna"]);
    assert_eq!(fixture.targets("a.s@example.test"), [fixture.account(id(20)).name]);
    assert_eq!(fixture.shared.index.read().configuration.collisions, outcome.collisions);
    assert_eq!(fixture.shared.index.read().user_by_login("bob").map(|a| a.id()), Some(id(21)));
    // Repeating the sync changes nothing.
    let again = fixture.ok(sync(vec![mapped(user(20, "anna", &["a.s"]), 1)]));
    assert_eq!(again.collisions.len(), 1);
    fixture.ok(Change::RemoveAccount(id(10)));
    assert_eq!(
        fixture.shared.index.read().user_by_login("anna").map(|a| a.id()),
        Some(id(20)),
        "repaired"
    );
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled);
    assert!(fixture.shared.index.read().configuration.collisions.is_empty());
}

#[test]
fn conflicting_address_login_name_and_principal_are_dropped() {
    let mut fixture = fixture();
    let mut anna = user(10, "anna", &["info"]);
    let mut bob = mapped(user(20, "bob", &["info", "b"]), 1);
    for account in [&mut anna, &mut bob] {
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names = vec!["shared".into()];
            user.principals = vec!["shared@AD.TEST".into()];
        }
    }
    fixture.put(anna);
    let outcome = fixture.ok(sync(vec![bob]));
    assert_eq!(outcome.collisions[0].problems.len(), 3, "{outcome:?}");
    let bob = fixture.account(id(20));
    assert_eq!(
        (bob.state.clone(), bob.addresses.clone()),
        (AccountState::Enabled, vec!["b".to_owned()])
    );
    assert_eq!(fixture.targets("info@example.test"), ["anna"]);
    assert!(bob.user().is_some_and(|u| u.login_names.is_empty() && u.principals.is_empty()));
}

#[test]
fn invalid_names_and_texts_do_not_fail_batch() {
    let mut fixture = fixture();
    let mut odd =
        mapped(user(20, "jürgen müller", &["bad address@@", "j@elsewhere.test", "j.m"]), 1);
    odd.display_name = format!("J\u{7}{}", "ü".repeat(2_000));
    let outcome = fixture.ok(sync(vec![odd, mapped(user(21, "bob", &[]), 2)]));
    assert_eq!(outcome.collisions.len(), 1);
    let odd = fixture.account(id(20));
    assert!(odd.name.starts_with("j_rgen_m_ller~"), "{}", odd.name);
    assert_eq!(odd.addresses, ["j.m"]);
    assert!(odd.display_name.len() <= 1_024 && odd.display_name.starts_with("Jü"));
    assert!(fixture.shared.index.read().user_by_login("bob").is_some());
}

#[test]
fn accounts_match_by_key_and_keep_local_data() {
    let mut fixture = fixture();
    fixture.ok(sync(vec![mapped(user(20, "anna", &["anna.smith"]), 1)]));
    fixture.ok(Change::SetRights { account: id(20), rights: Rights::ReadOnly });
    let mut edited = fixture.account(id(20));
    edited.addresses.push("sales".into());
    fixture.put(edited);
    // The upsert has another id, a new name and a new primary address, and a group refers to the id
    // that is replaced.
    fixture.ok(sync(vec![
        mapped(user(30, "anna.bell", &["a.bell"]), 1),
        mapped(group(31, "Staff", &["staff"], &[30]), 2),
    ]));
    assert!(fixture.shared.index.read().entry(id(30)).is_none());
    assert_eq!(fixture.shared.index.read().rights(id(20)), Rights::ReadOnly);
    for address in ["anna", "anna.smith", "anna.bell", "a.bell", "sales", "staff"] {
        assert_eq!(fixture.targets(&format!("{address}@example.test")), ["anna.bell"], "{address}");
    }
    // The former addresses survive the next sync.
    fixture.ok(sync(vec![mapped(user(20, "anna.bell", &["a.bell"]), 1)]));
    assert_eq!(fixture.targets("anna@example.test"), ["anna.bell"]);
    let shown =
        fixture.shared.index.read().entry(id(20)).map(|e| e.view().primary_address().to_owned());
    assert_eq!(shown.as_deref(), Some("a.bell@example.test"));
}

#[test]
fn account_removed_from_source_is_disabled_not_deleted() {
    let mut fixture = fixture();
    fixture.put(user(10, "local", &[]));
    fixture.ok(sync(vec![mapped(user(20, "anna", &[]), 1)]));
    let mut gone = batch(Vec::new());
    gone.disables = vec![
        (id(20), "no longer in the directory".into()),
        (id(10), "x".into()),
        (id(99), "x".into()),
    ];
    gone.watermark = Some(vec![9]);
    gone.problem = Some("two of three controllers are away".into());
    fixture.ok(Change::Sync(Box::new(gone)));
    assert_eq!(
        fixture.account(id(20)).state,
        AccountState::Disabled("no longer in the directory".into())
    );
    assert_eq!(fixture.account(id(10)).state, AccountState::Enabled, "not of this source");
    assert_eq!(fixture.targets("anna@example.test"), ["anna"], "mail is kept");
    let source = fixture.shared.index.read().configuration.sources[0].clone();
    assert_eq!(source.watermark.as_deref(), Some(&[9][..]));
    assert_eq!(source.problem, "two of three controllers are away");
    fixture.ok(sync(vec![mapped(user(20, "anna", &[]), 1)]));
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled, "it is back");
    fixture.ok(Change::RemoveSource(SOURCE));
    assert!(matches!(fixture.account(id(20)).state, AccountState::Disabled(_)));
}

#[test]
fn local_state_overrides_source_state() {
    let left = || AccountState::Disabled("left".into());
    let disabled_in_source = || SourceState::Disabled.encode();
    let sync_state = |state: AccountState| {
        let mut bob = mapped(user(20, "bob", &["info", "b"]), 1);
        bob.state = state;
        sync(vec![bob])
    };
    let gone = || {
        let disables = vec![(id(20), SourceState::Removed.reason().into())];
        Change::Sync(Box::new(SyncBatch { disables, ..batch(Vec::new()) }))
    };
    let set_locally = |state| Change::SetState { account: id(20), state };
    // Freeing an address retries the degraded account, whose stored source data predates the local
    // decision.
    let free = || Change::RemoveAccount(id(11));
    for (level, changes, after) in [
        (5, vec![set_locally(left()), free()], left()),
        (5, vec![set_locally(left()), sync_state(AccountState::Enabled)], left()),
        (5, vec![set_locally(left()), sync_state(disabled_in_source()), free()], left()),
        (5, vec![set_locally(left()), gone(), sync_state(AccountState::Enabled)], left()),
        (
            5,
            vec![
                set_locally(left()),
                sync_state(left()),
                set_locally(AccountState::Enabled),
                free(),
            ],
            AccountState::Enabled,
        ),
        (5, vec![gone(), free(), sync_state(AccountState::Enabled)], AccountState::Enabled),
        (5, vec![sync_state(disabled_in_source()), free()], disabled_in_source()),
        (
            5,
            vec![sync_state(disabled_in_source()), free(), sync_state(AccountState::Enabled)],
            AccountState::Enabled,
        ),
        // Below level 5, the behaviour must match that of older releases, which may still be in the
        // cluster.
        (4, vec![set_locally(left()), free()], AccountState::Enabled),
        (4, vec![set_locally(left()), gone()], SourceState::Removed.encode()),
    ] {
        let mut fixture = fixture_at_level(level);
        fixture.put(user(10, "anna", &["info"]));
        fixture.put(user(11, "carl", &[]));
        assert_eq!(fixture.ok(sync_state(AccountState::Enabled)).collisions.len(), 1);
        let case = format!("{level} {changes:?}");
        changes.into_iter().for_each(|change| drop(fixture.ok(change)));
        assert_eq!(fixture.account(id(20)).state, after, "{case}");
    }
}

#[test]
fn hidden_account_stays_hidden_when_collision_is_resolved() {
    let mut fixture = fixture();
    fixture.put(user(10, "anna", &["info"]));
    fixture.ok(sync(vec![mapped(user(20, "bob", &["info"]), 1)]));
    let mut hidden = fixture.account(id(20));
    hidden.published = false;
    fixture.put(hidden);
    fixture.ok(Change::RemoveAccount(id(10)));
    assert_eq!(fixture.targets("info@example.test"), ["bob"], "repaired");
    assert!(!fixture.account(id(20)).published);
}

#[test]
fn batch_size_and_source_are_validated() {
    let mut fixture = fixture();
    let wrong = fixture.run(sync(vec![user(20, "anna", &[])]));
    assert!(matches!(wrong, Err(ChangeRefusedError::Invalid(_))), "{wrong:?}");
    let mut none = batch(Vec::new());
    none.source = crate::SourceId(uuid::Uuid::nil());
    assert!(matches!(
        fixture.run(Change::Sync(Box::new(none))),
        Err(ChangeRefusedError::NotFound(_))
    ));
    let mut many = batch(Vec::new());
    many.disables = vec![(id(1), String::new()); SyncBatch::MAX_ACCOUNTS + 1];
    assert!(fixture.run(Change::Sync(Box::new(many))).is_err());
}

#[test]
fn sync_may_disable_last_administrator_and_is_audited() {
    let mut fixture = fixture();
    fixture.ok(sync(vec![mapped(admin(20, "root"), 1)]));
    fixture.ok(Change::SetRights { account: id(20), rights: Rights::Full });
    let mut gone = batch(Vec::new());
    gone.disables = vec![(id(20), "disabled in the directory".into())];
    fixture.ok(Change::Sync(Box::new(gone)));
    let lines =
        crate::machine::read_audit(fixture.machine.db.connection(), None, 10, |_| true).unwrap();
    assert!(lines.iter().any(|l| l.text.contains("no full administrator")), "{lines:?}");
}

#[test]
fn watermark_alone_is_stored_without_a_notification() {
    let mut fixture = fixture();
    let mut updates = fixture.shared.updates.subscribe();
    let configuration = Some(crate::DirectoryUpdate::Configuration);
    for (number, problem, update) in [(1, "", None), (2, "unreachable", configuration)] {
        let (watermark, problem) = (Some(vec![number]), Some(problem.to_owned()));
        fixture.ok(Change::Sync(Box::new(SyncBatch { watermark, problem, ..batch(Vec::new()) })));
        let stored = fixture.shared.index.read().configuration.sources[0].watermark.clone();
        assert_eq!((stored, updates.try_recv().ok()), (Some(vec![number]), update));
    }
}
