//! API tokens: their rights, their end, and what they leave in the directory.

use axum::http::StatusCode;
use posthouse_api::{Permission, operations};
use posthouse_archive::SearchRight;
use posthouse_auth::BlockKind;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, Change, DocumentSpace, Rights,
};
use serde_json::{Value, json};

use crate::support::{Client, PASSWORD, TestNode, TestResponse};

const TOKENS: &str = "/api/v1/api-tokens";

/// Starts a node with the full administrators `admin` and `owner`, and returns the latter.
async fn start() -> (TestNode, AccountId) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let owner = node.user("owner", Rights::Full, node.domain).await;
    (node, owner)
}

async fn create(client: &mut Client, input: Value) -> TestResponse {
    client.send("POST", TOKENS, Some(input)).await
}

fn bearer(node: &TestNode, created: &TestResponse) -> Client {
    assert_eq!(created.status, StatusCode::CREATED, "{}", created.text());
    Client { bearer: created.json()["token"].as_str().map(str::to_owned), ..node.client() }
}

/// Returns a client with a new token of `owner`, which is named after its role.
pub(crate) async fn token_client(node: &TestNode, owner: AccountId, role: &str) -> Client {
    let input = json!({"name": role, "role": role, "owner": owner.0});
    bearer(node, &create(&mut node.command_line(), input).await)
}

async fn status(client: &mut Client, path: &str) -> u16 {
    client.get(path).await.status.as_u16()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_is_shown_once_audited_and_revoked() {
    let (node, _) = start().await;
    let mut owner = node.login("owner").await;
    let created = create(&mut owner, json!({"name": "nightly", "role": "full"})).await;
    let mut script = bearer(&node, &created);
    let text = script.bearer.clone().unwrap();
    let group = Some(json!({"name": "sales"}));
    let added = script.send_with("POST", "/api/v1/groups", group, &[]).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text());

    let audit = owner.get("/api/v1/audit").await;
    let about_group = owner.get("/api/v1/audit?search=sales").await.json();
    assert_eq!(about_group[0]["who"], "owner@example.test (API token nightly)");
    let stored = node.context.directory.documents(DocumentSpace::ApiToken, &[]);
    let secret = &text[text.len() - 20..];
    for place in [audit.text(), owner.get(TOKENS).await.text(), stored[0].1.to_string()] {
        assert!(place.contains("nightly") && !place.contains(secret), "{place}");
    }
    let forged = Some(text.replace(secret, &"A".repeat(20)));
    assert_eq!(status(&mut Client { bearer: forged, ..node.client() }, TOKENS).await, 401);

    let path = format!("{TOKENS}/{}", created.json()["id"].as_str().unwrap());
    assert_eq!(owner.send("DELETE", &path, None).await.status, StatusCode::NO_CONTENT);
    assert_eq!(script.get(TOKENS).await.json()["code"], "invalid_token");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_input_names_its_field() {
    let (node, other) = start().await;
    let id = node.user("reader", Rights::ReadOnly, node.domain).await;
    token_client(&node, id, "read_only").await;
    let mut reader = node.login("reader").await;
    for (field, value) in [
        ("name", json!(" ")),
        ("name", json!("a\nb")),
        ("name", json!("read_only")),
        ("role", json!("none")),
        ("role", json!("own_domain")),
        ("role", json!("help_desk")),
        ("role", json!("full")),
        ("valid_days", json!(0)),
        ("valid_days", json!(3651)),
        ("networks", json!(["office"])),
        ("owner", json!(other.0)),
    ] {
        let mut input = json!({"name": "new", "role": "read_only"});
        input[field] = value;
        assert_eq!(create(&mut reader, input.clone()).await.json()["field"], field, "{input}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_has_neither_more_than_its_role_nor_more_than_its_owner() {
    let (node, account) = start().await;
    let mut full = token_client(&node, account, "full").await;
    let mut clerk = token_client(&node, account, "own_domain").await;
    let paths = ["/api/v1/users", "/metrics", "/api/v1/relay"];
    for (rights, with_full, with_clerk) in [
        (Rights::Full, [200, 200, 200], [200, 403, 403]),
        (Rights::ReadOnly, [200, 200, 403], [403, 403, 403]),
        (Rights::OwnDomain, [200, 403, 403], [200, 403, 403]),
        (Rights::None, [403, 403, 403], [403, 403, 403]),
    ] {
        node.change(Change::SetRights { account, rights }).await;
        for (at, path) in paths.iter().enumerate() {
            assert_eq!(status(&mut full, path).await, with_full[at], "{rights:?} {path}");
            assert_eq!(status(&mut clerk, path).await, with_clerk[at], "{rights:?} {path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_ends_with_the_account_of_its_owner() {
    let (node, _) = start().await;
    for case in ["disabled", "expired", "blocked", "deleted", "restored"] {
        let account = node.user(case, Rights::Full, node.domain).await;
        let mut script = token_client(&node, account, "full").await;
        assert_eq!(status(&mut script, TOKENS).await, 200, "{case}");
        let mut stored = Box::new((*node.context.directory.account(account).unwrap()).clone());
        match (case, &mut stored.kind) {
            ("disabled", _) => {
                let state = AccountState::Disabled("left".to_owned());
                node.change(Change::SetState { account, state }).await;
            }
            ("expired", AccountKind::User(user)) => {
                user.expires = Some(Timestamp(1));
                node.change(Change::PutAccount(stored)).await;
            }
            ("blocked", _) => {
                let kind = BlockKind::Disable { reason: "left".to_owned() };
                let auth = &node.context.auth;
                let block = auth.new_block(account, kind, Actor::Account(account));
                auth.blocks().merge(vec![block]).await.unwrap();
            }
            ("deleted", _) => node.change(Change::RemoveAccount(account)).await,
            _ => {
                node.change(Change::RemoveAccount(account)).await;
                node.change(Change::PutAccount(stored)).await;
            }
        }
        assert_eq!(status(&mut script, TOKENS).await, 401, "{case}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_obeys_networks_but_needs_no_second_factor() {
    let (node, owner) = start().await;
    let mut local = node.command_line();
    let input =
        json!({"name": "a", "role": "full", "owner": owner.0, "networks": ["192.0.2.0/24"]});
    let mut script = bearer(&node, &create(&mut local, input).await);
    let policy = Some(json!({"administrators": true, "grace_days": 0}));
    assert!(local.send("PUT", "/api/v1/two-factor-policy", policy).await.status.is_success());
    assert_eq!(status(&mut script, TOKENS).await, 200);

    let mut away = Client { address: "198.51.100.9:5000".parse().unwrap(), ..script.clone() };
    assert_eq!(status(&mut away, TOKENS).await, 401);
    let networks = Some(json!({"value": "198.51.100.0/24"}));
    local.send("PUT", "/api/v1/settings/admin.networks", networks).await;
    assert_eq!(script.get(TOKENS).await.json()["code"], "outside_admin_networks");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_does_not_act_as_its_owner() {
    let (node, owner) = start().await;
    node.change(SearchRight::set(owner, Some(&SearchRight { domains: None }))).await;
    let mut script = token_client(&node, owner, "full").await;
    let personal = operations()
        .iter()
        .filter(|one| one.path.starts_with("/session") || one.need == Permission::SearchArchive);
    for operation in personal {
        let path = format!("/api/v1{}", operation.path.replace(['{', '}'], ""));
        let response = script.send(operation.method, &path, None).await;
        assert_eq!(response.status, StatusCode::FORBIDDEN, "{operation:?}");
    }
    let id = owner.0;
    for (method, path, body) in [
        ("POST", "api-tokens".to_owned(), Some(json!({"name": "b", "role": "full"}))),
        ("GET", "start".to_owned(), None),
        ("GET", format!("mailboxes/{id}/export"), None),
        ("GET", format!("users/{id}/recoverable-items"), None),
        ("PUT", format!("users/{id}/password"), Some(json!({"password": PASSWORD}))),
        ("POST", format!("users/{id}/app-passwords"), Some(json!({"name": "a"}))),
        ("DELETE", format!("users/{id}/totp"), None),
    ] {
        let response = script.send(method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(response.status, StatusCode::FORBIDDEN, "{path}: {}", response.text());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_full_administrators_revoke_the_tokens_of_others() {
    let (node, owner) = start().await;
    let clerk = node.user("clerk", Rights::OwnDomain, node.domain).await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let script = token_client(&node, owner, "read_only").await;
    token_client(&node, clerk, "own_domain").await;
    let path = format!("{TOKENS}/{}", node.context.auth.api_tokens(owner)[0].id.0);
    for (mut client, listed, revoked) in [
        (node.login("clerk").await, 1, 404),
        (node.login("reader").await, 2, 404),
        (script, 2, 403),
        (node.login("admin").await, 2, 204),
    ] {
        assert_eq!(client.get(TOKENS).await.json().as_array().unwrap().len(), listed);
        assert_eq!(client.send("DELETE", &path, None).await.status.as_u16(), revoked);
    }
}
