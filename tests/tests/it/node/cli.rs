//! Tests the input and output conventions of the command line against a running node.

use std::process::Command;

use posthouse_cluster::MIN_LEVEL;
use posthouse_tests::node::{TestNode, server_binary};
use serde_json::Value;

/// Runs a command that must exit with `code`, and returns its standard output and standard error.
#[track_caller]
fn run(node: &TestNode, line: &str, code: i32) -> (String, String) {
    let output = node.command(line.split(' ')).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn sizes_and_durations_accept_units() {
    let node = TestNode::start().unwrap();
    run(&node, "user set anna quota_bytes=5GB", 0);
    assert_eq!(node.json(["user", "show", "anna"]).unwrap()["quota_bytes"], 5_u64 << 30);
    let (_, error) = run(&node, "user set anna quota_bytes=lots", 1);
    assert!(error.contains("quota_bytes") && error.contains("5GB"), "{error}");

    let (text, _) = run(&node, "setting set queue.lifetime_hours 2d", 0);
    assert!(text.contains("was set to 2 days."), "{text}");
}

#[test]
fn errors_are_json_objects_with_the_json_option() {
    let node = TestNode::start().unwrap();
    let report = |line: &str, code: i32| -> Value {
        let (text, error) = run(&node, line, code);
        assert_eq!(text, "", "{line}");
        serde_json::from_str(&error).unwrap()
    };

    let api = report("setting set no.such.setting 1 --json", 1);
    assert_eq!(api["status"], 404, "{api}");
    assert!(api["code"].is_string() && !api["error"].as_str().unwrap().contains('\n'), "{api}");
    let local = report("user show nobody --json", 1);
    assert!(local["error"].as_str().unwrap().contains("nobody"), "{local}");
    assert!(local["status"].is_null(), "{local}");
    let usage = report("user list --idle-days 36h --json", 2);
    assert!(usage["error"].as_str().unwrap().contains("--idle-days"), "{usage}");
}

#[test]
fn log_is_filtered_by_text_and_category() {
    let node = TestNode::start().unwrap();
    run(&node, "alias add log-probe anna", 0);

    let (text, _) = run(&node, "log LOG-PROBE --category config", 0);
    assert!(text.contains("config: ") && text.contains("log-probe"), "{text}");
    assert_eq!(run(&node, "log log-probe --category mail", 0).0, "(none)\n");
    let newest = node.json(["log", "--limit", "1"]).unwrap();
    assert_eq!(newest["items"].as_array().unwrap().len(), 1, "{newest}");
}

#[test]
fn settings_are_listed_and_changed() {
    let node = TestNode::start().unwrap();
    let first_line = || {
        let (list, _) = run(&node, "setting list queue.lifetime_hours", 0);
        assert!(!list.contains("smtp.max_recipients"), "{list}");
        list.lines().find(|line| line.starts_with("queue.lifetime_hours ")).unwrap().to_owned()
    };
    run(&node, "setting set queue.lifetime_hours 47h", 0);
    assert_eq!(first_line(), "queue.lifetime_hours = 47 hours (default: 5 days)");
    run(&node, "setting reset queue.lifetime_hours", 0);
    assert_eq!(first_line(), "queue.lifetime_hours = 5 days");
}

#[test]
fn trial_below_the_floor_is_refused_before_anything_is_written() {
    let data = tempfile::tempdir().unwrap();
    let output = Command::new(server_binary())
        .args(["run", "--listen", "free", "--data"])
        .arg(data.path())
        .env("POSTHOUSE_MAX_LEVEL", (MIN_LEVEL - 1).to_string())
        .output()
        .unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{output:?}");
    assert!(
        error.contains(&format!("first update to the release of level {MIN_LEVEL}")),
        "{error}"
    );
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 0);
}
