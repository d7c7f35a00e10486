//! Tests for users who are restricted to their own domain or have a lower message size limit.

use posthouse_directory::{
    Account, AccountId, Actor, Change, Domain, DomainId, Kind, MailLimits, User, fresh_id,
};

use crate::support;
use crate::support::{Client, NextHop, Site, next_hop::POLITE};

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";
const REPORT: &str =
    "Subject: failed\r\nContent-Type: multipart/report; boundary=x\r\n\r\n--x--\r\n";
const LEADS_OUTSIDE: &str = "550 5.7.1 your account sends mail inside its own domain only, and this address leads outside\r\n";
const NOT_FROM_OUTSIDE: &str = "550 5.7.1 this address does not take mail from outside\r\n";
const INSIDE: MailLimits = MailLimits { own_domain_only: true, message_bytes: None };

async fn change(site: &Site, change: Change) {
    site.directory.change(Actor::System("test".into()), change).await.unwrap();
}

fn id(site: &Site, name: &str) -> AccountId {
    let domain = site.directory.domains()[0].id;
    site.directory.named(domain, name)[0].id()
}

async fn alias(site: &Site, name: &str, targets: &[&str]) {
    let mut account = site.directory.account(id(site, "out")).unwrap().as_ref().clone();
    (account.id, account.name) = (AccountId(fresh_id()), name.into());
    if let Kind::Alias(alias) = &mut account.kind {
        alias.targets = targets.iter().map(|target| (*target).into()).collect();
    }
    change(site, Change::PutAccount(Box::new(account))).await;
}

/// Sends MAIL and RCPT, and returns the reply to RCPT.
async fn may(client: &mut Client, from: &str, to: &str) -> String {
    client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
    let reply = client.command(&format!("RCPT TO:<{to}>")).await;
    client.expect("RSET", 250).await;
    reply
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_of_the_own_domain_only_is_neither_sent_out_nor_taken_from_outside() {
    let site = Site::new().await;
    // Another local domain also counts as external.
    let branch = DomainId(fresh_id());
    let domain = Domain {
        id: branch,
        name: "branch.test".into(),
        aliases: Vec::new(),
        primary: false,
        description: String::new(),
    };
    change(&site, Change::PutDomain(domain)).await;
    let mut zoe = Account::clone(&site.directory.account(id(&site, "ben")).unwrap());
    (zoe.id, zoe.name, zoe.domain) = (AccountId(fresh_id()), "zoe".into(), branch);
    zoe.kind =
        Kind::User(User { password: zoe.user().unwrap().password.clone(), ..User::default() });
    change(&site, Change::PutAccount(Box::new(zoe))).await;
    alias(&site, "anna", &["anna", "anna@partner.test"]).await;
    alias(&site, "both", &["anna", "friend@partner.test"]).await;
    alias(&site, "self", &["ben"]).await;

    let (anna, ben, bob) = ("anna@example.test", "ben@example.test", "bob@sender.test");
    let mut stranger = site.transfer().await;
    stranger.expect("EHLO sender.test", 250).await;
    let mut user = site.signed_on("ben").await;
    assert!(may(&mut user, ben, "friend@partner.test").await.starts_with("250"));
    assert!(may(&mut stranger, bob, ben).await.starts_with("250"));

    change(&site, INSIDE.set(id(&site, "ben"))).await;
    for (to, reply) in [
        (anna, "250 2.1.5 recipient ok\r\n"),
        ("anna@example.org", "250 2.1.5 recipient ok\r\n"),
        ("self@example.test", "250 2.1.5 recipient ok\r\n"),
        ("team@example.test", "250 2.1.5 recipient ok\r\n"),
        ("postmaster@example.test", "250 2.1.5 recipient ok\r\n"),
        ("friend@partner.test", LEADS_OUTSIDE),
        ("out@example.test", LEADS_OUTSIDE),
        ("both@example.test", LEADS_OUTSIDE),
        ("zoe@branch.test", LEADS_OUTSIDE),
        ("nobody@example.test", "550 5.1.1 no such mailbox\r\n"),
    ] {
        assert_eq!(may(&mut user, ben, to).await, reply, "{to}");
    }
    assert_eq!(may(&mut stranger, bob, ben).await, NOT_FROM_OUTSIDE);
    // A client that claims a local sender address without authenticating is external.
    assert_eq!(may(&mut stranger, anna, ben).await, NOT_FROM_OUTSIDE);
    let mut zoe = Client::connect_tls(site.submissions).await;
    zoe.expect("EHLO zoe.test", 250).await;
    zoe.sign_on("zoe@branch.test", support::PASSWORD).await;
    assert_eq!(may(&mut zoe, "zoe@branch.test", ben).await, NOT_FROM_OUTSIDE);

    // A restriction on a group applies to its members, including those of nested groups.
    change(&site, MailLimits::default().set(id(&site, "ben"))).await;
    assert!(may(&mut stranger, bob, ben).await.starts_with("250"));
    change(&site, INSIDE.set(id(&site, "team"))).await;
    assert_eq!(may(&mut stranger, bob, ben).await, NOT_FROM_OUTSIDE);
    assert_eq!(may(&mut stranger, bob, "team@example.test").await, NOT_FROM_OUTSIDE);
    assert_eq!(may(&mut user, ben, "friend@partner.test").await, LEADS_OUTSIDE);
    assert!(may(&mut stranger, bob, "postmaster@example.test").await.starts_with("250"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn others_behind_an_address_get_the_mail_and_reports_get_through() {
    let site = Site::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, POLITE).await;
    alias(&site, "pair", &["anna", "ben"]).await;
    change(&site, INSIDE.set(id(&site, "ben"))).await;
    let mut stranger = site.transfer().await;
    stranger.expect("EHLO sender.test", 250).await;
    // A success DSN would route the message through the queue, which does not apply the
    // restrictions.
    for from in ["", "bob@sender.test"] {
        stranger.expect(&format!("MAIL FROM:<{from}>"), 250).await;
        stranger.expect("RCPT TO:<pair@example.test> NOTIFY=SUCCESS", 250).await;
        stranger.expect("DATA", 354).await;
        stranger.send(MESSAGE.as_bytes()).await;
        stranger.expect(".", 250).await;
    }
    site.wait_for_inbox("anna", 2).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(site.inbox("ben").await.is_empty());

    let reply = stranger.mail_again("", &["ben@example.test"], MESSAGE).await;
    assert_eq!(reply, NOT_FROM_OUTSIDE, "anybody can leave the sender out");
    let reply = stranger.mail_again("", &["ben@example.test"], REPORT).await;
    assert!(reply.starts_with("250"), "{reply}");
    assert_eq!(site.inbox("ben").await.len(), 1);

    // The local recipient gets the message, but no copy is forwarded externally.
    alias(&site, "anna", &["anna", "anna@partner.test"]).await;
    stranger.mail_again("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    hop.wait(1).await;
    let mut user = site.signed_on("ben").await;
    let reply = user.mail_again("ben@example.test", &["anna@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_inbox("anna", 4).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(hop.seen.lock().unwrap().texts.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_can_have_a_smaller_largest_message() {
    let site = Site::new().await;
    let small = MailLimits { message_bytes: Some(1000), ..MailLimits::default() };
    change(&site, small.set(id(&site, "ben"))).await;
    let long = format!("{MESSAGE}{}", "more of the same\r\n".repeat(80));
    for (name, code) in
        [("ben", "552 5.3.4 message is larger than your account may send"), ("anna", "250")]
    {
        let mut user = site.signed_on(name).await;
        let from = format!("{name}@example.test");
        let reply = user.mail_again(&from, &["ben@example.test"], MESSAGE).await;
        assert!(reply.starts_with("250"), "{reply}");
        let reply = user.mail_again(&from, &["ben@example.test"], &long).await;
        assert!(reply.starts_with(code), "{name}: {reply}");
    }
    assert_eq!(site.inbox("ben").await.len(), 3);
}
