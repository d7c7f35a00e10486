//! Tests network groups, time ranges, ETRN polling, and global and domain Sieve scripts.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let client = node.signed_on("admin").await;
    (node, client)
}

async fn send(client: &mut Client, method: &str, path: &str, body: Value, status: u16) -> Value {
    let body = (!body.is_null()).then_some(body);
    let answer = client.send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(answer.status.as_u16(), status, "{method} {path}: {}", answer.text());
    if answer.body.is_empty() { Value::Null } else { answer.json() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn networks_are_named_once_and_used_in_rules() {
    let (_node, mut admin) = started().await;
    let rule = |networks: &[&str]| json!({"name": "r", "services": ["imap"], "networks": networks});
    let unknown = send(&mut admin, "POST", "access-rules", rule(&["@office"]), 422).await;
    assert!(unknown.to_string().contains("there is no group @office"), "{unknown}");
    let office = json!({"networks": "192.0.2.0/24, 10.0.0.7"});
    send(&mut admin, "PUT", "networks/Office", office, 200).await;
    send(&mut admin, "POST", "access-rules", rule(&["@office", "198.51.100.1"]), 201).await;
    let used = send(&mut admin, "DELETE", "networks/office", Value::Null, 422).await;
    assert!(used.to_string().contains("one or more: access rule"), "{used}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_is_asked_for_mail_in_named_times() {
    let (_node, mut admin) = started().await;
    let pickup = |during: &str| {
        json!({"server": {"host": "mail.far.test", "user": "company", "password": "secret 1"},
            "domains": ["Example.test"], "every": 10, "during": during})
    };
    send(&mut admin, "POST", "pickups", pickup("office"), 422).await;
    let wrong = json!({"times": "Mon-Fri 8-25"});
    let wrong = send(&mut admin, "PUT", "times/office", wrong, 422).await;
    assert!(wrong.to_string().contains("Mon-Fri 8-25"), "{wrong}");
    send(&mut admin, "PUT", "times/office", json!({"times": "Mon-Fri 8-18"}), 200).await;
    let made = send(&mut admin, "POST", "pickups", pickup("Office"), 201).await;
    assert_eq!(
        (&made["domains"], &made["server"]["port"], &made["during"]),
        (&json!(["example.test"]), &json!(587), &json!("office"))
    );
    assert!(!made.to_string().contains("secret"), "{made}");
    send(&mut admin, "DELETE", "times/office", Value::Null, 422).await;
    let path = format!("pickups/{}", made["id"].as_str().unwrap());
    // The stored password is kept as long as the host and user name are unchanged.
    let same = json!({"server": {"host": "mail.far.test", "user": "company"}, "domains": ["example.test"]});
    send(&mut admin, "PUT", &path, same, 200).await;
    let other = json!({"server": {"host": "mail.other.test", "user": "company"}, "domains": ["example.test"]});
    send(&mut admin, "PUT", &path, other, 422).await;
    send(&mut admin, "DELETE", "times/office", Value::Null, 204).await;
    send(&mut admin, "DELETE", &path, Value::Null, 204).await;
    assert_eq!(send(&mut admin, "GET", "pickups", Value::Null, 200).await, json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scripts_for_everybody_are_checked_before_they_are_used() {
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
async fn paths_for_programs_are_no_pages() {
    let (_node, mut admin) = started().await;
    for (path, status) in [
        ("/.well-known/autoconfig/mail/config-v1.1.xml", 200),
        ("/.well-known/other", 404),
        ("/autodiscover/autodiscover.json", 404),
        ("/Microsoft-Server-ActiveSync", 404),
        ("/admin/users", 200),
    ] {
        assert_eq!(admin.get(path).await.status.as_u16(), status, "{path}");
    }
}
