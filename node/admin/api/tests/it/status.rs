//! Tests the findings and the go-live checklist of the status.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::support::TestNode;

async fn status(node: &TestNode) -> Value {
    node.command_line().get("/api/v1/status").await.json()
}

async fn task_state(node: &TestNode, name: &str) -> Value {
    let found = status(node).await;
    let item = found["checklist"].as_array().unwrap().iter().find(|item| item["name"] == name);
    item.unwrap()["state"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checklist_marks_only_verified_tasks_as_done() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    assert_eq!(task_state(&node, "users").await, "open");
    assert_eq!(task_state(&node, "dns").await, "unchecked");
    assert_eq!(task_state(&node, "backup").await, "open");
    // The test node's certificate covers its host name and is not from an internal CA.
    assert_eq!(task_state(&node, "certificate").await, "done");
    node.user("anna", Rights::Full, node.domain).await;
    assert_eq!(task_state(&node, "users").await, "done");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_node_reports_no_queued_message_and_no_backup() {
    let node = TestNode::start().await;
    let found = status(&node).await;
    assert!(found["oldest_queued"].is_null() && found["last_backup"].is_null(), "{found}");
    assert_eq!(found["queue_incomplete"], false);
    assert!(found["certificate_expires"].as_u64().unwrap() > found["now"].as_u64().unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_warning_is_a_finding_that_links_to_the_cluster_page() {
    let node = TestNode::start().await;
    let warning = "store 1 has only one complete replica";
    node.cluster.responses.lock().status.warnings = vec![warning.to_owned()];
    let found = status(&node).await;
    let problems = found["problems"].as_array().unwrap();
    let problem = problems.iter().find(|problem| problem["message"] == warning).unwrap();
    assert_eq!(problem["page"], "/cluster");
    assert_eq!([&problem["kind"], &problem["subject"]], ["replica_missing", "1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn setting_that_would_have_no_effect_is_refused() {
    let node = TestNode::start().await;
    for (name, value, status) in [
        ("dns.resolver", "builtin", 422),
        ("dns.resolver", "unvalidated", 422),
        ("dns.resolver", "network", 200),
        ("log.syslog", "not a server", 422),
        ("log.syslog", "tls://logs.example.test", 200),
        ("tls.trusted_cas", "not a certificate", 422),
    ] {
        assert_eq!(set(&node, name, value).await, status, "{name} {value}");
    }
}

async fn set(node: &TestNode, name: &str, value: &str) -> u16 {
    let (path, body) = (format!("/api/v1/settings/{name}"), json!({ "value": value }));
    node.command_line().send("PUT", &path, Some(body)).await.status.as_u16()
}
