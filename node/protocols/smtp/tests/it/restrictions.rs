//! Tests for users who are restricted to their own domain or have a lower message size limit.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Change, Domain, DomainId, DomainLimits, Forward,
    ForwardTo, Forwarding, GroupInfo, LeaverMail, LeaverPolicy, MailLimits, SendAs,
    SenderRestrictions, SourceAttributes, User, key, new_id,
};
use posthouse_store::{Flags, Message, NewItem, Request};

use crate::support;
use crate::support::{Client, NextHop, TestServer, next_hop::WELL_BEHAVED};

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";
const EXTERNAL_RECIPIENT_DENIED: &str = "550 5.7.1 your account may send only within its own \
    domain, and this address delivers to another domain\r\n";
const EXTERNAL_SENDER_DENIED: &str =
    "550 5.7.1 this address does not accept mail from external senders\r\n";
const OWN_DOMAIN_ONLY: MailLimits = MailLimits { own_domain_only: true, message_bytes: None };

fn id(site: &TestServer, name: &str) -> AccountId {
    let domain = site.directory.domains()[0].id;
    site.directory.entries_by_name(domain, name)[0].id()
}

async fn alias(site: &TestServer, name: &str, targets: &[&str]) {
    let mut account = site.directory.account(id(site, "out")).unwrap().as_ref().clone();
    (account.id, account.name) = (AccountId(new_id()), name.into());
    if let AccountKind::Alias(alias) = &mut account.kind {
        alias.targets = targets.iter().map(|target| (*target).into()).collect();
    }
    site.change(Change::PutAccount(Box::new(account))).await;
}

/// Sends MAIL and RCPT, and returns the reply to RCPT.
async fn rcpt_reply(client: &mut Client, from: &str, to: &str) -> String {
    client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
    let reply = client.command(&format!("RCPT TO:<{to}>")).await;
    client.expect("RSET", 250).await;
    reply
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn own_domain_restriction_blocks_external_mail_in_both_directions() {
    let site = TestServer::with_alias_of_user("anna", &["anna", "anna@partner.test"]).await;
    // Another local domain also counts as external.
    let branch = DomainId(new_id());
    let domain = Domain {
        id: branch,
        name: "branch.test".into(),
        aliases: Vec::new(),
        primary: false,
        description: String::new(),
    };
    site.change(Change::PutDomain(domain)).await;
    let mut zoe = Account::clone(&site.directory.account(id(&site, "ben")).unwrap());
    (zoe.id, zoe.name, zoe.domain) = (AccountId(new_id()), "zoe".into(), branch);
    zoe.kind = AccountKind::User(User {
        password: zoe.user().unwrap().password.clone(),
        ..User::default()
    });
    site.change(Change::PutAccount(Box::new(zoe))).await;
    alias(&site, "both", &["anna", "friend@partner.test"]).await;
    alias(&site, "self", &["ben"]).await;

    let (anna, ben, bob) = ("anna@example.test", "ben@example.test", "bob@sender.test");
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    let mut user = site.authenticated("ben").await;
    assert!(rcpt_reply(&mut user, ben, "friend@partner.test").await.starts_with("250"));
    assert!(rcpt_reply(&mut external, bob, ben).await.starts_with("250"));

    site.change(OWN_DOMAIN_ONLY.set(id(&site, "ben"))).await;
    for (to, reply) in [
        (anna, "250 2.1.5 recipient ok\r\n"),
        ("anna@example.org", "250 2.1.5 recipient ok\r\n"),
        ("self@example.test", "250 2.1.5 recipient ok\r\n"),
        ("team@example.test", "250 2.1.5 recipient ok\r\n"),
        ("postmaster@example.test", "250 2.1.5 recipient ok\r\n"),
        ("friend@partner.test", EXTERNAL_RECIPIENT_DENIED),
        ("out@example.test", EXTERNAL_RECIPIENT_DENIED),
        ("both@example.test", EXTERNAL_RECIPIENT_DENIED),
        ("zoe@branch.test", EXTERNAL_RECIPIENT_DENIED),
        ("nobody@example.test", "550 5.1.1 user unknown\r\n"),
    ] {
        assert_eq!(rcpt_reply(&mut user, ben, to).await, reply, "{to}");
    }
    assert_eq!(rcpt_reply(&mut external, bob, ben).await, EXTERNAL_SENDER_DENIED);
    // A client that claims a local sender address without authenticating is external.
    assert_eq!(rcpt_reply(&mut external, anna, ben).await, EXTERNAL_SENDER_DENIED);
    let mut zoe = Client::connect_tls(site.submissions).await;
    zoe.expect("EHLO zoe.test", 250).await;
    zoe.authenticate("zoe@branch.test", support::PASSWORD).await;
    assert_eq!(rcpt_reply(&mut zoe, "zoe@branch.test", ben).await, EXTERNAL_SENDER_DENIED);

    // A restriction on a group applies to its members, including those of nested groups.
    site.change(MailLimits::default().set(id(&site, "ben"))).await;
    assert!(rcpt_reply(&mut external, bob, ben).await.starts_with("250"));
    site.change(OWN_DOMAIN_ONLY.set(id(&site, "team"))).await;
    assert_eq!(rcpt_reply(&mut external, bob, ben).await, EXTERNAL_SENDER_DENIED);
    assert_eq!(rcpt_reply(&mut external, bob, "team@example.test").await, EXTERNAL_SENDER_DENIED);
    assert_eq!(rcpt_reply(&mut user, ben, "friend@partner.test").await, EXTERNAL_RECIPIENT_DENIED);
    assert!(rcpt_reply(&mut external, bob, "postmaster@example.test").await.starts_with("250"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restriction_spares_other_alias_targets() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    alias(&site, "pair", &["anna", "ben"]).await;
    site.change(OWN_DOMAIN_ONLY.set(id(&site, "ben"))).await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    // A success DSN would route the message through the queue, which does not apply the
    // restrictions.
    for from in ["", "bob@sender.test"] {
        external.expect(&format!("MAIL FROM:<{from}>"), 250).await;
        external.expect("RCPT TO:<pair@example.test> NOTIFY=SUCCESS", 250).await;
        external.expect("DATA", 354).await;
        external.send(MESSAGE.as_bytes()).await;
        external.expect(".", 250).await;
    }
    site.wait_for_inbox("anna", 2).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(site.inbox("ben").await.is_empty());

    let reply = external.transaction("", &["ben@example.test"], MESSAGE).await;
    assert_eq!(reply, EXTERNAL_SENDER_DENIED, "anybody can leave the sender out");

    // The local recipient gets the message, but no copy is forwarded externally.
    let forwarding = Forwarding { to: vec!["anna@partner.test".into()], copy: true };
    site.change(Change::put(id(&site, "anna"), &forwarding)).await;
    external.transaction("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    hop.wait(1).await;
    let mut user = site.authenticated("ben").await;
    let reply = user.transaction("ben@example.test", &["anna@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_inbox("anna", 4).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(hop.seen.lock().unwrap().messages.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_forward_of_a_colleague_neither_refuses_nor_frees_a_restricted_sender() {
    const HOME: &str = "home@partner.test";
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let domain = site.directory.domains()[0].id;
    site.change(OWN_DOMAIN_ONLY.set(id(&site, "ben"))).await;
    let policy = LeaverPolicy { mail: LeaverMail::Keep, outside: true };
    site.change(LeaverPolicy::set(domain, Some(&policy))).await;
    let ben = site.directory.account(id(&site, "ben")).unwrap();
    let mut client = site.authenticated("ben").await;

    for name in ["copied", "moved", "synced", "left"] {
        let user = site.add_user(name, User::default()).await;
        let changes = match name {
            "synced" => {
                let forward = Some(Forward { to: ForwardTo::Address(HOME.into()), copy: false });
                vec![SourceAttributes { forward, ..SourceAttributes::default() }.set(user)]
            }
            "left" => {
                let mut leaver = Account::clone(&site.directory.account(user).unwrap());
                leaver.state = AccountState::Disabled("left".into());
                let mail = LeaverMail::Forward { to: HOME.into(), copy: false };
                vec![Change::PutAccount(Box::new(leaver)), LeaverMail::set(user, Some(&mail))]
            }
            _ => {
                let forwarding = Forwarding { to: vec![HOME.into()], copy: name == "copied" };
                vec![Change::put(user, &forwarding)]
            }
        };
        site.change(Change::All(changes)).await;
        let (group_name, alias_name) = (format!("{name}.group"), format!("{name}.alias"));
        let members = AccountKind::Group(GroupInfo { members: vec![user], ..GroupInfo::default() });
        let mut group = Account::new(AccountId(new_id()), domain, group_name.as_str(), members);
        group.addresses.push(group_name.clone());
        site.change(Change::PutAccount(Box::new(group))).await;
        site.add_alias(&alias_name, &[name]).await;

        for local in [name, group_name.as_str(), alias_name.as_str()] {
            let to = [format!("{local}@example.test")];
            let reply = client.transaction("ben@example.test", &[to[0].as_str()], MESSAGE).await;
            assert!(reply.starts_with("250"), "{local}: {reply}");
            let invited = site.new_mta().check_invitation_recipients(&ben, &to).await;
            assert_eq!(invited, Ok(()), "{local}");
        }
        site.wait_for_inbox(name, 3).await;
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(hop.seen.lock().unwrap().messages.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_passes_a_restriction_only_if_it_quotes_the_mail_of_its_recipient() {
    let (anna, ben, team) = ("anna@example.test", "ben@example.test", "team@example.test");
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let closed = SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
    for name in ["anna", "team"] {
        site.change(SenderRestrictions::set(id(&site, name), Some(&closed))).await;
    }
    site.change(SendAs { members: true }.set(id(&site, "team"))).await;
    site.change(OWN_DOMAIN_ONLY.set(id(&site, "ben"))).await;
    let message =
        |from: &str, id: &str| format!("From: {from}\r\nMessage-ID: <{id}@x>\r\n{MESSAGE}");

    let mut user = site.authenticated("anna").await;
    for (from, id) in [(anna, "own"), (team, "as-team")] {
        user.transaction(from, &["pal@partner.test"], &message(from, id)).await;
    }
    // An alias sends on what a stranger has written in Anna's name.
    site.transfer().await.mail(anna, &["out@example.test"], &message(anna, "forged")).await;
    hop.wait(3).await;
    site.create_mailbox(id(&site, "ben"), None).await;
    let (filed, received) = (Message(message(ben, "filed").into()), site.env.clock.now());
    let messages = vec![NewItem { message: filed, flags: Flags::default(), received }];
    let append = Request::Append { mailbox: site.mailbox("ben"), folder: "Sent".into(), messages };
    site.stores.request(append).await.unwrap();

    for (to, genuine) in [(anna, "own"), (team, "as-team"), (ben, "filed")] {
        for quoted in ["own", "as-team", "filed", "forged"] {
            let report = format!(
                "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\
                 Content-Type: text/rfc822-headers\r\n\r\nMessage-ID: <{quoted}@x>\r\n\r\n--b--\r\n"
            );
            let reply = site.transfer().await.mail("", &[to], &report).await;
            let expected = if quoted == genuine { "250" } else { EXTERNAL_SENDER_DENIED };
            assert!(reply.starts_with(expected), "{quoted} to {to}: {reply}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn per_user_message_size_limit_is_enforced() {
    let site = TestServer::new().await;
    let small = MailLimits { message_bytes: Some(1000), ..MailLimits::default() };
    site.change(small.set(id(&site, "ben"))).await;
    let long = format!("{MESSAGE}{}", "more of the same\r\n".repeat(80));
    for (name, code) in
        [("ben", "552 5.3.4 message exceeds the size limit of your account"), ("anna", "250")]
    {
        let mut user = site.authenticated(name).await;
        let from = format!("{name}@example.test");
        let reply = user.transaction(&from, &["ben@example.test"], MESSAGE).await;
        assert!(reply.starts_with("250"), "{reply}");
        let reply = user.transaction(&from, &["ben@example.test"], &long).await;
        assert!(reply.starts_with(code), "{name}: {reply}");
    }
    assert_eq!(site.inbox("ben").await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_size_limit_applies_to_outgoing_mail_unless_the_user_has_a_limit() {
    let site = TestServer::new().await;
    let domain = site.directory.domains()[0].id;
    let limits = DomainLimits { message_bytes: Some(1000), ..DomainLimits::default() };
    site.change(Change::put(domain, &limits)).await;
    let own = MailLimits { message_bytes: Some(5000), ..MailLimits::default() };
    site.change(own.set(id(&site, "anna"))).await;
    let long = format!("{MESSAGE}{}", "more of the same\r\n".repeat(80));
    let send = async |name: &str| {
        let from = format!("{name}@example.test");
        site.authenticated(name).await.transaction(&from, &["ben@example.test"], &long).await
    };
    assert!(send("ben").await.starts_with("552 5.3.4"));
    assert!(send("anna").await.starts_with("250"));
    let inbound = site.transfer().await.mail("a@far.test", &["ben@example.test"], &long).await;
    assert!(inbound.starts_with("250"), "{inbound}");

    let (space, value) = (posthouse_directory::DocumentSpace::DomainLimits, Some("?".to_owned()));
    site.change(Change::PutDocument { space, key: domain.0.as_bytes().to_vec(), value }).await;
    // An unreadable limit defers the mail.
    let mut ben = site.authenticated("ben").await;
    ben.expect("MAIL FROM:<ben@example.test>", 250).await;
    ben.expect("RCPT TO:<anna@example.test>", 451).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_restriction_holds_through_aliases() {
    let site = TestServer::new().await;
    let team = id(&site, "team");
    let members_only =
        SenderRestrictions { only: Some(vec![team]), ..SenderRestrictions::default() };
    site.change(SenderRestrictions::set(team, Some(&members_only))).await;
    let carl = site.add_user("carl", User::default()).await;
    site.add_alias("everyone", &["team"]).await;
    site.add_alias("chain", &["everyone"]).await;
    site.add_alias("all*", &["team"]).await;
    site.add_alias("mixed", &["team", "ben"]).await;
    let mut member = site.authenticated("anna").await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    let bob = "bob@sender.test";
    for (from, name) in [(bob, "everyone+x"), (bob, "chain"), (bob, "all.of.us"), ("", "everyone")]
    {
        let to = format!("{name}@example.test");
        assert_eq!(rcpt_reply(&mut external, from, &to).await, EXTERNAL_SENDER_DENIED, "{to}");
        assert!(rcpt_reply(&mut member, "anna@example.test", &to).await.starts_with("250"));
    }

    let mixed = "mixed@example.test";
    assert!(external.transaction(bob, &[mixed], MESSAGE).await.starts_with("250"));
    site.settle().await;
    assert_eq!(site.inbox("ben").await.len(), 1);
    assert!(site.inbox("anna").await.is_empty());

    let carl = site.directory.account(carl).unwrap();
    for (to, is_allowed) in [(mixed, true), ("everyone@example.test", false)] {
        let checked = site.new_mta().check_invitation_recipients(&carl, &[to.into()]).await;
        assert_eq!(checked.is_ok(), is_allowed, "{to}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_users_may_send_and_invite_directly_and_through_aliases() {
    let site = TestServer::new().await;
    site.add_alias("everyone", &["team"]).await;
    let named = SenderRestrictions {
        only: Some(vec![id(&site, "ben")]),
        external: vec!["good.test".into()],
        ..SenderRestrictions::default()
    };
    site.change(SenderRestrictions::set(id(&site, "team"), Some(&named))).await;
    for (name, is_allowed) in [("ben", true), ("anna", false)] {
        let account = site.directory.account(id(&site, name)).unwrap();
        let mut client = site.authenticated(name).await;
        for to in ["team@example.test", "everyone@example.test"] {
            let reply = rcpt_reply(&mut client, &format!("{name}@example.test"), to).await;
            assert_eq!(reply.starts_with("250"), is_allowed, "{name} to {to}: {reply}");
            let invited = site.new_mta().check_invitation_recipients(&account, &[to.into()]).await;
            assert_eq!(invited.is_ok(), is_allowed, "{name} invites {to}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_external_senders_must_be_authenticated() {
    const UNVERIFIED: &str = "550 5.7.1 this group accepts mail only from named senders";
    const HOP: &str =
        "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP";
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.add_alias("everyone", &["team"]).await;
    for domain in ["good.test", "sub.good.test", "partner.test"] {
        site.dns.text(domain, "v=spf1 ip4:192.0.2.1 -all");
    }
    site.dns.text("forged.test", "v=spf1 ip4:192.0.2.99 ~all");
    let external = ["good.test", "bob@partner.test", "forged.test", "silent.test"];
    let named = SenderRestrictions {
        only: Some(Vec::new()),
        external: external.map(Into::into).into(),
        ..SenderRestrictions::default()
    };
    site.change(SenderRestrictions::set(id(&site, "team"), Some(&named))).await;
    for to in ["team@example.test", "everyone@example.test"] {
        let mut client = site.transfer().await;
        client.expect("EHLO relay.test", 250).await;
        for envelope in ["eve@partner.test", "a@sub.good.test", "anna@example.test", ""] {
            assert_eq!(rcpt_reply(&mut client, envelope, to).await, EXTERNAL_SENDER_DENIED);
        }
        for (envelope, from, expected) in [
            ("a@good.test", "b@good.test", "250"),
            ("Bob@Partner.test", "Bob <BOB@partner.test>", "250"),
            ("bob@partner.test", "eve@partner.test", UNVERIFIED),
            ("bob@partner.test", "a@good.test", UNVERIFIED),
            ("a@good.test", "a@good.test, eve@far.test", UNVERIFIED),
            ("a@good.test", "a@good.test\r\nFrom: eve@far.test", UNVERIFIED),
            ("a@forged.test", "a@forged.test", UNVERIFIED),
            ("a@silent.test", "a@silent.test", UNVERIFIED),
        ] {
            let message = format!("{HOP}\r\nFrom: {from}\r\n{MESSAGE}");
            let reply = site.transfer().await.mail(envelope, &[to], &message).await;
            assert!(reply.starts_with(expected), "{envelope}, {from} to {to}: {reply}");
        }
    }
}
