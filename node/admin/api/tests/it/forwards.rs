//! Tests the list of forwards, and the forwards in the address lookup.

use posthouse_directory::{
    AccountId, Actor, Change, Delegate, DeliveryTarget, Forward, ForwardTo, Rights,
    SourceAttributes,
};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::StoredScript;
use serde_json::{Value, json};

use crate::{
    calendars::send,
    managed_mailboxes::allow_management,
    support::{Client, PASSWORD, TestNode},
};

async fn forward(admin: &mut Client, user: &str, to: &str) {
    let rules = json!({"rules": [{"actions": [{"do": "forward", "with": to}]}]});
    send(admin, "PUT", &format!("users/{user}/rules"), rules, 200).await;
}

/// Returns one line for each forward in the field `list` of a response.
async fn lines(client: &mut Client, path: &str, list: &str) -> Vec<String> {
    let line = |one: &Value| {
        let flags =
            ["external", "suspended", "deleted"].into_iter().filter(|flag| one[flag] == true);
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
        "pair@ x@y.example alias external",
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_of_a_user_is_validated_and_covers_all_addresses() {
    let node = TestNode::start().await;
    let ben = DeliveryTarget::Mailbox(node.user("ben", Rights::None, node.domain).await);
    let anna = DeliveryTarget::Mailbox(node.user("anna", Rights::None, node.domain).await);
    let mut admin = node.command_line();
    let addresses = json!({"name": "anna", "addresses": ["a.berg"]});
    send(&mut admin, "PUT", "users/anna", addresses, 200).await;
    let to_ben = |copy: bool| json!({"to": ["ben@example.test"], "copy": copy});
    for (to, shown, targets) in [
        (json!(["Ben"]), to_ben(false), vec![ben.clone()]),
        (json!(["anna", "ben"]), to_ben(true), vec![ben, anna.clone()]),
        (json!([]), Value::Null, vec![anna]),
    ] {
        let user = send(&mut admin, "PUT", "users/anna/forwarding", json!({"to": to}), 200).await;
        assert_eq!(user["forwarding"], shown, "{to}");
        assert_eq!(node.context.directory.resolve("a.berg@example.test").targets, targets, "{to}");
    }
    for to in ["nobody", "a@x.test,b@x.test", "*"] {
        let body = json!({"to": [to]});
        let problem = send(&mut admin, "PUT", "users/anna/forwarding", body, 422).await;
        assert_eq!(problem["field"], "to", "{to}");
    }
    node.user("boss", Rights::Full, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let mut clerk = node.login("clerk").await;
    send(&mut clerk, "PUT", "users/boss/forwarding", json!({"to": ["clerk"]}), 403).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_recipient_is_listed_under_its_former_address() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let ben = node.user("ben", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    send(&mut admin, "PUT", "users/anna/forwarding", json!({"to": ["ben"]}), 200).await;
    node.change(Change::RemoveAccount(ben)).await;
    let expected = ["anna@ ben@ user_forwarding deleted"];
    assert_eq!(lines(&mut admin, "forwards", "items").await, expected);
    send(&mut admin, "POST", "users", json!({"name": "ben"}), 201).await;
    assert_eq!(lines(&mut admin, "forwards", "items").await, expected);

    let resolution = send(&mut admin, "GET", "resolve?address=anna", Value::Null, 200).await;
    let steps = resolution["steps"].to_string();
    assert!(steps.contains("ben@example.test (deleted account)"), "{steps}");
    assert!(!steps.contains("deleted."), "{steps}");

    // Saving the form again must not pass the mail to the new owner of the address.
    let stored = format!("deleted.{}@example.test", ben.0.simple());
    let form = json!({"to": [&stored], "copy": true});
    let user = send(&mut admin, "PUT", "users/anna/forwarding", form, 200).await;
    assert_eq!(user["deleted_recipients"][&stored], "ben@example.test");
    assert_eq!(lines(&mut admin, "forwards", "items").await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwards_of_the_user_and_of_the_directory_are_listed_suspended_and_ended() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let ben = node.user("ben", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    let forward = Some(Forward { to: ForwardTo::Account(ben), copy: true });
    node.change(SourceAttributes { forward, ..SourceAttributes::default() }.set(anna)).await;
    assert_eq!(lines(&mut admin, "forwards", "items").await, ["anna@ ben@ directory"]);

    let forwarding = json!({"to": ["home@remote.example"], "copy": true});
    send(&mut admin, "PUT", "users/anna/forwarding", forwarding, 200).await;
    let replaced = "anna@ ben@ directory suspended";
    let external = "anna@ home@remote.example user_forwarding external";
    assert_eq!(lines(&mut admin, "forwards", "items").await, [replaced, external]);

    send(&mut admin, "PATCH", "users/anna", json!({"enabled": false}), 200).await;
    let listed = lines(&mut admin, "forwards", "items").await;
    assert_eq!(listed, [replaced.to_owned(), format!("{external} suspended")]);

    let result = send(&mut admin, "POST", "users/anna/offboard", json!({}), 200).await;
    let kinds: Vec<_> = result["done"].as_array().unwrap().iter().map(|one| &one["kind"]).collect();
    assert_eq!(kinds, ["forwarding", "directory_forward"]);
    let targets = node.context.directory.resolve("anna@example.test").targets;
    assert_eq!(targets, [DeliveryTarget::Mailbox(anna)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_of_a_member_is_suspended_with_the_membership_and_disabled_by_securing() {
    let node = TestNode::start().await;
    let delegate = node.user("ben", Rights::None, node.domain).await;
    node.user("chen", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    let desk = send(&mut admin, "POST", "shared-mailboxes", json!({"name": "desk"}), 201).await;
    let owner = AccountId(desk["id"].as_str().unwrap().parse().unwrap());
    node.change(allow_management(true)).await;
    node.change(Delegate { owner, delegate }.set(true)).await;
    let rule = json!({"name": "Copy", "actions": [{"do": "forward", "with": "chen@example.test"}]});
    let path = format!("session/mailboxes/{}/rules", owner.0);
    send(&mut node.login("ben").await, "PUT", &path, json!({"rules": [rule]}), 200).await;
    assert_eq!(lines(&mut admin, "forwards", "items").await, ["desk@ chen@ mail_rule"]);

    node.change(Delegate { owner, delegate }.set(false)).await;
    assert_eq!(lines(&mut admin, "forwards", "items").await, ["desk@ chen@ mail_rule suspended"]);
    let shown = send(&mut admin, "GET", "users/desk/rules", Value::Null, 200).await;
    assert_eq!(shown["rules"]["rules"][0]["disabled"], true);

    node.change(Delegate { owner, delegate }.set(true)).await;
    let result = send(&mut admin, "POST", "users/ben/secure", json!({}), 200).await;
    assert_eq!(result["done"][0]["name"], "desk@example.test: Copy", "{result}");
    assert!(lines(&mut admin, "forwards", "items").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmation_of_a_forward_is_verified() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let mut anna = node.login("anna").await;
    let rule = json!({"actions": [{"do": "forward", "with": "home@remote.example"}]});
    for (password, status) in [("wrong", 401), (PASSWORD, 200)] {
        let body = json!({"rules": [rule], "confirmation": {"password": password}});
        send(&mut anna, "PUT", "session/rules", body, status).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn script_that_computes_its_forward_is_listed() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let text = r#"require "variables"; set "to" "x@y.example"; redirect "${to}";"#.into();
    let script = StoredScript { name: "Custom".into(), text, active: true };
    let documents = MailboxDocuments::new(&node.context.directory, &node.context.stores, anna);
    documents.change(Actor::Account(anna), script.put(anna.0)).await.unwrap();
    let listed = lines(&mut node.command_line(), "forwards?external=true", "items").await;
    assert_eq!(listed, ["anna@ * sieve_script external"]);
}
