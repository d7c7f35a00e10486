//! Tests of mail routing for leavers.

use posthouse_cluster::Timestamp;

use crate::{
    Account, Change, Kind, LeaverMail, LeaverPolicy, State, Target, User, Waiting,
    testing::{DOMAIN, Lab, NOW, OTHER, account, alias, group, id, user},
};

fn gone(number: u128, name: &str) -> Account {
    Account { state: State::Disabled("gone".into()), ..user(number, name, &[]) }
}

fn forward(to: &str, copy: bool) -> LeaverMail {
    LeaverMail::Forward { to: to.into(), copy }
}

fn policy(lab: &mut Lab, mail: LeaverMail, outside: bool) {
    lab.ok(LeaverPolicy::set(DOMAIN, Some(&LeaverPolicy { mail, outside })));
}

/// Creates the active user Ben and the leavers Anna, Carl, Dora and Emil. The group `team` contains
/// everyone except Emil.
fn lab() -> Lab {
    let mut lab = Lab::new();
    lab.put(user(10, "ben", &[]));
    for (number, name) in [(11, "anna"), (12, "carl"), (13, "dora"), (14, "emil")] {
        lab.put(gone(number, name));
    }
    lab.put(group(20, "Team", &["team"], &[10, 11, 12, 13]));
    lab.put(group(21, "Only anna", &["only"], &[11]));
    lab.put(alias(30, "sales", &["anna"]));
    lab.put(alias(31, "friend", &["pal@remote.test"]));
    lab.put(alias(32, "empty", &["nobody"]));
    lab
}

#[test]
fn mail_of_leavers_goes_where_the_policy_says() {
    type Own<'a> = &'a [(u128, LeaverMail)];
    let keep = || LeaverMail::Keep;
    // Columns: domain policy, user overrides, address, expected targets, expected `left` flag.
    let cases: [(LeaverMail, Own<'_>, &str, &[&str], bool); 19] = [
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
    for (of_domain, own, address, want, left) in cases {
        let mut lab = lab();
        policy(&mut lab, of_domain.clone(), false);
        for (number, mail) in own {
            lab.ok(LeaverMail::set(id(*number), Some(mail)));
        }
        let address = format!("{address}@example.test");
        assert_eq!(lab.targets(&address), want, "{of_domain:?} {own:?} {address}");
        let found = lab.live.index.read().resolve(&address, NOW);
        assert_eq!(found.left, left, "{of_domain:?} {own:?} {address}");
    }
}

#[test]
fn mail_of_leavers_leaves_our_domains_only_where_all_on_the_way_allow_it() {
    let mut lab = lab();
    lab.ok(LeaverMail::set(id(11), Some(&forward("pal@remote.test", false))));
    let targets = |lab: &Lab, address: &str| lab.targets(&format!("{address}@example.test"));
    assert_eq!(targets(&lab, "anna"), ["anna"]);
    policy(&mut lab, LeaverMail::Keep, true);
    assert_eq!(targets(&lab, "anna"), ["pal@remote.test"]);
    // Otto belongs to another domain, which has no policy.
    let mut other = gone(15, "otto");
    other.domain = OTHER;
    lab.put(other);
    lab.ok(LeaverMail::set(id(15), Some(&forward("anna@example.test", false))));
    assert_eq!(lab.targets("otto@other.test"), ["anna"]);
    // An external alias that is blocked for Otto's forward still expands for other recipients, even
    // in the same message.
    lab.ok(LeaverMail::set(id(15), Some(&forward("friend@example.test", false))));
    lab.put(group(22, "Both", &["both"], &[15]));
    lab.put(alias(33, "all", &["otto@other.test", "friend"]));
    assert_eq!(targets(&lab, "all"), ["otto", "pal@remote.test"]);
    // Only the policy determines the destination; the sender cannot use source routing.
    for address in ["anna%remote.test@example.test", "anna@remote.test@example.test"] {
        assert!(lab.targets(address).iter().all(|to| to == "pal@remote.test"), "{address}");
        assert!(lab.targets(address).is_empty(), "{address}");
    }
}

#[test]
fn who_expired_has_left_from_that_time_on() {
    let mut lab = Lab::new();
    let info = User { expires: Some(NOW), ..User::default() };
    lab.put(account(10, "anna", Kind::User(info)));
    policy(&mut lab, LeaverMail::Reject, false);
    let index = lab.live.index.read();
    for (at, targets) in [(NOW.0 - 1, 1), (NOW.0, 0)] {
        let found = index.resolve("anna@example.test", Timestamp(at));
        assert_eq!((found.targets.len(), found.left), (targets, targets == 0), "{at}");
    }
}

#[test]
fn what_waited_for_a_mailbox_is_not_sent_round_again() {
    let mut lab = lab();
    lab.put(alias(34, "ben", &["ben", "pal@remote.test"]));
    let index = lab.live.index.read();
    let ben = [Target::Mailbox(id(10))];
    assert_eq!(index.resolve("ben@example.test", NOW).targets.len(), 2);
    assert_eq!(index.resolve_user("ben@example.test", Waiting::default(), NOW).targets, ben);
    assert!(index.resolve_user("friend@example.test", Waiting::default(), NOW).targets.is_empty());
    drop(index);
    // The policy does apply to a user who became a leaver while the mail was queued.
    policy(&mut lab, forward("ben", false), true);
    let index = lab.live.index.read();
    let all = [ben[0].clone(), Target::Remote("pal@remote.test".into())];
    assert_eq!(index.resolve_user("anna@example.test", Waiting::default(), NOW).targets, all);
    let own = [Target::Mailbox(id(11))];
    let settled = Waiting { settled: true, ..Waiting::default() };
    assert_eq!(index.resolve_user("anna@example.test", settled, NOW).targets, own);
}

#[test]
fn a_policy_goes_with_its_account_and_a_broken_one_keeps_the_mail() {
    let mut lab = lab();
    lab.ok(LeaverMail::set(id(11), Some(&LeaverMail::Reject)));
    assert_eq!(lab.live.index.read().leaver_mail(id(11)), Some(LeaverMail::Reject));
    lab.ok(Change::RemoveAccount(id(11)));
    assert_eq!(lab.live.index.read().leaver_mail(id(11)), None);
    let key = DOMAIN.0.as_bytes().to_vec();
    let value = Some(r#"{"mail":"of a later release"}"#.to_owned());
    lab.ok(Change::PutDocument { space: crate::Space::LeaverPolicy, key, value });
    assert_eq!(lab.targets("carl@example.test"), ["carl"]);
}

#[test]
fn a_hundred_forwards_in_a_row_end_in_a_mailbox() {
    let mut lab = Lab::new();
    for n in 0..100u128 {
        lab.put(gone(100 + n, &format!("u{n}")));
        lab.ok(LeaverMail::set(id(100 + n), Some(&forward(&format!("u{}", n + 1), false))));
    }
    assert_eq!(lab.targets("u0@example.test"), ["u8"]);
    assert_eq!(lab.targets("u99@example.test"), ["u99"]);
}
