//! Tests that one node changes and reports the services, the load and the mail of all nodes.

use std::net::{TcpListener, TcpStream};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    load::message,
    wire::Smtp,
};
use serde_json::json;

use super::nntp::address;

#[test]
fn service_is_changed_on_all_nodes_including_one_that_was_down() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    cluster.kill(3)?;
    let list = wait(TIMEOUT, || cluster.node(1).json(["service", "disable", "pop3"]))?;
    assert_eq!(list["silent"], json!([TestCluster::host(3)]));
    for number in [1, 2] {
        assert!(TcpStream::connect(cluster.node(number).port("pop3")).is_err(), "node {number}");
    }
    cluster.restart(3)?;
    wait(TIMEOUT, || {
        ensure!(address(cluster.node(3), "pop3").is_err(), "node 3 still listens");
        Ok(())
    })?;

    // The nodes share one machine, so only one of them can have the port.
    cluster.wait_until_healthy()?;
    let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port().to_string();
    let output = cluster.node(1).command(["service", "set", "imap", "--port", &port])?;
    let text = String::from_utf8(output.stdout)?;
    assert!(!output.status.success());
    assert_eq!(text.matches("imap is not listening on").count(), 2, "{text}");
    Ok(())
}

#[test]
fn performance_and_top_addresses_cover_all_nodes() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    for number in [1, 2] {
        let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
        let reply = smtp.deliver("anna@example.test", &message(&format!("via-{number}")))?;
        assert!(reply.starts_with("250"), "{reply}");
    }
    wait(TIMEOUT, || {
        let top = cluster.node(1).json(["top-addresses"])?;
        ensure!(top["recipients"][0]["address"] == "anna@example.test", "{top}");
        ensure!(
            top["recipients"][0]["messages"] == 2 && top["senders"][0]["messages"] == 2,
            "{top}"
        );
        Ok(())
    })?;
    let history = cluster.node(2).json(["performance"])?;
    for (index, number) in [2, 1].into_iter().enumerate() {
        let node = &history["nodes"][index];
        assert_eq!(node["host"], TestCluster::host(number));
        assert_eq!(node["points"].as_array().map(Vec::len), Some(60));
    }
    Ok(())
}
