//! Tests Sieve scripts on a node whose store works while the directory has no quorum.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    wire::Smtp,
};

use super::user_data::client::Client;

const SCRIPT: &str = r#"require ["vacation", "duplicate", "copy"];
    if duplicate :header "Subject" :last { discard; stop; }
    vacation "Away";
    redirect :copy "private@remote.example";"#;

#[test]
fn scripts_deliver_and_reply_once_on_a_node_that_is_cut_off() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let branch = cluster.node(2);
    cluster.move_mailbox("anna", 2)?;
    branch.json(["queue", "hold"])?;
    let anna = Client::new(branch, "anna", "example.test")?;
    anna.activate_script(SCRIPT)?;
    // The notices about the new forward would be counted below.
    anna.imap(&["SELECT INBOX", r"STORE 1 +FLAGS (\Deleted)", "EXPUNGE"])?;
    wait(TIMEOUT, || {
        let queue = branch.json(["queue", "list"])?;
        ensure!(queue.as_array().is_some_and(Vec::is_empty), "the forward is not reported yet");
        Ok(())
    })?;
    let deliver = |id: &str, subject: &str| {
        let text =
            format!("To: anna@example.test\r\nMessage-ID: <{id}>\r\nSubject: {subject}\r\n\r\nx");
        let reply = Smtp::connect(branch.port("smtp"))?.deliver("anna@example.test", &text)?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    };
    let expect_queue = |forwards: usize| {
        wait(TIMEOUT, || {
            let queue = branch.json(["queue", "list"])?;
            let entries = queue.as_array().context("no queue")?;
            let replies = entries.iter().filter(|entry| entry["sender"] == "").count();
            ensure!((replies, entries.len()) == (1, forwards + 1), "{queue}");
            Ok(())
        })
    };

    cluster.partition(&[2]);
    deliver("a@x", "first")?;
    deliver("b@x", "second")?;
    cluster.wait_for_inbox(2, "anna", &["a@x", "b@x"])?;
    deliver("c@x", "first")?;
    expect_queue(2)?;
    ensure!(branch.json(["queue", "hold"]).is_err(), "the directory is writable");

    cluster.heal()?;
    wait(TIMEOUT, || branch.json(["queue", "hold"]))?;
    deliver("d@x", "second")?;
    deliver("e@x", "third")?;
    cluster.wait_for_inbox(2, "anna", &["a@x", "b@x", "e@x"])?;
    expect_queue(3)
}
