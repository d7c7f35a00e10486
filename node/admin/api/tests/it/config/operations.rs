//! The operations that a run calls in process: rehearsals, stored secrets and withdrawn rights.

use axum::http;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_api::in_process::{Operations, REHEARSED, model};
use posthouse_config::{Api, Request, StoredSecret};
use posthouse_directory::{Change, Rights};
use serde_json::{Value, json};

use super::{audit_log, operations_of, operations_with};
use crate::{
    api_tokens::token_client,
    support::{PASSWORD, TestNode},
};

fn request(method: &'static str, path: &str, body: Value) -> Request {
    Request { method, path: path.to_owned(), body: Some(body), if_match: None }
}

fn merged(body: &Value, fields: Value) -> Value {
    let mut body = body.clone();
    body.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    body
}

/// Returns each write with a body that changes something, and the fields that make it invalid.
/// `{id}` stands for the object that was created last.
#[rustfmt::skip]
fn writes() -> Vec<(&'static str, &'static str, Value, Value)> {
    let bad_name = || json!({"name": "two\nlines"});
    let relay = || (json!({"host": "relay.remote.test"}), json!({"host": "no host"}));
    let appearance = || (json!({"language": "de"}), json!({"colour": "blue"}));
    let retention = || (json!({"junk": 9}), json!({"bin": 999}));
    let script = || (json!({"text": "keep;"}), json!({"text": "unknown_command;"}));
    let senders = || (json!({"block": ["a@remote.test"]}), json!({"block": ["no address"]}));
    let put = |path: &'static str, (valid, invalid): (Value, Value)| ("PUT", path, valid, invalid);
    let collected = |every: u32| json!({"password": "secret", "settings": {"host": "pop.remote.test",
        "user": "anna", "deliver_to": "anna@example.test", "every": every}});
    let etrn = |every: u32| json!({"server": {"host": "mx.remote.test"}, "domains": ["example.test"], "every": every});
    let source = |name: &str| json!({"name": name, "directory_domain": "ad.example.test", "bind_name": "reader",
        "bind_password": "secret"});
    vec![
        ("POST", "/users", json!({"name": "anna", "password": PASSWORD}), json!({"password": "a"})),
        ("PUT", "/users/{id}", json!({"name": "anna", "description": "new"}), bad_name()),
        ("PUT", "/users/{id}/forwarding", json!({"to": ["a@remote.test"]}), json!({"to": ["nobody@example.test"]})),
        ("POST", "/access-rules", json!({"name": "old", "services": ["pop3"], "networks": ["192.0.2.0/24"]}), json!({"networks": ["@none"]})),
        ("PUT", "/access-rules/{id}", json!({"name": "new", "services": ["pop3"], "networks": ["192.0.2.0/24"]}), json!({"networks": ["@none"]})),
        ("POST", "/alerts/channels", json!({"name": "old", "kind": "mail"}), bad_name()),
        ("PUT", "/alerts/channels/{id}", json!({"name": "new", "kind": "mail"}), bad_name()),
        ("POST", "/aliases", json!({"name": "orders", "targets": ["anna"]}), json!({"targets": []})),
        ("PUT", "/aliases/{id}", json!({"name": "orders", "targets": ["a@remote.test"]}), json!({"targets": []})),
        ("POST", "/collection", collected(5), collected(0)),
        ("PUT", "/collection/{id}", collected(9), collected(0)),
        ("POST", "/contacts", json!({"name": "carla"}), bad_name()),
        ("PUT", "/contacts/{id}", json!({"name": "carla", "description": "new"}), bad_name()),
        ("POST", "/etrn", etrn(5), etrn(0)),
        ("PUT", "/etrn/{id}", etrn(9), etrn(0)),
        ("POST", "/groups", json!({"name": "sales"}), bad_name()),
        ("PUT", "/groups/{id}", json!({"name": "sales", "description": "new"}), bad_name()),
        ("POST", "/mailing-lists", json!({"name": "news", "options": {}}), bad_name()),
        ("PUT", "/mailing-lists/{id}", json!({"name": "news", "description": "new", "options": {}}), bad_name()),
        ("POST", "/resources", json!({"name": "hall", "room": true}), bad_name()),
        ("PUT", "/resources/{id}", json!({"name": "hall", "room": true, "capacity": 9}), bad_name()),
        ("POST", "/sources", source("old"), bad_name()),
        ("PUT", "/sources/{id}", source("new"), bad_name()),
        ("POST", "/templates", json!({"name": "old"}), bad_name()),
        ("PUT", "/templates/{id}", json!({"name": "new"}), bad_name()),
        ("POST", "/domains", json!({"name": "other.test"}), bad_name()),
        ("PUT", "/domains/{id}", json!({"name": "other.test", "description": "new"}), bad_name()),
        ("PUT", "/domains/{id}/disclaimer", json!({"enabled": true, "text": "Ltd"}), json!({"text": ""})),
        put("/domains/{id}/appearance", appearance()),
        put("/domains/{id}/relay", relay()),
        put("/domains/{id}/retention", retention()),
        put("/domains/{id}/script", script()),
        put("/domains/{id}/senders", senders()),
        put("/domains/{id}/split-domain", relay()),
        put("/appearance", appearance()),
        put("/deliverability/routes/{provider}", relay()),
        put("/http-proxy", relay()),
        put("/relay", relay()),
        put("/retention", retention()),
        put("/script", script()),
        put("/senders", senders()),
        ("PUT", "/journaling", json!({"address": "a@remote.test", "scopes": ["inbound"]}), json!({"address": "anna@example.test"})),
        ("PUT", "/mail-rules", json!({"rules": [{"name": "offers", "decision": "junk", "conditions": [
            {"field": "subject", "how": "contains", "text": "offer"}]}]}), json!({"rules": [{"name": "offers",
            "decision": "junk", "conditions": [{"field": "subject", "how": "regex", "text": "("}]}]})),
        ("PUT", "/networks/{name}", json!({"networks": "198.51.100.0/24"}), json!({"networks": "@none"})),
        ("PUT", "/schedules/{name}", json!({"times": "Mon-Fri 08:00-18:00"}), json!({"times": "sometimes"})),
        ("PUT", "/settings/{name}", json!({"value": 44}), json!({"value": 0})),
        ("PATCH", "/spam-filter", json!({"lists_declined": true}), json!({"rules": {"NO_SUCH_RULE": 1}})),
        ("PUT", "/tls-policies/{domain}", json!({"level": "encrypt"}), json!({"ca": "none"})),
        ("PUT", "/two-factor-policy", json!({"everyone": true, "grace_days": 7}), json!({"grace_days": 999})),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_refuses_invalid_input_and_changes_nothing() {
    let writes = writes();
    for rehearsed in REHEARSED {
        assert!(writes.iter().any(|write| (write.0, write.1) == *rehearsed), "{rehearsed:?}");
    }
    let node = TestNode::start().await;
    let api = operations_of(&node, &node.command_line()).await;
    let state = async || (audit_log(&node).await, model().export(&api).await.unwrap());
    let (mut id, mut before) = (String::new(), state().await);
    for (method, template, valid, invalid) in writes {
        let path = template
            .replace("{id}", &id)
            .replace("/settings/{name}", "/settings/ldap.time_limit_seconds")
            .replace("{name}", "office")
            .replace("{provider}", "google")
            .replace("{domain}", "partner.test");
        let refusal = api.rehearse(request(method, &path, merged(&valid, invalid))).await;
        assert_eq!(refusal.map(|refusal| refusal.status), Some(422), "{method} {path}");
        let refusal = api.rehearse(request(method, &path, valid.clone())).await;
        assert_eq!(refusal.map(|refusal| refusal.body), None, "{method} {path}");
        assert_eq!(state().await, before, "{method} {path}");

        let response = api.call(request(method, &path, valid)).await;
        assert!(response.status < 300, "{method} {path}: {}", response.body);
        if method == "POST" {
            id = response.body["id"].as_str().unwrap().to_owned();
        }
        let after = state().await;
        assert_ne!(after.0, before.0, "{method} {path} makes no change to hold back");
        before = after;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rehearsal_of_any_other_write_checks_only_the_permission() {
    let node = TestNode::start().await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let clerk = node.login("clerk").await;
    let folder = tempfile::tempdir().unwrap();
    let location = json!({"kind": "folder", "path": folder.path()});
    let job = json!({"name": "nightly", "location": location, "passphrase": PASSWORD});
    for (client, expected) in [(node.command_line(), None), (clerk, Some(403))] {
        let api = operations_of(&node, &client).await;
        let refusal = api.rehearse(request("POST", "/backup-plans", job.clone())).await;
        assert_eq!(refusal.map(|refusal| refusal.status), expected);
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_reads_and_cannot_write() {
    let node = TestNode::start().await;
    let api = Operations::for_system(node.context.clone());
    let read = Request { body: None, ..request("GET", "/relay", Value::Null) };
    assert_eq!(api.call(read).await.status, 200);
    assert_eq!(api.call(request("POST", "/groups", json!({"name": "sales"}))).await.status, 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_stops_when_the_rights_of_its_caller_are_withdrawn() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let account = node.user("leaver", Rights::Full, node.domain).await;
    let basic = format!("Basic {}", STANDARD.encode(format!("leaver:{PASSWORD}")));
    let basic = http::Request::builder().header("authorization", basic);
    let runs = [
        ("session", operations_of(&node, &node.login("leaver").await).await),
        ("token", operations_of(&node, &token_client(&node, account, "full").await).await),
        ("basic", operations_with(&node, basic, node.client().address).await),
    ];
    for (name, api) in &runs {
        let response = api.call(request("POST", "/groups", json!({"name": name}))).await;
        assert_eq!(response.status, 201, "{name}: {}", response.body);
    }
    node.change(Change::SetRights { account, rights: Rights::None }).await;
    for (name, api) in &runs {
        let response = api.call(request("POST", "/groups", json!({"name": "late"}))).await;
        assert!(matches!(response.status, 401 | 403), "{name}: {}", response.body);
    }
}

/// Returns each request that stores `secret`, with the operation and the field of the secret.
#[rustfmt::skip]
fn secret_writes(secret: &str, backups: &std::path::Path) -> Vec<(&'static str, &'static str, Value)> {
    let relay = json!({"host": "relay.remote.test", "user": "a@example.test", "password": secret});
    let oauth = json!({"oauth": {"client_id": "mail", "token_url": "https://login.remote.test/token"}});
    let collected = json!({"host": "pop.remote.test", "user": "anna", "deliver_to": "reader@example.test"});
    let location = json!({"kind": "folder", "path": backups});
    vec![
        ("/relay", "password", relay.clone()),
        ("/domains/{id}/relay", "password", merged(&relay, oauth)),
        ("/domains/{id}/split-domain", "password", relay.clone()),
        ("/deliverability/routes/{provider}", "password", relay.clone()),
        ("/http-proxy", "password", relay.clone()),
        ("/etrn/{id}", "server.password", json!({"server": relay, "domains": ["example.test"]})),
        ("/collection/{id}", "password", json!({"settings": collected, "password": secret})),
        ("/sources/{id}", "bind_password", json!({"directory_domain": "ad.example.test", "bind_name": "reader", "bind_password": secret})),
        ("/alerts/channels/{id}", "url", json!({"name": "ops", "kind": "slack", "url": secret})),
        ("/backup-plans/{id}", "passphrase", json!({"name": "nightly", "location": location, "passphrase": secret})),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_is_compared_only_for_a_caller_who_could_set_it() {
    const SECRET: &str = "https://hooks.remote.test/7Qx-canary";
    let node = TestNode::start().await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let full = operations_of(&node, &node.command_line()).await;
    let reader = operations_of(&node, &node.login("reader").await).await;
    let clerk = operations_of(&node, &node.login("clerk").await).await;
    let (domain, backups) = (format!("/domains/{}", node.domain.0), tempfile::tempdir().unwrap());
    for (operation, field, body) in secret_writes(SECRET, backups.path()) {
        let mut path = operation.replace("/domains/{id}", &domain).replace("{provider}", "google");
        let response = match path.strip_suffix("/{id}") {
            Some(list) => full.call(request("POST", list, body)).await,
            None => {
                assert!(!full.has_secret(StoredSecret { operation, path: &path, field }).await);
                full.call(request("PUT", &path, body)).await
            }
        };
        assert!(response.status < 300, "{path}: {}", response.body);
        path = path.replace("{id}", response.body["id"].as_str().unwrap_or_default());
        let secret = || StoredSecret { operation, path: &path, field };
        for (api, expected) in
            [(&full, [true, true, false]), (&reader, [true; 3]), (&clerk, [false; 3])]
        {
            let results = [
                api.has_secret(secret()).await,
                api.holds_secret(secret(), SECRET).await,
                api.holds_secret(secret(), &SECRET.to_lowercase()).await,
            ];
            assert_eq!(results, expected, "{path}");
        }
    }
}
