//! Tests the list of forwards, and the forwards in the address lookup.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

async fn forward(admin: &mut Client, user: &str, to: &str) {
    let rules = json!({"rules": [{"actions": [{"do": "forward", "with": to}]}]});
    send(admin, "PUT", &format!("users/{user}/rules"), rules, 200).await;
}

/// Returns one line for each forward in the field `list` of a response.
async fn lines(client: &mut Client, path: &str, list: &str) -> Vec<String> {
    let line = |one: &Value| {
        let flags = ["external", "suspended"].into_iter().filter(|flag| one[flag] == true);
        let fields = ["from", "to", "source"].map(|field| one[field].as_str().unwrap());
        fields.into_iter().chain(flags).collect::<Vec<_>>().join(" ").replace("@example.test", "@")
    };
    let response = send(client, "GET", path, Value::Null, 200).await;
    response[list].as_array().unwrap().iter().map(line).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwards_of_every_source_are_listed_and_followed() {
    let node = TestNode::start().await;
    let other = node.domain("other.test").await;
    for name in ["anna", "ben", "chen", "left"] {
        node.user(name, Rights::None, node.domain).await;
    }
    node.user("clerk", Rights::OwnDomain, other).await;
    let mut admin = node.command_line();
    send(
        &mut admin,
        "POST",
        "aliases",
        json!({"name": "pair", "targets": ["anna", "x@y.example"]}),
        201,
    )
    .await;
    forward(&mut admin, "anna", "ben@example.test").await;
    forward(&mut admin, "ben", "pair@example.test").await;
    forward(&mut admin, "left", "home@remote.example").await;
    forward(&mut admin, "clerk@other.test", "clerk@remote.example").await;
    let conditions = json!([{"field": "subject", "how": "contains", "text": "invoice"}]);
    let copy = json!({"name": "Copy", "conditions": conditions, "decision": "copy", "address": "chen@example.test"});
    for (path, body) in [
        ("users/left/leaver-mail", json!({"mail": "forward", "to": "chen"})),
        ("users/chen/leaver-mail", json!({"mail": "forward", "to": "anna"})),
        ("domains/example.test/script", json!({"text": "redirect \"all@remote.example\";"})),
        ("mail-rules", json!({"rules": [copy]})),
    ] {
        send(&mut admin, "PUT", path, body, 200).await;
    }
    send(&mut admin, "PATCH", "users/left", json!({"enabled": false}), 200).await;

    let all = [
        "* chen@ mail_flow_rule",
        "@ all@remote.example administrator_script external",
        "anna@ ben@ mail_rule",
        "ben@ pair@ mail_rule external",
        "clerk@other.test clerk@remote.example mail_rule external",
        "left@ chen@ offboarding",
        "left@ home@remote.example mail_rule external suspended",
    ];
    assert_eq!(lines(&mut admin, "forwards", "items").await, all);
    assert_eq!(lines(&mut admin, "forwards?external=true&search=LEFT", "items").await, [all[6]]);
    let lookup = lines(&mut admin, "resolve?address=anna@example.test", "forwards").await;
    assert_eq!(lookup, [all[2], all[3], all[1], all[0]]);
    let mut clerk = node.login("clerk@other.test").await;
    assert_eq!(lines(&mut clerk, "forwards", "items").await, [all[4]]);

    // So many mailboxes are read store by store.
    for number in 0..50 {
        send(&mut admin, "POST", "users", json!({"name": format!("user{number}")}), 201).await;
    }
    assert_eq!(lines(&mut admin, "forwards", "items").await, all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_flow_rules_stay_editable_after_the_removal_of_a_user_whom_they_name() {
    let node = TestNode::start().await;
    node.user("dora", Rights::None, node.domain).await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.command_line();
    let rule = |name: &str, address: &str| {
        let conditions = json!([{"field": "group", "how": "is", "text": "dora@example.test"}]);
        json!({"name": name, "scope": "outbound", "conditions": conditions, "decision": "copy", "address": address})
    };
    let both = json!({"rules": [rule("a", "dora@example.test"), rule("b", "dora@example.test")]});
    send(&mut admin, "PUT", "mail-rules", both, 200).await;
    assert_eq!(lines(&mut admin, "forwards", "items").await, ["* dora@ mail_flow_rule"]);
    assert!(lines(&mut admin, "resolve?address=admin@example.test", "forwards").await.is_empty());

    send(&mut admin, "DELETE", "users/dora", Value::Null, 204).await;
    let mut stored = send(&mut admin, "GET", "mail-rules", Value::Null, 200).await;
    stored["rules"].as_array_mut().unwrap().pop();
    send(&mut admin, "PUT", "mail-rules", stored.clone(), 200).await;
    stored["rules"][0]["address"] = json!("nobody@example.test");
    send(&mut admin, "PUT", "mail-rules", stored, 422).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn target_of_a_rule_is_listed_before_its_removal_and_raises_a_finding_after_it() {
    let node = TestNode::start().await;
    let dora = node.user("dora", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    let alias = json!({"name": "audit", "domain": node.domain.0, "targets": ["dora@example.test"]});
    let alias = send(&mut admin, "POST", "aliases", alias, 201).await;
    let conditions = json!([{"field": "subject", "how": "contains", "text": "offer"}]);
    let rule = json!({"name": "Offers", "conditions": conditions, "decision": "copy", "address": "audit@example.test"});
    send(&mut admin, "PUT", "mail-rules", json!({"rules": [rule]}), 200).await;
    let targets = send(&mut admin, "GET", "mail-rules/targets", Value::Null, 200).await;
    for account in [json!(dora.0), alias["id"].clone()] {
        let target = json!({"account": account, "address": "audit@example.test", "journaling": false, "rule": "Offers"});
        assert!(targets.as_array().unwrap().contains(&target), "{targets}");
    }
    let is_raised = async || {
        let findings = posthouse_health::findings::findings(&node.context.health).await;
        findings
            .iter()
            .any(|one| one.message.contains("audit@example.test, which has no recipient"))
    };
    assert!(!is_raised().await);
    send(&mut admin, "DELETE", "users/dora", Value::Null, 204).await;
    assert!(is_raised().await);
}
