//! Tests the `spam` commands against a real node.

use anyhow::Result;
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

fn find(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().find(|item| item["name"] == name).unwrap().clone()
}

#[test]
fn lists_need_consent_and_scores_are_validated() -> Result<()> {
    let node = TestNode::start()?;
    let task = || anyhow::Ok(find(&node.json(["status"])?["checklist"], "dnsbl")["state"].clone());
    assert_eq!((task()?, &node.json(["spam", "status"])?["lists"]), (json!("open"), &json!([])));
    let view = node.json(["spam", "dnsbl", "BL.test", "--score", "2.5", "--disable"])?;
    let list = json!({ "zone": "bl.test", "kind": "addresses", "enabled": false, "score": 25 });
    assert_eq!((task()?, &view["lists"]), (json!("open"), &json!([list])));
    let disable = ["spam", "dnsbl", "bl.test", "--disable"];
    assert_eq!(node.json(disable)?["lists"], json!([list]), "the score is kept");
    let view = node.json(disable.into_iter().chain(["--default-score"]))?;
    assert_eq!(view["lists"][0]["score"], Value::Null);
    for (arguments, expected) in [
        (&["--description", "Paid until May"][..], json!("Paid until May")),
        (&[], json!("Paid until May")),
        (&["--description", ""], Value::Null),
    ] {
        let view = node.json(disable.iter().chain(arguments))?;
        assert_eq!(view["lists"][0]["description"], expected, "{arguments:?}");
    }
    assert_eq!(node.json(["spam", "status"])?["list_problems"], json!({}));
    node.json(["spam", "no-dnsbl"])?;
    assert_eq!(task()?, "done");

    let view = node.json(["spam", "score", "no-date", "-1.5"])?;
    assert_eq!(find(&view["rules"], "no-date")["score"], -15);
    assert_eq!(find(&node.json(["spam", "score", "no-date"])?["rules"], "no-date")["score"], 8);
    for wrong in [["spam", "score", "no-such-rule"], ["spam", "dnsbl", "a.test, b.test"]] {
        assert!(!node.command(wrong)?.status.success(), "{wrong:?}");
    }
    Ok(())
}

#[test]
fn stored_mail_trains_once_and_moving_it_out_of_junk_reverses_that() -> Result<()> {
    let node = TestNode::start()?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    let folders = ["Junk", "Junk", "Archive", "INBOX (\\Answered)", "INBOX (\\Seen)", "Sent"];
    for (number, folder) in folders.into_iter().enumerate() {
        let message = format!("Subject: x\r\n\r\nText {number}\r\n");
        imap.ok(&format!("APPEND {folder} {{{}+}}\r\n{message}", message.len()))?;
    }
    let counts = || {
        let state = find(&node.json(["spam", "status"])?["training"], "example.test");
        anyhow::Ok(json!([state["ham"], state["spam"], state["marked_ham"], state["active"]]))
    };
    for _ in 0..2 {
        let read = node.json(["spam", "train", "example.test"])?;
        assert_eq!(json!([read["ham"], read["spam"]]), json!([2, 2]));
        assert_eq!(counts()?, json!([2, 2, 0, false]));
    }
    imap.ok("SELECT Junk")?;
    imap.ok("MOVE 1 INBOX")?;
    wait(TIMEOUT, || {
        let found = counts()?;
        anyhow::ensure!(found == json!([3, 1, 1, false]), "{found}");
        Ok(())
    })?;

    // The 256 filed messages make the run longer than one portion.
    imap.ok("SELECT Archive")?;
    for _ in 0..8 {
        imap.ok("COPY 1:* Archive")?;
    }
    let output = String::from_utf8(node.command(["spam", "train", "example.test"])?.stdout)?;
    assert_eq!(output, "200 of 258 messages\n257 legitimate and 1 spam messages were read.\n");

    let evaluation = node.command(["spam", "evaluate"])?;
    let error = String::from_utf8(evaluation.stderr)?;
    assert!(!evaluation.status.success() && error.contains("Migrate more mailboxes"), "{error}");
    Ok(())
}

#[test]
fn reply_trains_the_answered_message_as_legitimate() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["queue", "hold"])?;
    let queue = node.json(["queue", "status"])?;
    assert_eq!((&queue["held"], &queue["pauses"]), (&json!(true), &json!([])));
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    for id in ["answered", "answered-by-program", "other"] {
        let message = format!("Message-ID: <{id}@partner.test>\r\n\r\nText {id}\r\n");
        imap.ok(&format!("APPEND INBOX {{{}+}}\r\n{message}", message.len()))?;
    }
    let totals = || anyhow::Ok(find(&node.json(["spam", "status"])?["training"], "example.test"));

    // Replies are processed in order, so the result of the last includes that of the first.
    let mut smtp = Smtp::login(node.port("submissions"), &node.ca(), "anna", PASSWORD)?;
    for (id, submitted) in [("answered-by-program", "auto-replied"), ("answered", "no")] {
        let message = format!(
            "From: anna@example.test\r\nIn-Reply-To: <{id}@partner.test>\r\n\
             Auto-Submitted: {submitted}\r\n\r\nThank you"
        );
        let reply = smtp.deliver_from("anna@example.test", "pal@partner.test", &message)?;
        assert!(reply.starts_with("250"), "{reply}");
    }
    let totals = wait(TIMEOUT, || {
        let totals = totals()?;
        anyhow::ensure!(totals["ham"] != 0, "{totals}");
        Ok(totals)
    })?;
    assert!(totals["spam"] == 0 && totals["ham"] == 1, "{totals}");
    Ok(())
}
