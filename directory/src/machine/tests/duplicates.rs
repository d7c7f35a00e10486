//! Tests unique names, the merging of earlier duplicates, and changes without effect.

use posthouse_cluster::LEVEL;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    AccountState, Change, ChangeRefusedError, DocumentSpace, SettingChange, SourceId, SourceSpec,
    key,
    testing::{DOMAIN, TestDirectory, alias, domain, group, id, source, user},
};

fn put(space: DocumentSpace, number: u8, document: &Value) -> Change {
    Change::PutDocument { space, key: vec![number; 16], value: Some(document.to_string()) }
}

fn stored(fixture: &TestDirectory, space: DocumentSpace) -> Vec<Value> {
    let all = fixture.shared.index.read().documents(space, &[]);
    all.iter().map(|(_, text)| serde_json::from_str(text).unwrap()).collect()
}

fn second_source(name: &str) -> Change {
    let (id, name) = (SourceId(Uuid::from_u128(99)), name.to_owned());
    Change::PutSource(Box::new(SourceSpec { id, name, ..source() }))
}

fn is_name_taken(fixture: &mut TestDirectory, change: Change) -> bool {
    matches!(fixture.run(change), Err(ChangeRefusedError::NameTaken { .. }))
}

#[test]
fn no_object_gains_the_name_of_another_one() {
    type Named = fn(&str) -> Value;
    let kinds: [(DocumentSpace, Named); 8] = [
        (DocumentSpace::AccessRule, |name| json!({ "name": name })),
        (DocumentSpace::AlertChannel, |name| json!({ "name": name })),
        (DocumentSpace::BackupPlan, |name| json!({ "name": name })),
        (DocumentSpace::Template, |name| json!({ "name": name })),
        (DocumentSpace::Migration, |name| json!({ "settings": { "name": name } })),
        (DocumentSpace::Hold, |name| json!({ "address": "a@example.test", "reason": name })),
        (DocumentSpace::CollectionAccount, |name| json!({ "settings": { "user": name } })),
        (DocumentSpace::EtrnServer, |name| json!({ "server": { "host": "h" }, "domains": [name] })),
    ];
    let mut fixture = TestDirectory::new().with_source();
    for (space, named) in kinds {
        fixture.ok(put(space, 1, &named("one")));
        assert!(is_name_taken(&mut fixture, put(space, 2, &named("ONE"))), "{space:?}");
        fixture.ok(put(space, 2, &named("two")));
        assert!(is_name_taken(&mut fixture, put(space, 2, &named("one"))), "{space:?}");
        fixture.ok(put(space, 1, &named("One")));
    }
    assert!(is_name_taken(&mut fixture, second_source("ad")));
    fixture.ok(second_source("other"));
    assert!(is_name_taken(&mut fixture, second_source("AD")));
}

#[test]
fn earlier_duplicates_are_merged_or_renamed_when_the_level_rises() {
    let mut fixture = TestDirectory::at_previous_level().with_source();
    fixture.ok(second_source("AD"));
    for account in [
        user(10, "anna", &[]),
        user(11, "ben", &[]),
        alias(12, "orders", &["ben"]),
        alias(13, "orders", &["ben"]),
        alias(14, "orders", &["anna", "pal@remote.test"]),
        alias(15, "orders", &["off@remote.test"]),
    ] {
        fixture.put(account);
    }
    fixture.ok(Change::SetState { account: id(15), state: AccountState::Disabled("old".into()) });
    let rule = |name: &str, network: &str| json!({ "name": name, "networks": [network] });
    let rules = [("a", "1"), ("a", "1"), ("A", "2"), ("a (2)", "3")];
    for (number, (name, network)) in (1..).zip(rules) {
        fixture.ok(put(DocumentSpace::AccessRule, number, &rule(name, network)));
    }
    for number in [11, 12] {
        fixture.ok(put(DocumentSpace::Template, number, &json!({ "name": "t" })));
    }
    let reference = json!({ "template": Uuid::from_bytes([12; 16]) });
    fixture.ok(put(DocumentSpace::Preferences, 20, &reference));

    fixture.ok(Change::SetLevel(LEVEL));

    assert_eq!(fixture.targets("orders@example.test"), ["anna", "ben", "pal@remote.test"]);
    let exists = |number| fixture.shared.index.read().entry(id(number)).is_some();
    assert_eq!([12, 13, 14, 15].map(exists), [true, false, false, true]);
    let rules = stored(&fixture, DocumentSpace::AccessRule);
    assert_eq!(rules, [rule("a", "1"), rule("A (3)", "2"), rule("a (2)", "3")]);
    let templates = stored(&fixture, DocumentSpace::Template);
    assert_eq!(templates, [json!({ "name": "t" }), json!({ "name": "t (2)" })]);
    let db = fixture.machine.db.connection();
    let log = crate::machine::read_audit(db, None, 100, |_| true).unwrap();
    for text in ["merged the 3 aliases", "removed a copy of the access rule", "AD to AD (2)"] {
        assert!(log.iter().any(|entry| entry.text.contains(text)), "{text}: {log:?}");
    }
}

#[test]
fn repeated_change_has_no_effect() {
    let mut fixture = TestDirectory::new();
    fixture.put(group(11, "sales", &[], &[]));
    let value = Some("12345678".to_owned());
    for change in [
        Change::PutAccount(Box::new(user(10, "anna", &["a.berg"]))),
        Change::EditMembers { group: id(11), add: vec![id(10)], remove: Vec::new() },
        Change::SetState { account: id(10), state: AccountState::Disabled("left".into()) },
        Change::Set(SettingChange { name: key::QUOTA_BYTES.to_owned(), value }),
        Change::PutSource(Box::new(source())),
        Change::PutDomain(domain(DOMAIN, "example.test", &[])),
        put(DocumentSpace::AccessRule, 1, &json!({ "name": "a" })),
        Change::PutDocument { space: DocumentSpace::AccessRule, key: vec![1; 16], value: None },
    ] {
        let all = Change::All(vec![change, Change::Audit("note".into()), Change::IfAltered]);
        fixture.ok(all.clone());
        assert_eq!(fixture.run(all.clone()), Err(ChangeRefusedError::NoEffect), "{all:?}");
    }
}
