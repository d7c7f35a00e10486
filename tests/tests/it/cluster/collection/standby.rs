//! Tests that a copy of a running installation leaves other systems alone until it takes over.

use std::{
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
    wire::Smtp,
};

use super::{add, cli, inbox, message, start, wait_for_finding};
use crate::cluster::backup::run_ok;

/// Starts a next hop that hangs up. Returns its address and the number of its connections.
fn next_hop() -> Result<(String, Arc<AtomicUsize>)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (address, count) = (listener.local_addr()?.to_string(), Arc::new(AtomicUsize::new(0)));
    let counter = count.clone();
    std::thread::spawn(move || {
        listener.incoming().for_each(|_| _ = counter.fetch_add(1, Ordering::SeqCst));
    });
    Ok((address, count))
}

fn refusal(node: &TestNode, line: &str) -> String {
    cli(node, line).map_or_else(|error| error.to_string(), |result| result.to_string())
}

#[test]
fn restored_copy_changes_nothing_outside_until_it_takes_over() -> Result<()> {
    let (original, provider) = start()?;
    let (relay, connections) = next_hop()?;
    let queue = |node: &TestNode| {
        Smtp::connect(node.port("smtp"))?.deliver("friend@partner.test", "Subject: x\r\n\r\nx")
    };
    cli(&original, &format!("relay set {relay} --tls none"))?;
    cli(&original, "setting set smtp.relay_networks 127.0.0.1")?;
    cli(&original, "queue hold")?;
    queue(&original)?;
    // Anna's mail is collected on request, and Bob's by the schedule.
    for user in ["anna", "bob"] {
        add(&original, &provider, 1, user, &format!("--deliver-to {user}@example.test"))?;
        provider.store(user, &message("", "waiting"))?;
    }
    let tracked = |node: &TestNode| {
        Ok::<_, anyhow::Error>(cli(node, "message friend@partner.test")?.to_string())
    };
    wait(TIMEOUT, || {
        ensure!(tracked(&original)?.contains("accepted"), "the message is not tracked yet");
        Ok(())
    })?;
    let backup = original.scratch().join("backup");
    run_ok(&original, &["backup", "create"], &backup);

    let mut copy = TestNode::start()?;
    copy.stop()?;
    copy.wipe_data()?;
    run_ok(&copy, &["backup", "restore"], &backup);
    copy.spawn()?;
    wait_for_finding(&copy, "standby")?;
    assert!(tracked(&copy)?.contains("accepted"));
    cli(&copy, "queue release")?;
    cli(&copy, "collection set bob --enabled true")?;
    queue(&copy)?;
    for line in
        ["queue retry", "queue flush", "collection run anna", "relay test friend@partner.test"]
    {
        let text = refusal(&copy, line);
        ensure!(text.contains("standby"), "{line}: {text}");
    }
    let waiting = cli(&copy, "queue list --domain partner.test")?;
    assert_eq!(waiting.to_string().matches("standby").count(), 2, "{waiting}");
    assert_eq!(connections.load(Ordering::SeqCst), 0);
    assert_eq!(["anna", "bob"].map(|user| provider.count(user)), [1, 1]);

    let text = refusal(&copy, "backup take-over --yes");
    ensure!(text.contains("still accepts connections"), "{text}");
    drop(original);
    cli(&copy, "backup take-over --yes")?;
    wait(TIMEOUT, || {
        ensure!(connections.load(Ordering::SeqCst) > 0, "the queue still waits");
        ensure!(inbox(&copy, "bob")? == ["waiting"], "nothing was collected");
        ensure!(!cli(&copy, "status")?["problems"].to_string().contains("standby"));
        Ok(())
    })?;
    assert_eq!(cli(&copy, "queue remove --domain other.test")?["done"], 0);
    assert_eq!(cli(&copy, "queue remove --domain partner.test")?["done"], 2);
    Ok(())
}

#[test]
fn drill_reports_what_it_has_restored() -> Result<()> {
    let node = TestNode::start()?;
    Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", &message("", "kept"))?;
    let folder = node.scratch().display();
    std::fs::create_dir(node.scratch().join("backups"))?;
    std::fs::write(node.scratch().join("secret"), "a passphrase of the test")?;
    let target = format!("--to {folder}/backups --passphrase-file {folder}/secret");
    cli(&node, &format!("backup plan add <b>nightly {target}"))?;
    cli(&node, "backup run")?;
    cli(&node, &format!("backup drill --report {folder}/report.html"))?;
    let report = std::fs::read_to_string(node.scratch().join("report.html"))?;
    for part in ["&lt;b&gt;nightly", "Passed", "Recovery time"] {
        ensure!(report.contains(part), "{part}: {report}");
    }
    Ok(())
}
