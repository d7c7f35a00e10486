//! Tests that an address has one owner, whatever the kinds of the accounts that want it.

use posthouse_cluster::LEVEL;

use crate::{
    Account, AccountKind, AccountState, AddressTenure, Change, ChangeRefusedError, DocumentSpace,
    Forwarding, Person, ResourceInfo,
    testing::{TestDirectory, account, alias, entry, group, hosted, id, mapped, user},
};

fn put(account: Account) -> Change {
    Change::PutAccount(Box::new(account))
}

fn make_list(number: u128) -> Change {
    let key = id(number).0.as_bytes().to_vec();
    Change::PutDocument { space: DocumentSpace::MailingList, key, value: Some("{}".into()) }
}

/// Returns one local account of each kind that has the address `x-help`.
fn local_owners(number: u128) -> [Account; 6] {
    let name = format!("n{number}");
    let with_address =
        |kind| Account { addresses: vec!["x-help".into()], ..account(number, &name, kind) };
    [
        user(number, "x-help", &[]),
        user(number, &name, &["X-Help@example.org"]),
        group(number, &name, &["x-help"], &[1]),
        alias(number, "x-help", &["anna"]),
        with_address(AccountKind::Resource(ResourceInfo::default())),
        with_address(AccountKind::Contact(Person::default())),
    ]
}

/// Returns directories in which account 10 has the address `x-help`, each in another way.
fn fixtures() -> Vec<TestDirectory> {
    let new = || {
        let mut fixture = TestDirectory::new().with_source();
        fixture.put(user(1, "anna", &[]));
        fixture
    };
    let local = local_owners(10).map(put).into_iter();
    let list = Change::All(vec![put(group(10, "x", &["x"], &[1])), make_list(10)]);
    let mut all = Vec::new();
    for change in local.chain([list]) {
        all.push(new());
        all.last_mut().unwrap().ok(change);
    }
    for owner in [
        entry(10, "n10", &["x-help"]),
        mapped(group(10, "n10", &["x-help"], &[1]), 10),
        entry(10, "x-help", &[]),
    ] {
        all.push(new());
        all.last_mut().unwrap().sync(vec![owner], &[]);
    }
    all
}

fn owners(fixture: &TestDirectory) -> Vec<u128> {
    let owners = fixture.shared.index.read().address_owners(&hosted("x-help"));
    owners.iter().map(|owner| owner.account.0.as_u128()).collect()
}

#[test]
fn no_local_account_gets_the_address_of_another_one() {
    for mut fixture in fixtures() {
        let owner = fixture.account(id(10));
        let list = Change::All(vec![put(group(20, "y", &["x"], &[1])), make_list(20)]);
        for claimant in local_owners(20) {
            let rivals = fixture.shared.index.read().rival_owners(&claimant);
            assert_eq!(Vec::from_iter(rivals.iter().map(|one| one.account)), [id(10)], "{owner:?}");
        }
        for change in local_owners(20).map(put).into_iter().chain([list]) {
            match fixture.run(change.clone()) {
                Err(ChangeRefusedError::AddressTaken { owner: name, .. }) => {
                    assert!(name.ends_with(&format!("{}@example.test", owner.name)), "{name}");
                }
                other => panic!("{other:?}: {owner:?} against {change:?}"),
            }
        }
    }
}

#[test]
fn synchronised_account_is_stored_without_an_address_that_is_taken() {
    for claimant in [
        entry(20, "n20", &["x-help@example.test"]),
        mapped(group(20, "n20", &["x-help@example.test"], &[1]), 20),
        entry(20, "x-help", &[]),
    ] {
        // The last owner has the address only by name, which a listed address outranks.
        for mut fixture in fixtures().into_iter().take(9) {
            let owner = fixture.account(id(10));
            let outcome = fixture.sync(vec![claimant.clone()], &[]);
            assert_eq!(outcome.collisions.len(), 1, "{owner:?} against {claimant:?}");
            assert_eq!(owners(&fixture), [10], "{owner:?} against {claimant:?}");
            assert!(!fixture.addresses(20).contains(&"x-help@example.test".into()));

            fixture.ok(Change::RemoveAccount(id(10)));
            assert_eq!(owners(&fixture), [20], "{owner:?} against {claimant:?}");
            assert!(fixture.shared.index.read().configuration.collisions.is_empty());
        }
    }
}

#[test]
fn address_is_taken_over_unless_its_owner_depends_on_it() {
    use AddressTenure::{Alias, Entry, ListFunction, Listed, Name};
    let tenures = [Name, Listed, Listed, Alias, Listed, Listed, ListFunction, Entry, Entry, Name];
    for (mut fixture, tenure) in fixtures().into_iter().zip(tenures) {
        assert_eq!(fixture.shared.index.read().address_owners(&hosted("x-help"))[0].tenure, tenure);
        let release = Change::ReleaseAddress { account: id(10), address: hosted("x-help") };
        let take_over = Change::All(vec![release, put(user(20, "x-help", &[]))]);
        let is_permitted = tenure.obstacle().is_none();
        assert_eq!(fixture.run(take_over.clone()).is_ok(), is_permitted, "{tenure:?}");
        assert_eq!(owners(&fixture), [if is_permitted { 20 } else { 10 }]);

        if !is_permitted && fixture.account(id(10)).user().is_some() {
            let state = AccountState::Disabled("left".into());
            fixture.ok(Change::SetState { account: id(10), state });
            fixture.ok(take_over);
            assert_eq!(fixture.targets("x-help@example.test"), ["x-help"]);
            assert_eq!(owners(&fixture), [20]);
        }
    }
}

#[test]
fn earlier_conflicts_keep_their_delivery_and_are_listed() {
    let mut fixture = TestDirectory::at_previous_level().with_source();
    fixture.sync(vec![entry(20, "dora", &[]), entry(21, "eva", &["desk"])], &[]);
    let accounts = [
        user(10, "anna", &[]),
        user(11, "ben", &[]),
        alias(12, "anna", &["anna", "ben"]),
        alias(13, "dora", &["dora", "ben"]),
        group(14, "desk", &["desk"], &[11]),
        alias(17, "alone", &["eva"]),
    ];
    accounts.iter().for_each(|account| _ = fixture.put(account.clone()));
    fixture.ok(Change::SetLevel(LEVEL));
    for account in accounts {
        fixture.put(Account { description: "edited".into(), ..account });
    }
    let edited = [entry(20, "dora", &[]), entry(21, "eva", &["desk"])];
    let edited = edited.map(|one| Account { display_name: "Edited".into(), ..one });
    assert_eq!(fixture.sync(edited.into(), &[]).collisions, []);
    let shared = fixture.shared.index.read().shared_addresses();
    let expected = [("anna", ["anna", "ben"]), ("desk", ["ben", "eva"]), ("dora", ["ben", "dora"])];
    assert_eq!(shared.len(), expected.len());
    for (owners, (local, targets)) in shared.iter().zip(expected) {
        assert_eq!((owners.len(), &owners[0].address), (2, &hosted(local)));
        assert_eq!(fixture.targets(&format!("{local}@example.test")), targets);
    }
    assert!(fixture.run(put(user(30, "alone", &[]))).is_err());
}

#[test]
fn forwarding_covers_all_addresses_and_follows_its_targets() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &["anna", "a.berg"]));
    fixture.put(user(11, "ben", &["desk"]));
    for (to, copy, expected) in [
        (&["pal@remote.test", "desk@example.test"][..], false, &["ben", "pal@remote.test"][..]),
        (&["nobody@example.test"], false, &["anna"]),
        (&["desk@example.test"], true, &["anna", "ben"]),
    ] {
        let to = to.iter().map(|one| (*one).to_owned()).collect();
        fixture.ok(Change::put(id(10), &Forwarding { to, copy }));
        for address in ["anna@example.test", "a.berg+x@example.org"] {
            assert_eq!(fixture.targets(address), expected, "{address}");
        }
    }
    fixture.put(user(11, "ben", &[]));
    fixture.put(user(12, "carl", &["desk"]));
    assert_eq!(fixture.targets("anna@example.test"), ["anna", "ben"]);
}
