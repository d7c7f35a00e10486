//! Applying a file is safe, and can be repeated.

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;
use posthouse_api::in_process::{Operations, model};
use posthouse_api_types::CHANGED_HEADER;
use posthouse_config::{Api, Request, Response, StoredSecret, api::ConfigInput};
use posthouse_directory::{Relay, Rights};
use serde_json::{Value, json};

use super::{apply_all, audit_log, export, file, operations_of, plan, try_apply};
use crate::{api_tokens::token_client, calendars::send, support::TestNode};

const COMPANY: &str = r#"
[settings]
"ldap.time_limit_seconds" = 44

[networks.office]
networks = "198.51.100.0/24"

[users."anna@example.test"]
display_name = "Anna Example"

[groups."sales@example.test"]
members = ["anna@example.test"]

[aliases."orders@example.test"]
targets = ["Anna@Example.test"]

[resources."hall@example.test"]
room = true
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_run_changes_nothing_and_writes_no_audit_entry() {
    let node = TestNode::start().await;
    let (mut admin, input) = (node.command_line(), file(COMPANY));
    let before = audit_log(&node).await;
    assert_eq!(plan(&mut admin, &input).await.steps.len(), 6);
    assert_eq!(audit_log(&node).await, before);

    assert!(apply_all(&mut admin, &input).await);
    let after = audit_log(&node).await;
    assert_eq!(plan(&mut admin, &input).await.steps, []);
    let again = admin.send("POST", "/api/v1/config/apply", Some(json!(input))).await;
    assert_eq!(again.json()["changed"], false);
    assert_eq!(again.header(CHANGED_HEADER), "false");
    assert_eq!(audit_log(&node).await, after);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rights_and_audit_entries_are_those_of_the_single_operations() {
    let node = TestNode::start().await;
    let other = node.domain("other.test").await;
    let owner = node.user("admin", Rights::Full, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let mut clients = [
        node.login("clerk").await,
        node.login("admin").await,
        token_client(&node, owner, "full").await,
        node.command_line(),
    ];
    for (index, client) in clients.iter_mut().enumerate() {
        for (name, domain, rights, is_for_clerk) in [
            ("plain", ("example.test", node.domain), "none", true),
            ("foreign", ("other.test", other), "none", false),
            ("mighty", ("example.test", node.domain), "full", false),
        ] {
            let is_allowed = index > 0 || is_for_clerk;
            let single = json!({"name": format!("{name}{index}-single"), "domain": domain.1.0,
                "rights": rights});
            let response = client.send("POST", "/api/v1/groups", Some(single)).await;
            assert_eq!(response.status.is_success(), is_allowed, "{name}{index}");
            let before = audit_log(&node).await;

            let text = format!("[groups.\"{name}{index}-file@{}\"]\nrights = {rights:?}", domain.0);
            let outcome = try_apply(client, &file(&text)).await;
            let result = (outcome.changed, outcome.errors.is_empty());
            assert_eq!(result, (is_allowed, is_allowed), "{text}: {outcome:?}");
            let mut expected = before.clone();
            if is_allowed {
                let (who, text) = before[0].clone();
                let text = text.as_str().unwrap().replace("-single", "-file");
                expected.insert(0, (who, text.into()));
            }
            assert_eq!(audit_log(&node).await, expected, "{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_only_administrator_only_plans() {
    let node = TestNode::start().await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let mut reader = node.login("reader").await;
    send(&mut reader, "GET", "config", Value::Null, 403).await;
    let planned = plan(&mut reader, &file(COMPANY)).await;
    assert_eq!((planned.errors, planned.steps.len()), (Vec::new(), 6));
    send(&mut reader, "POST", "config/apply", json!(file(COMPANY)), 403).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_plan_is_refused() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let mut input = file(COMPANY);
    input.plan = Some(plan(&mut admin, &input).await.id);
    send(&mut admin, "PUT", "networks/office", json!({"networks": "203.0.113.0/24"}), 200).await;
    let before = audit_log(&node).await;
    assert_eq!(send(&mut admin, "POST", "config/apply", json!(input), 412).await["code"], "stale");
    assert_eq!(audit_log(&node).await, before);

    input.plan = Some(plan(&mut admin, &file(COMPANY)).await.id);
    assert!(try_apply(&mut admin, &input).await.changed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_with_an_error_names_its_line_and_changes_nothing() {
    let node = TestNode::start().await;
    let (mut admin, before) = (node.command_line(), audit_log(&node).await);
    let first = COMPANY.lines().count() + 1;
    for (addition, lines, expected) in [
        ("[users.\"ben@example.test\"]\ndisplay_nme = \"Ben\"", 1..=1, "display_name"),
        ("[groups.\"all@example.test\"]\nmembers = [\"ana@example.test\"]", 1..=1, "anna@"),
        ("[relay]\nhost = \"relay.remote.test\"\nport = \"many\"", 2..=2, "port"),
        ("[relay]\nhost = \"relay.remote.test\"\npassword = \"canary\"", 2..=2, "env"),
        // Only the operation itself can find this error.
        ("[relay]\nhost = \"no host\"", 0..=1, "valid host name"),
    ] {
        let outcome = try_apply(&mut admin, &file(&format!("{COMPANY}{addition}\n"))).await;
        let [error] = &outcome.errors[..] else { panic!("{addition}: {outcome:?}") };
        let text = format!("{error:?}");
        assert!(lines.contains(&(error.line.unwrap() - first)), "{text}");
        assert!(text.contains(expected) && !text.contains("canary"), "{text}");
        assert_eq!(audit_log(&node).await, before, "{addition}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_removes_only_on_request_and_never_a_mailbox() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let mut input = file(&export(&mut admin).await);
    apply_all(&mut admin, &file(COMPANY)).await;
    send(&mut admin, "POST", "shared-mailboxes", json!({"name": "info"}), 201).await;
    assert!(!apply_all(&mut admin, &input).await);

    input.prune = true;
    assert!(apply_all(&mut admin, &input).await);
    for (path, status) in [
        ("users/anna", 200),
        ("users/info", 200),
        ("resources/hall", 200),
        ("groups/sales", 404),
        ("aliases/orders", 404),
    ] {
        send(&mut admin, "GET", path, Value::Null, status).await;
    }
    let planned = plan(&mut admin, &input).await;
    let protected = planned.unmanaged.iter().filter(|object| object.protection.is_some());
    let sections: Vec<_> = protected.filter_map(|one| one.object.split('.').next()).collect();
    assert_eq!(sections, ["users", "shared_mailboxes", "resources"], "{planned:#?}");
    assert!(!planned.changed);
}

/// A run whose time ends with its first write.
struct Hurried(Operations, AtomicBool);

impl Api for Hurried {
    fn call(&self, request: Request) -> BoxFuture<'_, Response> {
        self.1.fetch_or(request.method != "GET", Ordering::Relaxed);
        self.0.call(request)
    }

    fn rehearse(&self, request: Request) -> BoxFuture<'_, Option<Response>> {
        self.0.rehearse(request)
    }

    fn has_secret<'a>(&'a self, secret: StoredSecret<'a>) -> BoxFuture<'a, bool> {
        self.0.has_secret(secret)
    }

    fn holds_secret<'a>(&'a self, secret: StoredSecret<'a>, value: &'a str) -> BoxFuture<'a, bool> {
        self.0.holds_secret(secret, value)
    }

    fn is_out_of_time(&self) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_that_is_out_of_time_continues_with_the_next_plan() {
    let node = TestNode::start().await;
    let (mut admin, mut input) = (node.command_line(), file(COMPANY));
    let planned = plan(&mut admin, &input).await;
    input.plan = Some(planned.id);
    let (mut applied, mut requests) = (Vec::new(), 0);
    while input.plan.is_some() {
        let api = Hurried(operations_of(&node, &admin).await, AtomicBool::new(false));
        let outcome = model().apply(&api, &input).await.unwrap();
        assert!(outcome.changed && outcome.errors.is_empty(), "{outcome:?}");
        applied.extend(outcome.applied.into_iter().map(|step| step.object));
        assert_eq!(outcome.remaining, planned.steps.len() - applied.len());
        input.plan = outcome.next_plan;
        requests += 1;
    }
    assert!(requests > 1);
    assert_eq!(applied, planned.steps.into_iter().map(|step| step.object).collect::<Vec<_>>());
    assert!(!apply_all(&mut admin, &input).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_is_written_only_if_it_differs_and_is_never_shown() {
    const RELAY: &str = "[relay]\nhost = \"relay.remote.test\"\nuser = \"mail\"\n\
        password = { env = \"RELAY\" }";
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    assert_eq!(try_apply(&mut admin, &file(RELAY)).await.missing_secrets, ["env:RELAY"]);
    for (value, is_change, stored) in [
        (Some("canary-1"), true, "canary-1"),
        (Some("canary-1"), false, "canary-1"),
        (Some("canary-2"), true, "canary-2"),
        (None, false, "canary-2"),
    ] {
        let secrets = value.iter().map(|value| ("env:RELAY".to_owned(), (*value).to_owned()));
        let input = ConfigInput { secrets: secrets.collect(), ..file(RELAY) };
        let planned = plan(&mut admin, &input).await;
        let outcome = try_apply(&mut admin, &input).await;
        assert_eq!((planned.changed, outcome.changed), (is_change, is_change), "{value:?}");
        let sealed = node.context.directory.configured_relay(None).unwrap().unwrap().password;
        let password = node.context.auth.unseal(Relay::SECRET_CONTEXT, &sealed).unwrap();
        assert_eq!(password, stored.as_bytes());
        let shown = (planned, outcome, export(&mut admin).await, audit_log(&node).await);
        assert!(!format!("{shown:?}").contains("canary"), "{shown:?}");
    }
    let mistyped = json!({"text": RELAY, "secrets": {"env:RELAY": 987_654}});
    let problem = send(&mut admin, "POST", "config/apply", mistyped, 422).await;
    assert!(!problem.to_string().contains("987654"), "{problem}");
}
