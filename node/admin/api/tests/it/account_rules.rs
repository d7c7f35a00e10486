//! Tests the operations for account rules and a user's exceptions from them.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Person, Rights, SourceId, SyncBatch,
    User, new_id,
};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

const RULE_QUOTA: u64 = 5 << 30;

/// Adds a source with Anna in Sales and Ben in Legal. Returns the path of its rules, and rules for
/// Sales.
async fn company(node: &TestNode) -> (String, Value) {
    let mut admin = node.command_line();
    let body = json!({"directory_domain": "ad.test", "bind_name": "r", "bind_password": "secret"});
    let created = send(&mut admin, "POST", "sources", body, 201).await;
    let source = SourceId(created["id"].as_str().unwrap().parse().unwrap());
    let now = node.context.env.clock.now();
    let account = |(name, department): (&str, &str)| {
        let person = Person {
            given_name: name.to_owned(),
            surname: "Müller".to_owned(),
            department: department.to_owned(),
            ..Person::default()
        };
        let kind = AccountKind::User(User { person, ..User::default() });
        let (key, dn) = (name.as_bytes().to_vec(), format!("CN={name},DC=test"));
        Account {
            origin: AccountOrigin::Mapped { source, key, dn },
            created: now,
            changed: now,
            ..Account::new(AccountId(new_id()), node.domain, name, kind)
        }
    };
    let upserts = [("anna", "Sales"), ("ben", "Legal")].map(account).into();
    let batch = SyncBatch { source, upserts, disables: Vec::new(), watermark: None, problem: None };
    node.change(Change::Sync(Box::new(batch))).await;
    let template =
        json!({"name": "sales", "quota_bytes": RULE_QUOTA, "protocols": {"pop3": false}});
    let template = send(&mut admin, "POST", "templates", template, 201).await;
    let rules = json!({"rules": [
        {"kind": "office", "value": "Nowhere", "retention": {"junk": 7}},
        {"name": "Sales", "kind": "department", "value": "sal*", "template": template["id"],
            "addresses": ["{given}.{surname}"], "retention": {"trash": 30},
            "device_policy": {"pin_required": true}}]});
    (format!("sources/{}/rules", source.0), rules)
}

async fn get(client: &mut Client, path: &str) -> Value {
    send(client, "GET", path, Value::Null, 200).await
}

/// Returns the explanation of one value of a user.
async fn applied(client: &mut Client, user: &str, value: &str) -> Value {
    let view = get(client, &format!("users/{user}/applied-rules")).await;
    let mut settings = view["settings"].as_array().unwrap().iter();
    settings.find(|setting| setting["effective"]["value"] == value).unwrap().clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_are_previewed_and_then_saved_and_explained() {
    let node = TestNode::start().await;
    let (path, rules) = company(&node).await;
    let mut admin = node.command_line();
    for (range, listed) in [("", 1), ("&offset=1", 0), ("&limit=0", 0)] {
        let dry_run = format!("{path}?dry_run=true{range}");
        let preview = send(&mut admin, "PUT", &dry_run, rules.clone(), 200).await["preview"].take();
        assert_eq!(preview["items"].as_array().unwrap().len(), listed, "{range}");
        let counts = ["total", "accounts", "matches", "shorter_retention"].map(|one| &preview[one]);
        assert_eq!(json!(counts), json!([1, 2, [0, 1], 1]), "{range}");
    }
    assert_eq!(get(&mut admin, &path).await["rules"], json!([]));
    assert_eq!(applied(&mut admin, "anna", "quota_bytes").await["origin"], "default");

    let saved = send(&mut admin, "PUT", &path, rules, 200).await;
    assert_eq!(saved["rules"][1]["template_name"], "sales");
    assert_eq!(get(&mut admin, &path).await, saved);
    assert_eq!(send(&mut admin, "PUT", &path, saved.clone(), 200).await, saved);
    assert_eq!(get(&mut admin, "users/anna").await["mail"], "anna.mueller@example.test");

    node.user("desk", Rights::HelpDesk, node.domain).await;
    let mut desk = node.login("desk").await;
    let expected = json!({"effective": {"value": "quota_bytes", "setting": RULE_QUOTA},
        "origin": "rule", "rule": 2, "rule_name": "Sales"});
    assert_eq!(applied(&mut desk, "anna", "quota_bytes").await, expected);
    assert_eq!(applied(&mut desk, "ben", "quota_bytes").await["origin"], "default");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_an_exception_returns_the_value_to_its_rule() {
    let node = TestNode::start().await;
    let (path, rules) = company(&node).await;
    let mut admin = node.command_line();
    send(&mut admin, "PUT", &path, rules.clone(), 200).await;
    for (value, method, part, body) in [
        ("quota_bytes", "PATCH", "", json!({"quota_bytes": 1 << 20})),
        ("protocols", "PATCH", "", json!({"protocols": {"pop3": true, "imap": false}})),
        ("retention", "PUT", "/retention", json!({"trash": 0})),
        ("retention", "PUT", "/exceptions/retention", Value::Null),
        ("device_policy", "PUT", "/exceptions/device_policy", Value::Null),
        ("template", "PUT", "/exceptions/template", Value::Null),
    ] {
        let ruled = applied(&mut admin, "anna", value).await;
        assert_eq!(ruled["origin"], "rule", "{value}");
        send(&mut admin, method, &format!("users/anna{part}"), body, 200).await;
        send(&mut admin, "PUT", &path, rules.clone(), 200).await;
        let own = applied(&mut admin, "anna", value).await;
        assert_eq!(own["origin"], "exception", "{value}");
        assert_ne!(own["effective"], ruled["effective"], "{value}");
        // The removal can be repeated.
        for _ in 0..2 {
            let exception = format!("users/anna/exceptions/{value}");
            send(&mut admin, "DELETE", &exception, Value::Null, 200).await;
            assert_eq!(applied(&mut admin, "anna", value).await, ruled, "{value}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_rules_and_exceptions_are_refused() {
    let node = TestNode::start().await;
    let (path, _) = company(&node).await;
    node.user("clerk", Rights::OwnDomain, node.domain("other.test").await).await;
    node.user("local", Rights::None, node.domain).await;
    let dry_run = format!("{path}?dry_run=true");
    let pattern = json!({"rules": [{"kind": "everyone", "addresses": ["{nickname}"]}]});
    let misspelt = json!({"rules": [{"kind": "everyone", "adresses": ["{name}"]}]});
    for (method, path, body, expected) in [
        ("PUT", path.as_str(), pattern.clone(), "rule 1: "),
        ("PUT", &dry_run, pattern, "rule 1: "),
        ("PUT", &path, misspelt, "rules.adresses"),
        ("PUT", "users/anna/exceptions/colour", Value::Null, "device_policy"),
        ("PUT", "users/anna/exceptions/site", Value::Null, "site"),
        ("DELETE", "users/local/exceptions/quota_bytes", Value::Null, "local user"),
    ] {
        let problem = send(&mut node.command_line(), method, path, body, 422).await.to_string();
        assert!(problem.contains(expected), "{path}: {problem}");
    }
    let anna = get(&mut node.command_line(), "users/anna").await["id"].take();
    let foreign = format!("users/{}/applied-rules", anna.as_str().unwrap());
    send(&mut node.login("clerk@other.test").await, "GET", &foreign, Value::Null, 404).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_for_moves_must_exist_while_it_is_set() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let (setting, schedule) = ("settings/mailbox.site_move_schedule", "schedules/night");
    for (method, path, body, status) in [
        ("PUT", setting, json!({"value": "Night"}), 422),
        ("PUT", schedule, json!({"times": "Mon-Fri 01:00-05:00", "description": ""}), 200),
        ("PUT", setting, json!({"value": "Night"}), 200),
        ("DELETE", schedule, Value::Null, 422),
        ("PUT", setting, json!({"value": ""}), 200),
        ("DELETE", schedule, Value::Null, 204),
    ] {
        send(&mut admin, method, path, body, status).await;
    }
}
