//! Tests which repetitions of a message count as a sender's retry.

use std::time::Duration;

use posthouse_directory::AccountId;
use posthouse_mta::message::date_time;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const BEN: &str = "ben@example.test";

fn message(server: &TestServer, id: &str) -> String {
    let date = date_time(server.env.clock.now());
    format!("Date: {date}\r\nMessage-ID: <{id}@x>\r\nSubject: {id}\r\n\r\ntext\r\n")
}

/// Sends a message from outside and returns how many copies Ben has gained.
async fn send(server: &TestServer, to: &str, message: &str) -> usize {
    let before = server.inbox("ben").await.len();
    let reply = server.transfer().await.mail("bob@sender.test", &[to], message).await;
    assert!(reply.starts_with("250"), "{reply}");
    server.wait_for_spool(<[_]>::is_empty).await;
    server.inbox("ben").await.len() - before
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_repeats_only_the_remote_copies() {
    let server = TestServer::new().await;
    server.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", server.remote_port, WELL_BEHAVED).await;
    server.add_alias("sales", &["ben", "pal@partner.test"]).await;
    // A script makes Anna's copy pass through the spool.
    server.set_script("anna", "keep;").await;
    let text = message(&server, "mixed");
    let mut client = server.authenticated("anna").await;
    for _ in 0..2 {
        let to = [BEN, "anna@example.test", "pal@partner.test"];
        client.transaction("anna@example.test", &to, &text).await;
        send(&server, "sales@example.test", &text).await;
    }
    assert_eq!(server.inbox("ben").await.len(), 2, "one from each sender");
    assert_eq!(server.inbox("anna").await.len(), 1);
    assert_eq!(hop.wait(4).await.len(), 4);
    for to in [BEN, "anna@example.test"] {
        server.wait_for_event(to, |one| one.to == [to] && one.text.contains("no duplicate")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_that_was_not_stored_arrives_when_it_is_sent_again() {
    let server = TestServer::new().await;
    let text = message(&server, "discarded");
    for (script, copies) in [("discard;", 0), ("keep;", 1), ("keep;", 0)] {
        server.set_script("ben", script).await;
        assert_eq!(send(&server, BEN, &text).await, copies, "{script}");
    }

    server.set("queue.lifetime_hours", "1").await;
    server.set("queue.min_retry_minutes", "30").await;
    server.add_alias("pair", &["ben", "full"]).await;
    let text = message(&server, "bounced");
    let submit = async || {
        let mut client = server.authenticated("anna").await;
        client.transaction("anna@example.test", &["pair@example.test"], &text).await;
    };
    for bounces in 1..=2 {
        submit().await;
        server.wait_for_spool(|spool| spool[0].recipients[0].attempts == 1).await;
        server.advance_clock(Duration::from_secs(2 * 3600));
        server.wait_for_inbox("anna", bounces).await;
    }
    server.create_mailbox(AccountId(server.mailbox("full").0), None).await;
    submit().await;
    server.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!((server.inbox("full").await.len(), server.inbox("ben").await.len()), (1, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_reaches_a_target_that_the_address_has_gained() {
    let server = TestServer::new().await;
    server.set_script("anna", "keep;").await;
    server.set_script("ben", "keep;").await;
    let text = message(&server, "gained");
    assert_eq!(send(&server, "info@example.test", &text).await, 0);
    server.add_alias("info", &["ben"]).await;
    assert_eq!(send(&server, "info@example.test", &text).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retries_are_merged_and_distinct_messages_are_not() {
    let server = TestServer::new().await;
    let date = date_time(server.env.clock.now());
    let received = |clauses: &str| format!("Received: by {clauses};\r\n\t{date}\r\n");
    let text = message(&server, "one");
    let alert = "Subject: disk full\r\n\r\ntext\r\n";
    for (message, copies) in [
        (received("out1 id A") + &text, 1),
        (received("out2 id B") + &text, 0),
        (format!("DKIM-Signature: t=2\r\n{text}"), 0),
        (format!("Resent-From: bob@sender.test\r\n{text}"), 1),
        (text.replace("Subject: one", "Subject: two"), 1),
        (text.replace("<one@", "<two@"), 1),
        (text.clone() + &received("the body"), 1),
        (received("out1 id A") + alert, 1),
        (received("out1 id A") + alert, 0),
        (received("out1 id B") + alert, 1),
        (received("out1") + alert, 1),
        (received("out1") + alert, 1),
        (alert.to_owned(), 1),
        (alert.to_owned(), 1),
    ] {
        assert_eq!(send(&server, BEN, &message).await, copies, "{message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_is_recognised_for_a_day_at_any_time_of_day() {
    let server = TestServer::new().await;
    let text = message(&server, "late");
    for (hours_later, copies) in [(0, 1), (6, 0), (17, 0), (2, 1), (24, 1)] {
        server.advance_clock(Duration::from_secs(hours_later * 3600));
        assert_eq!(send(&server, BEN, &text).await, copies, "{hours_later}");
    }
}
