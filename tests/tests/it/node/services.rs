//! Tests enabling, disabling and moving services on running nodes.

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    process::Command,
};

use anyhow::{Context, Result};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
    wire::LineStream,
};
use serde_json::Value;

use crate::cluster::nntp::address;

fn run(node: &TestNode, command: &str) -> Result<Value> {
    node.json(command.split(' '))
}

fn serves_pop3(address: SocketAddr) -> Result<bool> {
    Ok(LineStream::plain(address)?.line()?.starts_with("+OK"))
}

fn free_address() -> Result<SocketAddr> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?)
}

fn restart(node: &mut TestNode) -> Result<()> {
    node.stop()?;
    node.spawn()
}

#[test]
fn service_is_disabled_enabled_and_moved_and_stays_so_after_a_restart() -> Result<()> {
    let mut node = TestNode::start()?;
    let mut open = LineStream::plain(node.port("pop3"))?;
    open.line()?;
    run(&node, "service disable pop3")?;
    assert!(TcpStream::connect(node.port("pop3")).is_err());
    assert!(!open.line().is_ok_and(|line| line.starts_with("+OK")));
    restart(&mut node)?;
    assert!(address(&node, "pop3").is_err() && address(&node, "pop3s").is_ok());

    run(&node, "service enable pop3")?;
    let first = address(&node, "pop3")?;
    assert!(serves_pop3(first)?);
    let moved = SocketAddr::from(([127, 0, 0, 2], free_address()?.port()));
    run(&node, &format!("service set pop3 --port {} --address 127.0.0.2", moved.port()))?;
    assert!(serves_pop3(moved)? && TcpStream::connect(first).is_err());
    restart(&mut node)?;
    assert!(serves_pop3(moved)?);
    assert!(run(&node, "audit")?.to_string().contains("disabled the service pop3"));
    Ok(())
}

#[test]
fn occupied_port_is_reported_and_the_previous_listener_stays() -> Result<()> {
    let node = TestNode::start()?;
    let occupant = TcpListener::bind("127.0.0.1:0")?;
    let wanted = occupant.local_addr()?;
    let error = run(&node, &format!("service set pop3 --port {}", wanted.port())).unwrap_err();
    assert!(error.to_string().contains("the setting was saved"), "{error}");
    assert!(serves_pop3(node.port("pop3"))?);
    let finding = format!("pop3 is not listening on {wanted}: the port is in use");
    assert!(run(&node, "status")?["problems"].to_string().contains(&finding));
    assert!(node.get("/readyz")?.starts_with("ready"));

    drop(occupant);
    wait(TIMEOUT, || (address(&node, "pop3")? == wanted).then_some(()).context("not moved"))?;
    assert!(serves_pop3(wanted)?);
    assert!(!run(&node, "status")?["problems"].to_string().contains(&finding));
    Ok(())
}

#[test]
fn invalid_changes_and_those_that_could_lock_out_are_refused() -> Result<()> {
    let node = TestNode::start()?;
    let taking = |service| format!("set pop3 --port {}", node.port(service).port());
    for (command, expected) in [
        ("disable admin".to_owned(), "posthouse ports"),
        ("disable https".to_owned(), "posthouse ports"),
        ("set nodes --port 5000".to_owned(), "posthouse ports"),
        ("disable gopher".to_owned(), "no such service"),
        ("set pop3 --port 0".to_owned(), "from 1 to 65535"),
        ("set pop3 --address mail.example.test".to_owned(), "not the IP address"),
        ("set pop3 --address :: --address 127.0.0.1".to_owned(), "wildcard"),
        (taking("admin"), "used by admin"),
        (taking("nodes"), "used by nodes"),
        (taking("imap"), "used by imap"),
    ] {
        let error = run(&node, &format!("service {command}")).unwrap_err().to_string();
        assert!(error.contains(expected), "{command}: {error}");
    }
    Ok(())
}

#[test]
fn autoconfig_follows_the_services() -> Result<()> {
    let node = TestNode::start()?;
    let port = free_address()?.port();
    run(&node, &format!("service set imaps --port {port}"))?;
    run(&node, "service disable pop3s")?;
    let url = format!("http://{}/mail/config-v1.1.xml", node.port("http"));
    let text = String::from_utf8(Command::new("curl").args(["--silent", &url]).output()?.stdout)?;
    assert!(text.contains(&format!("<port>{port}</port>")), "{text}");
    assert!(text.contains("<port>465</port>") && !text.contains("pop3"), "{text}");
    Ok(())
}
