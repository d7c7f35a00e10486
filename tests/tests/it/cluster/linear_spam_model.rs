//! Tests that every node classifies mail with the linear model that the cluster has trained.

use std::{fs::File, process::Command, thread};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    node::{PASSWORD, TestNode, USERS, server_binary},
    nxdomain_server::start_nxdomain_server,
    wire::{Imap, Smtp},
};

/// With this many messages in each folder, a user has as many as training on stored mail reads.
const MESSAGES_PER_FOLDER: usize = 200;
const SPAM: &str = "claim your lottery prize and wire the fee to our agent today";
const HAM: &str = "the minutes of the planning meeting are attached for your review";

fn message(text: &str, tag: &str) -> String {
    let header = format!("From: sender@remote.example\r\nMessage-ID: <{tag}@remote.example>");
    format!("{header}\r\nSubject: {text}\r\n\r\n{text} {tag}\r\n")
}

fn login(node: &TestNode, user: &str) -> Result<Imap> {
    wait(TIMEOUT, || Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD))
}

fn add_user(node: &TestNode, name: &str) -> Result<()> {
    let password = node.scratch().join("password");
    std::fs::write(&password, PASSWORD)?;
    let mut add = Command::new(server_binary());
    add.args(["user", "add", name, "--password-stdin", "--data"]).arg(node.data());
    let added = add.stdin(File::open(password)?).output()?;
    ensure!(added.status.success(), "{added:?}");
    Ok(())
}

fn fill_mailbox(mut imap: Imap, user: &str) -> Result<()> {
    for (folder, text) in [("Junk", SPAM), ("Archive", HAM), ("INBOX (\\Answered)", HAM)] {
        for number in 0..MESSAGES_PER_FOLDER {
            let message = message(text, &format!("{user}{}{number}", folder.len()));
            imap.ok(&format!("APPEND {folder} {{{}+}}\r\n{message}", message.len()))?;
        }
    }
    Ok(())
}

/// Delivers a message through a node, and returns the header with which it is stored.
fn deliver(node: &TestNode, text: &str, folder: &str) -> Result<String> {
    let mut imap = login(node, "anna")?;
    let count = imap.message_ids(folder)?.len();
    let mut smtp = Smtp::connect_proxied(node.port("smtp"), [192, 0, 2, 1])?;
    let reply = smtp.deliver("anna@example.test", &message(text, &format!("{folder}{count}")))?;
    ensure!(reply.starts_with("250"), "{reply}");
    wait(TIMEOUT, || {
        imap.ok(&format!("SELECT {folder}"))?;
        Ok(imap.ok(&format!("FETCH {} BODY.PEEK[HEADER]", count + 1))?.concat())
    })
}

#[test]
fn model_that_one_node_has_trained_decides_at_every_node() -> Result<()> {
    let extra_node_toml = format!("dns = \"{}\"\n", start_nxdomain_server()?);
    let cluster =
        TestCluster::with(ClusterOptions { extra_node_toml, ..ClusterOptions::nodes(3) })?;
    let first = cluster.node(1);
    first.json(["setting", "set", "proxy.protocol_services", "smtp"])?;
    first.json(["setting", "set", "proxy.protocol_networks", "127.0.0.0/8"])?;
    first.json(["setting", "set", "filter.greylist_score", "0"])?;
    add_user(first, "dana")?;
    thread::scope(|scope| {
        let mut fills = Vec::new();
        for user in USERS.iter().chain(&["dana"]) {
            let imap = login(first, user)?;
            fills.push(scope.spawn(move || fill_mailbox(imap, user)));
        }
        fills.into_iter().try_for_each(|fill| fill.join().unwrap())
    })?;
    let is_linear = |node: &TestNode| {
        anyhow::Ok(node.json(["spam", "status"])?["training"][0]["linear_model"] == true)
    };
    assert!(!is_linear(first)?);
    let trained = first.json(["spam", "train", "example.test"])?;
    assert_eq!(trained, serde_json::json!({ "changed": true, "ham": 2000, "spam": 1000 }));

    for number in 1..=3 {
        let node = cluster.node(number);
        wait(TIMEOUT, || {
            ensure!(is_linear(node)?, "node {number} does not use the model");
            Ok(())
        })?;
        for (text, folder, rule) in [(SPAM, "Junk", "words-sure"), (HAM, "INBOX", "words-good")] {
            let header = deliver(node, text, folder)?;
            assert!(header.contains(rule), "node {number}: {header}");
        }
    }
    Ok(())
}
