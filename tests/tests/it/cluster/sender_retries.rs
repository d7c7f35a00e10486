//! Tests a sender's retry of a message that was deferred although it had been delivered.

use std::net::TcpListener;

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    link_proxy::LinkConditions,
    node::TestNode,
    wire::Smtp,
};

/// Begins a transaction and returns when the node waits for the message.
fn begin(node: &TestNode, to: &str) -> Result<Smtp> {
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    smtp.command("MAIL FROM:<sender@remote.example>")?;
    smtp.command(&format!("RCPT TO:<{to}@example.test>"))?;
    let reply = smtp.command("DATA")?;
    ensure!(reply.starts_with("354"), "{reply}");
    Ok(smtp)
}

#[test]
fn retry_at_another_node_does_not_duplicate_a_deferred_but_delivered_message() -> Result<()> {
    let cluster = TestCluster::start(3)?;
    // This smart host never responds, so forwarded mail stays in the queue.
    let smart_host = TcpListener::bind("127.0.0.1:0")?;
    let relay = smart_host.local_addr()?.to_string();
    cluster.node(1).json(["relay", "set", &relay, "--tls", "none"])?;
    cluster.node(1).json(["alias", "add", "mixed", "anna", "pal@remote.example"])?;
    cluster.move_mailbox("anna", 1)?;
    let leader = cluster.wait_for_leader(1, 1, |_| true)?;
    let follower = leader % 3 + 1;
    // This creates the mailbox and opens the follower's connection to the store.
    cluster.deliver(follower, "anna", "first")?;
    cluster.wait_for_inbox(follower, "anna", &["first"])?;

    let date = jiff::Timestamp::now().strftime("%d %b %Y %H:%M:%S +0000").to_string();
    let data = |id: &str, host: &str| {
        format!("Received: by {host}\r\nDate: {date}\r\nMessage-ID: <{id}>\r\n\r\ntext\r\n.\r\n")
    };
    // The columns are message id, recipient and the sender's outbound host for the retry.
    let cases = [("same", "anna", "out1"), ("alias", "mixed", "out1"), ("host", "anna", "out2")];
    let mut sessions = Vec::new();
    for (id, to, _) in cases {
        sessions.push((id, wait(TIMEOUT, || begin(cluster.node(follower), to))?));
    }
    // The follower's requests still reach the leader, but the responses do not come back.
    for peer in (1..=3).filter(|peer| *peer != follower) {
        cluster.proxy.set(peer, follower, LinkConditions::BLACKHOLE);
    }
    for (id, smtp) in &mut sessions {
        smtp.0.send(data(id, "out1").as_bytes())?;
    }
    for (id, smtp) in &mut sessions {
        let reply = smtp.reply()?;
        assert!(reply.starts_with("451"), "{id}: {reply}");
    }
    let expected = ["first", "same", "alias", "host"];
    cluster.wait_for_inbox(leader, "anna", &expected)?;

    cluster.heal()?;
    cluster.wait_until_healthy()?;
    for (id, to, host) in cases {
        let mut smtp = begin(cluster.node(leader), to)?;
        smtp.0.send(data(id, host).as_bytes())?;
        let reply = smtp.reply()?;
        assert!(reply.starts_with("250"), "{id}: {reply}");
    }
    wait(TIMEOUT, || {
        let queue = cluster.node(leader).json(["queue", "list"])?.to_string();
        ensure!(!queue.contains("anna@"), "{queue}");
        Ok(())
    })?;
    cluster.wait_for_inbox(leader, "anna", &expected)
}
