//! Tests the list of connections and web sessions, and who may end them.

use axum::http::StatusCode;
use posthouse_directory::Rights;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::support::{Client, TestNode, TestResponse};

async fn list(client: &mut Client, query: &str) -> Vec<Value> {
    let response = client.get(&format!("/api/v1/connections?{query}")).await;
    assert_eq!(response.status, StatusCode::OK, "{}", response.text());
    response.json()["items"].as_array().unwrap().clone()
}

async fn disconnect(client: &mut Client, view: &Value) -> TestResponse {
    let path = format!("/api/v1/connections/{}", view["id"].as_str().unwrap());
    client.send("DELETE", &path, None).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnect_ends_only_the_chosen_web_session() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let mut admin = node.login("admin").await;
    let mut first = node.login("anna").await;
    let query = format!("kind=web_session&user={}", anna.0);
    let session = list(&mut admin, &query).await.remove(0);
    assert_eq!(session["user_name"], "anna@example.test");
    assert_eq!(session["address"], "192.0.2.7");
    assert_eq!(session["current"], false);
    assert_eq!(list(&mut admin, "contains=ADMIN").await[0]["current"], true);
    let mut second = node.login("anna").await;

    assert_eq!(disconnect(&mut admin, &session).await.json()["closed"], true);
    assert_eq!(first.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED);
    assert_eq!(second.get("/api/v1/session").await.status, StatusCode::OK);
    assert_eq!(disconnect(&mut admin, &session).await.status, StatusCode::NOT_FOUND);
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(audit.contains("web session of anna@example.test from 192.0.2.7"), "{audit}");

    assert_eq!(list(&mut admin, &query).await.len(), 1);
    admin.send("POST", &format!("/api/v1/users/{}/sign-out", anna.0), None).await;
    assert!(list(&mut admin, &query).await.is_empty(), "revoked sessions are not listed");
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(audit.contains("signed out anna everywhere"), "{audit}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_admin_disconnects_only_users_of_the_own_domain() {
    let node = TestNode::start().await;
    let branch = node.domain("branch.test").await;
    let admin = node.user("admin", Rights::Full, node.domain).await;
    let boss = node.user("boss", Rights::Full, branch).await;
    let anna = node.user("anna", Rights::None, branch).await;
    node.user("clerk", Rights::OwnDomain, branch).await;
    let shutdown = CancellationToken::new();
    let connect = |protocol, user| {
        let peer = "192.0.2.9:4000".parse().unwrap();
        let connection = node.context.auth.register_connection(protocol, peer, &shutdown);
        connection.set_user(user);
        connection
    };
    let others = [connect("SMTP", None), connect("LDAP", Some(admin)), connect("POP3", Some(boss))];
    let own = connect("IMAP", Some(anna));
    let (mut full, mut clerk) = (node.login("admin").await, node.login("clerk@branch.test").await);
    assert_eq!(list(&mut clerk, "kind=connection").await.len(), 2);
    assert_eq!(list(&mut clerk, "kind=web_session").await.len(), 1);
    let page = full.get("/api/v1/connections?kind=connection&limit=1").await.json();
    assert_eq!(page["items"].as_array().unwrap().len(), 1);
    assert_eq!(page["total"], 4);

    for (protocol, status) in [("smtp", 404), ("ldap", 404), ("pop3", 403)] {
        let view = list(&mut full, &format!("contains={protocol}")).await.remove(0);
        assert_eq!(disconnect(&mut clerk, &view).await.status.as_u16(), status, "{protocol}");
    }
    let view = list(&mut clerk, "contains=imap").await.remove(0);
    assert_eq!(disconnect(&mut clerk, &view).await.json()["closed"], false, "it is still busy");
    assert_eq!(list(&mut clerk, "contains=imap").await[0]["closing"], true);
    assert!(own.stop_token().is_cancelled());
    assert!(others.iter().all(|other| !other.stop_token().is_cancelled()));
}
