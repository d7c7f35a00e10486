//! Administration that is restricted to networks.

use axum::http::StatusCode;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_api::{Permission, operations};
use posthouse_archive::SearchRight;
use posthouse_directory::Rights;
use serde_json::json;

use crate::support::{Client, PASSWORD, TestNode, TestResponse};

/// The network of [`TestNode::client`].
const OFFICE: &str = "192.0.2.0/24";
const DENIED: &str = "outside_admin_networks";

async fn set_networks(client: &mut Client, list: &str) -> TestResponse {
    client.send("PUT", "/api/v1/settings/admin.networks", Some(json!({"value": list}))).await
}

async fn set_group(client: &mut Client, name: &str, list: &str) -> TestResponse {
    let body = json!({"networks": list, "description": ""});
    client.send("PUT", &format!("/api/v1/networks/{name}"), Some(body)).await
}

fn elsewhere(client: &Client) -> Client {
    Client { address: "198.51.100.9:5000".parse().unwrap(), ..client.clone() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_has_no_administrative_rights_elsewhere() {
    let node = TestNode::start().await;
    let id = node.user("admin", Rights::Full, node.domain).await;
    node.change(SearchRight::set(id, Some(&SearchRight { domains: None }))).await;
    let mut admin = node.login("admin").await;
    let mut away = elsewhere(&admin);
    let both = format!("{OFFICE}, 198.51.100.9");
    assert_eq!(set_networks(&mut admin, &both).await.status, StatusCode::OK);
    assert_eq!(away.get("/api/v1/users").await.status, StatusCode::OK);
    assert_eq!(set_networks(&mut admin, OFFICE).await.status, StatusCode::OK);

    let is_open = |need| matches!(need, Permission::Anonymous | Permission::Authenticated);
    for operation in operations().iter().filter(|one| !is_open(one.need)) {
        let path = format!("/api/v1{}", operation.path.replace(['{', '}'], ""));
        let response = away.send(operation.method, &path, None).await;
        assert_eq!(response.status, StatusCode::FORBIDDEN, "{operation:?}");
        assert_eq!(response.json()["code"], DENIED, "{operation:?}");
        assert!(response.text().contains("198.51.100.9"), "{operation:?}");
    }
    assert_eq!(away.get("/metrics").await.json()["code"], DENIED);
    assert_eq!(away.get("/api/v1/session/password").await.status, StatusCode::OK);
    let session = away.get("/api/v1/start").await.json()["session"].clone();
    assert_eq!(session["rights"], "none");
    assert_eq!(session["searches_archive"], false);
    assert_eq!(session["outside_admin_networks"], true);
    assert_eq!(admin.get("/api/v1/users").await.status, StatusCode::OK);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_password_gives_no_administrative_rights_elsewhere() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    node.user("anna", Rights::None, node.domain).await;
    assert_eq!(set_networks(&mut node.command_line(), OFFICE).await.status, StatusCode::OK);
    for (name, code) in [("admin", DENIED), ("anna", "forbidden")] {
        let mut away = elsewhere(&node.client());
        let basic = format!("Basic {}", STANDARD.encode(format!("{name}:{PASSWORD}")));
        let headers = [("authorization", basic.as_str())];
        let response = away.send_with("GET", "/api/v1/users", None, &headers).await;
        assert_eq!(response.json()["code"], code);

        let login = json!({"name": name, "password": PASSWORD});
        let session = away.send("POST", "/api/v1/session", Some(login)).await.json();
        assert_eq!(session["rights"], "none");
        assert_eq!(session["outside_admin_networks"], name == "admin");
        assert_eq!(away.get("/api/v1/users").await.json()["code"], code);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_command_line_can_lock_an_administrator_out() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let refused = set_networks(&mut admin, "10.0.0.0/8").await.json();
    assert_eq!(refused["code"], "would_lock_out");
    assert!(refused["message"].as_str().unwrap().contains("192.0.2.7"));
    assert_eq!(set_networks(&mut admin, "192.0.2.7, @typo").await.json()["field"], "value");

    assert_eq!(set_group(&mut admin, "office", OFFICE).await.status, StatusCode::OK);
    assert_eq!(set_group(&mut admin, "staff", "@office").await.status, StatusCode::OK);
    assert_eq!(set_networks(&mut admin, "@staff").await.status, StatusCode::OK);
    assert_eq!(
        set_group(&mut admin, "Office", "10.0.0.0/8").await.json()["code"],
        "would_lock_out"
    );
    assert_eq!(set_group(&mut admin, "other", "10.0.0.0/8").await.status, StatusCode::OK);

    // A list of empty groups allows nobody, unlike an empty list.
    let mut command_line = node.command_line();
    assert_eq!(set_group(&mut command_line, "office", "").await.status, StatusCode::OK);
    assert_eq!(admin.get("/api/v1/users").await.json()["code"], DENIED);
    assert_eq!(set_networks(&mut command_line, "").await.status, StatusCode::OK);
    admin.address.set_ip([127, 0, 0, 1].into());
    assert_eq!(admin.get("/api/v1/users").await.status, StatusCode::OK);
}
