//! Tests one I/O error in one file of a store, after which the node keeps running.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    link_proxy::LinkConditions,
    load::LARGE_MARKER,
    nemesis::io_error::{IoErrorInjector, SYNCS, WRITES},
};

const BODY_LOG: &str = "store-1/bodies/00000001.v3.bodies";
const DATABASE_WAL: &str = "store-1/store.db-wal";

/// Returns the id of a message that is stored in the body log.
fn large(name: &str) -> String {
    format!("{name}{LARGE_MARKER}")
}

fn deliver(cluster: &TestCluster, node: usize, id: &str) -> Result<()> {
    let reply = cluster.deliver(node, "anna", id)?;
    ensure!(reply.starts_with("250"), "node {node} does not accept {id}: {reply}");
    Ok(())
}

/// Sends a message while a call on a file of node 1 fails, and returns the SMTP reply.
fn deliver_with_error(cluster: &TestCluster, calls: &str, file: &str) -> Result<String> {
    let node = cluster.node(1);
    let injector = IoErrorInjector::attach(node.pid(), calls, 1, Some(&node.data().join(file)))?;
    let reply = cluster.deliver(1, "bob", &large("during"))?;
    wait(TIMEOUT, || {
        let problems = node.json(["status"])?["problems"].to_string();
        ensure!(problems.contains("store-1 cannot accept writes"), "not reported: {problems}");
        Ok(())
    })?;
    ensure!(injector.detach()? > 0, "no call has failed");
    ensure!(node.get("/readyz")?.starts_with("not ready"), "the node claims to be ready");
    Ok(reply)
}

fn other_replicas_take_over(calls: &str, file: &str) -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let ids = ["before", "by-1", "by-2", "by-3"].map(large);
    cluster.wait_for_leader(2, 1, |leader| leader == 1)?;
    deliver(&cluster, 1, &ids[0])?;
    let reply = deliver_with_error(&cluster, calls, file)?;
    ensure!(reply.starts_with(['2', '4']), "{reply}");
    let leader = cluster.wait_for_leader(2, 1, |leader| leader != 1)?;
    // The stopped replica no longer learns who leads. Its node must wait for a slow leader anyway.
    cluster.proxy.set(leader, 1, LinkConditions::slow(Duration::from_millis(80), Duration::ZERO));
    for (node, id) in ids.iter().enumerate().skip(1) {
        deliver(&cluster, node, id).with_context(|| cluster.logs())?;
    }
    let ids = ids.each_ref().map(String::as_str);
    cluster.wait_for_inbox(1, "anna", &ids)?;
    cluster.heal()?;
    cluster.kill(1)?;
    cluster.restart(1)?;
    cluster.wait_until_healthy()?;
    if reply.starts_with('2') {
        cluster.wait_for_inbox(1, "bob", &[&large("during")])?;
    }
    cluster.wait_for_inbox(1, "anna", &ids)
}

#[test]
fn other_replicas_take_over_after_a_failed_sync_of_the_body_log() -> Result<()> {
    other_replicas_take_over(SYNCS, BODY_LOG)
}

#[test]
fn other_replicas_take_over_after_a_failed_write_to_the_database() -> Result<()> {
    other_replicas_take_over(WRITES, DATABASE_WAL)
}

#[test]
fn single_node_reports_a_failed_sync_of_the_body_log_and_recovers_at_restart() -> Result<()> {
    let mut cluster = TestCluster::start(1)?;
    let [before, after] = ["before", "after"].map(large);
    deliver(&cluster, 1, &before)?;
    let reply = deliver_with_error(&cluster, SYNCS, BODY_LOG)?;
    ensure!(reply.starts_with('4'), "{reply}");
    cluster.node_mut(1).stop()?;
    cluster.restart(1)?;
    deliver(&cluster, 1, &after)?;
    cluster.wait_for_inbox(1, "anna", &[&before, &after])?;
    cluster.wait_for_inbox(1, "bob", &[])
}
