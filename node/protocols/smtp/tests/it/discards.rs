//! Tests that accepted mail is returned if it cannot be delivered, or discarded for a stated reason.

use std::time::Duration;

use posthouse_directory::{AccountId, Change, DocumentSpace, MailLimits, MailingList};
use posthouse_mta::{
    CollectedMessage,
    tracking::{DiscardReason, EventKind, TrackingEvent},
};
use posthouse_smtp_proto::Reply;
use serde_json::json;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const SENDER: &str = "bob@sender.test";
/// An alias for an address whose domain does not exist in these tests.
const UNDELIVERABLE: &str = "out@example.test";

/// Returns a message that is too large for RET=FULL.
fn large_message() -> String {
    let body = format!("{}\r\n", "x".repeat(900)).repeat(1200);
    format!(
        "From: {SENDER}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@x>\r\n\
         Subject: large\r\n\r\n{body}the last line\r\n"
    )
}

async fn collect(server: &TestServer, id: u128, to: &str, message: &str) -> Result<(), Reply> {
    let origin = CollectedMessage {
        id,
        host: "pop.test",
        user: "all",
        protocol: "POP3",
        ..Default::default()
    };
    let recipients = vec![server.mta.resolve_collected(to, true)?];
    let result = server.mta.accept_collected(&origin, recipients, message.as_bytes()).await;
    result.map(drop).map_err(|rejection| rejection.reply)
}

#[test]
fn reference_lists_every_discard_reason() {
    let reference = include_str!("../../../../../docs/reference/smtp.md");
    for reason in DiscardReason::ALL {
        let row = format!("| `{}` | {} |", reason.keyword(), reason.explanation());
        assert!(reference.contains(&row), "{row}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_names_the_reason_for_each_discard() {
    let server = TestServer::new().await;
    server.set_script("ben", "discard;").await;
    server.add_alias("pair", &["anna", "full"]).await;
    let limits = MailLimits { own_domain_only: true, message_bytes: None };
    server.change(Change::put(AccountId(server.mailbox("full").0), &limits)).await;
    let team = server.directory.address_owner("team@example.test").unwrap().id;
    server.change(Change::put(team, &MailingList::default())).await;
    let mut client = server.transfer().await;
    client.expect("EHLO client.test", 250).await;
    let cases = [
        (SENDER, "<ben@example.test>", "ben@", "mail-rule"),
        (SENDER, "<pair@example.test>", "full@", "restricted"),
        (SENDER, "<mail-reports@example.test>", "mail-reports@", "no-mailbox"),
        (SENDER, "<out@example.test> NOTIFY=NEVER", "friend@", "bounce-declined"),
        ("", "<team-bounces@example.test>", "team-bounces@", "mailing-list"),
        ("", "<out@example.test>", "friend@", "no-return-path"),
        ("noreply@example.test", "<out@example.test>", "friend@", "no-return-path"),
    ];
    for (number, (from, rcpt, affected, cause)) in cases.into_iter().enumerate() {
        client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
        client.expect("RCPT TO:<anna@example.test>", 250).await;
        client.expect(&format!("RCPT TO:{rcpt}"), 250).await;
        client.expect("DATA", 354).await;
        client.expect(&format!("Subject: case {number}\r\n\r\ntext\r\n."), 250).await;
        let is_discard = |event: &TrackingEvent| event.what == EventKind::Discarded;
        let events = server.wait_for_event(&format!("case {number}"), is_discard).await;
        let event = events.into_iter().find(is_discard).unwrap();
        assert!(event.cause == cause && event.to[0].starts_with(affected), "{rcpt}: {event:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiry_is_tracked_as_a_failure() {
    let server = TestServer::new().await;
    server.set("queue.lifetime_hours", "1").await;
    server.set("queue.min_retry_minutes", "30").await;
    server.enqueue("pal@broken.test".into()).await;
    server.wait_for_spool(|spool| spool[0].recipients[0].attempts == 1).await;
    server.advance_clock(Duration::from_secs(2 * 3600));
    let has_expired =
        |one: &TrackingEvent| one.what == EventKind::Failed && one.text.starts_with("5.4.7");
    server.wait_for_event("pal@broken.test", has_expired).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undeliverable_collected_mail_goes_whole_to_postmaster() {
    let server = TestServer::new().await;
    for (count, sender) in [(1, SENDER), (2, "")] {
        let message = format!("Return-Path: <{sender}>\r\n{}", large_message());
        collect(&server, count as u128, UNDELIVERABLE, &message).await.unwrap();
        assert!(server.wait_for_inbox("anna", count).await[count - 1].contains(&large_message()));
    }
    assert!(!server.dns.was_queried("sender.test"), "a bounce was attempted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn collected_mail_for_a_full_mailbox_with_rules_stays_at_the_provider() {
    let server = TestServer::new().await;
    server.create_mailbox(AccountId(server.mailbox("full").0), Some(10)).await;
    server.set_script("full", "keep;").await;
    let result = collect(&server, 1, "full@example.test", "Subject: x\r\n\r\ntext\r\n").await;
    assert_eq!(result, Err(Reply::MailboxFull));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_forward_of_a_rule_returns_whole_to_its_owner() {
    let server = TestServer::new().await;
    server.set_script("ben", "redirect \"ben@nowhere.test\";").await;
    server.transfer().await.mail(SENDER, &["ben@example.test"], &large_message()).await;
    assert!(server.wait_for_inbox("ben", 1).await[0].contains(&large_message()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bounce_reaches_a_sender_on_the_other_server_of_a_split_domain() {
    let server = TestServer::new().await;
    let other = NextHop::start("127.0.0.2", server.remote_port, WELL_BEHAVED).await;
    let relay = json!({ "host": "127.0.0.2", "port": server.remote_port, "tls": "none" });
    let change = Change::PutDocument {
        space: DocumentSpace::SplitDomain,
        key: server.domain.0.as_bytes().to_vec(),
        value: Some(relay.to_string()),
    };
    server.change(change).await;
    server.transfer().await.mail("old@example.test", &[UNDELIVERABLE], "\r\ntext\r\n").await;
    assert!(other.wait(1).await[0].contains("Action: failed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alias_with_a_success_dsn_does_not_displace_the_mailbox_of_the_same_name() {
    let server = TestServer::with_alias_of_user("ben", &["eve"]).await;
    // The script sends Ben's copy through the spool, where the alias has the same address.
    server.set_script("ben", "keep;").await;
    let mut client = server.authenticated("anna").await;
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    client.expect("RCPT TO:<ben@example.test> NOTIFY=SUCCESS", 250).await;
    client.expect("RCPT TO:<team@example.test>", 250).await;
    client.expect("DATA", 354).await;
    client.send(b"From: anna@example.test\r\nSubject: Offer\r\n\r\ntext\r\n").await;
    client.expect(".", 250).await;
    for name in ["eve", "ben"] {
        assert_eq!(server.wait_for_inbox(name, 1).await.len(), 1, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_finds_a_message_under_every_mailbox_that_received_it() {
    let server = TestServer::new().await;
    server.add_alias("pair", &["anna", "ben"]).await;
    let mut client = server.transfer().await;
    client.expect("EHLO client.test", 250).await;
    let to = ["pair@example.test", "Anna@example.test"];
    client.transaction(SENDER, &to, "Subject: pair\r\n\r\ntext\r\n").await;
    for search in ["ben@example.test", "BEN@EX"] {
        let events = server.wait_for_event(search, |one| one.what == EventKind::Accepted).await;
        assert_eq!(events[0].mailboxes, ["ben@example.test"]);
    }
}
