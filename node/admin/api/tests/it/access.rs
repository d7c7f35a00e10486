//! Tests access control for every operation in the operation table.

use axum::http::StatusCode;
use posthouse_api::{Operation, Permission, operations};
use posthouse_api_types::{API_PREFIX, MAX_BODY};
use posthouse_archive::SearchRight;
use posthouse_directory::{Change, Rights};
use serde_json::{Value, json};

use crate::{
    api_tokens::token_client,
    support::{Client, PASSWORD, TestNode},
};

const UNKNOWN_ID: &str = "00000000-0000-7000-8000-000000000000";

fn path(operation: &Operation) -> String {
    let path = operation.path.replace("/queue/{id}", "/queue/77");
    format!("{API_PREFIX}{}", path.replace("{id}", UNKNOWN_ID).replace("{name}", "no.such.setting"))
}

/// Returns a client with a new session for `name`.
async fn session(node: &TestNode, name: &str) -> Client {
    let address = "192.0.2.7".parse().unwrap();
    let origin = posthouse_auth::LoginOrigin::new(posthouse_auth::Service::Http, address)
        .with_tls(posthouse_auth::TlsSessionInfo::default());
    let identity = node.context.auth.verify_password(name, PASSWORD, &origin).await.unwrap();
    let token = node.context.auth.create_session(&identity, address.into()).await.unwrap();
    Client { cookie: Some(format!("__Host-posthouse={token}")), ..node.client() }
}

#[test]
fn openapi_document_describes_every_operation() {
    let document: Value = serde_json::from_str(&posthouse_api::openapi()).unwrap();
    let mut described: Vec<String> = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            assert!(operation["operationId"].is_string(), "{method} {path} is not documented");
            described.push(format!("{} {path}", method.to_uppercase()));
        }
    }
    let mut table: Vec<String> =
        operations().iter().map(|one| format!("{} {}", one.method, one.path)).collect();
    described.sort();
    table.sort();
    assert_eq!(described, table);
}

#[test]
fn checked_in_openapi_document_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../web/openapi.json");
    let stored = std::fs::read_to_string(path).unwrap();
    assert!(
        stored == posthouse_api::openapi(),
        "regenerate it: cargo run -p posthouse-api --example openapi > node/web/openapi.json"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_clients_reach_only_anonymous_operations() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    for operation in operations() {
        let wrong_cookie =
            Client { cookie: Some("__Host-posthouse=guessed".to_owned()), ..node.client() };
        let wrong_token = Client { bearer: Some("guessed".to_owned()), ..node.command_line() };
        let token_from_elsewhere = Client { bearer: Some(node.token.clone()), ..node.client() };
        for mut client in [node.client(), wrong_cookie, wrong_token.clone(), token_from_elsewhere] {
            let with_token = client.bearer.is_some();
            let response = client.send(operation.method, &path(operation), None).await;
            let refused = response.status == StatusCode::UNAUTHORIZED;
            if operation.need != Permission::Anonymous || with_token {
                assert!(refused, "{operation:?}: {}", response.status);
                assert!(
                    !response.text().contains(UNKNOWN_ID),
                    "{operation:?} repeats what was asked"
                );
            }
        }
    }
    let mut anonymous: Vec<&str> = operations()
        .iter()
        .filter(|one| one.need == Permission::Anonymous)
        .map(|one| one.path)
        .collect();
    anonymous.dedup();
    assert_eq!(
        anonymous,
        [
            "/list-link/confirm",
            "/list-link/preview",
            "/list-link/request",
            "/logos/{name}",
            "/quarantine-link/preview",
            "/quarantine-link/release",
            "/session",
            "/session/negotiate",
            "/session/oidc",
            "/session/passkey",
            "/session/second-step/code",
            "/session/second-step/enrolment",
            "/setup",
            "/start"
        ]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_operation_enforces_its_permission() {
    let node = TestNode::start().await;
    for (name, rights) in [
        ("nobody", Rights::None),
        ("clerk", Rights::OwnDomain),
        ("reader", Rights::ReadOnly),
        ("admin", Rights::Full),
    ] {
        node.user(name, rights, node.domain).await;
        let mut client = session(&node, name).await;
        for operation in operations() {
            let mut response = client.send(operation.method, &path(operation), None).await;
            // The previous operation logged out.
            if response.status == StatusCode::UNAUTHORIZED {
                client = session(&node, name).await;
                response = client.send(operation.method, &path(operation), None).await;
            }
            let refused = response.status == StatusCode::FORBIDDEN;
            assert_eq!(
                !refused,
                operation.need.is_granted_by(rights),
                "{name} {operation:?}: {} {}",
                response.status,
                response.text()
            );
            assert_ne!(
                response.status,
                StatusCode::METHOD_NOT_ALLOWED,
                "{operation:?} has no route"
            );
            assert!(response.status.as_u16() != 500, "{operation:?}: {}", response.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn help_desk_reaches_only_its_operations() {
    let node = TestNode::start().await;
    let id = node.user("desk", Rights::HelpDesk, node.domain).await;
    let expected = [
        "GET /accounts/{id}/permissions",
        "GET /api-tokens",
        "GET /domains",
        "GET /failures",
        "GET /messages",
        "GET /queue",
        "GET /queue/scheduled",
        "GET /queue/search",
        "GET /queue/sending",
        "GET /sites",
        "GET /users",
        "GET /users/{id}",
        "GET /users/{id}/applied-rules",
        "GET /users/{id}/devices",
        "GET /users/{id}/memberships",
        "PUT /users/{id}/must-change-password",
        "PUT /users/{id}/password",
        "GET /users/{id}/recoverable-items/summary",
        "GET /users/{id}/rules/summary",
        "POST /users/{id}/sign-out",
        "POST /users/{id}/unlock",
    ];
    let mut with_session = expected.to_vec();
    with_session.splice(2..2, ["POST /api-tokens", "DELETE /api-tokens/{id}"]);
    for (mut client, expected) in [
        (session(&node, "desk").await, with_session),
        (token_client(&node, id, "help_desk").await, expected.to_vec()),
    ] {
        let mut allowed = Vec::new();
        for operation in operations().iter().filter(|one| !one.need.is_granted_by(Rights::None)) {
            let response = client.send(operation.method, &path(operation), None).await;
            if response.status != StatusCode::FORBIDDEN {
                allowed.push(format!("{} {}", operation.method, operation.path));
            }
        }
        assert_eq!(allowed, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn help_desk_changes_only_users_without_privileges() {
    let node = TestNode::start().await;
    let other = node.domain("other.test").await;
    let own = node.user("desk", Rights::HelpDesk, node.domain).await;
    let searcher = node.user("searcher", Rights::None, node.domain).await;
    node.change(SearchRight::set(searcher, Some(&SearchRight { domains: None }))).await;
    let member = node.user("member", Rights::None, node.domain).await;
    let group = json!({"name": "desks", "rights": "help_desk", "members": [member.0]});
    node.command_line().send("POST", "/api/v1/groups", Some(group)).await;
    let mut desk = session(&node, "desk").await;
    for (target, expected) in [
        (node.user("anna", Rights::None, other).await, 204),
        (node.user("clerk", Rights::OwnDomain, other).await, 403),
        (node.user("reader", Rights::ReadOnly, other).await, 403),
        (node.user("admin", Rights::Full, other).await, 403),
        (own, 403),
        (member, 403),
        (searcher, 403),
    ] {
        for (method, action, body) in [
            ("PUT", "password", Some(json!({"password": "purple horse 8 staple"}))),
            ("PUT", "must-change-password", Some(json!({"must_change": true}))),
            ("POST", "unlock", None),
            ("POST", "sign-out", None),
        ] {
            let path = format!("/api/v1/users/{}/{action}", target.0);
            let response = desk.send(method, &path, body).await;
            assert_eq!(response.status.as_u16(), expected, "{path}: {}", response.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_administrator_cannot_reach_other_domains_through_the_help_desk() {
    let node = TestNode::start().await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let account = node.user("anna", Rights::None, node.domain).await;
    let mut clerk = session(&node, "clerk").await;
    let user = format!("/api/v1/users/{}", account.0);
    let promoted = clerk.send("PATCH", &user, Some(json!({"rights": "help_desk"}))).await;
    assert_eq!(promoted.status, StatusCode::FORBIDDEN);
    node.change(Change::SetRights { account, rights: Rights::HelpDesk }).await;
    let password = Some(json!({"password": "another horse 8 staple"}));
    let reset = clerk.send("PUT", &format!("{user}/password"), password).await;
    assert_eq!(reset.status, StatusCode::FORBIDDEN);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cross_origin_writes_are_rejected() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut client = session(&node, "admin").await;
    for operation in operations().iter().filter(|one| one.method != "GET") {
        for headers in [
            &[][..],
            &[("origin", "https://mail.example.test")],
            &[("x-posthouse-request", "1"), ("origin", "https://evil.example")],
            &[("x-posthouse-request", "1"), ("sec-fetch-site", "cross-site")],
        ] {
            let response =
                client.send_with(operation.method, &path(operation), None, headers).await;
            assert_eq!(response.status, StatusCode::FORBIDDEN, "{operation:?} {headers:?}");
        }
    }
    let mut command_line = node.command_line();
    let response = command_line.send_with("POST", "/api/v1/queue/retry", None, &[]).await;
    assert_eq!(response.status, StatusCode::NO_CONTENT, "the token proves enough");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_operations_and_path_traversal_are_rejected() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut client = node.login("admin").await;
    for (method, path, status) in [
        ("GET", "/api/v1/no-such-thing", 404),
        ("GET", "/api/v2/users", 200), // This path is served by the web UI, not the API.
        ("PATCH", "/api/v1/users", 405),
        ("TRACE", "/api/v1/users", 405),
        ("GET", "/api/v1/users/no-such-name", 404),
        ("GET", "/api/v1/sources/not-an-id", 400),
        ("GET", "/api/v1/users/..%2fgroups", 400),
        ("GET", "/api/v1/users/%00", 400),
        ("GET", "/api/v1/%2e%2e/%2e%2e/etc/passwd", 404),
        ("GET", "/assets/../../Cargo.toml", 404),
        ("GET", "/assets/%2e%2e/index.html", 404),
        ("POST", "/index.html", 405),
    ] {
        let response = client.send(method, path, None).await;
        assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
        assert!(!response.text().contains("[package]"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_error_is_a_problem_document() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut client = node.login("admin").await;
    let (far, last) = (u64::from(u32::MAX) << 16, u64::MAX);
    for (method, path, status) in [
        ("GET", "no-such-thing".to_owned(), 404),
        ("PATCH", "users".to_owned(), 405),
        ("GET", "users?limit=many".to_owned(), 400),
        ("GET", "directories/commands?domain".to_owned(), 422),
        ("GET", "directories/commands".to_owned(), 400),
        ("GET", "backups/x".to_owned(), 400),
        ("PUT", "updates/file".to_owned(), 400),
        ("DELETE", "queue/0".to_owned(), 404),
        ("DELETE", "queue/77".to_owned(), 404),
        ("POST", "queue/77/retry".to_owned(), 404),
        ("POST", format!("queue/{far}/retry"), 404),
        ("DELETE", format!("queue/{last}"), 404),
        ("DELETE", format!("queue/{last}0"), 400),
    ] {
        let response = client.send(method, &format!("/api/v1/{path}"), None).await;
        let text = format!("{method} {path}: {}", response.text());
        assert_eq!(response.status.as_u16(), status, "{text}");
        assert_eq!(response.header("content-type"), "application/problem+json", "{text}");
        let problem = response.json();
        assert_eq!(problem["status"], status, "{text}");
        assert_ne!(problem["message"], "", "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_request_body_is_rejected() {
    let node = TestNode::start().await;
    let body = serde_json::json!({"name": "a".repeat(MAX_BODY), "password": ""});
    let response = node.client().send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(response.status.as_u16(), 413, "{}", response.text());
    assert!(response.text().contains("The limit is 1 MiB."), "{}", response.text());
}
