//! Tests network groups, time ranges, ETRN polling, and global and domain Sieve scripts.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let client = node.login("admin").await;
    (node, client)
}

async fn send(client: &mut Client, method: &str, path: &str, body: Value, status: u16) -> Value {
    let body = (!body.is_null()).then_some(body);
    let response = client.send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
    if response.body.is_empty() { Value::Null } else { response.json() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_groups_can_be_used_in_access_rules() {
    let (_node, mut admin) = started().await;
    let rule = |networks: &[&str]| json!({"name": "r", "services": ["imap"], "networks": networks});
    let unknown = send(&mut admin, "POST", "access-rules", rule(&["@office"]), 422).await;
    assert!(unknown.to_string().contains("there is no network group @office"), "{unknown}");
    let office = json!({"networks": "192.0.2.0/24, 10.0.0.7"});
    send(&mut admin, "PUT", "networks/Office", office, 200).await;
    send(&mut admin, "POST", "access-rules", rule(&["@office", "198.51.100.1"]), 201).await;
    let used = send(&mut admin, "DELETE", "networks/office", Value::Null, 422).await;
    assert!(used.to_string().contains("at least one access rule"), "{used}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistyped_scanner_address_is_rejected_and_named() {
    let (_node, mut admin) = started().await;
    for (path, valid) in [
        ("settings/filter.scanners", "clamd://127.0.0.1:3310"),
        ("settings/filter.external", "rspamd://127.0.0.1:11333"),
    ] {
        let mistyped = json!({"value": format!("{valid}, scanner.test:3310")});
        let problem = send(&mut admin, "PUT", path, mistyped, 422).await;
        assert_eq!(problem["field"], "value");
        assert!(problem.to_string().contains("scanner.test:3310"), "{problem}");
        for value in [valid, ""] {
            let saved = send(&mut admin, "PUT", path, json!({"value": value}), 200).await;
            assert_eq!(saved["value"], value);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etrn_server_uses_a_named_time_range() {
    let (_node, mut admin) = started().await;
    let etrn = |during: &str| {
        json!({"server": {"host": "mail.far.test", "user": "company", "password": "secret 1"},
            "domains": ["Example.test"], "every": 10, "during": during})
    };
    send(&mut admin, "POST", "etrn", etrn("office"), 422).await;
    let wrong = json!({"times": "Mon-Fri 8-25"});
    let wrong = send(&mut admin, "PUT", "schedules/office", wrong, 422).await;
    assert!(wrong.to_string().contains("Mon-Fri 8-25"), "{wrong}");
    send(&mut admin, "PUT", "schedules/office", json!({"times": "Mon-Fri 8-18"}), 200).await;
    let created = send(&mut admin, "POST", "etrn", etrn("Office"), 201).await;
    assert_eq!(
        (&created["domains"], &created["server"]["port"], &created["during"]),
        (&json!(["example.test"]), &json!(587), &json!("office"))
    );
    assert!(!created.to_string().contains("secret"), "{created}");
    send(&mut admin, "DELETE", "schedules/office", Value::Null, 422).await;
    let path = format!("etrn/{}", created["id"].as_str().unwrap());
    // The stored password is kept as long as the host and user name are unchanged.
    let same = json!({"server": {"host": "mail.far.test", "user": "company"}, "domains": ["example.test"]});
    send(&mut admin, "PUT", &path, same, 200).await;
    let other = json!({"server": {"host": "mail.other.test", "user": "company"}, "domains": ["example.test"]});
    send(&mut admin, "PUT", &path, other, 422).await;
    send(&mut admin, "DELETE", "schedules/office", Value::Null, 204).await;
    send(&mut admin, "DELETE", &path, Value::Null, 204).await;
    assert_eq!(send(&mut admin, "GET", "etrn", Value::Null, 200).await, json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn global_and_domain_scripts_are_validated() {
    let (node, mut admin) = started().await;
    let domain = format!("domains/{}/script", node.domain.0);
    for path in ["script", domain.as_str()] {
        let good = json!({"text": "require \"fileinto\";\nfileinto \"Lists\";\n"});
        send(&mut admin, "PUT", path, json!({"text": "fileinto;"}), 422).await;
        assert_eq!(send(&mut admin, "GET", path, Value::Null, 200).await, json!({"text": ""}));
        send(&mut admin, "PUT", path, good.clone(), 200).await;
        assert_eq!(send(&mut admin, "GET", path, Value::Null, 200).await, good);
        send(&mut admin, "PUT", path, json!({"text": " "}), 200).await;
        assert_eq!(send(&mut admin, "GET", path, Value::Null, 200).await, json!({"text": ""}));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protocol_paths_do_not_serve_the_web_ui() {
    let (_node, mut admin) = started().await;
    for (path, status) in [
        ("/.well-known/autoconfig/mail/config-v1.1.xml", 200),
        ("/.well-known/other", 404),
        ("/autodiscover/autodiscover.json?Protocol=AutodiscoverV1", 200),
        ("/autodiscover/other", 404),
        ("/Microsoft-Server-ActiveSync", 404),
        ("/admin/users", 200),
    ] {
        assert_eq!(admin.get(path).await.status.as_u16(), status, "{path}");
    }
}
