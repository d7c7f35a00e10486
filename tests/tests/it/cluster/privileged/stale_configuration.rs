//! Tests a node that stays connected while its configuration database applies no more changes.

use std::process::Command;

use anyhow::Result;
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster},
    load::NodeEndpoint,
    nemesis::io_error::{IoErrorInjector, WRITES},
    node::{PASSWORD, TestNode},
};

use crate::cluster::reverted::{run, wait_for_problem, wait_for_readiness};

/// Returns the status code of a request with Bob's password.
fn http_status(node: &TestNode, path: &str) -> Result<String> {
    let output = Command::new("curl")
        .args(["--silent", "--insecure", "--output", "/dev/null", "--write-out", "%{http_code}"])
        .args(["--user", &format!("bob:{PASSWORD}")])
        .arg(format!("https://{}{path}", node.port("https")))
        .output()?;
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn stale_node_admits_nobody_bounces_nothing_and_is_reported() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let node = cluster.node(3);
    let endpoint = NodeEndpoint::for_node(&cluster, 3)?;
    let mut session = endpoint.imap("bob", TIMEOUT)?;
    let database = node.data().join("domain/directory.sqlite-wal");
    let injector = IoErrorInjector::attach(node.pid(), WRITES, 1, Some(&database))?;
    run(&cluster, "alias add sales chen")?;
    wait_for_readiness(node, "not ready")?;
    injector.detach()?;
    run(&cluster, "user disable bob")?;

    assert!(session.0.line()?.starts_with("* BYE"));
    for user in ["bob", "newcomer"] {
        let error = format!("{:?}", endpoint.imap(user, TIMEOUT).err());
        assert!(error.contains("UNAVAILABLE"), "{user}: {error}");
    }
    for path in ["/jmap/session", "/dav/", "/Microsoft-Server-ActiveSync"] {
        assert_eq!(http_status(node, path)?, "503", "{path}");
    }
    for recipient in ["sales", "anna"] {
        let reply = cluster.deliver(3, recipient, "stale")?;
        assert!(reply.starts_with("451"), "{recipient}: {reply}");
    }
    wait_for_problem(cluster.node(1), "makes no progress: its configuration database lacks")?;
    let nodes = &cluster.status(1)?["nodes"];
    assert!(nodes[2]["domain_lag"].as_u64() >= Some(2), "{nodes}");
    assert!(nodes[1]["what_if_lost"].to_string().contains("read-only"), "{nodes}");

    cluster.kill(3)?;
    cluster.restart(3)?;
    cluster.wait_for_inbox(3, "anna", &[])
}
