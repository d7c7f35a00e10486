//! Tests that administrators see, trace and disconnect real clients on any node.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    load::{NodeEndpoint, message},
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};
use serde_json::Value;

/// Returns the only connection that matches `search`.
fn find(node: &TestNode, search: &str) -> Result<Value> {
    let list = node.json(["connection", "list", search])?;
    ensure!(list["total"] == 1, "{search}: {list}");
    Ok(list["items"][0].clone())
}

fn disconnect(node: &TestNode, connection: &Value) -> Result<()> {
    let id = connection["id"].as_str().context("no id")?;
    let outcome = node.json(["connection", "disconnect", id])?;
    ensure!(outcome["closed"] == true, "{outcome}");
    Ok(())
}

/// Checks that node 1 starts and collects the trace of Anna, who is connected to node 2.
fn check_remote_trace(cluster: &TestCluster, anna: &mut Imap) -> Result<()> {
    let node = cluster.node(1);
    let file = node.scratch().join("trace.txt").display().to_string();
    node.json(["device", "trace", "start", "anna"])?;
    // Node 2 records nothing until it has applied the change.
    wait(TIMEOUT, || {
        anna.ok("NAMESPACE")?;
        node.json(["device", "trace", "save", "anna", &file])?;
        let trace = std::fs::read_to_string(&file)?;
        std::fs::remove_file(&file)?;
        let mut remote = trace.lines().filter(|line| line.contains(" node 2: IMAP "));
        ensure!(remote.any(|line| line.ends_with("> NAMESPACE")), "{trace}");
        Ok(())
    })
}

#[test]
fn imap_client_is_traced_and_disconnected_through_another_node() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let endpoint = NodeEndpoint::for_node(&cluster, 2)?;
    let (mut anna, mut bob) = (endpoint.imap("anna", TIMEOUT)?, endpoint.imap("bob", TIMEOUT)?);
    let connection = find(cluster.node(1), "anna")?;
    assert_eq!(connection["protocol"], "IMAP");
    assert_eq!(connection["tls"], true);
    assert_eq!(connection["node"], TestCluster::host(2));
    check_remote_trace(&cluster, &mut anna)?;

    disconnect(cluster.node(1), &connection)?;
    assert_eq!(anna.0.line()?, "* BYE disconnected by an administrator");
    assert!(anna.0.is_closed());
    bob.ok("NOOP")?;
    assert_eq!(find(cluster.node(3), "imap")?["user_name"], "bob@example.test");

    cluster.kill(2)?;
    let list = cluster.node(1).json(["connection", "list"])?;
    assert_eq!(list["silent"], serde_json::json!([TestCluster::host(2)]));
    Ok(())
}

#[test]
fn smtp_disconnect_keeps_the_accepted_message_and_discards_the_incomplete_one() -> Result<()> {
    let node = TestNode::start()?;
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    assert!(smtp.deliver("anna@example.test", &message("accepted"))?.starts_with("250"));
    assert!(smtp.command("MAIL FROM:<>")?.starts_with("250"));
    assert!(smtp.command("RCPT TO:<anna@example.test>")?.starts_with("250"));
    assert!(smtp.command("DATA")?.starts_with("354"));
    smtp.0.send(message("incomplete").as_bytes())?;

    let connection = find(&node, "smtp")?;
    assert_eq!(connection["tls"], false);
    assert!(connection["user"].is_null());
    disconnect(&node, &connection)?;
    assert!(smtp.reply().is_err(), "the incomplete message must not be acknowledged");
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    assert_eq!(imap.message_ids("INBOX")?, ["accepted"]);
    Ok(())
}

#[test]
fn pop3_disconnect_deletes_nothing() -> Result<()> {
    let node = TestNode::start()?;
    Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", &message("kept"))?;
    let mut pop3 = LineStream::tls(node.port("pop3s"), &node.ca())?;
    pop3.line()?;
    for command in ["USER anna", &format!("PASS {PASSWORD}"), "DELE 1"] {
        pop3.send(format!("{command}\r\n").as_bytes())?;
        assert!(pop3.line()?.starts_with("+OK"), "{command}");
    }
    let connection = find(&node, "pop3")?;
    assert_eq!(connection["user_name"], "anna@example.test");
    assert_eq!(connection["tls"], true);
    disconnect(&node, &connection)?;
    assert!(pop3.is_closed());
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    assert_eq!(imap.message_ids("INBOX")?, ["kept"]);
    Ok(())
}
