//! Tests that an address belongs to the account to which the source assigns it, and that a login
//! name is an address only while it is unassigned.

use crate::{
    Account, Change, Forward, ForwardTo, FromSource, LeaverMail, LeaverPolicy, State, SyncBatch,
    Target, Waiting,
    testing::{DOMAIN, Lab, NOW, SOURCE, account, group, id, mapped, source, user},
};

fn lab(level: u32) -> Lab {
    let mut lab = Lab::new();
    lab.ok(Change::SetLevel(level));
    lab.ok(Change::PutSource(Box::new(source())));
    lab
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

fn login(lab: &Lab, name: &str) -> Option<u128> {
    lab.live.index.read().login(name).map(|entry| entry.id().0.as_u128())
}

#[test]
fn whoever_comes_first_the_address_is_that_of_whom_it_was_given_to() {
    for order in [[hans(), petra()], [petra(), hans()]] {
        let mut lab = lab(8);
        for account in order {
            let outcome = lab.ok(sync(vec![account]));
            assert!(outcome.collisions.is_empty(), "{outcome:?}");
        }
        for (address, name) in [
            ("mueller@example.test", "mueller2"),
            ("mueller+x@example.org", "mueller2"),
            ("hans.mueller@example.test", "mueller"),
            ("mueller2@example.test", "mueller2"),
        ] {
            assert_eq!(lab.targets(address), [name], "{address}");
        }
        assert_eq!([20, 21].map(|n| lab.account(id(n)).state), [State::Enabled, State::Enabled]);
        // A bare name matches the user name, whereas a qualified name matches the address.
        assert_eq!(login(&lab, "mueller"), Some(20));
        assert_eq!(login(&lab, "mueller@example.test"), Some(21));
        let shown = |lab: &Lab, number| -> Vec<String> {
            let index = lab.live.index.read();
            index.entry(id(number)).unwrap().view().addresses().map(str::to_owned).collect()
        };
        assert_eq!(shown(&lab, 20), ["hans.mueller@example.test"]);
        assert_eq!(shown(&lab, 21), ["mueller@example.test", "mueller2@example.test"]);
        // Mail that is queued by user id, for a user without an address, reaches only that user.
        let waits = |address: &str, named| {
            let waiting = Waiting { named, ..Waiting::default() };
            lab.live.index.read().resolve_user(address, waiting, NOW).targets
        };
        let by_id = format!("{}@example.test", id(20).0.simple());
        assert_eq!(waits(&by_id, true), [Target::Mailbox(id(20))]);
        assert_eq!(waits("mueller@example.test", false), [Target::Mailbox(id(21))]);
        // Once Petra is removed, the address is free.
        lab.ok(Change::RemoveAccount(id(21)));
        assert_eq!(lab.targets("mueller@example.test"), ["mueller"]);
        assert_eq!(shown(&lab, 20), ["hans.mueller@example.test", "mueller@example.test"]);
    }
}

#[test]
fn what_was_stored_by_older_programs_is_put_right_when_the_level_rises() {
    let mut lab = lab(7);
    lab.ok(sync(vec![hans()]));
    let outcome = lab.ok(sync(vec![petra()]));
    assert_eq!(outcome.collisions.len(), 1, "as programs before did");
    assert_eq!(lab.targets("mueller@example.test"), ["mueller"]);
    lab.ok(Change::SetLevel(8));
    assert_eq!(lab.targets("mueller@example.test"), ["mueller2"]);
    assert!(lab.live.index.read().configuration.collisions.is_empty());
}

#[test]
fn an_old_address_goes_to_whom_the_directory_gives_it_now() {
    for together in [true, false] {
        let mut lab = lab(8);
        let with = |number, name, address: &str, key| mapped(user(number, name, &[address]), key);
        lab.ok(sync(vec![with(20, "hans", "chief", 1), with(21, "petra", "petra.b", 2)]));
        // Hans keeps his former address until it is assigned to another account.
        let new = [with(21, "petra", "chief", 2), with(20, "hans", "hans.m", 1)];
        match together {
            true => drop(lab.ok(sync(new.to_vec()))),
            false => new.into_iter().for_each(|account| drop(lab.ok(sync(vec![account])))),
        }
        assert_eq!(lab.targets("chief@example.test"), ["petra"], "{together}");
        assert_eq!(lab.targets("hans.m@example.test"), ["hans"]);
        assert_eq!(lab.targets("petra.b@example.test"), ["petra"], "kept");
        assert!(lab.live.index.read().configuration.collisions.is_empty());
        // Repeating the sync changes nothing.
        lab.ok(sync(vec![with(20, "hans", "hans.m", 1)]));
        assert_eq!(lab.targets("chief@example.test"), ["petra"]);
    }
}

#[test]
fn local_accounts_keep_what_they_have_and_a_name_without_an_address_is_told() {
    let mut lab = lab(8);
    lab.put(user(10, "anna", &["bob"]));
    let outcome = lab.ok(sync(vec![mapped(user(20, "bob", &[]), 1)]));
    assert!(outcome.collisions[0].problems[0].contains("bob@example.test belongs to"));
    assert_eq!(lab.account(id(20)).state, State::Enabled, "he can sign on");
    assert_eq!(login(&lab, "bob"), Some(20));
    assert_eq!(lab.targets("bob@example.test"), ["anna"]);
    let outcome = lab.ok(sync(vec![mapped(user(21, "anna", &[]), 2)]));
    assert!(matches!(lab.account(id(21)).state, State::Disabled(_)), "{outcome:?}");
    // A local edit cannot take a mapped user's name as an address.
    lab.ok(sync(vec![hans()]));
    assert!(lab.run(Change::PutAccount(Box::new(user(11, "carl", &["mueller"])))).is_err());
    assert!(lab.run(Change::PutAccount(Box::new(user(11, "mueller", &[])))).is_err());
    // A local group shares the address with the user of that name, whereas a mapped group takes it
    // over.
    lab.put(group(30, "Here", &["mueller"], &[10]));
    assert_eq!(lab.targets("mueller@example.test"), ["anna", "mueller"]);
    lab.ok(Change::RemoveAccount(id(30)));
    lab.ok(sync(vec![mapped(group(31, "There", &["mueller"], &[10]), 3)]));
    assert_eq!(lab.targets("mueller@example.test"), ["anna"]);
}

#[test]
fn mail_goes_where_the_directory_forwards_it() {
    let mut lab = lab(8);
    for account in [
        user(10, "anna", &[]),
        user(11, "bob", &[]),
        user(12, "carl", &[]),
        group(20, "Team", &["team"], &[10, 12]),
        Account {
            addresses: vec!["pal@remote.test".into()],
            ..account(30, "pal", crate::Kind::Contact(Default::default()))
        },
    ] {
        lab.put(account);
    }
    let forward = |lab: &mut Lab, from, to: ForwardTo, copy| {
        let said = FromSource { forward: Some(Forward { to, copy }), ..FromSource::default() };
        lab.ok(said.set(id(from)));
    };
    forward(&mut lab, 10, ForwardTo::Account(id(11)), false);
    assert_eq!(lab.targets("anna@example.test"), ["bob"]);
    assert_eq!(lab.targets("team@example.test"), ["bob", "carl"]);
    forward(&mut lab, 10, ForwardTo::Account(id(11)), true);
    assert_eq!(lab.targets("anna@example.test"), ["anna", "bob"]);
    forward(&mut lab, 11, ForwardTo::Account(id(10)), false);
    assert_eq!(lab.targets("bob@example.test"), ["anna"], "round in a circle: it arrives");
    forward(&mut lab, 11, ForwardTo::Account(id(30)), false);
    assert_eq!(lab.targets("bob@example.test"), ["pal@remote.test"]);
    forward(&mut lab, 11, ForwardTo::Address("Gone@other.test".into()), false);
    assert_eq!(lab.targets("bob@example.test"), ["bob"], "to nobody: the mailbox keeps it");
    // A leaver's forward is followed too, unless a local policy overrides it.
    forward(&mut lab, 12, ForwardTo::Account(id(10)), false);
    lab.ok(Change::SetState { account: id(12), state: State::Disabled("left".into()) });
    forward(&mut lab, 10, ForwardTo::Address("pal@remote.test".into()), false);
    // A leaver's mail stays in the local domains, even across a further forward.
    assert_eq!(lab.targets("carl@example.test"), ["anna"]);
    // Mail forwarded to Anna for a leaver does not suppress the forwarding of her own mail.
    for members in [[10, 12], [12, 10]] {
        lab.put(group(20, "Team", &["team"], &members));
        assert_eq!(lab.targets("team@example.test"), ["anna", "pal@remote.test"]);
    }
    let reject = LeaverPolicy { mail: LeaverMail::Reject, outside: false };
    lab.ok(LeaverPolicy::set(DOMAIN, Some(&reject)));
    assert!(lab.targets("carl@example.test").is_empty());
    lab.ok(LeaverPolicy::set(DOMAIN, None));
    lab.ok(LeaverMail::set(id(12), Some(&LeaverMail::Keep)));
    assert_eq!(lab.targets("carl@example.test"), ["carl"]);
}

#[test]
fn a_shared_mailbox_gets_mail_and_is_shown() {
    let mut lab = lab(8);
    let state = |cause: &str| State::Disabled(cause.into());
    for (number, cause, in_use) in
        [(20, State::SHARED, true), (21, State::LINKED, true), (22, State::DISABLED_THERE, false)]
    {
        let name = format!("u{number}");
        let account = mapped(user(number, &name, &[]), number as u8);
        lab.ok(sync(vec![Account { state: state(cause), ..account }]));
        lab.ok(LeaverMail::set(id(number), Some(&LeaverMail::Reject)));
        let index = lab.live.index.read();
        assert_eq!(index.entry(id(number)).unwrap().view().is_shown(), in_use, "{cause}");
        drop(index);
        assert_eq!(!lab.targets(&format!("{name}@example.test")).is_empty(), in_use, "{cause}");
    }
    // The source enables the account for login again.
    lab.ok(sync(vec![mapped(user(20, "u20", &[]), 20)]));
    assert_eq!(lab.account(id(20)).state, State::Enabled);
    lab.ok(Change::SetPublished { account: id(20), published: false });
    assert!(!lab.account(id(20)).published);
}

#[test]
fn who_loses_the_only_address_is_told_of() {
    let mut lab = lab(8);
    lab.ok(sync(vec![mapped(user(20, "mueller", &[]), 1)]));
    assert_eq!(lab.targets("mueller@example.test"), ["mueller"]);
    lab.ok(sync(vec![petra()]));
    assert_eq!(lab.targets("mueller@example.test"), ["mueller2"]);
    let told = lab.live.index.read().configuration.collisions.clone();
    assert_eq!(told.iter().map(|one| one.account).collect::<Vec<_>>(), [id(20)]);
    assert_eq!(lab.account(id(20)).state, State::Enabled);
    lab.ok(sync(vec![mapped(user(21, "mueller2", &["petra"]), 2)]));
    // Petra keeps her former address until the source assigns it to Hans.
    lab.ok(sync(vec![mapped(user(20, "mueller", &["mueller"]), 1)]));
    assert_eq!(lab.targets("mueller@example.test"), ["mueller"]);
    assert!(lab.live.index.read().configuration.collisions.is_empty());
}

#[test]
fn a_successor_has_the_address_of_who_was_deleted() {
    let mut lab = lab(8);
    lab.ok(sync(vec![mapped(user(20, "hans", &["desk"]), 1)]));
    lab.ok(Change::Sync(Box::new(SyncBatch {
        source: SOURCE,
        upserts: vec![mapped(user(21, "petra", &["desk"]), 2)],
        disables: vec![(id(20), State::GONE_THERE.into())],
        watermark: None,
        problem: None,
    })));
    assert_eq!(lab.targets("desk@example.test"), ["petra"]);
    assert!(lab.live.index.read().configuration.collisions.is_empty());
}

#[test]
fn an_address_that_two_have_there_stays_with_the_first_unless_he_has_left() {
    let mut lab = lab(8);
    lab.ok(sync(vec![mapped(user(20, "hans", &["desk"]), 1)]));
    let petra = || mapped(user(21, "petra", &["desk"]), 2);
    assert_eq!(lab.ok(sync(vec![petra()])).collisions.len(), 1);
    assert_eq!(lab.targets("desk@example.test"), ["hans"]);
    let there = State::Disabled(State::DISABLED_THERE.into());
    lab.ok(sync(vec![Account { state: there, ..mapped(user(20, "hans", &["desk"]), 1) }]));
    lab.ok(sync(vec![petra()]));
    assert_eq!(lab.targets("desk@example.test"), ["petra"]);
}

#[test]
fn an_account_can_be_known_by_another_key() {
    let mut lab = lab(8);
    lab.ok(sync(vec![mapped(user(20, "hans", &["hans.m"]), 1)]));
    lab.ok(sync(vec![mapped(user(20, "hans", &["hans.m"]), 9)]));
    assert_eq!(lab.live.index.read().mapped(SOURCE, &[9]).map(|e| e.id()), Some(id(20)));
    assert!(lab.live.index.read().mapped(SOURCE, &[1]).is_none());
    lab.put(user(10, "local", &[]));
    assert!(lab.run(sync(vec![mapped(user(10, "local", &[]), 3)])).is_err());
}

#[test]
fn a_new_photo_takes_no_address_away() {
    let mut lab = lab(8);
    lab.ok(sync(vec![mapped(user(20, "hans", &["first"]), 1)]));
    lab.ok(sync(vec![mapped(user(20, "hans", &["second"]), 1)]));
    let kept = |lab: &Lab| lab.live.index.read().kept.get(&id(20)).cloned();
    assert_eq!(kept(&lab).as_deref(), Some(&["first".to_owned()][..]));
    let mut with_photo = lab.account(id(20));
    if let crate::Kind::User(user) = &mut with_photo.kind {
        user.person.photo = Some(vec![0xff, 0xd8]);
    }
    lab.ok(sync(vec![with_photo]));
    assert_eq!(kept(&lab).as_deref(), Some(&["first".to_owned()][..]));
}

#[test]
fn the_level_rises_whatever_claims_are_older_than_the_domains() {
    let mut lab = lab(7);
    let domain = |id, name: &str, aliases: &[&str]| {
        Change::PutDomain(crate::testing::domain(id, name, aliases))
    };
    lab.ok(domain(DOMAIN, "example.test", &["example.org", "brand.test"]));
    lab.put(user(10, "anna", &["info@brand.test"]));
    lab.ok(domain(DOMAIN, "example.test", &["example.org"]));
    let brand = crate::DomainId(uuid::Uuid::from_u128(77));
    lab.ok(domain(brand, "brand.test", &[]));
    lab.put(Account { domain: brand, ..user(11, "info", &[]) });
    lab.ok(Change::SetLevel(8));
    lab.ok(Change::SetPublished { account: id(10), published: false });
    assert!(!lab.account(id(10)).published);
}

#[test]
fn who_has_left_takes_nothing_back_and_keeps_no_name_from_anybody() {
    let mut lab = lab(8);
    let left =
        |account| Account { state: State::Disabled(State::DISABLED_THERE.into()), ..account };
    let wagner = || left(mapped(user(20, "wagner", &["sales"]), 1));
    lab.ok(sync(vec![wagner(), mapped(user(21, "anna", &["anna.a"]), 2)]));
    // An administrator reassigns the address while the source still lists it for the leaver.
    let [mut was, mut anna] = [20, 21].map(|number| lab.account(id(number)));
    was.addresses.clear();
    anna.addresses.push("sales".into());
    lab.put(was);
    lab.put(anna);
    lab.ok(sync(vec![wagner()]));
    assert_eq!(lab.targets("sales@example.test"), ["anna"]);

    // If the source provides no addresses, a renamed user keeps the former name until becoming a
    // leaver.
    lab.ok(sync(vec![mapped(user(22, "trainee", &[]), 3)]));
    let lisa = || mapped(user(22, "lisa", &[]), 3);
    let trainee = || mapped(user(23, "trainee", &[]), 4);
    lab.ok(sync(vec![lisa()]));
    assert_eq!(lab.ok(sync(vec![trainee()])).collisions.len(), 1);
    assert_eq!(lab.targets("trainee@example.test"), ["lisa"]);
    lab.ok(sync(vec![left(lisa())]));
    lab.ok(sync(vec![trainee()]));
    assert_eq!(lab.targets("trainee@example.test"), ["trainee"]);
}
