use proptest::prelude::*;

use super::Index;
use crate::{
    AccountKind, AccountState, Change, Person,
    name::search_form as normalise,
    testing::{DOMAIN, NOW, OTHER, TestDirectory, account, alias, domain, group, id, user},
};

/// Creates the users Anna, Bob and Carl, a contact, and a variety of aliases, wildcards and groups.
/// Some share an address, as the previous release permitted.
fn fixture() -> TestDirectory {
    let mut fixture = TestDirectory::at_previous_level();
    let mut contact = account(13, "Pat Partner", AccountKind::Contact(Person::default()));
    contact.addresses = vec!["pat@example.test".into(), "Pat@Remote.test".into()];
    let mut off = alias(39, "off", &["anna"]);
    off.state = AccountState::Disabled("test".into());
    let mut other_domain_alias = alias(38, "sales", &["anna@example.test", "bob"]);
    other_domain_alias.domain = OTHER;
    for account in [
        user(10, "anna", &["a.smith"]),
        user(11, "bob", &["bob@other.test"]),
        user(12, "carl", &[]),
        contact,
        group(20, "Team", &["team"], &[10, 11, 13]),
        group(21, "Silent", &[], &[10]),
        group(22, "Outer", &["outer"], &[23]),
        group(23, "Inner", &["inner"], &[12, 22]),
        group(24, "Same", &["carl"], &[11]),
        alias(30, "info", &["anna"]),
        alias(31, "info", &["Someone@Remote.test"]),
        alias(32, "info*", &["bob"]),
        alias(33, "in?o", &["carl"]),
        alias(34, "chain1", &["chain2"]),
        alias(35, "chain2", &["chain3@example.org", "team"]),
        alias(36, "chain3", &["a.smith"]),
        alias(37, "nowhere", &["nobody"]),
        other_domain_alias,
        off,
    ] {
        fixture.put(account);
    }
    fixture.ok(Change::SetLevel(posthouse_cluster::LEVEL));
    fixture
}

#[test]
fn resolves_users_aliases_and_groups_per_section_12_3() {
    let fixture = fixture();
    for (address, want) in [
        // Users: names, addresses, case, domain aliases and other domains.
        ("anna@example.test", &["anna"][..]),
        ("ANNA@Example.TEST", &["anna"]),
        ("\"anna\"@example.org", &["anna"]),
        ("a.smith@example.org", &["anna"]),
        ("anna", &["anna"]),
        ("anna@other.test", &[]),
        ("bob@other.test", &["bob"]),
        ("nobody@example.test", &[]),
        ("x@remote.test", &["x@remote.test"]),
        ("X.y@Remote.test", &["X.y@remote.test"]),
        ("not an address", &[]),
        ("@example.test", &[]),
        // Aliases: targets of every kind, duplicate names and chains.
        ("info@example.test", &["Someone@remote.test", "anna"]),
        ("chain1@example.test", &["Pat@remote.test", "anna", "bob"]),
        ("sales@other.test", &["anna", "bob"]),
        ("nowhere@example.test", &[]),
        ("off@example.test", &[]),
        // Wildcards: an exact match wins, and otherwise only the most specific pattern applies.
        ("infos@example.test", &["bob"]),
        ("info.desk@example.test", &["bob"]),
        ("inxo@example.test", &["bob", "carl"]), // `carl` is both a user and a group.
        ("inf@example.test", &[]),
        // Groups: with and without an address, nested in a cycle, and with contacts as members.
        ("team@example.test", &["Pat@remote.test", "anna", "bob"]),
        ("silent@example.test", &[]),
        ("outer@example.test", &["carl"]),
        ("inner@example.test", &["carl"]),
        ("pat@example.test", &["Pat@remote.test"]),
        // A user and a group with the same address both receive the mail.
        ("carl@example.test", &["bob", "carl"]),
    ] {
        assert_eq!(fixture.targets(address), want, "{address}");
    }
}

#[test]
fn alias_loop_delivers_to_last_mailbox_on_path() {
    let mut fixture = TestDirectory::at_previous_level();
    for account in [
        user(10, "anna", &[]),
        user(11, "bob", &[]),
        user(12, "carl", &[]),
        alias(30, "anna", &["anna", "bob"]),
        alias(31, "a", &["b"]),
        alias(32, "b", &["c"]),
        alias(33, "c", &["a"]),
        alias(34, "carl", &["d"]),
        alias(35, "d", &["carl"]),
        alias(36, "e", &["f", "g"]),
        alias(37, "f", &["h"]),
        alias(38, "g", &["h"]),
        alias(39, "h", &["bob"]),
        alias(40, "w*", &["wx", "bob"]),
        alias(41, "self", &["self"]),
    ] {
        fixture.put(account);
    }
    for (address, want) in [
        ("anna@example.test", &["anna", "bob"][..]), // The alias adds a copy.
        ("a@example.test", &[]),                     // No name in the loop has a mailbox.
        ("carl@example.test", &["carl"]),            // `d` has no mailbox, but `carl` has one.
        ("d@example.test", &["carl"]),
        ("e@example.test", &["bob"]), // Two paths to the same target are not a loop.
        ("wx@example.test", &["bob"]),
        ("self@example.test", &[]),
    ] {
        assert_eq!(fixture.targets(address), want, "{address}");
    }
    let resolution = fixture.shared.index.read().resolve("d@example.test", NOW);
    let steps: Vec<_> =
        resolution.steps.iter().map(|s| (s.address.as_str(), s.found.as_str())).collect();
    assert_eq!(
        steps,
        [
            ("d@example.test", "alias d → carl"),
            ("carl@example.test", "alias carl → d"),
            ("d@example.test", "already visited"),
            ("carl@example.test", "user carl"),
        ]
    );
}

#[test]
fn catch_all_receives_unmatched_addresses() {
    let mut fixture = fixture();
    fixture.put(alias(50, "*", &["carl@example.test"]));
    for (address, want) in [
        ("whoever@example.test", &["bob", "carl"][..]), // `carl` is both a user and a group.
        ("anna@example.test", &["anna"]),
        ("off@example.test", &["bob", "carl"]),
        ("silent@example.test", &["bob", "carl"]),
        ("infos@example.test", &["bob"]),
        ("nowhere@example.test", &["bob", "carl"]),
        ("whoever@other.test", &[]),
    ] {
        assert_eq!(fixture.targets(address), want, "{address}");
    }
    assert!(
        fixture.shared.index.read().user_by_login("whoever").is_none(),
        "no sign-in by wildcard"
    );
}

#[test]
fn send_as_requires_own_address() {
    let fixture = fixture();
    let index = fixture.shared.index.read();
    for (address, want) in [
        ("anna@example.test", true),
        ("A.Smith@example.org", true),
        ("team@example.test", false),
        ("info@example.test", false),
        ("bob@example.test", false),
        ("anna@other.test", false),
        ("anna@remote.test", false),
        ("anna", false),
    ] {
        assert_eq!(index.may_send_as(id(10), address, NOW), want, "{address}");
    }
}

#[test]
fn depth_and_target_limits_are_reported() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(9, "end", &[]));
    for n in 0..40u128 {
        let target = if n == 39 { "end".into() } else { format!("x{}", n + 1) };
        fixture.put(alias(100 + n, &format!("x{n}"), &[&target]));
        fixture.put(group(200 + n, &format!("g{n}"), &[&format!("g{n}")], &[201 + n]));
    }
    for (address, limited) in [("x0", true), ("x10", false), ("g0", true), ("x39", false)] {
        let found = fixture.shared.index.read().resolve(&format!("{address}@example.test"), NOW);
        assert_eq!(found.limit.is_some(), limited, "{address}: {found:?}");
    }
    assert_eq!(fixture.targets("x10@example.test"), ["end"]);

    let mut index = Index::default();
    index.set_domains(vec![domain(DOMAIN, "example.test", &[])]);
    let members: Vec<u128> = (1_000..11_050).collect();
    for n in &members {
        index.put_account(user(*n, &format!("u{n}"), &[]));
    }
    index.put_account(group(1, "all", &["all"], &members));
    let found = index.resolve("all@example.test", NOW);
    assert_eq!(found.targets.len(), 10_000);
    assert_eq!(found.limit.as_deref(), Some("more than 10000 targets"));
}

#[test]
fn postmaster_without_an_alias_reaches_the_administrators() {
    let mut fixture = TestDirectory::new();
    fixture.put(crate::testing::admin(10, "root"));
    assert_eq!(fixture.targets("postmaster@example.test"), ["root"]);
    assert_eq!(fixture.targets("Postmaster@other.test"), ["root"]);
    fixture.put(user(11, "bob", &[]));
    fixture.put(alias(12, "postmaster", &["bob"]));
    assert_eq!(fixture.targets("postmaster@example.test"), ["bob"]);
}

#[test]
fn resolution_records_its_steps() {
    let fixture = fixture();
    let index = fixture.shared.index.read();
    for (address, want) in [
        ("anna@example.test", "user anna"),
        ("infos@example.test", "alias info* → bob"),
        ("team@example.test", "group team (3 members)"),
        ("nobody@example.test", "no account has this address"),
        ("x@remote.test", "external address"),
        ("x@", "not a valid address"),
        ("pat@example.test", "contact pat partner → Pat@remote.test"),
    ] {
        let found = index.resolve(address, NOW);
        assert_eq!(found.steps.first().map(|s| s.found.as_str()), Some(want), "{address}");
        assert_eq!(found.local_domain, address.ends_with("example.test"), "{address}");
    }
}

#[test]
fn search_matches_substrings_of_name_address_and_phone() {
    let mut fixture = TestDirectory::new();
    let mut anna = user(10, "anna", &["a.smith"]);
    anna.display_name = "Ánna   Müller-Smith".into();
    if let AccountKind::User(user) = &mut anna.kind {
        user.person.phone = "+49 (30) 123-4567".into();
        user.person.mobile = "0170 99".into();
        user.person.surname = "Müller".into();
    }
    fixture.put(anna);
    fixture.put(user(11, "bob", &[]));
    for (text, want) in [
        ("ánna müller", true),
        ("ÁNNA  MÜLLER", true),
        ("smith@exam", true),
        ("123-4567", true),
        ("1234567", true),
        ("+49(30)123", true),
        ("01709", true),
        ("bob", false),
        ("smith\nanna", true), // Any whitespace is treated as a space, and a match never spans fields.
        ("nobody", false),
    ] {
        let index = fixture.shared.index.read();
        let found = index.search(&[text.into()]).iter().any(|e| e.id() == id(10));
        assert_eq!(found, want && text != "smith\nanna", "{text:?}");
    }
    fixture.ok(Change::RemoveAccount(id(10)));
    assert!(fixture.shared.index.read().search(&["smith".into()]).is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    /// Compares the trigram index with a full scan while accounts are added, changed and removed.
    #[test]
    fn indexed_search_matches_full_scan(
        changes in prop::collection::vec((0u128..40, prop::option::of("[a-cA-C ü]{0,60}")), 1..300),
        needle in "[a-cü ]{1,6}",
    ) {
        let mut index = Index::default();
        index.set_domains(vec![domain(DOMAIN, "example.test", &[])]);
        for (number, name) in changes {
            match name {
                None => index.remove_account(id(number)),
                Some(name) => {
                    let mut account = user(number, &format!("u{number}"), &[]);
                    account.display_name = name.repeat(40);
                    index.put_account(account);
                }
            }
        }
        let any = [needle.clone(), "u7@".to_owned()];
        let mut found: Vec<_> = index.search(&any).iter().map(|e| e.id()).collect();
        found.sort();
        let wanted: Vec<String> = any.iter().map(|n| normalise(n)).collect();
        let mut scan: Vec<_> = index
            .entries
            .values()
            .filter(|e| {
                let text = super::trigram::text(&e.view(), "example.test");
                wanted.iter().any(|needle| needle.is_empty() || text.contains(needle))
            })
            .map(|e| e.id())
            .collect();
        scan.sort();
        prop_assert_eq!(found, scan);
    }
}

#[test]
fn limited_search_reports_completeness() {
    let mut index = Index::default();
    index.set_domains(vec![domain(DOMAIN, "example.test", &[])]);
    for n in 0..50 {
        index.put_account(user(n, &format!("u{n}"), &[]));
    }
    for (any, limit, found, all) in [
        (&["u"][..], 10, 10, false),
        (&["u"], 50, 50, true),
        (&["u4"], 10, 10, false),
        (&["u4"], 11, 11, true),
        (&["u11@", "u12@"], 1, 2, true),
        (&[], 10, 10, false),
        (&[], 50, 50, true),
        (&["nobody"], 1, 0, true),
    ] {
        let any: Vec<String> = any.iter().map(|t| (*t).to_owned()).collect();
        let (entries, complete) = index.search_with_limit(&any, limit);
        assert_eq!((entries.len(), complete), (found, all), "{any:?} {limit}");
    }
}
