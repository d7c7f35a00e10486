//! Tests the queue hold and sending windows on a real cluster, through the command line.

use std::{
    io::{BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener},
};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::TestNode,
    wire::Smtp,
};
use serde_json::json;

/// Starts an SMTP server that rejects every message.
pub(crate) fn rejecting_server() -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.write_all(b"220 relay.test\r\n");
            for line in BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok) {
                let reply =
                    if line.starts_with("RCPT") { "550 5.1.1 no" } else { "250 relay.test" };
                let _ = write!(stream, "{reply}\r\n");
            }
        }
    });
    Ok(address)
}

fn wait_for_reason(node: &TestNode, reason: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let queue = node.json(["queue", "list"])?;
        let recipient = &queue[0]["recipients"][0];
        ensure!(recipient["waiting"] == reason && recipient["attempts"] == 0, "{queue}");
        Ok(())
    })
}

fn first_greeting_line(address: SocketAddr) -> Result<String> {
    let mut line = String::new();
    BufReader::new(std::net::TcpStream::connect(address)?).read_line(&mut line)?;
    Ok(line)
}

#[test]
fn hold_and_window_apply_to_all_nodes_until_the_queue_is_flushed() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let (one, two) = (cluster.node(1), cluster.node(2));
    let run = |line: &str| two.json(line.split(' '));
    let error = |line: &str| run(line).unwrap_err().to_string();
    run(&format!("relay set {} --tls none", rejecting_server()?))?;
    run("setting set smtp.relay_networks 127.0.0.1")?;
    assert!(error("queue window night").contains("no schedule named"));
    run("schedule set night 1999-12-31")?;
    run("queue window Night")?;
    let held = json!({"held": true, "schedule": "night", "is_sending": false, "changed": true});
    assert_eq!(run("queue hold")?, held);
    assert!(error("schedule remove night").contains("the sending window"));
    assert!(error("queue flush").contains("on hold"));

    Smtp::connect(two.port("smtp"))?.deliver("friend@partner.test", "Subject: held\r\n\r\nx")?;
    wait_for_reason(one, "outbound mail is on hold")?;
    assert!(run("status")?["problems"].to_string().contains("the queue is on hold"));
    run("queue release")?;
    assert!(!run("status")?["problems"].to_string().contains("on hold"));
    wait_for_reason(one, "waiting for the sending window")?;
    run("queue flush")?;
    wait(TIMEOUT, || {
        let metrics = one.get("/metrics")? + &two.get("/metrics")?;
        ensure!(metrics.contains("posthouse_smtp_dsn_total{kind=\"failure\"} 1"), "{metrics}");
        Ok(())
    })?;

    assert_eq!(run("queue window --always")?["is_sending"], true);
    run("queue forwarding example.test --schedule night")?;
    let expected =
        json!({"mode": "schedule", "schedule": "night", "exclude_aliases": true, "changed": true});
    assert_eq!(run("queue forwarding example.test --exclude-aliases true")?, expected);
    assert!(error("schedule remove night").contains("forwarding for example.test"));
    run("queue forwarding example.test --etrn")?;
    run("schedule remove night").map(drop)
}

#[test]
fn deletion_from_the_queue_appears_in_message_tracking() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["setting", "set", "smtp.relay_networks", "127.0.0.1"])?;
    node.json(["queue", "hold"])?;
    Smtp::connect(node.port("smtp"))?.deliver("friend@partner.test", "Subject: stuck\r\n\r\nx")?;
    node.json(["queue", "remove", &node.json(["queue", "list"])?[0]["id"].to_string()])?;
    wait(TIMEOUT, || {
        let events = node.json(["message", "stuck"])?.to_string();
        ensure!(events.contains(r#""cause":"queue-deleted""#), "{events}");
        Ok(())
    })
}

#[test]
fn greetings_omit_the_product_name_on_request() -> Result<()> {
    let node = TestNode::start()?;
    for names_product in [true, false] {
        let value = names_product.to_string();
        node.json(["setting", "set", "sessions.product_name_in_greeting", &value])?;
        for service in ["smtp", "imap", "pop3"] {
            let greeting = first_greeting_line(node.port(service))?;
            assert!(greeting.ends_with("\r\n"), "{service}: {greeting}");
            assert_eq!(greeting.contains("Posthouse"), names_product, "{greeting}");
        }
    }
    Ok(())
}
