//! Tests nodes that were reverted to a snapshot or are cut off, and may lack recent changes.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    load::{LARGE_MARKER, NodeEndpoint},
    node::TestNode,
};

/// Runs a command on node 1, which a change of leader can delay.
pub(super) fn run(cluster: &TestCluster, command: &str) -> Result<()> {
    wait(TIMEOUT, || cluster.node(1).json(command.split(' ')).map(drop))
}

pub(super) fn wait_for_problem(node: &TestNode, text: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let problems = node.json(["status"])?["problems"].to_string();
        ensure!(problems.contains(text), "{text} is not among {problems}");
        Ok(())
    })
}

pub(super) fn wait_for_readiness(node: &TestNode, expected: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let response = node.get("/readyz?exclude=disk")?;
        ensure!(response.starts_with(expected), "{response}");
        Ok(())
    })
}

#[test]
fn nodes_reverted_in_turn_are_refilled_and_lose_nothing() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let mut snapshots = Vec::new();
    for node in [3, 2] {
        cluster.stop(node)?;
        snapshots.push((node, cluster.node(node).take_snapshot()?));
        cluster.restart(node)?;
        cluster.wait_until_healthy()?;
    }
    let large = format!("two{LARGE_MARKER}");
    let ids = ["one", large.as_str()];
    for id in ids {
        assert!(cluster.deliver(1, "anna", id)?.starts_with("250"));
    }
    run(&cluster, "alias add sales chen")?;
    run(&cluster, "user disable bob")?;
    for (node, snapshot) in snapshots {
        cluster.stop(node)?;
        cluster.node(node).revert_to(&snapshot)?;
        cluster.restart(node)?;
        // These checks hold from the moment at which the ports open.
        assert!(NodeEndpoint::for_node(&cluster, node)?.imap("bob", TIMEOUT).is_err());
        let reply = cluster.deliver(node, "sales", &format!("alias-{node}"))?;
        assert!(reply.starts_with(['2', '4']), "{reply}");
        let host = TestCluster::host(node);
        let report = format!("({host}) lost data that it had acknowledged, and has been refilled");
        wait_for_problem(cluster.node(1), &report)?;
        cluster.wait_until_healthy()?;
    }
    cluster.kill(1)?;
    cluster.wait_for_inbox(2, "anna", &ids)?;
    let mut imap = NodeEndpoint::for_node(&cluster, 3)?.imap("anna", TIMEOUT)?;
    imap.ok("SELECT INBOX")?;
    imap.ok("FETCH 1:* BODY[]").map(drop)
}

#[test]
fn cut_off_node_is_ready_only_with_a_store_of_its_own() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    cluster.partition(&[3]);
    wait_for_readiness(cluster.node(3), "not ready")?;
    run(&cluster, "alias add sales chen")?;
    let reply = cluster.deliver(3, "sales", "cut-off")?;
    assert!(reply.starts_with("451"), "{reply}");
    cluster.heal()?;
    wait_for_readiness(cluster.node(3), "ready")?;

    run(&cluster, "store set-replicas 3 1 --yes")?;
    cluster.move_mailbox("chen", 3)?;
    wait(TIMEOUT, || {
        let status = cluster.status(3)?;
        let replicas = &status["stores"][2]["replicas"];
        ensure!(replicas[0]["node"] == 3 && replicas[1].is_null(), "{replicas}");
        ensure!(cluster.node(3).json(["user", "show", "chen"])?["store"] == 3);
        Ok(())
    })?;
    cluster.partition(&[3]);
    cluster.stop(3)?;
    cluster.restart(3)?;
    wait_for_readiness(cluster.node(3), "ready")?;
    assert!(cluster.deliver(3, "sales", "local")?.starts_with("250"));
    cluster.wait_for_inbox(3, "chen", &["local"])
}
