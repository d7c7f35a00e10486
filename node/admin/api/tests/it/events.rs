//! Tests the subscription to events, and their delivery to a receiver on loopback.

use std::time::Duration;

use axum::{
    Router,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_alerts::{Dispatcher, EventKind, Observation, event_findings, kind};
use posthouse_directory::{AccountState, BackupEnd, Change, Delegate, EventQueue, Rights, Standby};
use ring::hmac;
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
};
use tower::ServiceExt;

use crate::support::TestNode;

struct Request {
    headers: HeaderMap,
    body: String,
}

impl Request {
    fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    fn is_signed_with(&self, secret: &str) -> bool {
        let key = STANDARD.decode(secret.strip_prefix("whsec_").unwrap()).unwrap();
        let (id, timestamp) = (self.header("webhook-id"), self.header("webhook-timestamp"));
        let signed = format!("{id}.{timestamp}.{}", self.body);
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), signed.as_bytes());
        self.header("webhook-signature") == format!("v1,{}", STANDARD.encode(signature))
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

struct Webhook {
    /// The path of the channel in the API.
    path: String,
    secret: String,
    requests: UnboundedReceiver<Request>,
}

impl Webhook {
    /// Adds a channel for all events. Its receiver refuses the requests that contain `refused`.
    async fn add(node: &TestNode, name: &str, refused: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let (sender, requests) = unbounded_channel();
        let receive = move |headers: HeaderMap, body: String| {
            let is_refused = body.contains(refused);
            let _ = sender.send(Request { headers, body });
            std::future::ready(if is_refused { StatusCode::BAD_GATEWAY } else { StatusCode::OK })
        };
        let router = Router::new().route("/", post(receive));
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let channel = json!({"name": name, "kind": "json", "url": url, "events": EventKind::ALL});
        let created = send(node, "POST", "alerts/channels", Some(channel), 201).await;
        let path = format!("alerts/channels/{}", created["id"].as_str().unwrap());
        Self { path, secret: created["new_signing_secret"].as_str().unwrap().to_owned(), requests }
    }

    fn take(&mut self) -> Vec<Request> {
        std::iter::from_fn(|| self.requests.try_recv().ok()).collect()
    }
}

async fn send(
    node: &TestNode,
    method: &str,
    path: &str,
    body: Option<Value>,
    status: u16,
) -> Value {
    let response = node.command_line().send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
    response.json()
}

/// Runs the deliveries that a node makes after it has started.
async fn dispatch(node: &TestNode, is_leader: bool) {
    let mut dispatcher = Dispatcher::new(node.context.alerts.clone());
    let observation = Observation {
        uptime: Duration::ZERO,
        findings: Vec::new(),
        has_quorum: true,
        is_leader,
        reachable: Vec::new(),
    };
    dispatcher.dispatch(observation, "https://mail.example.test").await;
    dispatcher.finish().await;
}

/// Posts a SCIM resource, and returns the status.
async fn provision(node: &TestNode, path: &str, token: &str, resource: &Value) -> u16 {
    let router = posthouse_scim::router(posthouse_scim::ScimContext {
        directory: node.context.directory.clone(),
        public_url: Box::new(|| "https://mail.example.test".to_owned()),
        client_address: |_| None,
    });
    let request = axum::http::Request::post(path)
        .header("authorization", format!("Bearer {token}"))
        .header("content-type", "application/scim+json")
        .body(axum::body::Body::from(resource.to_string()));
    router.oneshot(request.unwrap()).await.unwrap().status().as_u16()
}

fn backup(error: Option<&str>) -> Change {
    let (job, error) = ("nightly".to_owned(), error.map(str::to_owned));
    Change::EndBackup(BackupEnd { job, restore_point: Some(7), error })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_arrive_signed_and_in_order_and_a_refused_one_is_repeated() {
    let node = TestNode::start().await;
    let domain = node.domain("events.test").await;
    let owner = node.user("owner", Rights::None, domain).await;
    let mut failing = Webhook::add(&node, "failing", "account.disabled").await;
    let mut working = Webhook::add(&node, "working", "no such text").await;
    let id = node.user("anna", Rights::None, domain).await;
    for change in [
        Change::SetState { account: id, state: AccountState::Disabled("left".into()) },
        Change::SetState { account: id, state: AccountState::Enabled },
        Change::SetRights { account: id, rights: Rights::HelpDesk },
        Delegate { owner, delegate: id }.set(true),
        Change::RemoveAccount(id),
        backup(None),
        backup(Some("no space")),
    ] {
        node.change(change).await;
    }
    dispatch(&node, false).await;
    node.change(Change::put(Standby::KEY, &Standby::default())).await;
    dispatch(&node, true).await;
    assert!(working.take().is_empty(), "a follower and a restored cluster send nothing");
    node.change(Change::remove::<Standby>(Standby::KEY)).await;
    dispatch(&node, true).await;

    let account = json!({"id": id, "name": "anna@events.test", "kind": "user"});
    let owner = json!({"id": owner, "name": "owner@events.test", "kind": "user"});
    let data = [
        json!({"account": account, "enabled": true}),
        json!({"account": account}),
        json!({"account": account}),
        json!({"account": account, "old_role": "none", "role": "help_desk"}),
        json!({"account": account, "owner": owner, "permission": "delegate", "action": "granted"}),
        json!({"account": account}),
        json!({"job": "nightly", "restore_point": 7, "error": null}),
        json!({"job": "nightly", "restore_point": 7, "error": "no space"}),
    ];
    let received = working.take();
    assert_eq!(Vec::from_iter(received.iter().map(|it| it.json()["data"].clone())), data);
    for kind in EventKind::ALL {
        assert!(received.iter().any(|it| it.json()["type"] == json!(kind)), "{kind:?}");
    }
    for request in &received {
        assert!(request.is_signed_with(&working.secret));
        assert_eq!(request.json()["id"], request.header("webhook-id"));
    }

    dispatch(&node, true).await;
    assert!(working.take().is_empty(), "accepted events are not repeated");
    let attempts = failing.take();
    let ids = Vec::from_iter(attempts.iter().map(|it| it.header("webhook-id")));
    assert_eq!(ids, [0_usize, 1, 1].map(|number| received[number].header("webhook-id")));
    assert_ne!(ids[0], ids[1]);

    let list = send(&node, "GET", "alerts/channels", None, 200).await;
    let listed = list.as_array().unwrap().iter().find(|it| it["name"] == "failing").unwrap();
    assert_eq!(listed["waiting_events"], 7);
    assert_eq!(listed["last_result"]["accepted"], false);
    let (directory, now) = (&node.context.directory, node.context.env.clock.now());
    assert!(event_findings(directory, now).is_empty());
    let late = event_findings(directory, now.after(Duration::from_secs(3600)));
    let late = Vec::from_iter(late.iter().map(|it| (it.kind, it.subject.as_str())));
    assert_eq!(late, [(kind::EVENTS_DELAYED, "failing")]);

    let channel: uuid::Uuid = working.path.rsplit('/').next().unwrap().parse().unwrap();
    let queue = directory.get::<EventQueue>(channel).unwrap().unwrap();
    node.change(Change::put(channel, &EventQueue { overflowed: Some(now), ..queue })).await;
    for (hours, expected) in [(23, vec!["working"]), (24, vec![])] {
        let found = event_findings(directory, now.after(Duration::from_secs(hours * 3600)));
        let lost = found.iter().filter(|it| it.kind == kind::EVENTS_LOST);
        assert_eq!(Vec::from_iter(lost.map(|it| it.subject.as_str())), expected, "{hours} hours");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_is_shown_once_kept_replaced_and_signs_alerts_too() {
    let node = TestNode::start().await;
    let Webhook { path, secret: first, mut requests } = Webhook::add(&node, "a", "refuse").await;
    let mut check = async |secret: &str| {
        for test in ["test", "test-event"] {
            let result = send(&node, "POST", &format!("{path}/{test}"), None, 200).await;
            assert_eq!(result["accepted"], true);
            assert!(requests.try_recv().unwrap().is_signed_with(secret), "{test}");
        }
        for list in ["alerts/channels", "audit"] {
            assert!(!send(&node, "GET", list, None, 200).await.to_string().contains(secret));
        }
    };
    let saved = send(&node, "PUT", &path, Some(json!({"name": "b", "kind": "json"})), 200).await;
    assert_eq!(saved["new_signing_secret"], Value::Null);
    check(&first).await;

    let replaced = send(&node, "POST", &format!("{path}/signing-secret"), None, 200).await;
    let second = replaced["new_signing_secret"].as_str().unwrap();
    assert_ne!(second, first);
    check(second).await;

    let own = format!("whsec_{}", STANDARD.encode([9_u8; 24]));
    let channel = json!({"name": "b", "kind": "json", "signing_secret": own});
    assert!(!send(&node, "PUT", &path, Some(channel), 200).await.to_string().contains(&own));
    check(&own).await;

    let mut channel = json!({"name": "d", "kind": "json", "url": "http://127.0.0.1:9/"});
    let unsigned = send(&node, "POST", "alerts/channels", Some(channel.clone()), 201).await;
    assert!(unsigned["signed"] == false && unsigned["new_signing_secret"].is_null());
    channel["events"] = json!(["backup.failed"]);
    let other = format!("alerts/channels/{}", unsigned["id"].as_str().unwrap());
    assert!(send(&node, "PUT", &other, Some(channel), 200).await["new_signing_secret"].is_string());

    for (kind, field, value) in [
        ("json", "signing_secret", json!("whsec_short")),
        ("slack", "signing_secret", json!(own)),
        ("slack", "events", json!(["account.created"])),
    ] {
        let mut channel = json!({"name": "c", "kind": kind, "url": "https://hook.example.test/"});
        channel[field] = value;
        let problem = send(&node, "POST", "alerts/channels", Some(channel), 422).await;
        assert_eq!(problem["field"], field);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn account_is_reported_whichever_route_creates_it() {
    let node = TestNode::start().await;
    let mut webhook = Webhook::add(&node, "all", "no such text").await;
    let source = send(&node, "POST", "sources/scim", Some(json!({"name": "cloud"})), 201).await;
    let table = json!({"text": "Name,FullName\neva,Eva\n", "make": [2]});
    let schemas = ["urn:ietf:params:scim:schemas:core:2.0:User"];
    let resource = json!({"schemas": schemas, "userName": "finn@example.test", "active": true});
    for (path, body, status, name) in [
        ("users", json!({"name": "dora"}), 201, "dora@example.test"),
        ("users/import", table, 200, "eva@example.test"),
        ("/scim/v2/Users", resource, 201, "finn@example.test"),
    ] {
        if path.starts_with(posthouse_scim::BASE_PATH) {
            let token = source["token"].as_str().unwrap();
            assert_eq!(provision(&node, path, token, &body).await, status);
        } else {
            send(&node, "POST", path, Some(body), status).await;
        }
        dispatch(&node, true).await;
        let events = Vec::from_iter(webhook.take().iter().map(Request::json));
        let created = events.iter().filter(|event| event["type"] == "account.created");
        let names = Vec::from_iter(created.map(|event| event["data"]["account"]["name"].clone()));
        assert_eq!(names, [json!(name)], "{path}");
    }
}
