//! Tests the queue hold, sending windows, the forwarding modes of split domains and the retry
//! settings.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, DocumentSpace, DomainId, Relay, RelayTls, TimeRange, key};
use posthouse_mta::queue::{ForwardingMode, ForwardingPolicy, OutboundPolicy, flush_change};
use posthouse_store::SpoolEntry;
use uuid::Uuid;

use crate::support::{
    NextHop, Script, TestServer,
    next_hop::{WELL_BEHAVED, free_port},
};

const NEVER: &str = "1999-12-31";

async fn submit(server: &TestServer, subject: &str, to: &[&str]) {
    let message = format!("From: anna@example.test\r\nSubject: {subject}\r\n\r\nx\r\n");
    let mut client = server.authenticated("anna").await;
    let reply = client.transaction("anna@example.test", to, &message).await;
    assert!(reply.starts_with("250"), "{reply}");
}

async fn start(script: Script) -> (TestServer, NextHop) {
    let server = TestServer::new().await;
    server.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", server.remote_port, script).await;
    (server, hop)
}

async fn set_outbound(server: &TestServer, held: bool, schedule: &str) {
    let policy = OutboundPolicy { held, schedule: schedule.into() };
    server.change(Change::put(Uuid::nil(), &policy)).await;
}

async fn set_window(server: &TestServer, times: &str) {
    let range = TimeRange { times: times.into(), ..TimeRange::default() };
    server.change(TimeRange::set("window", Some(&range))).await;
}

/// Waits until message tracking gives `reason` for `recipient`.
async fn wait_for_reason(server: &TestServer, recipient: &str, reason: &str) {
    server.wait_for_event(recipient, |event| event.text.contains(reason)).await;
}

fn now(server: &TestServer) -> Timestamp {
    server.directory.environment().clock.now()
}

fn attempts(spool: &[SpoolEntry]) -> Vec<u32> {
    spool.iter().flat_map(|entry| &entry.recipients).map(|state| state.attempts).collect()
}

/// Makes example.test a split domain whose other server is not running yet.
async fn split(server: &TestServer, policy: ForwardingPolicy) -> (DomainId, u16) {
    let (domain, port) = (server.directory.domains()[0].id, free_port().await);
    server.dns.host("branch.test", "127.0.0.7");
    let relay = Relay { host: "branch.test".into(), port, tls: RelayTls::None, ..Relay::default() };
    server.change(Relay::set_split_domain_host(domain, Some(&relay))).await;
    server.change(Change::put(domain, &policy)).await;
    (domain, port)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_mail_uses_no_attempts_and_outlives_the_queue_lifetime() {
    let (server, hop) = start(Script { end: &["450 4.2.0 greylisted"], ..WELL_BEHAVED }).await;
    set_outbound(&server, true, "").await;
    submit(&server, "one", &["friend@partner.test"]).await;
    wait_for_reason(&server, "friend@partner.test", "on hold").await;
    server.advance_clock(Duration::from_secs(10 * 86_400));
    server.change(flush_change(None, now(&server))).await;
    // This local delivery passes through the queue, after the held message.
    server.enqueue("ben@example.test".into()).await;
    server.wait_for_inbox("ben", 1).await;
    assert_eq!(attempts(&server.wait_for_spool(|spool| spool.len() == 1).await), [0]);
    assert!(hop.commands().is_empty() && server.inbox("anna").await.is_empty());

    set_outbound(&server, false, "").await;
    server.wait_for_spool(|spool| attempts(spool) == [1]).await;
    assert!(server.wait_for_inbox("anna", 1).await[0].contains("Action: delayed"));
    server.advance_clock(Duration::from_secs(120));
    let events = server.wait_for_event("friend@partner.test", |e| e.what.as_str() == "sent").await;
    assert_eq!(events.iter().filter(|event| event.text.contains("on hold")).count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deferred_local_recipient_keeps_its_backoff_beside_a_held_one() {
    let (server, hop) = start(WELL_BEHAVED).await;
    server.set(key::QUEUE_MIN_RETRY_MINUTES, "240").await;
    set_outbound(&server, true, "").await;
    // One member of the team has a full mailbox.
    submit(&server, "one", &["team@example.test", "friend@partner.test"]).await;
    let spool = server.wait_for_spool(|spool| attempts(spool).iter().any(|n| *n > 0)).await;
    let delay = spool[0].due.since(spool[0].accepted).as_secs();
    assert!((300..400).contains(&delay), "{delay} s");
    set_outbound(&server, false, "").await;
    server.advance_clock(Duration::from_secs(400));
    hop.wait(1).await;
    let in_three_hours = now(&server).after(Duration::from_secs(3 * 3600));
    let spool = server.wait_for_spool(|spool| spool[0].due > in_three_hours).await;
    assert_eq!(spool[0].recipients.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_leaves_in_its_window_and_a_flush_covers_only_queued_mail() {
    let (server, hop) = start(WELL_BEHAVED).await;
    set_window(&server, NEVER).await;
    set_outbound(&server, false, "window").await;
    submit(&server, "one", &["one@partner.test"]).await;
    wait_for_reason(&server, "one@partner.test", "sending window").await;
    server.change(flush_change(None, now(&server))).await;
    hop.wait(1).await;
    server.advance_clock(Duration::from_secs(1));
    submit(&server, "two", &["two@partner.test"]).await;
    wait_for_reason(&server, "two@partner.test", "sending window").await;
    set_window(&server, "daily").await;
    assert!(hop.wait(2).await[1].contains("Subject: two"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_policy_does_not_release_mail() {
    let (server, hop) = start(WELL_BEHAVED).await;
    let (space, value) = (DocumentSpace::OutboundPolicy, Some(r#"{"held":7}"#.into()));
    server.change(Change::PutDocument { space, key: vec![0; 16], value }).await;
    submit(&server, "one", &["one@partner.test"]).await;
    wait_for_reason(&server, "one@partner.test", "unreadable").await;
    assert!(hop.commands().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_domain_mail_waits_for_etrn_or_its_schedule() {
    let (server, partner) = start(WELL_BEHAVED).await;
    let etrn = ForwardingPolicy { mode: ForwardingMode::Etrn, ..ForwardingPolicy::default() };
    let (domain, port) = split(&server, etrn.clone()).await;
    submit(&server, "one", &["one@example.test", "ben@example.test", "pal@partner.test"]).await;
    wait_for_reason(&server, "one@example.test", "waiting for ETRN").await;
    partner.wait(1).await;
    server.wait_for_inbox("ben", 1).await;
    let branch = NextHop::start("127.0.0.7", port, WELL_BEHAVED).await;
    let mut client = server.transfer().await;
    client.expect("EHLO branch.test", 250).await;
    client.expect("ETRN example.test", 250).await;
    assert!(branch.wait(1).await[0].contains("Subject: one"));

    set_window(&server, NEVER).await;
    let (mode, schedule) = (ForwardingMode::Schedule, "window".into());
    server.change(Change::put(domain, &ForwardingPolicy { mode, schedule, ..etrn })).await;
    server.advance_clock(Duration::from_secs(1));
    submit(&server, "two", &["two@example.test"]).await;
    wait_for_reason(&server, "two@example.test", "sending window").await;
    set_window(&server, "daily").await;
    assert!(branch.wait(2).await[1].contains("Subject: two"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_recipients_in_domain_aliases_can_be_excluded_from_forwarding() {
    let server = TestServer::new().await;
    let (domain, port) = split(&server, ForwardingPolicy::default()).await;
    let _branch = NextHop::start("127.0.0.7", port, WELL_BEHAVED).await;
    let mut client = server.transfer().await;
    client.expect("EHLO far.test", 250).await;
    client.expect("MAIL FROM:<pal@far.test>", 250).await;
    client.expect("RCPT TO:<there@example.org>", 250).await;
    let policy = ForwardingPolicy { exclude_aliases: true, ..ForwardingPolicy::default() };
    server.change(Change::put(domain, &policy)).await;
    client.expect("RCPT TO:<other@example.org>", 550).await;
    client.expect("RCPT TO:<other@EXAMPLE.test>", 250).await;
    client.expect("RCPT TO:<anna@example.org>", 250).await;
}
