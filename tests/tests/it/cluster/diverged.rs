//! Tests a loss that Raft cannot prevent, and a clone of a running node.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    load::NodeEndpoint,
    node::{TestNode, server_binary},
};
use serde_json::Value;

/// Runs a command, which a change of leader can delay.
fn run(node: &TestNode, command: &str) -> Result<Value> {
    wait(TIMEOUT, || node.json(command.split(' ')))
}

/// Waits until the output of a command contains `text`.
fn expect_output(node: &TestNode, command: &str, text: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let output = node.json(command.split(' '))?.to_string();
        ensure!(output.contains(text), "{command} lacks {text}: {output}");
        Ok(())
    })
}

/// Returns the message of the critical problem that contains `text`.
fn critical_problem(node: &TestNode, text: &str) -> Result<String> {
    let status = node.json(["status"])?;
    let problems = status["problems"].as_array().context("no problems")?.iter();
    let mut messages =
        problems.filter(|one| one["grave"] == true).map(|one| one["message"].to_string());
    messages
        .find(|message| message.contains(text))
        .with_context(|| format!("no {text}: {}", status["problems"]))
}

fn deliver(cluster: &TestCluster, node: usize, user: &str, id: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let reply = cluster.deliver(node, user, id)?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    })
}

fn uid_validity(cluster: &TestCluster, node: usize) -> Result<Vec<String>> {
    NodeEndpoint::for_node(cluster, node)?.imap("anna", TIMEOUT)?.ok("STATUS INBOX (UIDVALIDITY)")
}

/// Waits for the diverged replica of a store, or of the directory, and returns its id.
fn diverged_id(node: &TestNode, store: Option<u64>) -> Result<String> {
    wait(TIMEOUT, || {
        let list = node.json(["cluster", "diverged", "list"])?;
        let found =
            list.as_array().into_iter().flatten().find(|one| one["store"].as_u64() == store);
        Ok(found
            .and_then(|one| one["id"].as_str())
            .with_context(|| format!("{store:?}: {list}"))?
            .into())
    })
}

/// Leaves node 1 as the only node with three messages and the user dora.
fn lose_changes(cluster: &mut TestCluster) -> Result<()> {
    cluster.stop(3)?;
    let snapshot = cluster.node(3).take_snapshot()?;
    cluster.restart(3)?;
    cluster.wait_until_healthy()?;
    cluster.stop(2)?;
    run(cluster.node(1), "user add dora --generate-password")?;
    for (user, id) in [("anna", "lost"), ("anna", "lost-large"), ("dora", "welcome")] {
        deliver(cluster, 1, user, id)?;
    }
    cluster.wait_until_delivered()?;
    cluster.kill(3)?;
    cluster.kill(1)?;
    cluster.node(3).revert_to(&snapshot)?;
    cluster.restart(2)?;
    cluster.restart(3)?;
    run(cluster.node(2), "user add emil --generate-password")?;
    deliver(cluster, 2, "anna", "after")?;
    cluster.wait_for_inbox(2, "anna", &["before", "after"])?;
    cluster.restart(1)
}

#[test]
fn lost_changes_are_kept_reported_and_restored() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    deliver(&cluster, 1, "anna", "before")?;
    let old_validity = uid_validity(&cluster, 1)?;
    lose_changes(&mut cluster)?;
    let node = cluster.node(2);
    let loss = "store 1 may have lost acknowledged changes";
    wait(TIMEOUT, || critical_problem(node, loss)).with_context(|| cluster.logs())?;
    expect_output(node, "audit", loss)?;
    expect_output(node, "audit", "renewed the synchronisation states of store 1")?;
    assert_ne!(uid_validity(&cluster, 2)?, old_validity);

    let directory = diverged_id(node, None).with_context(|| cluster.logs())?;
    let store = diverged_id(node, Some(1))?;
    let plan = run(node, &format!("cluster diverged discard {directory} --dry-run"))?.to_string();
    assert!(plan.contains("dora") && !plan.contains("anna"), "{plan}");
    for id in [&directory, "../store-1"] {
        assert!(node.json(["cluster", "diverged", "restore", id, "--yes"]).is_err(), "{id}");
    }

    let discard = format!("cluster diverged discard {store} --dry-run");
    let warning = "no complete restore has run";
    expect_output(node, &discard, warning)?;
    let restore = format!("cluster diverged restore {store} --yes");
    run(node, &restore)?;
    expect_output(
        node,
        "cluster diverged list",
        "dora@example.test: the mailbox no longer exists",
    )?;
    critical_problem(node, loss)?;
    expect_output(node, &discard, warning)?;
    run(node, "user add dora --generate-password")?;
    deliver(&cluster, 2, "dora", "again")?;
    cluster.wait_until_delivered()?;
    run(node, &restore)?;
    expect_output(node, "audit", "restored 1 items")?;
    expect_output(node, "cluster diverged list", r#""state":"restored""#)?;
    assert!(!run(node, &discard)?.to_string().contains(warning));
    for id in [store, directory] {
        run(node, &format!("cluster diverged discard {id} --yes"))?;
        assert!(!cluster.node(1).data().join("diverged").join(&id).exists());
        assert!(!run(node, "status")?.to_string().contains(&id));
    }
    cluster.wait_for_inbox(2, "anna", &["before", "lost", "lost-large", "after"])?;
    cluster.wait_until_healthy()
}

/// A process that is killed when the test ends.
struct Process(std::process::Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn clone_serves_nobody_and_is_reported_with_both_addresses() -> Result<()> {
    let mut cluster = TestCluster::start(2)?;
    cluster.stop(2)?;
    let data = cluster.node(2).take_snapshot()?;
    cluster.restart(2)?;
    cluster.wait_until_healthy()?;
    let config = std::fs::read_to_string(data.join("node.toml"))?;
    std::fs::write(data.join("node.toml"), config.replace(":404", ":504"))?;
    let log = data.with_extension("log");
    let output = std::fs::File::create(&log)?;
    let mut command = std::process::Command::new(server_binary());
    command.args(["run", "--data"]).arg(&data).stdout(output.try_clone()?).stderr(output);
    let _clone = Process(command.spawn()?);

    let message =
        wait(TIMEOUT, || critical_problem(cluster.node(2), "second instance of node 2 at 127."))?;
    assert!(message.contains(".2:4041"), "{message}");
    wait(TIMEOUT, || {
        let text = std::fs::read_to_string(&log)?;
        ensure!(text.contains("this copy serves no clients"), "{text}");
        Ok(())
    })?;
    assert!(!data.join("addresses.json").exists());
    deliver(&cluster, 2, "anna", "original")
}
