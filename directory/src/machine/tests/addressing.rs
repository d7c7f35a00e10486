//! Tests that addresses follow renames, and what decides a mapped account's primary address and domain.

use posthouse_cluster::LEVEL;

use crate::{
    Account, AccountState, Change, GeneratedAddress, ManualAddressing, RuleAddressing,
    testing::{DOMAIN, OTHER, TestDirectory, domain, entry, group, hosted, id, user},
};

fn rename_domain(aliases: &[&str]) -> Change {
    Change::PutDomain(domain(DOMAIN, "corp.test", aliases))
}

fn generate(locals: &[&str]) -> Change {
    let one = |local: &&str| GeneratedAddress { wanted: hosted(local), address: hosted(local) };
    let rules = RuleAddressing { domain: None, generated: locals.iter().map(one).collect() };
    Change::SetRuleAddressing { account: id(20), rules }
}

#[test]
fn addresses_follow_the_domain_however_they_were_entered() {
    for is_upgraded_later in [false, true] {
        let fixture = match is_upgraded_later {
            true => TestDirectory::at_previous_level(),
            false => TestDirectory::new(),
        };
        let mut fixture = fixture.with_source();
        fixture.put(user(10, "kari", &["kari@example.test", "k.nord@example.org"]));
        fixture.put(Account { domain: OTHER, ..group(11, "team", &["team@example.test"], &[10]) });
        let listed = || entry(20, "ola", &["o.oslo@example.test", "desk@example.test"]);
        fixture.sync(vec![listed()], &[]);
        fixture.ok(rename_domain(&["example.org"]));
        if !is_upgraded_later {
            assert_eq!(fixture.addresses(10), ["kari@corp.test", "k.nord@example.org"]);
        }
        fixture.ok(rename_domain(&[]));
        fixture.ok(Change::SetLevel(LEVEL));
        if !is_upgraded_later {
            fixture.sync(vec![listed()], &[]);
        }
        assert_eq!(fixture.addresses(10), ["kari@corp.test", "k.nord@corp.test"]);
        assert_eq!(fixture.addresses(20), ["o.oslo@corp.test", "desk@corp.test", "ola@corp.test"]);
        assert_eq!(fixture.targets("team@corp.test"), ["kari"]);
        fixture.put(Account { description: "edited".into(), ..fixture.account(id(10)) });
    }
}

#[test]
fn primary_address_follows_the_name_of_its_user() {
    for (listed, expected) in [
        (&[][..], &["dirk.neu@example.test", "dirk@example.test"][..]),
        (&["dirk@example.test"], &["dirk.neu@example.test", "dirk@example.test"]),
        (
            &["dirk@example.org"],
            &["dirk.neu@example.org", "dirk@example.org", "dirk.neu@example.test"],
        ),
        (&["boss"], &["boss@example.test", "dirk@example.test", "dirk.neu@example.test"]),
    ] {
        let mut fixture = TestDirectory::new();
        fixture.put(user(10, "dirk", listed));
        fixture.put(user(10, "dirk.neu", listed));
        assert_eq!(fixture.addresses(10), expected);
    }
    let mut fixture = TestDirectory::new().with_source();
    for name in ["b", "c", "a"] {
        fixture.sync(vec![entry(20, name, &[])], &[]);
        assert_eq!(fixture.addresses(20)[0], format!("{name}@example.test"));
    }
}

#[test]
fn primary_address_of_a_mapped_user_has_an_order_of_precedence() {
    let mut fixture = TestDirectory::new().with_source();
    let primary = |fixture: &TestDirectory| fixture.addresses(20)[0].replace("@example.test", "");
    let choose = |local: Option<&str>| Change::SetManualAddressing {
        account: id(20),
        manual: ManualAddressing { domain: None, primary: local.map(hosted) },
    };
    fixture.sync(vec![entry(20, "zb", &[])], &[]);
    fixture.put(entry(20, "zb", &["added"]));
    assert_eq!(primary(&fixture), "zb");
    for (change, expected) in [
        (generate(&["zoe.berg"]), "zoe.berg"),
        (generate(&["zoe.meier"]), "zoe.meier"),
        (choose(Some("added")), "added"),
        (generate(&["zoe.klein"]), "added"),
        (choose(None), "zoe.klein"),
        (generate(&[]), "zb"),
        (generate(&["zoe.berg"]), "zoe.berg"),
    ] {
        fixture.ok(change);
        assert_eq!(primary(&fixture), expected);
    }
    fixture.sync(vec![entry(20, "zb", &["listed@example.test"])], &[]);
    assert_eq!(primary(&fixture), "listed");
    assert_eq!(fixture.targets("zoe.meier@example.test"), ["zb"]);
    fixture.put(user(10, "anna", &[]));
    assert!(fixture.run(generate(&["anna"])).is_err());
    assert!(fixture.run(choose(Some("anna"))).is_err());
}

#[test]
fn mapped_user_moves_to_another_domain_unless_the_name_is_taken() {
    let mut fixture = TestDirectory::new().with_source();
    let by_rule = |number, domain| Change::SetRuleAddressing {
        account: id(number),
        rules: RuleAddressing { domain, generated: Vec::new() },
    };
    let by_hand = |domain| Change::SetManualAddressing {
        account: id(20),
        manual: ManualAddressing { domain, primary: None },
    };
    fixture.ok(by_rule(21, Some(OTHER)));
    fixture.sync(vec![entry(20, "anna", &[]), entry(21, "ben", &[])], &[]);
    assert_eq!(fixture.addresses(21), ["ben@other.test"]);
    fixture.put(entry(20, "anna", &["desk"]));
    fixture.put(Account { domain: OTHER, ..user(10, "anna", &[]) });

    assert!(fixture.run(by_hand(Some(OTHER))).is_err());
    assert_eq!(fixture.ok(by_rule(20, Some(OTHER))).collisions.len(), 1);
    let waiting = fixture.account(id(20));
    assert_eq!((waiting.domain, waiting.state), (DOMAIN, AccountState::Enabled));
    fixture.ok(Change::RemoveAccount(id(10)));
    fixture.sync(vec![entry(20, "anna", &[])], &[]);
    assert_eq!(
        fixture.addresses(20),
        ["anna@other.test", "anna@example.test", "desk@example.test"]
    );

    fixture.ok(by_hand(Some(DOMAIN)));
    assert_eq!(fixture.addresses(20)[0], "anna@example.test");
    fixture.ok(by_hand(None));
    assert_eq!(fixture.account(id(20)).domain, OTHER);
}

#[test]
fn entry_takes_no_address_that_the_directory_never_gave_until_its_user_leaves() {
    let by_hand = Change::PutAccount(Box::new(entry(20, "zb", &["zoe.berg"])));
    for changes in [
        vec![generate(&["zoe.berg"])],
        vec![generate(&["zoe.berg"]), generate(&["zoe.meier"])],
        vec![by_hand],
    ] {
        let mut fixture = TestDirectory::new().with_source();
        fixture.sync(vec![entry(20, "zb", &[])], &[]);
        changes.into_iter().for_each(|change| _ = fixture.ok(change));
        let outcome = fixture.sync(vec![entry(21, "new", &["zoe.berg@example.test"])], &[]);
        assert_eq!(outcome.collisions.len(), 1);
        assert_eq!(fixture.targets("zoe.berg@example.test"), ["zb"]);
        fixture.sync(Vec::new(), &[20]);
        assert_eq!(fixture.targets("zoe.berg@example.test"), ["new"]);
    }
    // Once the entry has listed the address, the directory decides about it.
    let mut fixture = TestDirectory::new().with_source();
    fixture.sync(vec![entry(20, "zb", &[])], &[]);
    fixture.ok(generate(&["chief"]));
    fixture.sync(vec![entry(20, "zb", &["chief@example.test", "zoe@example.test"])], &[]);
    let moved = [entry(20, "zb", &["zoe@example.test"]), entry(21, "new", &["chief@example.test"])];
    fixture.sync(moved.into(), &[]);
    assert_eq!(fixture.targets("chief@example.test"), ["new"]);
}
