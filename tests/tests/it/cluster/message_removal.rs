//! Tests the removal of a message from all mailboxes on real nodes.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::TestNode,
    wire::Smtp,
};
use serde_json::{Value, json};

fn cli(node: &TestNode, line: &str) -> Result<Value> {
    node.json(line.split(' '))
}

fn send(node: &TestNode, to: &str, name: &str, more: &str) -> Result<String> {
    let text = format!(
        "From: eve@phish.example\r\nMessage-ID: <{name}>\r\nSubject: {name}\r\n{more}\r\nx"
    );
    Smtp::connect(node.port("smtp"))?.deliver(&format!("{to}@example.test"), &text)
}

fn tracked_id(node: &TestNode, subject: &str) -> Result<String> {
    wait(TIMEOUT, || {
        let found = node.json(["message", subject])?;
        Ok(found["items"][0]["id"].as_str().context("not tracked")?.to_owned())
    })
}

fn wait_for_state(node: &TestNode, state: &str) -> Result<Value> {
    wait(TIMEOUT, || {
        let removal = cli(node, "message-removal list")?[0].take();
        ensure!(removal["state"] == state, "{removal}");
        Ok(removal)
    })
}

#[test]
fn removal_finishes_when_an_unreachable_store_returns() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let node = cluster.node(1);
    cluster.move_mailbox("anna", 2)?;
    cli(node, "alias add both anna bob")?;
    for name in ["phishing", "wanted"] {
        ensure!(send(node, "both", name, "")?.starts_with("250"));
    }
    cluster.wait_for_inbox(2, "anna", &["phishing", "wanted"])?;
    let id = tracked_id(node, "phishing")?;

    cluster.partition(&[2]);
    let preview = cli(node, &format!("message-removal preview {id}"))?;
    assert_eq!(preview["copies"][0]["mailbox"], "bob@example.test");
    assert_eq!(
        (&preview["copies"][1], &preview["unsearched_mailboxes"]),
        (&Value::Null, &json!(1))
    );
    let removal = cli(node, &format!("message-removal start {id} --yes"))?;
    assert_eq!((&removal["state"], &removal["removed"]), (&json!("removing"), &json!(1)));
    assert!(removal["waiting_for"].to_string().contains("is unreachable"), "{removal}");
    cluster.wait_for_inbox(1, "bob", &["wanted"])?;

    cluster.heal()?;
    assert_eq!(wait_for_state(node, "removed")?["removed"], 2);
    cluster.wait_for_inbox(2, "anna", &["wanted"])
}

#[test]
fn removal_respects_holds_the_quarantine_and_allow_lists() -> Result<()> {
    let node = TestNode::start()?;
    for line in [
        "archive hold anna@example.test --reason audit",
        "setting set smtp.trusted_networks 127.0.0.1",
        "setting set attachments.executables hold",
        "sender set allow phish.example",
    ] {
        cli(&node, line)?;
    }
    ensure!(send(&node, "anna", "plain", "")?.starts_with("250"));
    let program = "Content-Type: application/octet-stream; name=setup.exe\r\n";
    ensure!(send(&node, "bob", "program", program)?.starts_with("250"));
    let ids = [tracked_id(&node, "plain")?, tracked_id(&node, "program")?].join(" ");
    let copies = cli(&node, &format!("message-removal preview {ids}"))?["copies"].take();
    assert_eq!((&copies[0]["on_hold"], &copies[0]["folder"]), (&json!(true), &json!("INBOX")));
    assert_eq!((&copies[1]["on_hold"], &copies[1]["folder"]), (&json!(false), &Value::Null));

    for (arguments, cause) in [
        (format!("{ids} --block eve@phish.example"), "is on an allow list"),
        (format!("{ids} --block news*@phish.example"), "is not a valid entry"),
        ("0".to_owned(), "is not the ID of a tracked message"),
        ("0123456789abcdef".to_owned(), "has no message with the ID"),
    ] {
        let error = cli(&node, &format!("message-removal start {arguments} --yes")).unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    assert_eq!(cli(&node, "message-removal list")?, json!([]));

    let removal = cli(&node, &format!("message-removal start {ids} --yes"))?;
    assert_eq!((&removal["state"], &removal["removed"]), (&json!("removed"), &json!(1)));
    let copy = cli(&node, "recoverable-items list anna")?["items"][0].take();
    assert_eq!(copy["subject"], "plain");
    let recover = format!("recoverable-items recover anna {}", copy["id"].as_str().unwrap());
    assert!(cli(&node, &recover).unwrap_err().to_string().contains("removed from all mailboxes"));
    let held = cli(&node, "quarantine list program")?["items"][0]["id"].take();
    let release = || node.json(["quarantine", "release", held.as_str().unwrap()]);
    assert!(release().unwrap_err().to_string().contains("removed it from all mailboxes"));
    let audit = node.json(["audit", "message removal"])?.to_string();
    assert!(
        audit.contains("requested the message removal") && audit.contains("removed 1"),
        "{audit}"
    );

    let undone =
        node.json(["message-removal", "undo", removal["id"].as_str().context("no id")?])?;
    assert_eq!((&undone["state"], &undone["restored"]), (&json!("restored"), &json!(1)));
    release().map(drop)
}

#[test]
fn undo_keeps_a_shared_block_and_explains_missing_copies() -> Result<()> {
    let node = TestNode::start()?;
    let refusal = cli(&node, "retention set --bin 0").unwrap_err().to_string();
    assert!(refusal.contains("0 recoverable items") && refusal.contains("add --yes"), "{refusal}");
    cli(&node, "retention set --bin 0 --yes")?;
    for name in ["first", "second"] {
        ensure!(send(&node, "anna", name, "")?.starts_with("250"));
    }
    let remove = |name| -> Result<Value> {
        let id = tracked_id(&node, name)?;
        cli(&node, &format!("message-removal start {id} --block eve@phish.example --yes"))
    };
    for (removal, stays_blocked) in [(remove("first")?, true), (remove("second")?, false)] {
        let id = removal["id"].as_str().context("no id")?;
        let output = String::from_utf8(node.command(["message-removal", "undo", id])?.stdout)?;
        assert!(output.contains("0 of 1. The others are not in recoverable items"), "{output}");
        let lists = cli(&node, "sender list")?.to_string();
        assert_eq!(lists.contains("eve@phish.example"), stays_blocked, "{lists}");
    }
    Ok(())
}
