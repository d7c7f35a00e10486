//! Tests for mail to leavers: at RCPT, from the spool, through groups and aliases, and forwarded
//! externally.

use std::time::Duration;

use posthouse_directory::{
    AccountId, AccountState, Change, LeaverMail, LeaverPolicy, Resolution, key,
};
use posthouse_store::{Request, SpoolEntry};

use crate::support;
use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";
const LEFT: &str = "550 5.1.6 recipient has left the organisation and no longer accepts mail\r\n";

fn id(site: &TestServer, name: &str) -> AccountId {
    AccountId(site.mailbox(name).0)
}

async fn policy(site: &TestServer, mail: LeaverMail, outside: bool) {
    let domain = site.directory.domains()[0].id;
    let policy = LeaverPolicy { mail, outside };
    site.change(LeaverPolicy::set(domain, Some(&policy))).await;
}

async fn leaves(site: &TestServer, name: &str) {
    let state = AccountState::Disabled("gone".into());
    site.change(Change::SetState { account: id(site, name), state }).await;
}

fn forward(to: &str, copy: bool) -> LeaverMail {
    LeaverMail::Forward { to: to.into(), copy }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaver_policy_applies_at_rcpt_to_all_senders() {
    let site = TestServer::new().await;
    let mut external = site.transfer().await;
    external.mail("bob@sender.test", &["eve@example.test"], MESSAGE).await;
    assert_eq!(site.inbox("eve").await.len(), 1, "kept as long as nobody says anything else");
    policy(&site, LeaverMail::Reject, false).await;
    let mut user = site.authenticated("anna").await;
    for (client, from) in [(&mut external, "bob@sender.test"), (&mut user, "anna@example.test")] {
        client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
        assert_eq!(client.command("RCPT TO:<eve@example.test>").await, LEFT);
        client.expect("RSET", 250).await;
    }
    site.change(LeaverMail::set(id(&site, "eve"), Some(&forward("ben", true)))).await;
    external.mail("bob@sender.test", &["eve@example.test"], MESSAGE).await;
    assert_eq!((site.inbox("eve").await.len(), site.inbox("ben").await.len()), (2, 1));
    // A leaver does not block mail to the group.
    leaves(&site, "ben").await;
    external.mail("bob@sender.test", &["team@example.test"], MESSAGE).await;
    assert_eq!((site.inbox("anna").await.len(), site.inbox("ben").await.len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_forward_needs_permission_and_is_not_an_open_relay() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let eve = id(&site, "eve");
    site.change(LeaverMail::set(eve, Some(&forward("eve@partner.test", false)))).await;
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["eve@example.test"], MESSAGE).await;
    assert_eq!(site.inbox("eve").await.len(), 1);
    policy(&site, LeaverMail::Keep, true).await;
    client.mail("bob@sender.test", &["eve@example.test"], MESSAGE).await;
    hop.wait(1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("eve").await.len(), 1);
    // The envelope sender is unchanged, and the forward cannot be used to reach other addresses.
    let commands = hop.commands();
    assert!(commands.iter().any(|c| c.starts_with("MAIL FROM:<bob@sender.test>")), "{commands:?}");
    assert!(
        commands.iter().any(|c| c == "RCPT TO:<eve@partner.test> ORCPT=rfc822;eve@example.test"),
        "{commands:?}"
    );
    client.expect("MAIL FROM:<bob@sender.test>", 250).await;
    for to in [
        "eve@partner.test",
        "someone@partner.test",
        "eve%partner.test@example.test",
        "eve@partner.test@example.test",
        "\"eve@partner.test\"@example.test",
        "@example.test:eve@partner.test",
    ] {
        let reply = client.command(&format!("RCPT TO:<{to}>")).await;
        assert!(reply.starts_with('5'), "{to}: {reply}");
    }
    client.expect("RSET", 250).await;
    // A subaddress of the leaver is forwarded to the same target.
    let own = "eve+someone=partner.test@example.test";
    client.transaction("bob@sender.test", &[own], MESSAGE).await;
    hop.wait(2).await;
    let mut rcpts = hop.commands().into_iter().filter(|command| command.starts_with("RCPT"));
    assert!(rcpts.all(|command| command.starts_with("RCPT TO:<eve@partner.test>")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_loop_is_rejected() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    policy(&site, forward("eve@partner.test", false), true).await;
    let mut client = site.transfer().await;
    client.expect("EHLO client.test", 250).await;
    let mut message = MESSAGE.to_owned();
    for round in 1..=3 {
        let reply = client.transaction("bob@sender.test", &["eve@example.test"], &message).await;
        assert!(reply.starts_with("250"), "{round}: {reply}");
        message = String::from_utf8(hop.wait(round).await.pop().unwrap().into()).unwrap();
    }
    let reply = client.transaction("bob@sender.test", &["eve@example.test"], &message).await;
    assert_eq!(reply, "554 5.4.6 mail loop detected\r\n");
    // Local delivery succeeds however often the message has passed through this server.
    let reply = client.transaction("bob@sender.test", &["anna@example.test"], &message).await;
    assert!(reply.starts_with("250"), "{reply}");
}

/// Sends a message to anna and the team. The copy for `full` stays in the spool.
async fn queue_for_full_mailbox(site: &TestServer) -> Vec<SpoolEntry> {
    let mut client = site.transfer().await;
    let to = ["anna@example.test", "full@example.test"];
    site.set(key::QUOTA_BYTES, "0").await;
    client.expect("EHLO client.test", 250).await;
    client.expect("MAIL FROM:<bob@sender.test>", 250).await;
    client.expect(&format!("RCPT TO:<{}>", to[0]), 250).await;
    client.expect("RCPT TO:<team@example.test>", 250).await;
    client.expect("DATA", 354).await;
    client.send(MESSAGE.as_bytes()).await;
    client.expect(".", 250).await;
    site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_mail_follows_the_policy_at_delivery_time() {
    for (mail, ben, bounces) in
        [(forward("eve@example.test", false), 1, false), (LeaverMail::Reject, 1, true)]
    {
        let site = TestServer::new().await;
        let spool = queue_for_full_mailbox(&site).await;
        assert_eq!(spool[0].recipients[0].recipient.address, "full@example.test");
        leaves(&site, "full").await;
        site.dns.domain("sender.test", "127.0.0.2");
        let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
        site.change(LeaverMail::set(id(&site, "full"), Some(&mail))).await;
        site.advance_clock(Duration::from_secs(120));
        if bounces {
            let report = String::from_utf8(hop.wait(1).await.pop().unwrap().into()).unwrap();
            assert!(report.contains("Status: 5.1.6"), "{report}");
        } else {
            site.wait_for_inbox("eve", 1).await;
        }
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!(site.inbox("ben").await.len(), ben, "{mail:?}");
        assert!(site.inbox("full").await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deferred_local_copy_is_not_forwarded_twice() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    leaves(&site, "full").await;
    policy(&site, forward("full@partner.test", true), true).await;
    queue_for_full_mailbox(&site).await;
    hop.wait(1).await;
    let mailbox = site.mailbox("full");
    site.stores
        .request(Request::BeginMailbox { mailbox, quota: support::UNLIMITED })
        .await
        .unwrap();
    site.advance_clock(Duration::from_secs(120));
    site.wait_for_inbox("full", 1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(hop.seen.lock().unwrap().messages.len(), 1);
    let Resolution { targets, .. } = site.directory.resolve("full@example.test");
    assert_eq!(targets.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_that_forwards_to_a_deleted_account_keeps_the_message() {
    let site = TestServer::new().await;
    site.set_script("anna", "redirect \"ben@example.test\";").await;
    site.change(Change::RemoveAccount(id(&site, "ben"))).await;
    site.transfer().await.mail("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    site.wait_for_inbox("anna", 1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
}
