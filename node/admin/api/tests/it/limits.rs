//! Tests the limits of a domain and the validation of the HTTP proxy.

use posthouse_directory::{HttpProxyConfig, Rights};
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn send(client: &mut Client, method: &str, path: &str, body: Value, status: u16) -> Value {
    let response = client.send(method, &format!("/api/v1/{path}"), Some(body)).await;
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
    response.json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_limit_binds_all_administrators_and_only_full_ones_raise_it() {
    let node = TestNode::start().await;
    let branch = node.domain("branch.test").await;
    node.user("admin", Rights::Full, node.domain).await;
    node.user("clerk", Rights::OwnDomain, branch).await;
    let mut full = node.login("admin").await;
    let mut clerk = node.login("clerk@branch.test").await;
    let path = format!("domains/{}", branch.0);
    let limit = |max: u32| json!({"name": "branch.test", "max_users": max});
    let user = |name: &str| json!({"name": name, "domain": branch.0});
    send(&mut full, "PUT", &path, limit(2), 200).await;
    send(&mut clerk, "PUT", &path, limit(9), 403).await;

    // Two requests compete for the last free place.
    let (first, second) = tokio::join!(
        full.send("POST", "/api/v1/users", Some(user("anna"))),
        clerk.send("POST", "/api/v1/users", Some(user("ben"))),
    );
    let [created, refused] =
        if first.status.is_success() { [first, second] } else { [second, first] };
    assert_eq!((created.status.as_u16(), refused.status.as_u16()), (201, 422));
    assert!(refused.text().contains("user limit of 2"), "{}", refused.text());
    send(&mut clerk, "POST", "groups", user("team"), 201).await;
    let outsider = send(&mut full, "POST", "users", json!({"name": "chen"}), 201).await;
    let outsider = format!("users/{}", outsider["id"].as_str().unwrap());
    send(&mut full, "PUT", &outsider, user("chen"), 422).await;

    // A request without the field keeps the limit, and users stay editable above it.
    send(&mut full, "PUT", &path, limit(1), 200).await;
    let domain = send(&mut full, "PUT", &path, json!({"name": "branch.test"}), 200).await;
    assert_eq!((&domain["max_users"], &domain["users"]), (&json!(1), &json!(2)));
    let existing = format!("users/{}", created.json()["id"].as_str().unwrap());
    send(&mut clerk, "PUT", &existing, user("renamed"), 200).await;

    assert_eq!(send(&mut full, "PUT", &path, limit(0), 200).await["max_users"], Value::Null);
    send(&mut clerk, "POST", "users", user("dora"), 201).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_full_administrator_exceeds_the_size_limit_of_a_domain() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let (mut full, mut clerk) = (node.login("admin").await, node.login("clerk").await);
    let limit = json!({"name": "example.test", "primary": true, "max_message_bytes": 5_000_000});
    send(&mut full, "PUT", &format!("domains/{}", node.domain.0), limit, 200).await;
    let anna = |megabytes: u32| json!({"name": "anna", "max_message_bytes": megabytes * 1_000_000});
    send(&mut clerk, "POST", "users", anna(6), 422).await;
    let created = send(&mut clerk, "POST", "users", anna(5), 201).await;
    let path = format!("users/{}", created["id"].as_str().unwrap());
    send(&mut clerk, "PUT", &path, anna(6), 422).await;
    send(&mut full, "PUT", &path, anna(7), 200).await;
    for (megabytes, status) in [(8, 422), (7, 200), (6, 200)] {
        send(&mut clerk, "PUT", &path, anna(megabytes), status).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_password_is_encrypted_and_kept_only_for_the_same_server() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let proxy = json!({"host": "127.0.0.1", "user": "mail", "password": "secret"});
    send(&mut admin, "PUT", "http-proxy", proxy, 200).await;
    for (field, value, status) in [
        ("bypass_networks", json!(""), 200),
        ("bypass_networks", json!("intranet"), 422),
        ("host", json!("127.0.0.2"), 422),
        ("host", json!("http://127.0.0.1"), 422),
        ("port", json!(8080), 422),
        ("password", json!("a\nOnUpdateExecute b"), 422),
    ] {
        let mut proxy = json!({"host": "127.0.0.1", "user": "mail"});
        proxy[field] = value;
        send(&mut admin, "PUT", "http-proxy", proxy, status).await;
    }
    let stored = node.context.directory.get::<HttpProxyConfig>(HttpProxyConfig::KEY);
    let stored = stored.unwrap().unwrap().password;
    let password = node.context.auth.unseal(HttpProxyConfig::SECRET_CONTEXT, &stored);
    assert_eq!(password.unwrap(), b"secret");
}
