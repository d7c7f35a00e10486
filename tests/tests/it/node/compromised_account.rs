//! Tests the commands that stop the mail which a compromised account has set up.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    cluster::{TIMEOUT, wait},
    node::TestNode,
};
use serde_json::json;

use crate::cluster::user_data::client::Client;

#[test]
fn administrator_lists_and_cancels_scheduled_messages() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    anna.schedule("anna", "Lottery", 3600)?;
    Client::new(&node, "chen", "example.test")?.schedule("chen", "Minutes", 3600)?;
    assert!(output_to_string(&node.command(["queue", "list"])?).contains("Scheduled messages: 2"));
    let found = anna.cli("queue scheduled ANNA@")?;
    let message = &found["items"][0];
    assert_eq!(found["total"], 1);
    assert_eq!(message["subject"], "Lottery");
    assert_eq!(message["recipients"], json!(["bob@example.test"]));

    let id = message["id"].as_str().context("no id")?;
    node.json(["queue", "cancel", id])?;
    assert_eq!(anna.records("EmailSubmission")?[0]["undoStatus"], "canceled");
    assert!(anna.imap(&["SELECT INBOX", "FETCH 1 BODY[]"])?.contains("An administrator cancelled"));
    assert!(anna.cli("audit")?.to_string().contains("cancellation of scheduled message"));

    let remaining = anna.cli("queue scheduled")?;
    let other = remaining["items"][0]["id"].as_str().context("no id")?;
    let error = node.json(["queue", "cancel", id, other]).unwrap_err().to_string();
    assert!(error.contains("1 of 2 messages were cancelled"), "{error}");
    assert_eq!(anna.cli("queue scheduled")?["total"], 0);
    Ok(())
}

#[test]
fn administrator_sees_and_deactivates_a_forwarding_script() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    anna.cli("rules out-of-office USER Away")?;
    anna.activate_script(r#"redirect "private@remote.example"; redirect "bob@example.test";"#)?;
    let output = output_to_string(&node.command(["user", "disable", "anna"])?);
    assert!(output.contains("no longer forward mail to private@remote.example."), "{output}");

    assert_eq!(anna.cli("rules deactivate-script USER")?["by_hand"], "");
    anna.cli("user enable USER")?;
    let scripts = anna.records("SieveScript")?;
    assert_eq!(scripts.len(), 2);
    assert!(scripts.iter().all(|one| one["isActive"] == (one["name"] == "Rules")), "{scripts:?}");
    assert!(anna.cli("audit")?.to_string().contains("deactivated the Sieve script"));
    Ok(())
}

#[test]
fn one_command_stops_scheduled_and_queued_mail_and_shows_the_sign_ins() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    let chen = Client::new(&node, "chen", "example.test")?;
    anna.cli("queue hold")?;
    for user in [&anna, &chen] {
        user.schedule(user.name, "Later", 3600)?;
        user.schedule_to(user.name, "victim@remote.example", "Now", 0)?;
    }
    wait(TIMEOUT, || {
        ensure!(anna.cli("queue list")?.as_array().map(Vec::len) == Some(2), "not queued yet");
        Ok(())
    })?;
    anna.imap(&["NOOP"])?;
    let review = anna.cli("user secure USER --dry-run")?;
    let sign_ins = review["sign_ins"].as_array().context("no sign-ins")?;
    let imap = sign_ins.iter().find(|one| one["service"] == "imap").context("no IMAP sign-in")?;
    assert_eq!((&imap["address"], &imap["count"]), (&json!("127.0.0.1"), &json!(1)));
    let both = anna.cli("user secure chen USER --dry-run")?;
    assert!(both[1]["changed"] == false && both[1]["result"]["entries"].is_array(), "{both}");
    assert!(anna.cli("user secure USER").is_err(), "it needs a confirmation");
    assert!(anna.cli("user secure USER --keep 0123 --yes").is_err(), "the ID is unknown");
    anna.imap(&["NOOP"])?;

    let result = anna.cli("user secure USER --yes")?;
    let kinds = [&result["done"][0]["kind"], &result["done"][1]["kind"]];
    assert_eq!(kinds, ["scheduled_message", "queued_mail"]);
    assert!(anna.imap(&["NOOP"]).is_err());
    let scheduled = anna.cli("queue scheduled")?;
    assert_eq!(
        (&scheduled["total"], &scheduled["items"][0]["user"]),
        (&json!(1), &json!("chen@example.test"))
    );
    let queue = anna.cli("queue list")?;
    assert_eq!((&queue[0]["sender"], &queue[1]), (&json!("chen@example.test"), &json!(null)));
    Ok(())
}

#[test]
fn securing_deletes_only_the_held_mail_of_that_user() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    let chen = Client::new(&node, "chen", "example.test")?;
    let condition = "subject is Invoice";
    node.json([
        "mail-flow",
        "add",
        "Hold",
        "--if",
        condition,
        "--action",
        "hold",
        "--scope",
        "outbound",
    ])?;
    for user in [&anna, &chen] {
        user.schedule_to(user.name, "victim@remote.example", "Invoice", 0)?;
    }
    let entries = |user: &Client<'_>| {
        Ok::<_, anyhow::Error>(user.cli("user secure USER --dry-run")?["entries"].take())
    };
    wait(TIMEOUT, || {
        for user in [&anna, &chen] {
            let entries = entries(user)?;
            ensure!(entries[0]["kind"] == "held_message" && entries[1].is_null(), "{entries}");
        }
        Ok(())
    })?;
    let done = anna.cli("user secure USER --yes")?["done"][0].take();
    assert_eq!(
        json!([done["name"], done["addresses"]]),
        json!(["Invoice", ["victim@remote.example"]])
    );
    assert_eq!(entries(&anna)?, json!([]));
    assert_eq!(entries(&chen)?[0]["kind"], "held_message");
    Ok(())
}

#[test]
fn commands_restrict_a_user_and_check_an_offboarding() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    for (fields, can_sign_in) in [
        ("protocols.imap=false", false),
        ("protocols.imap=true expires=2020-01-31", false),
        ("expires=never", true),
    ] {
        anna.cli(&format!("user set USER {fields}"))?;
        assert_eq!(anna.imap(&["NOOP"]).is_ok(), can_sign_in, "{fields}");
        let enabled = String::from_utf8(node.command(["user", "enable", "anna"])?.stdout)?;
        assert_eq!(
            enabled.contains("change the expiry date"),
            fields.contains("2020"),
            "{enabled}"
        );
    }
    assert_eq!(node.count_audit_entries("disabled protocols: removed imap")?, 1);
    wait(TIMEOUT, || {
        let used = anna.cli("user show USER")?["last_sign_ins"].take();
        ensure!(used["imap"].is_u64() && used["pop3"].is_null(), "{used}");
        Ok(())
    })?;
    assert!(anna.cli("user offboard USER --dry-run --share-with nobody").is_err());
    anna.cli("user offboard USER --dry-run --share-with chen")?;
    anna.imap(&["NOOP"]).map(drop)
}
