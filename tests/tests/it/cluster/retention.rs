//! Tests the retained mailboxes of removed users and retention policies through the CLI.

use std::fs;

use anyhow::ensure;
use posthouse_directory::DocumentSpace;
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

fn json(node: &TestNode, line: &str) -> Value {
    node.json(line.split(' ')).unwrap_or_else(|error| panic!("{error:#}\n{}", node.log()))
}

/// Runs a CLI command, and returns whether it succeeded and its output.
fn run_cli(node: &TestNode, line: &str) -> (bool, String) {
    let output = node.command(line.split(' ')).unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&text).into_owned())
}

#[track_caller]
fn assert_output(node: &TestNode, line: &str, should_succeed: bool, part: &str) {
    let (succeeded, text) = run_cli(node, line);
    assert!(succeeded == should_succeed && text.contains(part), "{line}: {text}");
}

fn imap(node: &TestNode, user: &str, password: &str) -> Imap {
    Imap::login(node.port("imaps"), &node.ca(), user, password).unwrap()
}

/// Waits until exactly these mailboxes are retained, and returns the list.
fn wait_for_retained(node: &TestNode, expected: &[&str]) -> Value {
    wait(TIMEOUT, || {
        let list = node.json(["retained-mailbox", "list"])?["items"].take();
        let mut names: Vec<_> =
            list.as_array().unwrap().iter().map(|one| one["mail"].as_str().unwrap()).collect();
        names.sort_unstable();
        ensure!(names == expected, "{list:#}");
        Ok(list)
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", node.log()))
}

#[test]
fn retained_mailboxes_can_be_opened_transferred_and_restored() {
    let cluster = TestCluster::start(2).unwrap();
    let (one, two) = (cluster.node(1), cluster.node(2));
    for user in ["anna", "chen"] {
        cluster.move_mailbox(user, 2).unwrap();
        assert!(cluster.deliver(1, user, user).unwrap().starts_with("250"));
        cluster.wait_for_inbox(1, user, &[user]).unwrap();
    }
    wait(TIMEOUT, || one.json(["retention", "set", "--bin", "60"])).unwrap();
    json(one, "alias add sales anna bob nobody");
    json(one, "user remove anna");
    json(one, "archive hold bob@example.test --reason case");
    assert_output(one, "user remove bob --with-mailbox", false, "is on legal hold");
    assert_output(one, "user remove bob --mail-to admin", false, "is on legal hold");
    json(one, "user remove chen");
    let list = wait_for_retained(two, &["anna@example.test", "chen@example.test"]);
    assert!(
        list[0]["messages"] == 1
            && list[0]["bytes"].as_u64() > Some(100)
            && list[0]["removed"].is_u64(),
        "{list}"
    );
    assert_output(one, "alias list", true, "anna@example.test (removed user), nobody@example.test");
    assert_output(
        one,
        "resolve sales@example.test",
        true,
        "anna@example.test: this user was deleted",
    );
    assert_output(one, "retained-mailbox open anna INBOX 1", true, "Subject: ");
    assert_eq!(one.count_audit_entries("in the retained mailbox of anna@").unwrap(), 1);

    json(one, "retained-mailbox transfer anna bob");
    wait_for_retained(one, &["chen@example.test"]);
    let folder = "\"Deleted mailbox - anna@example.test/INBOX\"";
    assert_eq!(imap(two, "bob", PASSWORD).message_ids(folder).unwrap(), ["anna"]);

    let mut blank =
        TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() }).unwrap();
    blank.stop().unwrap();
    let (file, passphrase) =
        (one.scratch().join("all.posthouse"), one.scratch().join("passphrase"));
    fs::write(&passphrase, "a passphrase of the test\n").unwrap();
    let backup_args = format!("{} --passphrase-file {}", file.display(), passphrase.display());
    assert_output(one, &format!("backup create {backup_args}"), true, "");
    assert_output(one, "retained-mailbox delete chen", false, "add --yes");
    assert_output(one, "retained-mailbox delete chen --yes", true, "was deleted");
    wait_for_retained(two, &[]);

    assert_output(&blank, &format!("backup restore {backup_args}"), true, "");
    drop(cluster);
    blank.options_mut().no_answers = false;
    blank.spawn().unwrap();
    wait_for_retained(&blank, &["chen@example.test"]);
    let password =
        json(&blank, "retained-mailbox restore chen --generate-password")["password"].take();
    let mut chen = imap(&blank, "chen", password.as_str().unwrap());
    assert_eq!(chen.message_ids("INBOX").unwrap(), ["chen"]);
    wait_for_retained(&blank, &[]);
}

#[test]
fn mailbox_left_by_older_release_is_found_and_retention_runs() {
    let mut node = TestNode::start().unwrap();
    let message = "From: x@far.example\r\nTo: anna@example.test\r\nSubject: left\r\n\r\nText\r\n";
    let reply =
        Smtp::connect(node.port("smtp")).unwrap().deliver("anna@example.test", message).unwrap();
    assert!(reply.starts_with("250"), "{reply}");
    wait(TIMEOUT, || {
        ensure!(node.json(["user", "show", "anna"])?["used_items"] == 1, "not delivered");
        Ok(())
    })
    .unwrap();
    json(&node, "user remove anna");
    node.stop().unwrap();
    node.delete_documents(DocumentSpace::RetainedMailbox).unwrap();
    node.spawn().unwrap();
    let list = wait_for_retained(&node, &["anna@example.test"]);
    assert_eq!((&list[0]["removed"], &list[0]["messages"]), (&Value::Null, &json!(1)));
    assert_output(
        &node,
        "retained-mailbox restore anna@example.test --generate-password",
        false,
        "--as",
    );
    assert_output(
        &node,
        "retained-mailbox restore anna@example.test --as bob --generate-password",
        false,
        "already",
    );
    assert_eq!(
        json(&node, "retained-mailbox open anna@example.test INBOX")["items"][0]["subject"],
        "left"
    );

    let mut bob = imap(&node, "bob", PASSWORD);
    bob.ok("CREATE Trash/empty").unwrap();
    assert_output(&node, "retention set --domain example.test --all 7", false, "at least 30 days");
    assert_output(
        &node,
        "retention set --domain example.test --trash 30 --dry-run",
        true,
        "0 messages in 0 mailboxes",
    );
    assert_eq!(json(&node, "retention run")["folders"], 0);
    json(&node, "retention set --domain example.test --trash 30 --folder Lists=90");
    json(&node, "retention set --user bob --trash off");
    assert_output(&node, "retention show --user bob", true, "Lists are deleted after 90 days");
    json(&node, "retention set --user bob --trash inherit");
    assert_eq!(json(&node, "retention run")["folders"], 1);
    assert!(bob.ok("EXAMINE Trash/empty").is_err());
}
