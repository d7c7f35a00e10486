//! Tests the protocol switches and the expiry date of a user, and the copy of quota warnings.

use posthouse_auth::{AuthError, Identity, LoginOrigin, Service, SessionEndReason, TlsSessionInfo};
use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::{
    calendars::send,
    sources::{add_source, sync_leaver},
    support::{Client, PASSWORD, TestNode},
};

async fn start() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let admin = node.login("admin").await;
    (node, admin)
}

fn origin(service: Service) -> LoginOrigin {
    LoginOrigin::new(service, "192.0.2.7".parse().unwrap()).with_tls(TlsSessionInfo::default())
}

async fn sign_in(node: &TestNode, service: Service) -> Result<Identity, AuthError> {
    node.context.auth.verify_password("anna", PASSWORD, &origin(service)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabled_protocol_ends_sessions_and_explains_the_failure() {
    let (node, mut admin) = start().await;
    let new = json!({"name": "anna", "password": PASSWORD, "protocols": {"pop3": false}});
    send(&mut admin, "POST", "users", new, 201).await;
    assert_eq!(sign_in(&node, Service::Pop3).await.unwrap_err().label(), "protocol_disabled");
    let failures = admin.get("/api/v1/failures?name=anna").await.text();
    assert!(failures.contains("POP3 is turned off for this user"), "{failures}");

    let identity = sign_in(&node, Service::Imap).await.unwrap();
    let session = node.context.auth.watch_session(&identity, &origin(Service::Imap));
    send(&mut admin, "PATCH", "users/anna", json!({"protocols": {"imap": false}}), 200).await;
    assert_eq!(session.check(), Err(SessionEndReason::ProtocolDisabled));

    let edit = json!({"name": "anna", "protocols": {"pop3": true}});
    let user = send(&mut admin, "PUT", "users/anna", edit, 200).await;
    assert_eq!(json!([user["protocols"]["imap"], user["protocols"]["pop3"]]), json!([false, true]));
    sign_in(&node, Service::Pop3).await.unwrap();
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(audit.contains("turned off IMAP for anna@example.test"), "{audit}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_user_expires_until_the_date_is_changed() {
    let (node, mut admin) = start().await;
    node.user("anna", Rights::None, node.domain).await;
    let past = node.context.env.clock.now().0 - 1_000;
    let future = past + 86_400_000;
    for (method, body, expires, error) in [
        ("PATCH", json!({"expires": past}), json!(past), Some(AuthError::Expired)),
        ("PUT", json!({"name": "anna"}), json!(past), Some(AuthError::Expired)),
        ("PUT", json!({"name": "anna", "expires": future}), json!(future), None),
        ("PATCH", json!({"expires": 0}), Value::Null, None),
    ] {
        assert_eq!(send(&mut admin, method, "users/anna", body, 200).await["expires"], expires);
        assert_eq!(sign_in(&node, Service::Imap).await.err(), error);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_restrictions_and_those_of_the_last_administrator_are_refused() {
    let (node, mut admin) = start().await;
    node.user("anna", Rights::Full, node.domain).await;
    sync_leaver(&node, add_source(&node).await.0.id, None).await;
    let future = node.context.env.clock.now().0 + 86_400_000;
    for (user, body, status) in [
        ("anna", json!({"protocols": {"gopher": false}}), 422),
        ("anna", json!({"expires": future / 1_000}), 422),
        ("leaver", json!({"expires": future}), 409),
        ("leaver", json!({"protocols": {"pop3": false}}), 200),
        ("anna", json!({"expires": future}), 200),
        ("admin", json!({"expires": future}), 422),
        ("admin", json!({"protocols": {"http": false}}), 422),
        ("admin", json!({"protocols": {"imap": false}}), 200),
    ] {
        send(&mut admin, "PATCH", &format!("users/{user}"), body, status).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_quota_warnings_needs_a_local_recipient() {
    let (_node, mut admin) = start().await;
    for (address, status) in [
        ("admin@example.test", 200),
        ("", 200),
        ("admin", 422),
        ("nobody@example.test", 422),
        ("admin@remote.example", 422),
    ] {
        let body = json!({ "value": address });
        send(&mut admin, "PUT", "settings/mailbox.quota_warning_copy", body, status).await;
    }
}
