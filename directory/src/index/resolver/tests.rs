//! Tests of mail routing for leavers and for users whose mail is forwarded.

use posthouse_cluster::Timestamp;

use crate::{
    Account, AccountKind, AccountState, Change, DeliveryTarget, Forwarding, LeaverMail,
    LeaverPolicy, MailLimits, QueuedRecipientFlags, SenderIdentity, User,
    testing::{DOMAIN, NOW, OTHER, TestDirectory, account, alias, group, id, user},
};

fn disabled_user(number: u128, name: &str) -> Account {
    Account { state: AccountState::Disabled("gone".into()), ..user(number, name, &[]) }
}

fn forward(to: &str, copy: bool) -> LeaverMail {
    LeaverMail::Forward { to: to.into(), copy }
}

fn set_forwarding(fixture: &mut TestDirectory, user: u128, to: &str) {
    fixture.ok(Change::put(id(user), &Forwarding { to: vec![to.into()], copy: false }));
}

fn set_policy(fixture: &mut TestDirectory, mail: LeaverMail, outside: bool) {
    fixture.ok(LeaverPolicy::set(DOMAIN, Some(&LeaverPolicy { mail, outside })));
}

/// Creates the active user Ben and the leavers Anna, Carl, Dora and Emil. The group `team` contains
/// everyone except Emil.
fn fixture() -> TestDirectory {
    populate(TestDirectory::new())
}

fn populate(mut fixture: TestDirectory) -> TestDirectory {
    fixture.put(user(10, "ben", &[]));
    for (number, name) in [(11, "anna"), (12, "carl"), (13, "dora"), (14, "emil")] {
        fixture.put(disabled_user(number, name));
    }
    fixture.put(group(20, "Team", &["team"], &[10, 11, 12, 13]));
    fixture.put(group(21, "Only anna", &["only"], &[11]));
    fixture.put(alias(30, "sales", &["anna"]));
    fixture.put(alias(31, "friend", &["pal@remote.test"]));
    fixture.put(alias(32, "empty", &["nobody"]));
    fixture
}

#[test]
fn leaver_mail_follows_policy() {
    type Overrides<'a> = &'a [(u128, LeaverMail)];
    let keep = || LeaverMail::Keep;
    // Columns: domain policy, user overrides, address, expected targets, expected `left` flag.
    let cases: [(LeaverMail, Overrides<'_>, &str, &[&str], bool); 19] = [
        (keep(), &[], "anna", &["anna"], false),
        (LeaverMail::Reject, &[], "anna", &[], true),
        (LeaverMail::Reject, &[], "ben", &["ben"], false),
        (LeaverMail::Reject, &[(11, keep())], "anna", &["anna"], false),
        (LeaverMail::Reject, &[], "sales", &[], true),
        (LeaverMail::Reject, &[], "team", &["ben"], true),
        (forward("ben", false), &[], "anna", &["ben"], false),
        (forward("ben", true), &[], "anna", &["anna", "ben"], false),
        (forward("ben", false), &[], "team", &["ben"], false),
        (forward("ben@example.org", false), &[], "sales", &["ben"], false),
        // A mailbox keeps the mail if the forward loops, points to the user, has no target, or
        // points to the user's own group.
        (
            keep(),
            &[(11, forward("carl", false)), (12, forward("anna", false))],
            "anna",
            &["carl"],
            false,
        ),
        (keep(), &[(11, forward("anna", false))], "anna", &["anna"], false),
        (keep(), &[(11, forward("sales", false))], "sales", &["anna"], false),
        (keep(), &[(11, forward("empty", false))], "anna", &["anna"], false),
        (keep(), &[(11, forward("only", false))], "only", &["anna"], false),
        (keep(), &[(11, forward("team", false))], "anna", &["ben", "carl", "dora"], false),
        // The forwarding target is a leaver too.
        (
            keep(),
            &[(11, forward("carl", false)), (12, forward("ben", false))],
            "anna",
            &["ben"],
            false,
        ),
        (
            keep(),
            &[(11, forward("carl", false)), (12, LeaverMail::Reject)],
            "anna",
            &["anna"],
            true,
        ),
        (forward("friend", false), &[], "anna", &["anna"], false), // External forwarding is not allowed.
    ];
    for (domain_policy, own, address, want, left) in cases {
        let mut fixture = fixture();
        set_policy(&mut fixture, domain_policy.clone(), false);
        for (number, mail) in own {
            fixture.ok(LeaverMail::set(id(*number), Some(mail)));
        }
        let address = format!("{address}@example.test");
        assert_eq!(fixture.targets(&address), want, "{domain_policy:?} {own:?} {address}");
        let found = fixture.shared.index.read().resolve(&address, NOW);
        assert_eq!(found.left, left, "{domain_policy:?} {own:?} {address}");
    }
}

#[test]
fn external_forward_requires_every_policy_on_path_to_allow_it() {
    let mut fixture = fixture();
    fixture.ok(LeaverMail::set(id(11), Some(&forward("pal@remote.test", false))));
    let targets = |fixture: &TestDirectory, address: &str| {
        fixture.targets(&format!("{address}@example.test"))
    };
    assert_eq!(targets(&fixture, "anna"), ["anna"]);
    set_policy(&mut fixture, LeaverMail::Keep, true);
    assert_eq!(targets(&fixture, "anna"), ["pal@remote.test"]);
    // Otto belongs to another domain, which has no policy.
    let mut other = disabled_user(15, "otto");
    other.domain = OTHER;
    fixture.put(other);
    fixture.ok(LeaverMail::set(id(15), Some(&forward("anna@example.test", false))));
    assert_eq!(fixture.targets("otto@other.test"), ["anna"]);
    // An external alias that is blocked for Otto's forward still expands for other recipients, even
    // in the same message.
    fixture.ok(LeaverMail::set(id(15), Some(&forward("friend@example.test", false))));
    fixture.put(group(22, "Both", &["both"], &[15]));
    fixture.put(alias(33, "all", &["otto@other.test", "friend"]));
    assert_eq!(targets(&fixture, "all"), ["otto", "pal@remote.test"]);
    // Only the policy determines the destination; the sender cannot use source routing.
    for address in ["anna%remote.test@example.test", "anna@remote.test@example.test"] {
        assert!(fixture.targets(address).iter().all(|to| to == "pal@remote.test"), "{address}");
        assert!(fixture.targets(address).is_empty(), "{address}");
    }
}

#[test]
fn alias_with_the_address_of_a_leaver_is_suspended_like_any_forward() {
    let mut fixture = populate(TestDirectory::at_previous_level());
    fixture.put(alias(33, "anna", &["anna", "anna@remote.test"]));
    fixture.put(alias(34, "carl", &["friend"]));
    fixture.put(alias(35, "dora", &["ben", "dora@remote.test"]));
    for (name, confined, allowed) in [
        ("anna", "anna", &["anna", "anna@remote.test"][..]),
        ("carl", "carl", &["pal@remote.test"]),
        ("dora", "ben", &["ben", "dora@remote.test"]),
    ] {
        let address = format!("{name}@example.test");
        set_policy(&mut fixture, LeaverMail::Keep, false);
        assert_eq!(fixture.targets(&address), [confined]);
        set_policy(&mut fixture, LeaverMail::Keep, true);
        assert_eq!(fixture.targets(&address), allowed);
    }
}

#[test]
fn user_becomes_leaver_at_expiry_time() {
    let mut fixture = TestDirectory::new();
    let info = User { expires: Some(NOW), ..User::default() };
    fixture.put(account(10, "anna", AccountKind::User(info)));
    set_policy(&mut fixture, LeaverMail::Reject, false);
    let index = fixture.shared.index.read();
    for (at, targets) in [(NOW.0 - 1, 1), (NOW.0, 0)] {
        let found = index.resolve("anna@example.test", Timestamp(at));
        assert_eq!((found.targets.len(), found.left), (targets, targets == 0), "{at}");
    }
}

#[test]
fn queued_mail_is_not_alias_expanded_again() {
    let mut fixture = populate(TestDirectory::at_previous_level());
    fixture.put(alias(34, "ben", &["ben", "pal@remote.test"]));
    let index = fixture.shared.index.read();
    let ben = [DeliveryTarget::Mailbox(id(10))];
    assert_eq!(index.resolve("ben@example.test", NOW).targets.len(), 2);
    assert_eq!(
        index.resolve_user("ben@example.test", QueuedRecipientFlags::default(), NOW).targets,
        ben
    );
    assert!(
        index
            .resolve_user("friend@example.test", QueuedRecipientFlags::default(), NOW)
            .targets
            .is_empty()
    );
    drop(index);
    // The policy does apply to a user who became a leaver while the mail was queued.
    set_policy(&mut fixture, forward("ben", false), true);
    let index = fixture.shared.index.read();
    let all = [ben[0].clone(), DeliveryTarget::Remote("pal@remote.test".into())];
    assert_eq!(
        index.resolve_user("anna@example.test", QueuedRecipientFlags::default(), NOW).targets,
        all
    );
    let own = [DeliveryTarget::Mailbox(id(11))];
    let settled = QueuedRecipientFlags { policy_applied: true, ..QueuedRecipientFlags::default() };
    assert_eq!(index.resolve_user("anna@example.test", settled, NOW).targets, own);
}

#[test]
fn policy_is_removed_with_account_and_invalid_policy_keeps_mail() {
    let mut fixture = fixture();
    fixture.ok(LeaverMail::set(id(11), Some(&LeaverMail::Reject)));
    assert_eq!(fixture.shared.index.read().leaver_mail(id(11)).unwrap(), Some(LeaverMail::Reject));
    fixture.ok(Change::RemoveAccount(id(11)));
    assert_eq!(fixture.shared.index.read().leaver_mail(id(11)).unwrap(), None);
    let key = DOMAIN.0.as_bytes().to_vec();
    let value = Some(r#"{"mail":"of a later release"}"#.to_owned());
    fixture.ok(Change::PutDocument { space: crate::DocumentSpace::LeaverPolicy, key, value });
    assert_eq!(fixture.targets("carl@example.test"), ["carl"]);
}

#[test]
fn long_forward_chain_ends_in_a_mailbox() {
    let mut fixture = TestDirectory::new();
    for n in 0..100u128 {
        fixture.put(disabled_user(100 + n, &format!("u{n}")));
        fixture.ok(LeaverMail::set(id(100 + n), Some(&forward(&format!("u{}", n + 1), false))));
    }
    assert_eq!(fixture.targets("u0@example.test"), ["u8"]);
    assert_eq!(fixture.targets("u99@example.test"), ["u99"]);
}

#[test]
fn forward_that_the_mail_limits_forbid_leaves_the_mail_in_the_mailbox() {
    let mut fixture = TestDirectory::new();
    for (number, name) in [(10, "ben"), (11, "anna"), (12, "carl"), (13, "dora")] {
        fixture.put(user(number, name, &[]));
    }
    fixture.put(Account { domain: OTHER, ..user(14, "otto", &[]) });
    fixture.put(group(20, "Team", &["team"], &[11, 12]));
    fixture.put(alias(30, "postmaster", &["anna"]));
    fixture.ok(MailLimits::OWN_DOMAIN_ONLY.set(id(10)));
    set_forwarding(&mut fixture, 11, "otto@other.test");
    set_forwarding(&mut fixture, 12, "otto@other.test");
    set_forwarding(&mut fixture, 13, "ben@example.test");
    set_forwarding(&mut fixture, 14, "pal@remote.test");
    let mailbox = |number| DeliveryTarget::Mailbox(id(number));
    let remote = || DeliveryTarget::Remote("pal@remote.test".into());
    let (ben, dora) = (SenderIdentity::User(id(10)), SenderIdentity::User(id(13)));
    let index = fixture.shared.index.read();
    for (sender, name, targets, is_limited) in [
        (ben, "team", vec![mailbox(11), mailbox(12)], true),
        (dora, "team", vec![remote()], false),
        (ben, "postmaster", vec![remote()], false),
        (ben, "dora", vec![mailbox(10)], false),
        (SenderIdentity::Anonymous, "dora", vec![mailbox(13)], true),
        (SenderIdentity::Report, "dora", vec![mailbox(10)], false),
    ] {
        let found = index.resolve_for(&format!("{name}@example.test"), sender, NOW).unwrap();
        let found = (found.targets, found.is_forward_limited);
        assert_eq!(found, (targets, is_limited), "{sender:?} to {name}");
    }
}

#[test]
fn user_keeps_the_mail_if_the_only_forwarding_target_is_gone() {
    let put = |account: Account| Change::PutAccount(Box::new(account));
    let disable = || put(disabled_user(11, "ben"));
    let leaver_mail = |mail: LeaverMail| LeaverMail::set(id(11), Some(&mail));
    let remove = || Change::RemoveAccount(id(11));
    let cases: [(Vec<Change>, &[&str]); 7] = [
        (vec![], &["ben"]),
        (vec![disable()], &["anna", "ben"]),
        (vec![disable(), leaver_mail(LeaverMail::Reject)], &["anna"]),
        (vec![disable(), leaver_mail(forward("anna", false))], &["anna", "ben"]),
        (vec![remove()], &["anna"]),
        (vec![remove(), put(user(13, "ben", &[]))], &["anna"]),
        (vec![remove(), put(alias(31, "ben", &["carl"]))], &["carl"]),
    ];
    for (row, (changes, expected)) in cases.into_iter().enumerate() {
        let mut fixture = TestDirectory::new();
        for (number, name) in [(10, "anna"), (11, "ben"), (12, "carl")] {
            fixture.put(user(number, name, &[]));
        }
        fixture.put(alias(30, "*", &["carl"]));
        set_forwarding(&mut fixture, 10, "ben@example.test");
        for change in changes {
            fixture.ok(change);
        }
        assert_eq!(fixture.targets("anna@example.test"), expected, "row {row}");
    }
}
