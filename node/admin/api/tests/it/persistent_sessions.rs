//! Sessions for which the user has selected "Stay signed in".

use axum::http::StatusCode;
use posthouse_api::{Permission, operations};
use posthouse_archive::SearchRight;
use posthouse_directory::{Change, Rights};
use serde_json::{Value, json};

use crate::support::{Client, PASSWORD, TestNode};

async fn set(node: &TestNode, name: &str, value: u64) {
    let path = format!("/api/v1/settings/http.{name}");
    let response = node.command_line().send("PUT", &path, Some(json!({ "value": value }))).await;
    assert_eq!(response.status, StatusCode::OK, "{}", response.text());
}

/// Returns the client and the `Max-Age` of its cookie.
async fn stay_signed_in(node: &TestNode, name: &str, public: Value) -> (Client, Option<u64>) {
    let mut client = node.client();
    let body =
        json!({"name": name, "password": PASSWORD, "public": public, "stay_signed_in": true});
    let response = client.send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(response.status, StatusCode::OK, "{}", response.text());
    let max_age = response.header("set-cookie").split_once("Max-Age=");
    (client, max_age.map(|(_, seconds)| seconds.parse().unwrap()))
}

/// Moves the start of all sessions one day into the past.
async fn age_sessions(node: &TestNode) {
    let expires = node.context.env.clock.now().after(std::time::Duration::from_hours(24));
    for (key, stored) in node.context.directory.ephemerals("session") {
        let mut session: Value = serde_json::from_slice(&stored).unwrap();
        session["begun"] = json!(session["begun"].as_u64().unwrap() - 86_400_000);
        let value = Some(session.to_string().into_bytes());
        let space = "session".to_owned();
        node.change(Change::PutEphemeral { space, key, value, expires, only_new: false }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_session_needs_the_setting_and_a_private_device() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    set(&node, "persistent_session_days", 0).await;
    let offered =
        async || node.client().get("/api/v1/start").await.json()["stay_signed_in_days"].take();
    assert_eq!(offered().await, Value::Null);
    let (mut earlier, max_age) = stay_signed_in(&node, "anna", json!(false)).await;
    assert_eq!(max_age, Some(43_200));

    set(&node, "persistent_session_days", 30).await;
    assert_eq!(offered().await, 30);
    assert_eq!(stay_signed_in(&node, "anna", json!(true)).await.1, None);
    let (mut phone, max_age) = stay_signed_in(&node, "anna", Value::Null).await;
    assert_eq!(max_age, Some(30 * 86_400));
    age_sessions(&node).await;
    assert_eq!(earlier.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED);
    assert_eq!(phone.get("/api/v1/session").await.json()["admin_rights_expired"], false);

    set(&node, "persistent_session_days", 0).await;
    assert_eq!(phone.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED);
    set(&node, "persistent_session_days", 30).await;
    set(&node, "idle_seconds", 1_800).await;
    assert_eq!(offered().await, Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_session_loses_administrative_rights_after_the_ordinary_lifetime() {
    let node = TestNode::start().await;
    set(&node, "persistent_session_days", 30).await;
    for (name, rights) in
        [("admin", Rights::Full), ("desk", Rights::HelpDesk), ("auditor", Rights::None)]
    {
        let id = node.user(name, rights, node.domain).await;
        node.change(SearchRight::set(id, Some(&SearchRight { domains: None }))).await;
        let (mut client, _) = stay_signed_in(&node, name, json!(false)).await;
        let is_allowed = client.get("/api/v1/users").await.status == StatusCode::OK;
        assert_eq!(is_allowed, rights != Rights::None, "{name}");
        age_sessions(&node).await;

        let is_open = |need| matches!(need, Permission::Anonymous | Permission::Authenticated);
        for operation in operations().iter().filter(|one| !is_open(one.need)) {
            let path = format!("/api/v1{}", operation.path.replace(['{', '}'], ""));
            let response = client.send(operation.method, &path, None).await;
            assert_eq!(response.json()["code"], "not_signed_on", "{name} {operation:?}");
        }
        assert_eq!(client.get("/metrics").await.status, StatusCode::UNAUTHORIZED);
        let session = client.get("/api/v1/session").await.json();
        assert_eq!(session["rights"], "none");
        assert_eq!(session["searches_archive"], false);
        assert_eq!(session["admin_rights_expired"], true);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_session_ends_like_any_other() {
    let node = TestNode::start().await;
    set(&node, "persistent_session_days", 30).await;
    let auth = &node.context.auth;
    for cause in ["ended", "signed-out", "password", "disabled"] {
        let id = node.user(cause, Rights::None, node.domain).await;
        let (mut phone, _) = stay_signed_in(&node, cause, json!(false)).await;
        age_sessions(&node).await;
        assert_eq!(phone.get("/api/v1/session").await.status, StatusCode::OK);
        let listed = auth.web_sessions().into_iter().find(|one| one.user == id).unwrap();
        match cause {
            "ended" => auth.end_web_session(listed.id).await.unwrap(),
            "signed-out" => {
                auth.sign_out(posthouse_directory::Actor::Account(id), id).await.unwrap();
            }
            "password" => {
                let body = json!({"old": PASSWORD, "new": "Another-Horse-7-Staple"});
                let mut desk = node.login(cause).await;
                let response = desk.send("PUT", "/api/v1/session/password", Some(body)).await;
                assert_eq!(response.status, StatusCode::NO_CONTENT, "{}", response.text());
            }
            _ => {
                let mut account = (*node.context.directory.account(id).unwrap()).clone();
                account.state = posthouse_directory::AccountState::Disabled(String::new());
                node.change(Change::PutAccount(Box::new(account))).await;
            }
        }
        assert_eq!(phone.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED, "{cause}");
    }
}
