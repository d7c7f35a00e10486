//! Tests that an account outlives its directory entry, and that a reused name inherits nothing.

use uuid::Uuid;

use crate::{
    Account, AccountKind, AccountMerge, AccountOrigin, AccountState, Change, Delegate,
    DeliveryTarget, DocumentSpace, FormerEntry, PasswordVerifier, QueuedRecipientFlags,
    RetainedMailbox, SenderRestrictions, SourceAttributes, SourceId, SourceSpec, SourceState,
    SyncBatch,
    testing::{NOW, SOURCE, TestDirectory, alias, entry, group, id, mapped, source, user},
};

fn merge(keep: u128, twin: u128, takes_entry: bool) -> Change {
    let pair = AccountMerge { keep: id(keep), twin: id(twin), takes_entry };
    Change::All(vec![Change::put(id(twin), &RetainedMailbox::default()), Change::Merge(vec![pair])])
}

fn person(number: u8, name: &str, display_name: &str) -> Account {
    let mut account = entry(number, name, &[&format!("{name}@example.test")]);
    account.display_name = display_name.into();
    if let AccountKind::User(user) = &mut account.kind {
        user.login_names = vec![format!("corp\\{name}")];
    }
    account
}

fn login(fixture: &TestDirectory, name: &str) -> Option<u128> {
    fixture.shared.index.read().user_by_login(name).map(|entry| entry.id().0.as_u128())
}

fn mailboxes(fixture: &TestDirectory, address: &str) -> Vec<DeliveryTarget> {
    fixture.shared.index.read().resolve(address, NOW).targets
}

fn former_entries(fixture: &TestDirectory) -> Vec<Vec<u8>> {
    let documents = fixture.shared.index.read().documents(DocumentSpace::FormerEntry, &[]);
    documents
        .iter()
        .map(|(_, text)| serde_json::from_str::<FormerEntry>(text).unwrap().key)
        .collect()
}

#[test]
fn linked_account_keeps_its_id_and_gains_what_named_the_twin() {
    // The twin is blocked if it has the same name, and otherwise has been in use.
    for name in ["anna", "aberg"] {
        let mut fixture = TestDirectory::new().with_source();
        fixture.put(user(10, "anna", &["anna.berg"]));
        fixture.ok(Change::SetPassword { account: id(10), verifier: PasswordVerifier("x".into()) });
        fixture.put(user(11, "boss", &[]));
        fixture.put(group(30, "local", &["local"], &[10]));
        let team = || mapped(group(31, "team", &["team"], &[20]), 31);
        fixture.sync(vec![person(20, name, "Anna Berg"), team()], &[]);
        fixture.put(alias(32, "orders", &[name]));
        fixture.ok(Delegate { owner: id(11), delegate: id(20) }.set(true));
        let only = SenderRestrictions { only: Some(vec![id(20)]), ..Default::default() };
        fixture.ok(SenderRestrictions::set(id(30), Some(&only)));
        fixture.ok(SourceAttributes { nickname: "ab".into(), ..Default::default() }.set(id(20)));

        fixture.ok(merge(10, 20, true));
        // A sync that was planned before the link.
        fixture.sync(vec![person(20, name, "Anna Berg"), team()], &[]);

        let linked = fixture.account(id(10));
        assert_eq!((linked.name.as_str(), &linked.state), (name, &AccountState::Enabled));
        assert_eq!(linked.origin, person(20, name, "").origin);
        assert_eq!(linked.user().unwrap().password, None);
        assert_eq!(login(&fixture, &format!("CORP\\{name}")), Some(10));
        for local in ["anna", "anna.berg", name, "local", "team", "orders"] {
            let found = mailboxes(&fixture, &format!("{local}@example.test"));
            assert_eq!(found, [DeliveryTarget::Mailbox(id(10))], "{name}: {local}");
        }
        let index = fixture.shared.index.read();
        assert!(index.entry(id(20)).is_none() && index.configuration.collisions.is_empty());
        assert_eq!(
            index.get::<SenderRestrictions>(id(30)).unwrap().unwrap().only,
            Some(vec![id(10)])
        );
        assert_eq!(index.source_attributes(id(10)).unwrap().nickname, "ab");
        let delegates = index.documents(DocumentSpace::Delegate, &[]);
        assert!(delegates.len() == 1 && delegates[0].0.ends_with(id(10).0.as_bytes()));
        let queued = format!("{}@example.test", id(20).0.simple());
        let flags = QueuedRecipientFlags { by_id: true, ..Default::default() };
        assert_eq!(
            index.resolve_user(&queued, flags, NOW).targets,
            [DeliveryTarget::Mailbox(id(10))]
        );
    }
}

#[test]
fn link_never_enables_what_either_side_has_disabled() {
    let disable = |number| Change::SetState {
        account: id(number),
        state: AccountState::Disabled("no".into()),
    };
    for (local, source) in [
        (Some(10), SourceState::Enabled),
        (Some(20), SourceState::Enabled),
        (None, SourceState::Disabled),
    ] {
        let mut fixture = TestDirectory::new().with_source();
        fixture.put(user(10, "anna", &[]));
        fixture.sync(vec![Account { state: source.encode(), ..entry(20, "anna", &[]) }], &[]);
        local.into_iter().for_each(|number| _ = fixture.ok(disable(number)));
        fixture.ok(merge(10, 20, true));
        assert!(!fixture.account(id(10)).state.is_in_use(), "{local:?} {source:?}");
    }
}

#[test]
fn link_keeps_the_primary_address_unless_the_entry_lists_one() {
    for (own, name, listed, expected) in [
        (&["z", "a"][..], "anna", &[][..], "z"),
        (&["anna", "a"], "anna", &[], "anna"),
        (&[], "aberg", &[], "anna"),
        (&["z"], "anna", &["listed"], "listed"),
    ] {
        let mut fixture = TestDirectory::new().with_source();
        fixture.put(user(10, "anna", own));
        fixture.sync(vec![entry(20, name, listed)], &[]);
        fixture.ok(merge(10, 20, true));
        let addresses = fixture.addresses(10);
        assert_eq!(addresses[0], format!("{expected}@example.test"));
        fixture.ok(Change::MakeLocal(id(10)));
        assert_eq!(fixture.addresses(10), addresses);
    }
}

#[test]
fn merge_is_refused_if_it_would_orphan_a_mailbox_or_mix_kinds() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.put(user(10, "anna", &[]));
    fixture.put(user(11, "ben", &["desk"]));
    fixture.sync(vec![entry(20, "anna", &[]), mapped(group(30, "team", &[], &[]), 30)], &[]);
    let unretained =
        Change::Merge(vec![AccountMerge { keep: id(10), twin: id(20), takes_entry: true }]);
    for change in [unretained, merge(10, 30, true), merge(10, 10, false), merge(10, 11, true)] {
        assert!(fixture.run(change.clone()).is_err(), "{change:?}");
    }
    fixture.ok(merge(10, 11, false));
    assert_eq!(
        fixture.addresses(10),
        ["anna@example.test", "desk@example.test", "ben@example.test"]
    );
}

#[test]
fn name_of_a_deleted_entry_goes_only_to_another_person() {
    for (display_name, is_reused) in [("Jane Smith", true), ("john  SMITH", false)] {
        let mut fixture = TestDirectory::new().with_source();
        fixture.sync(vec![person(20, "jsmith", "John Smith")], &[]);
        fixture.put(alias(30, "boss", &["jsmith"]));
        fixture.sync(vec![person(21, "jsmith", display_name)], &[20]);
        let holder = if is_reused { 21 } else { 20 };
        for name in ["jsmith", "jsmith@example.test", "corp\\jsmith"] {
            assert_eq!(login(&fixture, name), Some(holder), "{display_name}: {name}");
        }
        assert_eq!(fixture.account(id(21)).state.is_in_use(), is_reused);
        assert!(!fixture.account(id(20)).state.is_in_use());
        assert!(
            !mailboxes(&fixture, "boss@example.test").contains(&DeliveryTarget::Mailbox(id(21)))
        );

        fixture.ok(merge(20, 21, true));
        assert_eq!(fixture.account(id(20)).state, AccountState::Enabled);
        assert_eq!(login(&fixture, "corp\\jsmith"), Some(20));
        assert_eq!(mailboxes(&fixture, "boss@example.test"), [DeliveryTarget::Mailbox(id(20))]);
        assert_eq!(former_entries(&fixture), [[20]]);
        let (upserts, disables) = (vec![person(20, "jsmith", "")], Vec::new());
        let stale = SyncBatch { source: SOURCE, upserts, disables, watermark: None, problem: None };
        assert!(fixture.run(Change::Sync(Box::new(stale))).is_err());
    }
}

#[test]
fn rename_to_a_name_that_is_taken_locks_nobody_out() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.put(user(10, "local", &[]));
    fixture.sync(vec![entry(20, "a", &[]), entry(21, "b", &[]), entry(22, "c", &[])], &[]);
    fixture.sync(vec![entry(20, "b", &[]), entry(21, "a", &[]), entry(22, "local", &[])], &[]);
    for (number, name, address) in [(20, "b", "a"), (21, "a", "b"), (22, "c", "c")] {
        let account = fixture.account(id(number));
        assert_eq!((account.name.as_str(), account.state), (name, AccountState::Enabled));
        let found = mailboxes(&fixture, &format!("{address}@example.test"));
        assert_eq!(found, [DeliveryTarget::Mailbox(id(number))]);
    }
    assert_eq!(fixture.shared.index.read().conflicts(SOURCE).len(), 1);
}

#[test]
fn same_entry_in_a_new_source_enables_its_account_again() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![entry(20, "anna", &[]), entry(21, "ben", &[])], &[]);
    let blocked = AccountState::Disabled("blocked".into());
    fixture.ok(Change::SetState { account: id(21), state: blocked.clone() });
    let new = SourceId(Uuid::from_u128(99));
    fixture.ok(Change::PutSource(Box::new(SourceSpec { id: new, name: "new".into(), ..source() })));
    let sync = |number, name, key| {
        let origin = AccountOrigin::Mapped { source: new, key: vec![key], dn: String::new() };
        let (upserts, disables) = (vec![Account { origin, ..user(number, name, &[]) }], Vec::new());
        Change::Sync(Box::new(SyncBatch {
            source: new,
            upserts,
            disables,
            watermark: None,
            problem: None,
        }))
    };
    assert!(fixture.run(sync(20, "anna", 20)).is_err(), "the first source still has the account");
    fixture.ok(Change::RemoveSource(SOURCE));
    assert!(fixture.run(sync(20, "anna", 77)).is_err(), "another entry");
    fixture.ok(sync(20, "anna", 20));
    fixture.ok(sync(21, "ben", 21));
    assert_eq!([20, 21].map(|n| fixture.account(id(n)).state), [AccountState::Enabled, blocked]);
}

#[test]
fn local_account_keeps_its_addresses_and_stays_disabled() {
    for state in [SourceState::Enabled, SourceState::Disabled, SourceState::Shared] {
        let mut fixture = TestDirectory::new().with_source();
        let listed = Account { state: state.encode(), ..person(20, "anna", "Anna") };
        fixture.sync(vec![listed], &[]);
        fixture.ok(Change::MakeLocal(id(20)));
        fixture.sync(Vec::new(), &[20]);
        let account = fixture.account(id(20));
        assert_eq!(account.origin, AccountOrigin::Local);
        assert_eq!(account.state.is_in_use(), state != SourceState::Disabled);
        assert_eq!(account.is_shared_mailbox(), state == SourceState::Shared);
        assert_eq!((login(&fixture, "corp\\anna"), login(&fixture, "anna")), (None, Some(20)));
        assert_eq!(former_entries(&fixture), [[20]]);
    }
}

fn reconnect(fixture: &mut TestDirectory) {
    fixture.ok(Change::RemoveSource(SOURCE));
    fixture.ok(Change::PutSource(Box::new(source())));
}

#[test]
fn former_address_passes_on_only_once_its_owner_is_known_to_have_left() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![entry(20, "emma", &[])], &[]);
    fixture.sync(vec![entry(20, "ida", &[])], &[]);
    reconnect(&mut fixture);
    let disabled = |account| Account { state: SourceState::Disabled.encode(), ..account };
    for (upsert, owner) in [
        (disabled(entry(21, "emma", &["emma@example.test"])), 20),
        (entry(21, "emma", &[]), 20),
        (entry(20, "ida", &[]), 20),
        (disabled(entry(20, "ida", &[])), 21),
    ] {
        let step = format!("{} {:?}", upsert.name, upsert.state);
        fixture.sync(vec![upsert], &[]);
        let found = mailboxes(&fixture, "emma@example.test");
        assert_eq!(found, [DeliveryTarget::Mailbox(id(owner))], "{step}");
    }
}

#[test]
fn address_of_an_adopted_username_goes_with_the_name() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.put(user(10, "anna", &["anna", "a"]));
    fixture.sync(vec![Account { addresses: Vec::new(), ..person(20, "anna", "Anna Berg") }], &[]);
    fixture.ok(merge(10, 20, true));
    let addresses = vec!["roth@example.test".to_owned()];
    fixture.sync(vec![Account { addresses, ..person(21, "anna", "Anna Roth") }], &[10]);
    assert_eq!(mailboxes(&fixture, "anna@example.test"), [DeliveryTarget::Mailbox(id(21))]);
}

#[test]
fn deletion_of_an_entry_is_remembered_without_its_connection() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![person(20, "jsmith", "John Smith")], &[20]);
    reconnect(&mut fixture);
    fixture.sync(vec![person(21, "jsmith", "Jane Smith")], &[]);
    assert_eq!(fixture.account(id(20)).state, SourceState::Removed.encode());
    assert_eq!(login(&fixture, "jsmith"), Some(21));
}

#[test]
fn account_is_reconnected_although_a_twin_of_its_own_entry_was_merged() {
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![entry(20, "anna", &[])], &[]);
    let new = SourceId(Uuid::from_u128(99));
    fixture.ok(Change::PutSource(Box::new(SourceSpec { id: new, name: "new".into(), ..source() })));
    let sync = |number| {
        let origin = AccountOrigin::Mapped { source: new, key: vec![20], dn: String::new() };
        let upserts = vec![Account { origin, ..user(number, "anna", &[]) }];
        let disables = Vec::new();
        let batch = SyncBatch { source: new, upserts, disables, watermark: None, problem: None };
        Change::Sync(Box::new(batch))
    };
    fixture.ok(sync(21));
    fixture.ok(merge(20, 21, false));
    fixture.ok(Change::RemoveSource(SOURCE));
    fixture.ok(sync(20));
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled);
}

#[test]
fn group_delivers_without_its_connection_but_not_without_its_entry() {
    let mut fixture = TestDirectory::new().with_source();
    let team = |number, name| mapped(group(number, name, &[name], &[20]), number as u8);
    fixture.sync(vec![entry(20, "anna", &[]), team(30, "deleted"), team(31, "kept")], &[]);
    fixture.sync(Vec::new(), &[30]);
    fixture.ok(Change::RemoveSource(SOURCE));
    assert_eq!(fixture.targets("kept@example.test"), ["anna"]);
    assert!(fixture.targets("deleted@example.test").is_empty());
}
