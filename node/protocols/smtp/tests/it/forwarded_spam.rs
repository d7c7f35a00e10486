//! Tests that spam is held instead of being forwarded to external addresses.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountKind, GroupInfo, LeaverMail, LeaverPolicy, Rights, key,
};
use posthouse_mta::{Quarantine, Requester, tracking::EventKind};
use posthouse_testkit::account;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const SPAMMER: &str = "a@bad.test";

/// Starts a server for which mail from [`SPAMMER`] is junk.
async fn start() -> (TestServer, NextHop) {
    let server = TestServer::new().await;
    server.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    server.dns.text("_dmarc.bad.test", "v=DMARC1; p=quarantine");
    server.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    server.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", server.remote_port, WELL_BEHAVED).await;
    (server, hop)
}

async fn send(server: &TestServer, from: &str, to: &str) {
    transfer(server, from, to).await;
    server.wait_for_spool(<[_]>::is_empty).await;
}

async fn transfer(server: &TestServer, from: &str, to: &str) {
    let message = format!(
        "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n\
         From: {from}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{to}@x>\r\n\
         Subject: for {to}\r\n\r\ntext\r\n"
    );
    let reply =
        server.transfer().await.mail(from, &[&format!("{to}@example.test")], &message).await;
    assert!(reply.starts_with("250"), "{to}: {reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spam_is_held_on_every_route_to_an_external_address_and_can_be_released() {
    let (server, hop) = start().await;
    server.add_alias("mixed", &["ben", "pal@partner.test"]).await;
    server.add_alias("*", &["all@partner.test"]).await;
    server.add_alias("postmaster", &["admin@partner.test"]).await;
    let mail = LeaverMail::Forward { to: "eve@partner.test".into(), copy: false };
    server
        .change(LeaverPolicy::set(server.domain, Some(&LeaverPolicy { mail, outside: true })))
        .await;
    let members = ["ben", "eve"].map(|name| AccountId(server.mailbox(name).0)).to_vec();
    let group = AccountKind::Group(GroupInfo { members, rights: Rights::None });
    server.put_account(account(server.domain, "group", group)).await;
    let quarantine = Quarantine::new(server.mta.clone());

    for (to, external) in [
        ("out", "friend@partner.test"),
        ("mixed", "pal@partner.test"),
        ("unknown", "all@partner.test"),
        ("eve", "eve@partner.test"),
        ("group", "eve@partner.test"),
    ] {
        let sent = hop.wait(0).await.len();
        send(&server, SPAMMER, to).await;
        assert_eq!(hop.wait(0).await.len(), sent, "{to}");
        let subject = format!("for {to}");
        server
            .wait_for_event(&subject, |one| one.what == EventKind::Held && one.to == [external])
            .await;

        let held = quarantine.list(server.mailbox("anna")).await.unwrap();
        assert_eq!(Vec::from_iter(held.iter().map(|one| quarantine.recipient(one))), [external]);
        quarantine
            .release(&held[0], &Requester::Administrator("anna".into()), false)
            .await
            .unwrap();
        assert!(hop.wait(sent + 1).await[sent].contains(&subject));
    }
    assert_eq!(server.folder("ben", "Junk").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_does_not_forward_spam_through_a_local_alias() {
    let (server, hop) = start().await;
    server.set_script("ben", "redirect \"out@example.test\";").await;
    send(&server, SPAMMER, "ben").await;
    assert_eq!(hop.wait(0).await, [""; 0]);
    assert_eq!(server.folder("ben", "Junk").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_mail_is_forwarded_and_so_is_spam_on_request() {
    let (server, hop) = start().await;
    send(&server, "a@good.test", "out").await;
    server.set(key::QUARANTINE_FORWARDED_SPAM, "false").await;
    send(&server, SPAMMER, "out").await;
    hop.wait(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn digest_lists_held_forwards_only_for_a_full_administrator() {
    let (server, _hop) = start().await;
    send(&server, SPAMMER, "out").await;
    server.add_alias("postmaster", &["ben"]).await;
    send(&server, SPAMMER, "out").await;
    let quarantine = Quarantine::new(server.mta.clone());
    let mailboxes = quarantine.mailboxes().await.0;
    assert_eq!(mailboxes.len(), 2);
    assert_eq!(quarantine.send_digests(&mailboxes, Timestamp(u64::MAX), "").await, (1, 0));
    assert!(server.wait_for_inbox("anna", 1).await[0].contains("friend@partner[.]test"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spam_that_was_queued_before_a_forward_was_set_is_held() {
    for (from, setting, is_held) in
        [(SPAMMER, "true", true), (SPAMMER, "false", false), ("a@good.test", "true", false)]
    {
        let (server, hop) = start().await;
        server.set(key::QUARANTINE_FORWARDED_SPAM, setting).await;
        // The copy for the member whose mailbox is full stays in the queue.
        transfer(&server, from, "team").await;
        server
            .wait_for_spool(|all| all.first().is_some_and(|one| one.recipients[0].attempts > 0))
            .await;
        let mail = LeaverMail::Forward { to: "home@partner.test".into(), copy: false };
        let policy = LeaverPolicy { mail, outside: true };
        server.change(LeaverPolicy::set(server.domain, Some(&policy))).await;
        server.disable(server.mailbox("full")).await;
        server.advance_clock(Duration::from_secs(120));
        server.wait_for_spool(<[_]>::is_empty).await;

        assert_eq!(hop.wait(0).await.len(), usize::from(!is_held), "{from} {setting}");
        let quarantine = Quarantine::new(server.mta.clone());
        let held = quarantine.list(server.mailbox("anna")).await.unwrap();
        let recipients = Vec::from_iter(held.iter().map(|one| quarantine.recipient(one)));
        assert_eq!(recipients, Vec::from_iter(is_held.then_some("home@partner.test")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn digest_that_lists_a_private_message_is_private() {
    for (sensitivity, expected) in [("Personal", false), ("Private", true)] {
        let (server, _hop) = start().await;
        let message = format!(
            "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n\
             From: {SPAMMER}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@x>\r\n\
             Subject: Doctor\r\nSensitivity: {sensitivity}\r\n\r\ntext\r\n"
        );
        server.transfer().await.mail(SPAMMER, &["out@example.test"], &message).await;
        server.wait_for_spool(<[_]>::is_empty).await;
        let quarantine = Quarantine::new(server.mta.clone());
        quarantine.send_digests(&[server.mailbox("anna")], Timestamp(u64::MAX), "").await;
        let digest = server.wait_for_inbox("anna", 1).await.remove(0);
        assert_eq!(posthouse_mime::privacy::is_private(digest.as_bytes()), expected);
    }
}
