use std::sync::Arc;

use crate::{
    Account, AccountKind, AccountRule, AccountRules, AccountSite, AccountState, Change,
    DocumentSpace, DynamicGroup, Rights, RuleCondition,
    machine::DirectoryMachine,
    shared_index::SharedIndex,
    testing::{NOW, OTHER, SOURCE, TestDirectory, group, id, mapped, source, user},
};

const STAFF: u128 = 20;

fn employee(number: u128, name: &str, department: &str) -> Account {
    let mut account = user(number, name, &[]);
    if let AccountKind::User(user) = &mut account.kind {
        user.person.department = department.into();
    }
    account
}

fn put(account: Account) -> Change {
    Change::PutAccount(Box::new(account))
}

fn directory_with(condition: &DynamicGroup) -> TestDirectory {
    let mut fixture = TestDirectory::new();
    fixture.put(employee(10, "anna", "Sales"));
    fixture.put(employee(11, "bob", "Support"));
    fixture.put(group(STAFF, "Staff", &["staff"], &[11]));
    fixture.ok(Change::put(id(STAFF), condition));
    fixture
}

fn sales() -> DynamicGroup {
    DynamicGroup { department: Some("sales*".into()), ..DynamicGroup::default() }
}

/// Checks the recipients of the group's mail, and that the reverse lookup agrees with them.
fn assert_members(fixture: &TestDirectory, expected: &[&str], step: &str) {
    assert_eq!(fixture.targets("staff@example.test"), expected, "{step}");
    let index = fixture.shared.index.read();
    let members = index.sorted_entries().filter(|one| index.groups(one.id()).contains(&id(STAFF)));
    assert_eq!(members.map(|one| one.view().name).collect::<Vec<_>>(), expected, "{step}");
}

#[test]
fn members_follow_users_and_the_condition() {
    let mut fixture = directory_with(&sales());
    let state = |number, state| Change::SetState { account: id(number), state };
    let disabled = |cause: &str| AccountState::Disabled(cause.into());
    let other_domain = DynamicGroup { domain: Some(OTHER), ..DynamicGroup::default() };
    let unreadable = Change::PutDocument {
        space: DocumentSpace::DynamicGroup,
        key: id(STAFF).0.as_bytes().to_vec(),
        value: Some(r#"{"floor":"3"}"#.into()),
    };
    let steps: [(&str, Change, &[&str]); 13] = [
        ("new user", put(employee(9, "carl", "SALES North")), &["anna", "carl"]),
        ("joins", put(employee(11, "bob", "Sales")), &["anna", "bob", "carl"]),
        ("leaves", put(employee(10, "anna", "")), &["bob", "carl"]),
        ("disabled", state(11, disabled("left")), &["carl"]),
        ("shared", state(11, AccountState::SharedMailbox), &["carl"]),
        ("enabled", state(11, AccountState::Enabled), &["bob", "carl"]),
        ("removed", Change::RemoveAccount(id(9)), &["bob"]),
        ("stored members", put(group(STAFF, "Staff", &["staff"], &[10])), &["bob"]),
        ("everyone", Change::put(id(STAFF), &DynamicGroup::default()), &["anna", "bob"]),
        ("other domain", Change::put(id(STAFF), &other_domain), &[]),
        (
            "rebuilt",
            Change::All(vec![Change::put(id(STAFF), &sales()), Change::RemoveDomain(OTHER)]),
            &["bob"],
        ),
        ("unreadable", unreadable, &[]),
        ("static again", Change::remove::<DynamicGroup>(id(STAFF)), &["anna"]),
    ];
    for (step, change, expected) in steps {
        fixture.ok(change);
        assert_members(&fixture, expected, step);
    }
}

#[test]
fn members_are_derived_from_the_database_at_startup() {
    let TestDirectory { folder, machine, .. } = directory_with(&sales());
    drop(machine);
    let shared = Arc::new(SharedIndex::new());
    DirectoryMachine::open(folder.path(), shared.clone()).unwrap();
    let index = shared.index.read();
    assert_eq!(index.view(id(STAFF)).unwrap().members().collect::<Vec<_>>(), [id(10)]);
}

#[test]
fn members_follow_sites() {
    let berlin = DynamicGroup { site: Some("berlin".into()), ..DynamicGroup::default() };
    let mut fixture = directory_with(&berlin);
    fixture.ok(Change::PutSource(Box::new(source())));
    fixture.put(mapped(user(12, "carl", &[]), 1));
    fixture.put(mapped(user(13, "dora", &[]), 2));
    fixture.put(group(21, "Branch", &[], &[12]));
    let rule = AccountRule::for_site(RuleCondition::Group(id(21)), "berlin");
    let rules = AccountRules { default_site: None, rules: vec![rule] };
    let steps: [(&str, Change, &[&str]); 4] = [
        ("own site", Change::put(id(10), &AccountSite { site: "berlin".into() }), &["anna"]),
        ("rule", Change::put(SOURCE, &rules), &["anna", "carl"]),
        ("group of the rule", put(group(21, "Branch", &[], &[13])), &["anna", "dora"]),
        ("group removed", Change::RemoveAccount(id(21)), &["anna"]),
    ];
    for (step, change, expected) in steps {
        fixture.ok(change);
        assert_members(&fixture, expected, step);
    }
}

#[test]
fn no_role_is_conferred_through_a_dynamic_group() {
    let mut fixture = directory_with(&sales());
    fixture.put(group(21, "Admins", &[], &[STAFF, 11]));
    for group in [21, STAFF] {
        fixture.ok(Change::SetRights { account: id(group), rights: Rights::Full });
    }
    let index = fixture.shared.index.read();
    assert_eq!([10, 11].map(|user| index.rights(id(user))), [Rights::None, Rights::Full]);
    assert_eq!(Vec::from_iter(index.administrators()), [id(11)]);
}

#[test]
fn members_cannot_be_edited() {
    let mut fixture = directory_with(&sales());
    let edit = Change::EditMembers { group: id(STAFF), add: vec![id(11)], remove: vec![] };
    assert!(fixture.run(edit).unwrap_err().to_string().contains("dynamic group"));
}

#[test]
fn expired_user_gets_no_mail_of_a_dynamic_group() {
    let mut fixture = directory_with(&DynamicGroup::default());
    for (expires, expected) in [(NOW.0 + 1, &["anna", "bob"][..]), (NOW.0, &["anna"])] {
        let mut bob = employee(11, "bob", "Support");
        if let AccountKind::User(user) = &mut bob.kind {
            user.expires = Some(posthouse_cluster::Timestamp(expires));
        }
        fixture.put(bob);
        assert_eq!(fixture.targets("staff@example.test"), expected);
    }
}
