use posthouse_cluster::{AppliedPosition, Command, StateMachine, Timestamp};

use super::read_audit;
use crate::{
    AccountKind, AccountOrigin, AccountState, Change, ChangeRefusedError, DeliveryTarget,
    DocumentSpace, MailLimits, PasswordVerifier, Rights, SettingChange,
    testing::{DOMAIN, OTHER, TestDirectory, admin, alias, domain, group, id, user},
};

mod account_states;
mod address_owners;
mod addressing;
mod audit;
mod bayes;
mod bayes_limits;
mod cluster;
mod conflicts;
mod duplicates;
mod events;
mod groups;
mod links;
mod moves;
mod names;
mod person_details;
mod references;
mod replay;
mod settings;
mod store_sites;
mod sync;

fn conflicting_address(result: Result<crate::ChangeOutcome, ChangeRefusedError>) -> Option<String> {
    match result {
        Ok(_) => None,
        Err(ChangeRefusedError::AddressTaken { address, .. }) => Some(address),
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn names_and_addresses_are_unique() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &["a.smith", "anna@other.test"]));
    let mut other_domain_user = user(20, "anna", &[]);
    other_domain_user.domain = OTHER;
    for (account, want) in [
        (user(20, "anna", &[]), Some("anna@example.test")),
        (user(20, "ANNA", &[]), Some("anna@example.test")),
        (user(20, "ａｎｎａ", &[]), Some("anna@example.test")),
        (user(20, "a.smith", &[]), Some("a.smith@example.test")),
        (user(20, "bob", &["anna"]), Some("anna@example.test")),
        (user(20, "bob", &["A.Smith@EXAMPLE.org"]), Some("a.smith@example.test")),
        (other_domain_user, Some("anna@other.test")),
        (user(20, "bob", &["b"]), None),
        (group(21, "anna", &["team"], &[]), None),
        (group(22, "anna", &[], &[]), Some("anna")),
        (group(22, "others", &["anna"], &[]), Some("anna@example.test")),
        (alias(23, "anna", &["anna", "bob"]), Some("anna@example.test")),
        (alias(24, "info*", &["anna"]), None),
        (alias(25, "info*", &["bob"]), Some("info*@example.test")),
    ] {
        let text = format!("{} {:?}", account.name, account.addresses);
        let result = fixture.run(Change::PutAccount(Box::new(account)));
        assert_eq!(conflicting_address(result).as_deref(), want, "{text}");
    }
}

#[test]
fn login_names_and_principals_are_unique() {
    let mut fixture = TestDirectory::new();
    let with = |number, name: &str, login: &str, principal: &str| {
        let mut account = user(number, name, &[]);
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names = vec![login.into()];
            user.principals = vec![principal.into()];
        }
        account
    };
    fixture.put(with(10, "anna", r"CORP\Anna", "anna@corp.test"));
    let clash =
        fixture.run(Change::PutAccount(Box::new(with(11, "bob", r"corp\ANNA", "b@CORP.TEST"))));
    assert_eq!(conflicting_address(clash).as_deref(), Some(r"corp\anna"));
    let clash = fixture.run(Change::PutAccount(Box::new(with(11, "bob", "b", "ANNA@Corp.Test"))));
    assert_eq!(conflicting_address(clash).as_deref(), Some("anna@CORP.TEST"));
    let index = fixture.shared.index.read();
    for (login, want) in [
        ("anna", true),
        ("Anna@Example.test", true),
        (r"CORP\anna", true),
        ("anna@example.org", false),
        ("*", false),
        ("ann?", false),
        ("", false),
        ("anna@", false),
        ("bob", false),
    ] {
        assert_eq!(index.user_by_login(login).is_some(), want, "{login}");
    }
    assert!(index.user_by_principal("anna@CORP.test").is_some());
    assert!(index.user_by_principal("anna@OTHER.test").is_none());
}

#[test]
fn names_are_checked_by_kind() {
    let mut fixture = TestDirectory::new();
    for (account, valid) in [
        (user(10, "o'brien", &[]), false),
        (user(10, "a b", &[]), false),
        (user(10, "a*", &[]), false),
        (user(10, "a", &["x@remote.test"]), false),
        (user(10, "a", &["o'brien@example.test"]), true),
        (group(11, "Domain Users", &[], &[]), true),
        (group(12, "a@b", &[], &[]), false),
        (alias(13, "in*fo?", &["a"]), true),
        (alias(14, "info", &[]), false),
        (alias(14, "info", &["*"]), false),
        (alias(14, "info", &["no address@x"]), false),
    ] {
        let text = format!("{} {:?}", account.name, account.addresses);
        let result = fixture.run(Change::PutAccount(Box::new(account)));
        assert_eq!(result.is_ok(), valid, "{text}: {result:?}");
    }
}

#[test]
fn a_renamed_user_keeps_id_password_and_old_addresses() {
    let mut fixture = TestDirectory::new();
    let anna = fixture.put(user(10, "anna", &[]));
    fixture.ok(Change::SetPassword { account: anna, verifier: PasswordVerifier("v".into()) });
    let mut renamed = fixture.account(anna);
    renamed.name = "anna.bell".into();
    if let AccountKind::User(user) = &mut renamed.kind {
        user.password = None;
    }
    fixture.put(renamed);
    let mut moved = fixture.account(anna);
    assert_eq!(moved.user().and_then(|u| u.password.clone()), Some(PasswordVerifier("v".into())));
    assert_eq!(moved.addresses, ["anna.bell", "anna"]);
    moved.domain = OTHER;
    moved.addresses = vec!["anna.bell@example.test".into(), "anna@example.test".into()];
    fixture.put(moved);
    for address in ["anna@example.test", "anna.bell@example.org", "anna.bell@other.test"] {
        assert_eq!(fixture.targets(address), ["anna.bell"], "{address}");
    }
    assert_eq!(fixture.targets("anna@other.test"), [""; 0]);
    let shown =
        fixture.shared.index.read().entry(anna).map(|e| e.view().primary_address().to_owned());
    assert_eq!(shown.as_deref(), Some("anna.bell@other.test"));
}

#[test]
fn old_domain_name_receives_mail_and_allows_login() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &["a@example.test"]));
    fixture.ok(Change::PutDomain(domain(DOMAIN, "Neu-Bücher.test", &[])));
    let stored = fixture.shared.index.read().primary().cloned().unwrap();
    assert_eq!(stored.name, crate::name::domain("neu-bücher.test").unwrap());
    assert_eq!(stored.aliases, ["example.test"], "aliases left out are gone, the old name stays");
    assert_eq!(fixture.targets("anna@example.test"), ["anna"]);
    assert_eq!(fixture.targets("a@neu-bücher.test"), ["anna"]);
    assert!(fixture.shared.index.read().user_by_login("anna@neu-bücher.test").is_some());
    assert!(fixture.shared.index.read().user_by_login("anna@example.test").is_some());
}

#[test]
fn domains_are_unique_and_exactly_one_is_primary() {
    let mut fixture = TestDirectory::new();
    let third = crate::DomainId(uuid::Uuid::from_u128(99));
    for (change, want) in [
        (
            Change::PutDomain(domain(third, "example.ORG", &[])),
            "the domain example.org already exists",
        ),
        (
            Change::PutDomain(domain(third, "x.test", &["other.test"])),
            "the domain other.test already exists",
        ),
        (Change::PutDomain(domain(third, "no domain", &[])), "\"no domain\" is not a valid name"),
        (
            Change::RemoveDomain(DOMAIN),
            "the primary domain cannot be deleted; make another domain primary first",
        ),
        (Change::RemoveDomain(third), "there is no such domain"),
    ] {
        assert_eq!(fixture.run(change).unwrap_err().to_string(), want);
    }
    fixture.put(user(10, "anna", &["a@other.test"]));
    let refused = fixture.run(Change::RemoveDomain(OTHER)).unwrap_err();
    assert!(refused.to_string().contains("other domains have addresses"), "{refused}");
    let mut other = domain(OTHER, "other.test", &[]);
    other.primary = true;
    fixture.ok(Change::PutDomain(other));
    let primaries: Vec<_> =
        fixture.shared.index.read().domains().iter().map(|d| d.primary).collect();
    assert_eq!(primaries, [true, false]);
    assert!(
        fixture.shared.index.read().user_by_login("anna").is_none(),
        "bare names are of the primary domain"
    );
    let mut demoted = domain(OTHER, "other.test", &[]);
    demoted.primary = false;
    assert_eq!(fixture.run(Change::PutDomain(demoted)), Err(ChangeRefusedError::PrimaryDomain));
    let used = fixture.run(Change::RemoveDomain(DOMAIN));
    assert_eq!(used, Err(ChangeRefusedError::DomainInUse(1)));
}

#[test]
fn last_full_administrator_cannot_be_removed() {
    let disabled = || AccountState::Disabled("test".into());
    let mut fixture = TestDirectory::new();
    let root = fixture.put(admin(10, "root"));
    let anna = fixture.put(user(11, "anna", &[]));
    let outer = fixture.put(group(12, "outer", &[], &[13]));
    let inner = fixture.put(group(13, "inner", &[], &[11, 12]));
    let last = Err(ChangeRefusedError::LastAdministrator);
    assert_eq!(fixture.run(Change::RemoveAccount(root)), last);
    assert_eq!(fixture.run(Change::SetState { account: root, state: disabled() }), last);
    assert_eq!(fixture.run(Change::SetRights { account: root, rights: Rights::ReadOnly }), last);
    assert_eq!(fixture.run(Change::PutAccount(Box::new(user(10, "root", &[])))), last);
    assert_eq!(fixture.shared.index.read().rights(root), Rights::Full, "nothing was changed");
    // The rights are inherited through nested groups that form a cycle.
    fixture.ok(Change::SetRights { account: outer, rights: Rights::Full });
    assert_eq!(fixture.shared.index.read().rights(anna), Rights::Full);
    fixture.ok(Change::RemoveAccount(root));
    for change in [
        Change::SetRights { account: outer, rights: Rights::None },
        Change::RemoveAccount(outer),
        Change::RemoveAccount(inner),
        Change::SetState { account: outer, state: disabled() },
        Change::PutAccount(Box::new(group(13, "inner", &[], &[12]))),
        Change::SetState { account: anna, state: disabled() },
    ] {
        assert_eq!(fixture.run(change.clone()), last, "{change:?}");
    }
    // Replacing the last administrator in one atomic change is allowed.
    fixture.ok(Change::All(vec![
        Change::RemoveAccount(anna),
        Change::PutAccount(Box::new(admin(14, "new"))),
    ]));
}

#[test]
fn combined_changes_are_atomic() {
    let mut fixture = TestDirectory::new();
    let refused = fixture.run(Change::All(vec![
        Change::PutAccount(Box::new(user(10, "anna", &[]))),
        Change::PutAccount(Box::new(user(11, "anna", &[]))),
    ]));
    assert!(refused.is_err());
    assert_eq!(fixture.targets("anna@example.test"), [""; 0]);
    fixture.put(user(12, "anna", &[]));
    let mut deep = Change::Audit("deep".into());
    for _ in 0..super::MAX_NESTING {
        deep = Change::All(vec![deep]);
    }
    fixture.ok(deep.clone());
    assert!(fixture.run(Change::All(vec![deep])).is_err());
}

#[test]
fn repeated_proposal_is_idempotent() {
    let mut fixture = TestDirectory::new();
    let put = fixture.command(77, 5, Change::PutAccount(Box::new(user(10, "anna", &[]))));
    let remove = fixture.command(78, 6, Change::RemoveAccount(id(10)));
    assert!(fixture.apply(put.clone()).is_ok());
    assert!(fixture.apply(remove.clone()).is_ok());
    assert!(fixture.apply(put).is_ok(), "the answer of the first time");
    assert!(fixture.apply(remove).is_ok());
    assert!(fixture.shared.index.read().entry(id(10)).is_none());
}

#[test]
fn undecodable_command_is_refused_without_effect() {
    let mut fixture = TestDirectory::new();
    for data in [&b""[..], b"garbage", &[0xFF; 100]] {
        let response = fixture.apply(bytes::Bytes::copy_from_slice(data));
        assert!(matches!(response, Err(ChangeRefusedError::Invalid(_))), "{data:?}");
    }
    fixture.put(user(10, "anna", &[]));
}

#[test]
fn settings_have_types_and_bounds() {
    let mut fixture = TestDirectory::new();
    let mut set = |name: &str, value: Option<&str>| {
        fixture
            .run(Change::Set(SettingChange { name: name.into(), value: value.map(Into::into) }))
            .is_ok()
    };
    for (name, value, valid) in [
        (crate::key::SMTP_MAX_RECIPIENTS, Some("1"), true),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("10000"), true),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("0"), false),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("10001"), false),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("-1"), false),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("1.5"), false),
        (crate::key::SMTP_MAX_RECIPIENTS, Some("\"5\""), false),
        (crate::key::SMTP_MAX_RECIPIENTS, Some(""), false),
        (crate::key::SMTP_MAX_RECIPIENTS, None, true),
        ("no.such.setting", Some("1"), false),
    ] {
        assert_eq!(set(name, value), valid, "{name} {value:?}");
    }
    for spec in crate::SETTINGS {
        assert_eq!(spec.validate(spec.default).as_deref(), Ok(spec.default), "{}", spec.name);
        assert!(!spec.description.trim().is_empty(), "{}", spec.name);
    }
}

#[test]
fn passwords_are_for_local_users_only_and_never_in_the_audit_log() {
    let mut fixture = TestDirectory::new();
    let anna = fixture.put(user(10, "anna", &[]));
    let team = fixture.put(group(11, "team", &[], &[]));
    let verifier = || PasswordVerifier("$argon2id$secret".into());
    fixture.ok(Change::SetPassword { account: anna, verifier: verifier() });
    assert!(fixture.run(Change::SetPassword { account: team, verifier: verifier() }).is_err());
    let mut other = fixture.account(anna);
    if let AccountKind::User(user) = &mut other.kind {
        user.password = Some(PasswordVerifier("$argon2id$other".into()));
    }
    fixture.put(other);
    fixture.ok(Change::Audit("line\nforged\u{1b}[31m".into()));
    let lines = read_audit(fixture.machine.db.connection(), None, 100, |_| true).unwrap();
    let text = format!("{lines:?}");
    assert!(text.contains("set the password of user anna@example.test"), "{text}");
    assert!(!text.contains("argon2id"), "{text}");
    assert_eq!(lines[0].text, r"line\nforged\u{1b}[31m");
    assert!(lines.windows(2).all(|w| w[0].sequence > w[1].sequence), "newest first");
    let before =
        read_audit(fixture.machine.db.connection(), Some(lines[0].sequence), 1, |_| true).unwrap();
    assert_eq!(before[0], lines[1]);
}

#[test]
fn ephemerals_expire_by_command_time() {
    let mut fixture = TestDirectory::empty();
    let put = |key: &[u8], value: Option<&[u8]>, expires, only_new| Change::PutEphemeral {
        space: "s".into(),
        key: key.into(),
        value: value.map(Into::into),
        expires: Timestamp(expires),
        only_new,
    };
    let apply_at = |fixture: &mut TestDirectory, at, change| {
        let id = u128::from(fixture.index) + 1;
        let command = fixture.command(id, at, change);
        fixture.apply(command).map(|_| ())
    };
    assert_eq!(apply_at(&mut fixture, 10, put(b"k", Some(b"1"), 100, true)), Ok(()));
    assert_eq!(
        apply_at(&mut fixture, 20, put(b"k", Some(b"2"), 100, true)),
        Err(ChangeRefusedError::Exists)
    );
    let get = |fixture: &TestDirectory, now| {
        fixture.shared.index.read().ephemeral("s", b"k", Timestamp(now)).map(|v| v.to_vec())
    };
    assert_eq!(get(&fixture, 99), Some(b"1".to_vec()));
    assert_eq!(get(&fixture, 100), None);
    assert_eq!(apply_at(&mut fixture, 30, put(b"k", Some(b"3"), 50, false)), Ok(()));
    assert_eq!(get(&fixture, 40), Some(b"3".to_vec()));
    assert_eq!(apply_at(&mut fixture, 50, put(b"k", Some(b"4"), 90, true)), Ok(()), "expired");
    assert_eq!(apply_at(&mut fixture, 60, put(b"k", None, 0, false)), Ok(()));
    assert_eq!(get(&fixture, 60), None);
    let large = vec![0; 70_000];
    assert!(apply_at(&mut fixture, 60, put(b"k", Some(&large), 90, false)).is_err());
}

#[test]
fn wrong_proposer_clock_purges_no_sessions() {
    let mut fixture = TestDirectory::new();
    let put = |key: u8, expires, only_new| Change::PutEphemeral {
        space: "session".into(),
        key: vec![key],
        value: Some(vec![1]),
        expires: Timestamp(expires),
        only_new,
    };
    let apply_at = |fixture: &mut TestDirectory, at, change| {
        let id = 1_000 + u128::from(fixture.index);
        let command = fixture.command(id, at, change);
        fixture.apply(command).map(|_| ())
    };
    let known = |fixture: &TestDirectory| -> Vec<u8> {
        let index = fixture.shared.index.read();
        let known = |key: &u8| index.ephemeral("session", &[*key], Timestamp(0)).is_some();
        (0..9).filter(known).collect()
    };
    for (key, expires) in [(1, 100), (2, 200), (3, 300)] {
        assert_eq!(apply_at(&mut fixture, 10, put(key, expires, true)), Ok(()));
    }
    assert_eq!(apply_at(&mut fixture, 1_000_000, put(4, 2_000_000, false)), Ok(()));
    assert_eq!(known(&fixture), [1, 2, 3, 4]);
    for (at, expected) in [(99, Err(ChangeRefusedError::Exists)), (100, Ok(()))] {
        assert_eq!(apply_at(&mut fixture, at, put(1, 150, true)), expected, "{at}");
    }
    for (before, left) in [(149, vec![1, 2, 3, 4]), (200, vec![3, 4]), (300, vec![4])] {
        assert_eq!(apply_at(&mut fixture, 5, Change::PurgeExpired(Timestamp(before))), Ok(()));
        assert_eq!(known(&fixture), left, "{before}");
        assert!(!fixture.shared.index.read().has_expired(Timestamp(before)));
    }
}

#[test]
fn documents_persist_until_they_or_their_account_are_removed() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &[]));
    fixture.put(user(11, "bert", &[]));
    let key = |account: u128, tail: u8| [id(account).0.as_bytes().as_slice(), &[tail]].concat();
    let put = |space, key: Vec<u8>, text: Option<&str>| Change::PutDocument {
        space,
        key,
        value: text.map(Into::into),
    };
    fixture.ok(put(DocumentSpace::Credential, key(10, 1), Some("{}")));
    fixture.ok(put(DocumentSpace::Credential, key(10, 2), Some("[]")));
    fixture.ok(put(DocumentSpace::Credential, key(11, 1), Some("1")));
    fixture.ok(put(DocumentSpace::Template, key(10, 1), Some("2")));
    fixture.ok(put(DocumentSpace::Credential, key(10, 2), None));
    let large = "x".repeat(300_000);
    assert!(fixture.run(put(DocumentSpace::Template, vec![1], Some(&large))).is_err());
    let texts = |fixture: &TestDirectory, space| -> Vec<String> {
        let found = fixture.shared.index.read().documents(space, &[]);
        found.into_iter().map(|(_, text)| text.to_string()).collect()
    };
    assert_eq!(texts(&fixture, DocumentSpace::Credential), ["{}", "1"]);
    let counted = |fixture: &mut TestDirectory| -> i64 {
        let sql = "select number from document_count where space = 'credential'";
        fixture.machine.db.connection().query_row(sql, [], |row| row.get(0)).unwrap()
    };
    assert_eq!(counted(&mut fixture), 2, "added three, changed none, removed one");
    fixture.ok(put(DocumentSpace::Credential, key(11, 1), Some("1")));
    assert_eq!(counted(&mut fixture), 2, "what is replaced is no further one");
    let lines = read_audit(fixture.machine.db.connection(), None, 1, |_| true).unwrap();
    assert_eq!(lines[0].text, "added the template of anna@example.test", "nor is it a change");
    let of_anna =
        fixture.shared.index.read().documents(DocumentSpace::Credential, id(10).0.as_bytes());
    assert_eq!(of_anna.len(), 1);
    fixture.ok(Change::RemoveAccount(id(10)));
    assert_eq!(texts(&fixture, DocumentSpace::Credential), ["1"]);
    assert_eq!(counted(&mut fixture), 1);
    assert_eq!(texts(&fixture, DocumentSpace::Template), ["2"], "not about an account");
}

#[test]
fn domain_appearance_inherits_global_and_is_removed_with_domain() {
    use crate::{Appearance, UserPermissions};
    let mut fixture = TestDirectory::new();
    fixture.ok(Change::PutDomain(domain(OTHER, "other.test", &[])));
    let allow = |rules, offline| UserPermissions { rules, offline, ..UserPermissions::default() };
    let global = Appearance {
        name: Some("All".into()),
        notice: Some("Welcome".into()),
        hosts: vec!["mail.example.test".into()],
        allow: allow(Some(false), Some(false)),
        ..Appearance::default()
    };
    let own = Appearance {
        name: Some("Other".into()),
        allow: allow(Some(true), None),
        ..Appearance::default()
    };
    fixture.ok(global.set(None));
    fixture.ok(own.set(Some(OTHER)));
    fixture.ok(Appearance::set_logo(Some(OTHER), Some("picture")));
    let configured =
        |scope| fixture.shared.index.read().get::<Appearance>(scope).unwrap().unwrap_or_default();
    let both = configured(Some(OTHER)).with_defaults(configured(None));
    let notice = global.notice.clone();
    assert_eq!(both, Appearance { notice, allow: allow(Some(true), Some(false)), ..own });
    fixture.ok(Change::RemoveDomain(OTHER));
    assert_eq!(fixture.shared.index.read().documents(DocumentSpace::Appearance, &[]).len(), 1);
}

#[test]
fn account_kind_is_immutable_and_removed_members_leave_groups() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &[]));
    fixture.put(group(11, "team", &["team"], &[10]));
    assert!(fixture.run(Change::PutAccount(Box::new(group(10, "anna", &[], &[])))).is_err());
    fixture.ok(Change::RemoveAccount(id(10)));
    assert!(matches!(&fixture.account(id(11)).kind, AccountKind::Group(g) if g.members.is_empty()));
    assert_eq!(fixture.account(id(11)).origin, AccountOrigin::Local);
}

#[test]
fn concurrent_group_edits_do_not_overwrite_each_other() {
    let mut fixture = TestDirectory::new();
    for (number, name) in [(10, "anna"), (11, "otto"), (12, "eva")] {
        fixture.put(user(number, name, &[]));
    }
    let team = fixture.put(group(20, "team", &["team"], &[10]));
    let read = fixture.account(team);
    let edit = |add: &[u128], remove: &[u128]| Change::EditMembers {
        group: team,
        add: add.iter().copied().map(id).collect(),
        remove: remove.iter().copied().map(id).collect(),
    };
    let members = |fixture: &TestDirectory| match fixture.account(team).kind {
        AccountKind::Group(group) => group.members,
        _ => Vec::new(),
    };
    fixture.ok(edit(&[11], &[]));
    fixture.ok(edit(&[12, 12], &[10, 10]));
    assert_eq!(members(&fixture), [id(11), id(12)]);
    fixture.ok(edit(&[11], &[10]));
    assert_eq!(members(&fixture), [id(11), id(12)], "nothing to do");

    // Replacing the whole group requires a precondition on the version that was read.
    let unchanged = Change::IfUnchanged { account: team, changed: read.changed };
    let put = Change::PutAccount(Box::new(read));
    let refusal = fixture.run(Change::All(vec![unchanged, put.clone()])).unwrap_err();
    assert_eq!(refusal, ChangeRefusedError::ConcurrentModification);
    assert_eq!(members(&fixture), [id(11), id(12)]);
    let unchanged = Change::IfUnchanged { account: team, changed: fixture.account(team).changed };
    fixture.ok(Change::All(vec![unchanged, put]));
    assert_eq!(members(&fixture), [id(10)]);
    assert!(
        fixture.run(Change::EditMembers { group: id(10), add: vec![], remove: vec![] }).is_err()
    );
}

#[test]
fn batch_returns_one_response_per_command() {
    let mut fixture = TestDirectory::new();
    let commands: Vec<Command> = (0..3u64)
        .map(|n| Command {
            index: 10 + n,
            data: fixture.command(
                u128::from(100 + n),
                1,
                Change::PutAccount(Box::new(user(u128::from(20 + n), "anna", &[]))),
            ),
        })
        .collect();
    let applied = AppliedPosition { index: 12, opaque: vec![1] };
    let responses = fixture.machine.apply(&commands, &applied).unwrap();
    let valid: Vec<bool> =
        responses.iter().map(|a| super::decode_response(a).unwrap().is_ok()).collect();
    assert_eq!(valid, [true, false, false]);
    assert_eq!(fixture.machine.applied().unwrap(), Some(applied));
}

#[test]
fn mail_limits_apply_to_members_and_are_removed_with_account() {
    let mut fixture = TestDirectory::new();
    fixture.put(user(10, "anna", &[]));
    fixture.put(user(11, "ben", &[]));
    fixture.put(group(20, "shift", &[], &[10]));
    fixture.put(group(21, "all", &[], &[20]));
    let inside = MailLimits { own_domain_only: true, message_bytes: None };
    let limited = |fixture: &TestDirectory, sender: Option<u128>, target: DeliveryTarget| {
        let mut targets = vec![target];
        let limited =
            fixture.shared.index.read().apply_mail_limits(sender.map(id), &mut targets).unwrap();
        assert_eq!(targets.is_empty(), limited.any());
        (limited.sender, limited.recipient)
    };
    let (anna, out) = (DeliveryTarget::Mailbox(id(10)), DeliveryTarget::Remote("a@b.test".into()));
    for on in [false, true, false] {
        let limits = if on { inside } else { MailLimits::default() };
        fixture.ok(limits.set(id(21)));
        assert_eq!(limited(&fixture, None, anna.clone()), (false, on));
        assert_eq!(limited(&fixture, Some(10), out.clone()), (on, false));
        assert_eq!(limited(&fixture, Some(11), anna.clone()), (false, false), "a colleague");
        assert_eq!(limited(&fixture, Some(11), out.clone()), (false, false));
    }
    let own = MailLimits { message_bytes: Some(7), ..inside };
    fixture.ok(own.set(id(10)));
    assert_eq!(fixture.shared.index.read().mail_limits(id(10)).unwrap(), own);
    fixture.ok(Change::RemoveAccount(id(10)));
    assert_eq!(fixture.shared.index.read().own_mail_limits(id(10)).unwrap(), MailLimits::default());
    // The stored JSON format must stay readable.
    fixture.ok(Change::PutDocument {
        space: DocumentSpace::MailLimits,
        key: id(11).0.as_bytes().to_vec(),
        value: Some(r#"{"own_domain_only":true,"later":1}"#.into()),
    });
    assert_eq!(fixture.shared.index.read().own_mail_limits(id(11)).unwrap(), inside);
}
