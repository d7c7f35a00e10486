//! Synchronised groups, contacts with hosted addresses, users without a mailbox, and the dry run.

use posthouse_cluster::LEVEL;

use crate::{
    Account, AccountKind, AccountState, Change, Forward, ForwardTo, Person, SourceAttributes,
    SyncBatch, SyncDryRun,
    testing::{SOURCE, TestDirectory, account, alias, group, id, mapped, source, user},
};

const NOBODY: [&str; 0] = [];

fn fixture_at(level: u32) -> TestDirectory {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(level));
    fixture.ok(Change::PutSource(Box::new(source())));
    fixture
}

fn sync(fixture: &mut TestDirectory, upserts: Vec<Account>) {
    let batch =
        SyncBatch { source: SOURCE, upserts, disables: Vec::new(), watermark: None, problem: None };
    fixture.ok(Change::Sync(Box::new(batch)));
}

fn contact(number: u8, addresses: &[&str]) -> Account {
    let mut contact = account(number.into(), "contact", AccountKind::Contact(Person::default()));
    contact.addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
    mapped(contact, number)
}

fn stands_for(number: u128, address: &str) -> Change {
    let forward = Some(Forward { to: ForwardTo::Address(address.into()), copy: false });
    SourceAttributes { forward, ..SourceAttributes::default() }.set(id(number))
}

#[test]
fn group_keeps_its_former_address_until_another_account_gets_it() {
    let team = |name, address| mapped(group(20, name, &[address], &[10]), 20);
    for (level, expected) in [(67, &NOBODY[..]), (LEVEL, &["anna"])] {
        let mut fixture = fixture_at(level);
        sync(&mut fixture, vec![mapped(user(10, "anna", &[]), 10), team("accounts", "accounts")]);
        sync(&mut fixture, vec![team("finance", "finance")]);
        assert_eq!(fixture.targets("finance@example.test"), ["anna"]);
        assert_eq!(fixture.targets("accounts@example.test"), expected, "{level}");
    }
    for successor in [group(21, "new", &["accounts"], &[11]), user(21, "ben2", &["accounts"])] {
        let mut fixture = fixture_at(LEVEL);
        let users =
            [(10, "anna"), (11, "ben")].map(|(n, name)| mapped(user(n, name, &[]), n as u8));
        sync(&mut fixture, users.into());
        sync(&mut fixture, vec![team("accounts", "accounts")]);
        sync(&mut fixture, vec![team("finance", "finance"), mapped(successor, 21)]);
        let targets = fixture.targets("accounts@example.test");
        assert!(targets == ["ben"] || targets == ["ben2"], "{targets:?}");
    }
}

#[test]
fn group_whose_addresses_are_all_removed_receives_no_mail() {
    let mut fixture = fixture_at(LEVEL);
    let team = |addresses| mapped(group(20, "team", addresses, &[10]), 20);
    sync(&mut fixture, vec![mapped(user(10, "anna", &[]), 10), team(&["team"])]);
    sync(&mut fixture, vec![team(&[])]);
    assert_eq!(fixture.targets("team@example.test"), NOBODY);
}

#[test]
fn contact_with_a_hosted_address_reaches_its_owner() {
    let mut fixture = fixture_at(LEVEL);
    let team = mapped(group(20, "team", &["team"], &[30]), 20);
    sync(&mut fixture, vec![contact(30, &["n.berg@other.test"]), team]);
    // Without an owner, the queue decides between the split domain's server and a bounce.
    assert_eq!(fixture.targets("team@example.test"), ["n.berg@other.test"]);
    assert_eq!(fixture.targets("n.berg@other.test"), NOBODY);

    fixture.ok(stands_for(30, "n.berg@other.test"));
    sync(&mut fixture, vec![mapped(user(10, "nina", &["n.berg@other.test"]), 10)]);
    assert_eq!(fixture.account(id(30)).addresses, NOBODY);
    for address in ["team@example.test", "n.berg@other.test"] {
        assert_eq!(fixture.targets(address), ["nina"], "{address}");
    }
}

#[test]
fn contacts_in_a_loop_yield_no_address_for_the_queue() {
    let mut fixture = fixture_at(LEVEL);
    let team = mapped(group(20, "team", &["team"], &[32]), 20);
    sync(&mut fixture, vec![contact(30, &["a"]), contact(31, &["b"]), contact(32, &[]), team]);
    fixture.put(alias(40, "c", &["team"]));
    for (contact, address) in
        [(30, "b@example.test"), (31, "a@example.test"), (32, "c@example.test")]
    {
        fixture.ok(stands_for(contact, address));
    }
    for address in ["a@example.test", "c@example.test", "team@example.test"] {
        assert_eq!(fixture.targets(address), NOBODY, "{address}");
    }
}

#[test]
fn user_without_a_mailbox_has_no_address_and_gets_no_mail() {
    let mut fixture = fixture_at(LEVEL);
    let team = mapped(group(20, "team", &["team"], &[10]), 20);
    sync(&mut fixture, vec![mapped(user(10, "adm", &[]), 10), team]);
    for (without_mailbox, address, targets) in
        [(true, "", &NOBODY[..]), (false, "adm@example.test", &["adm"])]
    {
        fixture.ok(SourceAttributes { without_mailbox, ..SourceAttributes::default() }.set(id(10)));
        assert_eq!(fixture.targets("adm@example.test"), targets);
        assert_eq!(fixture.targets("team@example.test"), targets);
        let index = fixture.shared.index.read();
        assert_eq!(index.view(id(10)).unwrap().primary_address(), address);
        assert_eq!(index.user_by_login("adm@example.test").map(|user| user.id()), Some(id(10)));
    }
}

#[test]
fn user_without_a_mailbox_gets_one_by_an_address_but_not_by_a_rename() {
    let mut fixture = fixture_at(LEVEL);
    sync(&mut fixture, vec![mapped(user(10, "adm", &[]), 10)]);
    fixture.ok(SourceAttributes { without_mailbox: true, ..Default::default() }.set(id(10)));
    sync(&mut fixture, vec![mapped(user(10, "adm2", &[]), 10)]);
    for address in ["adm@example.test", "adm2@example.test"] {
        assert_eq!(fixture.targets(address), NOBODY, "{address}");
    }
    fixture.put(Account { addresses: vec!["it".into()], ..fixture.account(id(10)) });
    assert_eq!(fixture.targets("it@example.test"), ["adm2"]);
}

#[test]
fn dry_run_shows_a_conflict_that_an_earlier_release_recorded() {
    let mut fixture = fixture_at(67);
    fixture.put(user(1, "frank", &[]));
    let frank = mapped(user(11, "frank", &[]), 11);
    sync(&mut fixture, vec![frank.clone()]);
    fixture.ok(Change::SetLevel(LEVEL));
    let dry_run = SyncDryRun::from_index(&fixture.shared.index.read());
    let predicted = dry_run.predict(&source(), || std::iter::once(frank.clone())).unwrap();
    assert_eq!(predicted.conflicts.len(), 1);
}

#[test]
fn dry_run_predicts_the_conflicts_of_the_real_sync() {
    let mut fixture = fixture_at(LEVEL);
    fixture.put(user(1, "frank", &[]));
    fixture.put(user(2, "desk", &["info"]));
    fixture.put(group(3, "sales", &[], &[]));
    sync(&mut fixture, vec![mapped(user(10, "known", &["known.name"]), 10)]);
    let incoming = vec![
        mapped(user(110, "known", &["known.name"]), 10),
        mapped(user(11, "frank", &["frank@example.test"]), 11),
        mapped(user(12, "ina", &["INFO@example.org", "ina.berg"]), 12),
        mapped(user(13, "first", &["twice"]), 13),
        mapped(user(14, "second", &["twice"]), 14),
        mapped(user(15, "安娜", &[]), 15),
        mapped(group(16, "sales", &[], &[]), 16),
        mapped(user(17, "alone", &[]), 17),
    ];
    let dry_run = SyncDryRun::from_index(&fixture.shared.index.read());
    let predicted = dry_run.predict(&source(), || incoming.iter().cloned()).unwrap();
    sync(&mut fixture, incoming);

    assert_eq!(predicted.conflicts, fixture.shared.index.read().conflicts(SOURCE));
    let conflicting: Vec<_> = predicted.conflicts.iter().map(|one| one.account).collect();
    assert_eq!(conflicting, [11, 12, 14, 15, 16].map(id));
    let frank = &predicted.conflicts[0].message;
    assert!(frank.ends_with("conflict: frank@example.test belongs to a local account"), "{frank}");
    for account in predicted.accounts.iter().filter_map(|entry| entry.account()) {
        let real = fixture.account(account.id);
        assert_eq!((&account.name, &account.state), (&real.name, &real.state));
        assert_eq!(account.addresses, real.addresses);
    }
    assert_ne!(fixture.account(id(11)).state, AccountState::Enabled);
}
