//! Tests panics in jobs, and commands that fail on every replica, by means of fail points.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    load::NodeEndpoint,
    node::TestNode,
};
use serde_json::{Value, json};

const RESTART_MESSAGE: &str = "restarting to continue after a failed log entry";

fn fail_at(point: &str) -> Vec<(String, String)> {
    vec![("POSTHOUSE_FAIL_POINT".to_owned(), point.to_owned())]
}

fn start(nodes: usize, point: &str) -> Result<TestCluster> {
    TestCluster::with(ClusterOptions {
        environment: fail_at(point),
        ..ClusterOptions::nodes(nodes)
    })
}

/// Waits for a finding of this kind, and returns all findings as text.
fn wait_for_finding(node: &TestNode, kind: &str) -> Result<String> {
    wait(TIMEOUT, || {
        let problems = node.json(["status"])?["problems"].to_string();
        ensure!(problems.contains(&format!("\"kind\":\"{kind}\"")), "{problems}");
        Ok(problems)
    })
}

fn jobs_named(node: &TestNode, name: &str) -> Result<Vec<Value>> {
    let list = node.json(["job", "list"])?;
    let jobs = list["items"].as_array().context("no jobs")?;
    Ok(jobs.iter().filter(|job| job["name"] == name).cloned().collect())
}

#[test]
fn panicking_job_is_restarted_and_reported_while_the_node_serves() -> Result<()> {
    for (nodes, name) in [(2, "snooze"), (1, "store-sweep/1")] {
        let cluster = start(nodes, &format!("job-panic={name}"))?;
        let node = cluster.node(1);
        let findings = wait_for_finding(node, "panic")?;
        assert!(findings.contains("supervisor.rs") && !findings.contains("fail point"));
        wait(TIMEOUT, || {
            let jobs = jobs_named(node, name)?;
            let is_retried = |job: &Value| job["state"] == "failed" && job["restarts"] != 0;
            ensure!(jobs.len() == nodes && jobs.iter().all(is_retried), "{jobs:?}");
            let jobs = jobs_named(node, "mailbox-transfers")?;
            let count = |state: &str| jobs.iter().filter(|job| job["state"] == state).count();
            ensure!((count("completed"), count("standby")) == (1, nodes - 1), "{jobs:?}");
            Ok(())
        })?;
        deliver(&cluster, "one")?;
    }
    Ok(())
}

#[test]
fn panic_that_ended_the_process_is_reported_by_the_next_one() -> Result<()> {
    let mut node = TestNode::start()?;
    node.stop()?;
    node.options_mut().environment = fail_at("job-panic=watchdog");
    // The process may end before the harness has seen it serve.
    let _ = node.spawn();
    node.wait_for_log(&["panicked at"])?;
    if node.is_running() {
        node.kill()?;
    }
    node.options_mut().environment.clear();
    node.spawn()?;
    assert!(wait_for_finding(&node, "panic")?.contains("watchdog.rs"));
    Ok(())
}

fn deliver(cluster: &TestCluster, id: &str) -> Result<()> {
    let reply = cluster.deliver(1, "anna", id)?;
    ensure!(reply.starts_with("250"), "{reply}");
    Ok(())
}

/// Checks the report of the failed entry, and returns the entry.
fn wait_for_failed_entry(cluster: &TestCluster, kind: &str) -> Result<Value> {
    let findings = wait_for_finding(cluster.node(1), "log_entry_failed")?;
    let entry = cluster.status(1)?["failed_entries"][0].clone();
    assert!(findings.contains(&format!("log entry {} ({kind})", entry["index"])), "{findings}");
    for text in ["node_degraded", "replace the disk", "storage", "canary"] {
        assert!(!findings.contains(text), "{findings}");
    }
    Ok(entry)
}

/// Skips the entry as the admin console does: with a new session.
fn skip_by_api(cluster: &TestCluster, entry: &Value) -> Result<()> {
    // A node admits nobody for a few seconds after a leader has announced an entry that it lacks.
    let api = wait(TIMEOUT, || NodeEndpoint::for_node(cluster, 1)?.web(TIMEOUT))?;
    let order = json!({"kind": "skip_entry", "group": entry["group"], "index": entry["index"]});
    let (status, _, body) =
        api.request("POST", "/api/v1/cluster/orders", Some(&json!({"order": order})))?;
    ensure!(status == 200, "{status} {body}");
    Ok(())
}

fn skip_by_command(cluster: &TestCluster, entry: &Value) -> Result<()> {
    let group = entry["group"].to_string();
    let skip =
        |index: &str| cluster.node(1).json(["cluster", "skip-entry", &group, index, "--yes"]);
    assert!(skip("999999").is_err(), "an entry that has not failed was skipped");
    skip(&entry["index"].to_string()).map(drop)
}

/// Checks that a node restarts despite the failed entry, and that all recover once it is skipped.
fn recover(
    cluster: &mut TestCluster,
    kind: &str,
    skip: fn(&TestCluster, &Value) -> Result<()>,
) -> Result<()> {
    wait_for_failed_entry(cluster, kind)?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    let mut failed = Some(wait_for_failed_entry(cluster, kind)?);
    // A request that was retried at the next leader is in the log more than once.
    for restarts in 1..=cluster.count() {
        let Some(entry) = &failed else { break };
        assert_eq!(entry["kind"], kind);
        skip(cluster, entry)?;
        wait_for_restarts(cluster, restarts)?;
        failed = wait(TIMEOUT, || next_failed_entry(cluster, entry))?;
    }
    assert_eq!(failed, None);
    cluster.wait_until_healthy()?;
    deliver(cluster, "after")?;
    cluster.wait_for_inbox(cluster.count(), "anna", &["before", "after"])
}

/// Waits until each node has restarted itself `count` times and serves again.
fn wait_for_restarts(cluster: &mut TestCluster, count: usize) -> Result<()> {
    for number in cluster.running() {
        wait(TIMEOUT, || {
            let log = cluster.node(number).log();
            let since = log.split(RESTART_MESSAGE).nth(count).context("no restart")?;
            ensure!(since.contains("listening="), "{since}");
            Ok(())
        })?;
        cluster.node_mut(number).reload_ports()?;
    }
    Ok(())
}

/// Returns the entry that has failed after `skipped`, or `None` once the skip has been audited and
/// the store serves. Fails while neither is the case.
fn next_failed_entry(cluster: &TestCluster, skipped: &Value) -> Result<Option<Value>> {
    let next = cluster.status(1)?["failed_entries"][0].clone();
    if next["index"].as_u64() > skipped["index"].as_u64() {
        return Ok(Some(next));
    }
    let text = format!("skipped log entry {}", skipped["index"]);
    let audit = cluster.node(1).json(["audit", &text])?;
    ensure!(audit.to_string().contains(&text), "{audit}");
    NodeEndpoint::for_node(cluster, 1)?.imap("anna", TIMEOUT)?.message_ids("INBOX")?;
    Ok(None)
}

fn skip_store_command(nodes: usize, failure: &str) -> Result<()> {
    let mut cluster = start(nodes, &format!("{failure}=Append"))?;
    deliver(&cluster, "before")?;
    cluster.wait_for_inbox(1, "anna", &["before"])?;
    let mut imap = NodeEndpoint::for_node(&cluster, 1)?.imap("anna", TIMEOUT)?;
    let message = "Message-ID: <canary@example.test>\r\n\r\ncanary\r\n";
    assert!(imap.ok(&format!("APPEND INBOX {{{}+}}\r\n{message}", message.len())).is_err());
    recover(&mut cluster, "Append", skip_by_command)
}

fn skip_directory_command(nodes: usize, failure: &str) -> Result<()> {
    let mut cluster = start(nodes, &format!("{failure}=RemoveDomain"))?;
    deliver(&cluster, "before")?;
    cluster.node(1).json(["domain", "add", "kept.test"])?;
    assert!(cluster.node(1).json(["domain", "remove", "kept.test"]).is_err());
    recover(&mut cluster, "RemoveDomain", skip_by_api)?;
    for number in cluster.running() {
        assert!(cluster.node(number).json(["domain", "list"])?.to_string().contains("kept.test"));
    }
    Ok(())
}

#[test]
fn failed_store_command_is_skipped_on_a_single_node() -> Result<()> {
    skip_store_command(1, "apply-error")
}

#[test]
fn failed_store_command_is_skipped_on_three_nodes() -> Result<()> {
    skip_store_command(3, "apply-panic")
}

#[test]
fn failed_directory_command_is_skipped_on_a_single_node() -> Result<()> {
    skip_directory_command(1, "apply-panic")
}

#[test]
fn failed_directory_command_is_skipped_on_three_nodes() -> Result<()> {
    skip_directory_command(3, "apply-error")
}

#[test]
fn entry_that_fails_on_one_replica_is_not_skipped_and_the_node_is_replaced() -> Result<()> {
    let mut cluster = TestCluster::start(2)?;
    cluster.options_mut().environment = fail_at("apply-error=RemoveDomain");
    cluster.add("main")?;
    cluster.options_mut().environment.clear();
    cluster.wait_until_healthy()?;
    cluster.node(1).json(["domain", "add", "removed.test"])?;
    // The response is an error if the failing node is the leader.
    let _ = cluster.node(1).json(["domain", "remove", "removed.test"]);
    wait(TIMEOUT, || {
        let findings = wait_for_finding(cluster.node(1), "log_entry_failed")?;
        ensure!(findings.contains("select Replace"), "{findings}");
        Ok(())
    })?;
    let refusal = skip_by_api(&cluster, &cluster.status(1)?["failed_entries"][0]).unwrap_err();
    assert!(refusal.to_string().contains("has applied the entry"), "{refusal}");

    cluster.kill(3)?;
    let outcome = wait(TIMEOUT, || cluster.node(1).json(["cluster", "replace", "3", "--yes"]))?;
    let code = outcome["invite"]["code"].as_str().context("no invite")?;
    let replacement = cluster.add_with("main", Some(code.to_owned()))?;
    cluster.wait_until_healthy()?;
    assert_eq!(cluster.status(replacement)?["failed_entries"], json!([]));
    Ok(())
}
