//! Tests that an address belongs to the account to which the source assigns it, and that a login
//! name is an address only while it is unassigned.

use crate::{
    Account, AccountState, Change, DeliveryTarget, Forward, ForwardTo, LeaverMail, LeaverPolicy,
    QueuedRecipientFlags, SourceAttributes, SourceState, SyncBatch,
    testing::{DOMAIN, NOW, SOURCE, TestDirectory, account, group, id, mapped, source, user},
};

fn fixture(level: u32) -> TestDirectory {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(level));
    fixture.ok(Change::PutSource(Box::new(source())));
    fixture
}

fn sync(upserts: Vec<Account>) -> Change {
    Change::Sync(Box::new(SyncBatch {
        source: SOURCE,
        upserts,
        disables: Vec::new(),
        watermark: None,
        problem: None,
    }))
}

fn hans() -> Account {
    mapped(user(20, "mueller", &["hans.mueller"]), 1)
}

fn petra() -> Account {
    mapped(user(21, "mueller2", &["mueller"]), 2)
}

fn login(fixture: &TestDirectory, name: &str) -> Option<u128> {
    fixture.shared.index.read().user_by_login(name).map(|entry| entry.id().0.as_u128())
}

#[test]
fn assigned_address_beats_login_name_in_any_sync_order() {
    for order in [[hans(), petra()], [petra(), hans()]] {
        let mut fixture = fixture(8);
        for account in order {
            let outcome = fixture.ok(sync(vec![account]));
            assert!(outcome.collisions.is_empty(), "{outcome:?}");
        }
        for (address, name) in [
            ("mueller@example.test", "mueller2"),
            ("mueller+x@example.org", "mueller2"),
            ("hans.mueller@example.test", "mueller"),
            ("mueller2@example.test", "mueller2"),
        ] {
            assert_eq!(fixture.targets(address), [name], "{address}");
        }
        assert_eq!(
            [20, 21].map(|n| fixture.account(id(n)).state),
            [AccountState::Enabled, AccountState::Enabled]
        );
        // A bare name matches the user name, whereas a qualified name matches the address.
        assert_eq!(login(&fixture, "mueller"), Some(20));
        assert_eq!(login(&fixture, "mueller@example.test"), Some(21));
        let addresses = |fixture: &TestDirectory, number| -> Vec<String> {
            let index = fixture.shared.index.read();
            index.entry(id(number)).unwrap().view().addresses().map(str::to_owned).collect()
        };
        assert_eq!(addresses(&fixture, 20), ["hans.mueller@example.test"]);
        assert_eq!(addresses(&fixture, 21), ["mueller@example.test", "mueller2@example.test"]);
        // Mail that is queued by user id, for a user without an address, reaches only that user.
        let resolve_queued = |address: &str, by_id| {
            let waiting = QueuedRecipientFlags { by_id, ..QueuedRecipientFlags::default() };
            fixture.shared.index.read().resolve_user(address, waiting, NOW).targets
        };
        let by_id = format!("{}@example.test", id(20).0.simple());
        assert_eq!(resolve_queued(&by_id, true), [DeliveryTarget::Mailbox(id(20))]);
        assert_eq!(
            resolve_queued("mueller@example.test", false),
            [DeliveryTarget::Mailbox(id(21))]
        );
        // Once Petra is removed, the address is free.
        fixture.ok(Change::RemoveAccount(id(21)));
        assert_eq!(fixture.targets("mueller@example.test"), ["mueller"]);
        assert_eq!(addresses(&fixture, 20), ["hans.mueller@example.test", "mueller@example.test"]);
    }
}

#[test]
fn raising_level_resolves_old_name_collisions() {
    let mut fixture = fixture(7);
    fixture.ok(sync(vec![hans()]));
    let outcome = fixture.ok(sync(vec![petra()]));
    assert_eq!(outcome.collisions.len(), 1, "as programs before did");
    assert_eq!(fixture.targets("mueller@example.test"), ["mueller"]);
    fixture.ok(Change::SetLevel(8));
    assert_eq!(fixture.targets("mueller@example.test"), ["mueller2"]);
    assert!(fixture.shared.index.read().configuration.collisions.is_empty());
}

#[test]
fn former_address_moves_when_source_reassigns_it() {
    for together in [true, false] {
        let mut fixture = fixture(8);
        let with = |number, name, address: &str, key| mapped(user(number, name, &[address]), key);
        fixture.ok(sync(vec![with(20, "hans", "chief", 1), with(21, "petra", "petra.b", 2)]));
        // Hans keeps his former address until it is assigned to another account.
        let new = [with(21, "petra", "chief", 2), with(20, "hans", "hans.m", 1)];
        match together {
            true => drop(fixture.ok(sync(new.to_vec()))),
            false => new.into_iter().for_each(|account| drop(fixture.ok(sync(vec![account])))),
        }
        assert_eq!(fixture.targets("chief@example.test"), ["petra"], "{together}");
        assert_eq!(fixture.targets("hans.m@example.test"), ["hans"]);
        assert_eq!(fixture.targets("petra.b@example.test"), ["petra"], "kept");
        assert!(fixture.shared.index.read().configuration.collisions.is_empty());
        // Repeating the sync changes nothing.
        fixture.ok(sync(vec![with(20, "hans", "hans.m", 1)]));
        assert_eq!(fixture.targets("chief@example.test"), ["petra"]);
    }
}

#[test]
fn local_accounts_keep_addresses_and_shadowed_user_is_reported() {
    let mut fixture = fixture(8);
    fixture.put(user(10, "anna", &["bob"]));
    let outcome = fixture.ok(sync(vec![mapped(user(20, "bob", &[]), 1)]));
    assert!(outcome.collisions[0].problems[0].contains("bob@example.test belongs to"));
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled, "it can sign in");
    assert_eq!(login(&fixture, "bob"), Some(20));
    assert_eq!(fixture.targets("bob@example.test"), ["anna"]);
    let outcome = fixture.ok(sync(vec![mapped(user(21, "anna", &[]), 2)]));
    assert!(matches!(fixture.account(id(21)).state, AccountState::Disabled(_)), "{outcome:?}");
    // A local edit cannot take a mapped user's name as an address.
    fixture.ok(sync(vec![hans()]));
    assert!(fixture.run(Change::PutAccount(Box::new(user(11, "carl", &["mueller"])))).is_err());
    assert!(fixture.run(Change::PutAccount(Box::new(user(11, "mueller", &[])))).is_err());
    // A local group shares the address with the user of that name, whereas a mapped group takes it
    // over.
    fixture.put(group(30, "Here", &["mueller"], &[10]));
    assert_eq!(fixture.targets("mueller@example.test"), ["anna", "mueller"]);
    fixture.ok(Change::RemoveAccount(id(30)));
    fixture.ok(sync(vec![mapped(group(31, "There", &["mueller"], &[10]), 3)]));
    assert_eq!(fixture.targets("mueller@example.test"), ["anna"]);
}

#[test]
fn source_forwarding_is_followed() {
    let mut fixture = fixture(8);
    for account in [
        user(10, "anna", &[]),
        user(11, "bob", &[]),
        user(12, "carl", &[]),
        group(20, "Team", &["team"], &[10, 12]),
        Account {
            addresses: vec!["pal@remote.test".into()],
            ..account(30, "pal", crate::AccountKind::Contact(Default::default()))
        },
    ] {
        fixture.put(account);
    }
    let forward = |fixture: &mut TestDirectory, from, to: ForwardTo, copy| {
        let attributes =
            SourceAttributes { forward: Some(Forward { to, copy }), ..SourceAttributes::default() };
        fixture.ok(attributes.set(id(from)));
    };
    forward(&mut fixture, 10, ForwardTo::Account(id(11)), false);
    assert_eq!(fixture.targets("anna@example.test"), ["bob"]);
    assert_eq!(fixture.targets("team@example.test"), ["bob", "carl"]);
    forward(&mut fixture, 10, ForwardTo::Account(id(11)), true);
    assert_eq!(fixture.targets("anna@example.test"), ["anna", "bob"]);
    forward(&mut fixture, 11, ForwardTo::Account(id(10)), false);
    assert_eq!(fixture.targets("bob@example.test"), ["anna"], "round in a circle: it arrives");
    forward(&mut fixture, 11, ForwardTo::Account(id(30)), false);
    assert_eq!(fixture.targets("bob@example.test"), ["pal@remote.test"]);
    forward(&mut fixture, 11, ForwardTo::Address("Gone@other.test".into()), false);
    assert_eq!(fixture.targets("bob@example.test"), ["bob"], "to nobody: the mailbox keeps it");
    // A leaver's forward is followed too, unless a local policy overrides it.
    forward(&mut fixture, 12, ForwardTo::Account(id(10)), false);
    fixture.ok(Change::SetState { account: id(12), state: AccountState::Disabled("left".into()) });
    forward(&mut fixture, 10, ForwardTo::Address("pal@remote.test".into()), false);
    // A leaver's mail stays in the local domains, even across a further forward.
    assert_eq!(fixture.targets("carl@example.test"), ["anna"]);
    // Mail forwarded to Anna for a leaver does not suppress the forwarding of her own mail.
    for members in [[10, 12], [12, 10]] {
        fixture.put(group(20, "Team", &["team"], &members));
        assert_eq!(fixture.targets("team@example.test"), ["anna", "pal@remote.test"]);
    }
    let reject = LeaverPolicy { mail: LeaverMail::Reject, outside: false };
    fixture.ok(LeaverPolicy::set(DOMAIN, Some(&reject)));
    assert!(fixture.targets("carl@example.test").is_empty());
    fixture.ok(LeaverPolicy::set(DOMAIN, None));
    fixture.ok(LeaverMail::set(id(12), Some(&LeaverMail::Keep)));
    assert_eq!(fixture.targets("carl@example.test"), ["carl"]);
}

#[test]
fn shared_mailbox_receives_mail_and_is_listed() {
    let mut fixture = fixture(8);
    for (number, state, in_use) in [
        (20, AccountState::SharedMailbox, true),
        (21, AccountState::LinkedMailbox, true),
        (22, SourceState::Disabled.encode(), false),
    ] {
        let name = format!("u{number}");
        let account = mapped(user(number, &name, &[]), number as u8);
        fixture.ok(sync(vec![Account { state, ..account }]));
        fixture.ok(LeaverMail::set(id(number), Some(&LeaverMail::Reject)));
        let index = fixture.shared.index.read();
        assert_eq!(index.entry(id(number)).unwrap().view().is_in_address_book(), in_use, "{name}");
        drop(index);
        assert_eq!(!fixture.targets(&format!("{name}@example.test")).is_empty(), in_use, "{name}");
    }
    // The source enables the account for login again.
    fixture.ok(sync(vec![mapped(user(20, "u20", &[]), 20)]));
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled);
    fixture.ok(Change::SetPublished { account: id(20), published: false });
    assert!(!fixture.account(id(20)).published);
}

#[test]
fn user_who_loses_only_address_is_reported() {
    let mut fixture = fixture(8);
    fixture.ok(sync(vec![mapped(user(20, "mueller", &[]), 1)]));
    assert_eq!(fixture.targets("mueller@example.test"), ["mueller"]);
    fixture.ok(sync(vec![petra()]));
    assert_eq!(fixture.targets("mueller@example.test"), ["mueller2"]);
    let collisions = fixture.shared.index.read().configuration.collisions.clone();
    assert_eq!(collisions.iter().map(|one| one.account).collect::<Vec<_>>(), [id(20)]);
    assert_eq!(fixture.account(id(20)).state, AccountState::Enabled);
    fixture.ok(sync(vec![mapped(user(21, "mueller2", &["petra"]), 2)]));
    // Petra keeps her former address until the source assigns it to Hans.
    fixture.ok(sync(vec![mapped(user(20, "mueller", &["mueller"]), 1)]));
    assert_eq!(fixture.targets("mueller@example.test"), ["mueller"]);
    assert!(fixture.shared.index.read().configuration.collisions.is_empty());
}

#[test]
fn successor_takes_over_address_of_deleted_user() {
    let mut fixture = fixture(8);
    fixture.ok(sync(vec![mapped(user(20, "hans", &["desk"]), 1)]));
    fixture.ok(Change::Sync(Box::new(SyncBatch {
        source: SOURCE,
        upserts: vec![mapped(user(21, "petra", &["desk"]), 2)],
        disables: vec![(id(20), SourceState::Removed.reason().into())],
        watermark: None,
        problem: None,
    })));
    assert_eq!(fixture.targets("desk@example.test"), ["petra"]);
    assert!(fixture.shared.index.read().configuration.collisions.is_empty());
}

#[test]
fn duplicate_source_address_stays_with_first_active_user() {
    let mut fixture = fixture(8);
    fixture.ok(sync(vec![mapped(user(20, "hans", &["desk"]), 1)]));
    let petra = || mapped(user(21, "petra", &["desk"]), 2);
    assert_eq!(fixture.ok(sync(vec![petra()])).collisions.len(), 1);
    assert_eq!(fixture.targets("desk@example.test"), ["hans"]);
    let disabled_in_source = SourceState::Disabled.encode();
    fixture.ok(sync(vec![Account {
        state: disabled_in_source,
        ..mapped(user(20, "hans", &["desk"]), 1)
    }]));
    fixture.ok(sync(vec![petra()]));
    assert_eq!(fixture.targets("desk@example.test"), ["petra"]);
}

#[test]
fn source_key_of_account_can_change() {
    let mut fixture = fixture(8);
    fixture.ok(sync(vec![mapped(user(20, "hans", &["hans.m"]), 1)]));
    fixture.ok(sync(vec![mapped(user(20, "hans", &["hans.m"]), 9)]));
    assert_eq!(fixture.shared.index.read().mapped(SOURCE, &[9]).map(|e| e.id()), Some(id(20)));
    assert!(fixture.shared.index.read().mapped(SOURCE, &[1]).is_none());
    fixture.put(user(10, "local", &[]));
    assert!(fixture.run(sync(vec![mapped(user(10, "local", &[]), 3)])).is_err());
}

#[test]
fn photo_update_preserves_extra_addresses() {
    let mut fixture = fixture(8);
    fixture.ok(sync(vec![mapped(user(20, "hans", &["first"]), 1)]));
    fixture.ok(sync(vec![mapped(user(20, "hans", &["second"]), 1)]));
    let extra =
        |fixture: &TestDirectory| fixture.shared.index.read().extra_addresses.get(&id(20)).cloned();
    assert_eq!(extra(&fixture).as_deref(), Some(&["first".to_owned()][..]));
    let mut with_photo = fixture.account(id(20));
    if let crate::AccountKind::User(user) = &mut with_photo.kind {
        user.person.photo = Some(vec![0xff, 0xd8]);
    }
    fixture.ok(sync(vec![with_photo]));
    assert_eq!(extra(&fixture).as_deref(), Some(&["first".to_owned()][..]));
}

#[test]
fn level_rises_despite_claims_that_predate_domains() {
    let mut fixture = fixture(7);
    let domain = |id, name: &str, aliases: &[&str]| {
        Change::PutDomain(crate::testing::domain(id, name, aliases))
    };
    fixture.ok(domain(DOMAIN, "example.test", &["example.org", "brand.test"]));
    fixture.put(user(10, "anna", &["info@brand.test"]));
    fixture.ok(domain(DOMAIN, "example.test", &["example.org"]));
    let brand = crate::DomainId(uuid::Uuid::from_u128(77));
    fixture.ok(domain(brand, "brand.test", &[]));
    fixture.put(Account { domain: brand, ..user(11, "info", &[]) });
    fixture.ok(Change::SetLevel(8));
    fixture.ok(Change::SetPublished { account: id(10), published: false });
    assert!(!fixture.account(id(10)).published);
}

#[test]
fn leaver_neither_reclaims_addresses_nor_blocks_names() {
    let mut fixture = fixture(8);
    let left = |account| Account { state: SourceState::Disabled.encode(), ..account };
    let wagner = || left(mapped(user(20, "wagner", &["sales"]), 1));
    fixture.ok(sync(vec![wagner(), mapped(user(21, "anna", &["anna.a"]), 2)]));
    // An administrator reassigns the address while the source still lists it for the leaver.
    let [mut was, mut anna] = [20, 21].map(|number| fixture.account(id(number)));
    was.addresses.clear();
    anna.addresses.push("sales".into());
    fixture.put(was);
    fixture.put(anna);
    fixture.ok(sync(vec![wagner()]));
    assert_eq!(fixture.targets("sales@example.test"), ["anna"]);

    // If the source provides no addresses, a renamed user keeps the former name until becoming a
    // leaver.
    fixture.ok(sync(vec![mapped(user(22, "trainee", &[]), 3)]));
    let lisa = || mapped(user(22, "lisa", &[]), 3);
    let trainee = || mapped(user(23, "trainee", &[]), 4);
    fixture.ok(sync(vec![lisa()]));
    assert_eq!(fixture.ok(sync(vec![trainee()])).collisions.len(), 1);
    assert_eq!(fixture.targets("trainee@example.test"), ["lisa"]);
    fixture.ok(sync(vec![left(lisa())]));
    fixture.ok(sync(vec![trainee()]));
    assert_eq!(fixture.targets("trainee@example.test"), ["trainee"]);
}
