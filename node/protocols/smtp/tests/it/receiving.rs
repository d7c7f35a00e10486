//! Tests for inbound mail and submission with real sockets, store, directory and authentication.

use std::{collections::HashSet, time::Duration};

use posthouse_directory::{Account, AccountId, Actor, Change, Domain, DomainId, key, new_id};
use posthouse_smtp::Timeouts;
use posthouse_testkit::eventually;

use crate::support;
use crate::support::{Client, NextHop, TestServer, next_hop::WELL_BEHAVED};

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_reaches_all_mailboxes_and_survives_a_restart() {
    let mut site = TestServer::new().await;
    let mut client = site.transfer().await;
    let to = ["anna@example.test", "ben@example.org", "info-x@example.test", "eve@example.test"];
    let reply = client.mail("bob@sender.test", &to, MESSAGE).await;
    assert!(reply.starts_with("250 2.0.0 message accepted (id "), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
    site.restart().await;
    for name in ["anna", "ben", "eve"] {
        let inbox = site.inbox(name).await;
        assert_eq!(inbox.len(), 1, "{name}: one copy, though two addresses lead to anna");
        assert!(inbox[0].starts_with("Return-Path: <bob@sender.test>\r\n"), "{}", inbox[0]);
        assert!(inbox[0].contains("Received: from client.test ([127.0.0.1])\r\n\tby mail.example.test (Posthouse) with ESMTP id "), "{}", inbox[0]);
        assert!(inbox[0].ends_with(MESSAGE));
    }
    assert!(site.spool().await.is_empty());
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    assert_eq!(site.inbox("anna").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_retry_after_lost_reply_is_deduplicated() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let message = format!(
        "From: anna@example.test\r\nDate: Thu, 17 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@x>\r\n{MESSAGE}"
    );
    let to = ["ben@example.test", "friend@partner.test"];
    for _ in 0..2 {
        let mut client = site.transfer().await;
        client.mail("bob@sender.test", &to[..1], &message).await;
        let mut client = site.authenticated("anna").await;
        client.transaction("anna@example.test", &to[..1], &message).await;
        client.transaction("anna@example.test", &to[1..], &message).await;
        site.wait_for_spool(<[_]>::is_empty).await;
    }
    assert_eq!(site.inbox("ben").await.len(), 2, "one from each sender");
    // Relayed mail is not deduplicated, because it may have failed remotely and been resent on
    // purpose.
    assert_eq!(hop.seen.lock().unwrap().messages.len(), 2);
    // The same message with different recipients is not a duplicate.
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["ben@example.test", "anna@example.test"], &message).await;
    assert_eq!((site.inbox("ben").await.len(), site.inbox("anna").await.len()), (3, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_client_cannot_relay() {
    let site = TestServer::new().await;
    let mut client = site.transfer().await;
    client.expect("EHLO mail.example.test", 250).await; // The client uses this server's own name.
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    for (recipient, code) in [
        ("anna@example.test", 250),
        ("ANNA@EXAMPLE.TEST", 250),
        ("anna@xn--bcher-kva.test", 250),
        ("\"anna\"@example.test", 250),
        ("Postmaster", 250),
        ("postmaster@example.test", 250),
        ("team@example.test", 250),
        ("out@example.test", 250), // An administrator has pointed this alias at an external address.
        ("nobody@example.test", 550),
        ("x@elsewhere.test", 550),
        ("@example.test:x@elsewhere.test", 501),
        ("@a.test,@example.test:x@elsewhere.test", 501),
        ("x%elsewhere.test@example.test", 550),
        ("elsewhere.test!x@example.test", 550),
        ("\"x@elsewhere.test\"@example.test", 550),
        ("\"x@elsewhere.test\"", 501),
        ("x%elsewhere.test", 550),
        ("x..y@elsewhere.test", 550),
        ("x@elsewhere.test@example.test", 501),
        ("x@[127.0.0.1]", 550),
        ("x@mail.example.test", 550),
        ("anna@ex\u{430}mple.test", 553), // The domain contains a Cyrillic letter.
        ("anna@xn--exmple-4nf.test", 550),
        ("anna@example.test.", 501),
    ] {
        let reply = client.command(&format!("RCPT TO:<{recipient}>")).await;
        assert!(reply.starts_with(&code.to_string()), "{recipient}: {reply}");
        if code > 500 {
            client = site.transfer().await; // A new connection avoids the error limit.
            client.expect("EHLO mail.example.test", 250).await;
            client.expect("MAIL FROM:<anna@example.test>", 250).await;
        }
    }
    let mut client = site.transfer().await;
    client.expect("EHLO x.test", 250).await;
    client.expect("MAIL FROM:<a@x.test> SMTPUTF8", 250).await;
    client.expect("RCPT TO:<anna@bücher.test>", 250).await;
    client.expect("RCPT TO:<anna@ex\u{430}mple.test>", 550).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_recipients_cause_no_backscatter() {
    let site = TestServer::new().await;
    let mut refused = 0;
    while refused < 1000 {
        let mut client = site.transfer().await;
        client.expect("EHLO x.test", 250).await;
        client.expect("MAIL FROM:<victim@elsewhere.test>", 250).await;
        loop {
            let reply = client.command(&format!("RCPT TO:<u{refused}@example.test>")).await;
            if reply.starts_with("421") || reply.is_empty() {
                break;
            }
            assert!(reply.starts_with("550 5.1.1"), "{reply}");
            refused += 1;
            if reply.contains("421") {
                break;
            }
        }
    }
    assert!(site.spool().await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_mailbox_is_rejected_but_does_not_block_its_group() {
    let site = TestServer::new().await;
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    client.expect("MAIL FROM:<bob@sender.test> SIZE=100", 250).await;
    client.expect("RCPT TO:<full@example.test>", 250).await; // The mailbox does not exist yet, so the quota is checked at the end of data.
    client.expect("DATA", 354).await;
    client.send(MESSAGE.as_bytes()).await;
    client.expect(".", 552).await;
    client.expect("MAIL FROM:<bob@sender.test> SIZE=100", 250).await;
    let reply = client.expect("RCPT TO:<full@example.test>", 552).await;
    assert!(reply.contains("5.2.2"), "{reply}");
    client.expect("RSET", 250).await;
    let reply = client.transaction("bob@sender.test", &["team@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
    assert_eq!((site.inbox("anna").await.len(), site.inbox("ben").await.len()), (2, 1));
    let spool =
        site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts > 0)).await;
    assert_eq!(spool[0].recipients[0].recipient.address, "full@example.test");
    assert_eq!(spool[0].recipients[0].last_error.as_deref(), Some("the mailbox is full"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submission_requires_tls_auth_and_owned_addresses() {
    let site = TestServer::new().await;
    let mut client = Client::connect(site.submission).await;
    let ehlo = client.expect("EHLO x.test", 250).await;
    assert!(ehlo.contains("STARTTLS") && !ehlo.contains("AUTH"), "{ehlo}");
    client.expect("AUTH PLAIN AGFubmEAeA==", 530).await;
    client.expect("MAIL FROM:<anna@example.test>", 530).await;
    client.start_tls().await;
    let ehlo = client.expect("EHLO x.test", 250).await;
    assert!(!ehlo.contains("STARTTLS") && ehlo.contains("AUTH PLAIN LOGIN"), "{ehlo}");
    client.expect("AUTH PLAIN AGFubmEAeA==", 535).await;
    client.expect("AUTH LOGIN", 334).await;
    client.expect("*", 501).await;
    client.authenticate("anna", support::PASSWORD).await;
    for (sender, code) in [
        ("anna@example.test", 250),
        ("anna@example.org", 250),
        ("ben@example.test", 553),
        ("team@example.test", 553),
        ("info-x@example.test", 553),
        ("anna@elsewhere.test", 553),
    ] {
        client.expect(&format!("MAIL FROM:<{sender}>"), code).await;
        client.expect("RSET", 250).await;
    }
    for (header, code) in [
        ("From: Anna <anna@example.test>\r\n", 250),
        ("From: \"ben@example.test\" <anna@example.test>\r\n", 250),
        ("From: anna@example.test\r\nSender: anna@example.org\r\n", 250),
        ("Subject: no From\r\n", 250),
        ("From: Ben <ben@example.test>\r\n", 550),
        ("From: anna@example.test, ben@example.test\r\n", 550),
        ("From: anna@example.test\r\nSender: ben@example.test\r\n", 550),
        ("From: team@example.test\r\n", 550),
        ("From: anna@example.test\r\nFrom: ben@example.test\r\n", 554),
        ("From: anna@example.test\r\nfrom : ben@example.test\r\n", 554),
        ("From: ben@example.test <anna@example.test>\r\n", 250),
        ("From: <ben@example.test> <anna@example.test>\r\n", 554),
        ("From: Undisclosed: anna@example.test;\r\n", 250),
        ("From: anna@example.test\r\nthis is no field\r\nFrom: ben@example.test\r\n", 554),
        ("From: =?utf-8?q?ben=40example.test?=\r\n", 554),
    ] {
        let message = format!("{header}\r\nhello\r\n");
        let reply = client.transaction("anna@example.test", &["ben@example.test"], &message).await;
        assert!(reply.starts_with(&code.to_string()), "{header:?}: {reply}");
        client = site.authenticated("anna").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unqualified_login_uses_the_domain_of_the_local_ip_address() {
    let site = TestServer::new().await;
    let domain = DomainId(new_id());
    let branch = Domain {
        id: domain,
        name: "branch.test".into(),
        aliases: Vec::new(),
        primary: false,
        description: String::new(),
    };
    let ben = Account::clone(&site.directory.user_by_login("ben").unwrap());
    let ben = Account { id: AccountId(new_id()), domain, ..ben };
    let changes = vec![Change::PutDomain(branch), Change::PutAccount(Box::new(ben))];
    site.directory.change(Actor::System("test".into()), Change::All(changes)).await.unwrap();
    for (addresses, domain) in [
        ("", "example.test"),
        ("127.0.0.1=branch.test", "branch.test"),
        ("::1=branch.test", "example.test"),
    ] {
        site.set(key::DOMAIN_ADDRESSES, &format!("{addresses:?}")).await;
        let mut client = site.authenticated("ben").await;
        client.expect(&format!("MAIL FROM:<ben@{domain}>"), 250).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submission_completes_header_and_hides_client_address() {
    let site = TestServer::new().await;
    let mut client = site.authenticated("anna").await;
    let message = "From: anna@example.test\r\nBcc: ben@example.test,\r\n secret@x.test\r\nSubject: a\r\n\r\nx\r\n";
    let reply = client.transaction("anna@example.test", &["ben@example.test"], message).await;
    assert!(reply.starts_with("250"), "{reply}");
    let inbox = site.inbox("ben").await;
    let parsed = mail_parser::MessageParser::default().parse(&inbox[0]).unwrap();
    assert!(
        parsed.date().is_some() && parsed.message_id().unwrap().ends_with("@mail.example.test")
    );
    assert!(
        !inbox[0].contains("secret")
            && !inbox[0].contains("127.0.0.1")
            && !inbox[0].contains("anna.test")
    );
    assert!(inbox[0].contains("with ESMTPSA (TLS1.3 "), "{}", inbox[0]);
    let own = "Date: Tue, 24 Nov 2026 10:00:00 +0000\r\nMessage-ID: <mine@x>\r\nFrom: anna@example.test\r\n\r\nx\r\n";
    client.transaction("anna@example.test", &["ben@example.test"], own).await;
    assert!(site.inbox("ben").await[1].ends_with(own), "what is there stays as it is");
    let text = "wort ".repeat(1000);
    let long = own.replace("\r\n\r\nx", &format!("\r\n\r\n{text}"));
    client.transaction("anna@example.test", &["ben@example.test"], &long).await;
    let message = site.inbox("ben").await.remove(2);
    assert!(message.lines().all(|line| line.len() <= 998), "other servers refuse longer lines");
    let parsed = mail_parser::MessageParser::default().parse(&message).unwrap();
    assert_eq!(parsed.body_text(0).unwrap().trim_end(), text.trim_end());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn smuggled_messages_are_not_delivered() {
    let site = TestServer::new().await;
    let ends = ["\n.\n", "\n.\r\n", "\r.\r\n", "\r\n.\n", "\r\n.\r", "\r.\r"];
    let smuggled = "MAIL FROM:<admin@example.test>\r\nRCPT TO:<ben@example.test>\r\nDATA\r\nSubject: smuggled\r\n\r\nx\r\n";
    for end in ends {
        let mut client = site.transfer().await;
        let text = format!("Subject: a\r\n\r\nx{end}{smuggled}");
        let reply = client.mail("a@x.test", &["anna@example.test"], &text).await;
        assert!(reply.starts_with("250"), "{end:?}: {reply}");
        client.expect("MAIL FROM:<a@x.test>", 250).await;
        client.expect("RCPT TO:<anna@example.test>", 250).await;
        let chunk = format!("BDAT {} LAST\r\n{text}", text.len());
        client.send(chunk.as_bytes()).await;
        assert!(client.reply().await.starts_with("250"), "{end:?}");
        client.expect("NOOP", 250).await;
    }
    let inbox = site.inbox("anna").await;
    assert_eq!(inbox.len(), 2 * ends.len());
    let whole = format!("\r\n\r\nx\r\n.\r\n{smuggled}");
    assert!(inbox.iter().all(|message| message.ends_with(&whole)), "{inbox:?}");
    assert!(site.inbox("ben").await.is_empty());
    let mut client = site.transfer().await;
    let reply = client.mail("a@x.test", &["anna@example.test"], "x\r\n\0.\r\n").await;
    assert!(reply.starts_with("554 5.6.0"), "{reply}");
}

/// Replays the session of a device that ignores the RFCs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_conforming_local_scanner_can_deliver() {
    let site = TestServer::new().await;
    let mut client = Client::connect(site.transfer).await;
    client.expect("EHLO My Scanner", 250).await;
    client.expect("mail from: scanner SIZE=", 250).await;
    client.expect("rcpt to:anna ORCPT=rfc822;root", 250).await;
    client.expect("data", 354).await;
    let picture = "x".repeat(300_000);
    client.send(format!("Subject: Scan\n\n{picture}\n.\nEnd").as_bytes()).await;
    let reply = client.command("\r\n.").await;
    let id = reply.strip_prefix("250 2.0.0 message accepted (id ").and_then(|r| r.get(..16));
    client.expect("QUIT", 221).await;
    let inbox = site.inbox("anna").await;
    let start = "Return-Path: <scanner@example.test>\r\nDelivered-To: anna@example.test\r\nReceived: from My_Scanner ([127.0.0.1])\r\n";
    assert!(inbox[0].starts_with(start), "{}", &inbox[0][..400]);
    assert!(inbox[0].contains(&format!(" id {}\r\n", id.unwrap())), "{}", &inbox[0][..400]);
    assert!(inbox[0].ends_with(&format!("\r\n\r\n{picture}\r\n.\r\nEnd\r\n")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delivered_to_shows_only_the_recipients_own_address() {
    let site = TestServer::new().await;
    let mut client = site.transfer().await;
    let to = ["anna@example.test", "info-x@example.org", "ben@example.org", "eve@example.test"];
    // An existing Delivered-To field from another server does not indicate a loop.
    let message = format!("Delivered-To: anna@example.test\r\n{MESSAGE}");
    client.mail("bob@sender.test", &to, &message).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    for (name, seen) in [("anna", None), ("ben", Some("ben@example.org")), ("eve", None)] {
        let inbox = site.inbox(name).await;
        assert_eq!(inbox.len(), 1, "{name}");
        let (ours, theirs) = inbox[0].split_once("Received: ").unwrap();
        let line = seen.map(|to| format!("Delivered-To: {to}\r\n")).unwrap_or_default();
        assert_eq!(ours, format!("Return-Path: <bob@sender.test>\r\n{line}"), "{name}");
        assert!(theirs.ends_with(&message));
    }
    client.transaction("bob@sender.test", &["team@example.test"], MESSAGE).await;
    for name in ["anna", "ben"] {
        let inbox = site.inbox(name).await;
        assert!(inbox[1].contains("\r\nDelivered-To: team@example.test\r\n"), "{}", inbox[1]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_clients_time_out_without_affecting_others() {
    // Each server shortens only the timeouts under test, so that none expires during an ordinary command.
    let timeouts = Timeouts { command: Duration::from_millis(400), ..Timeouts::default() };
    let site = TestServer::with_timeouts(timeouts).await;
    let mut slow = site.transfer().await;
    slow.send_slowly(b'E', 3).await;
    assert!(slow.reply().await.starts_with("421 4.4.2"));

    let timeouts = Timeouts {
        data_idle: Duration::from_millis(300),
        data_total: Duration::from_millis(600),
        ..Timeouts::default()
    };
    let site = TestServer::with_timeouts(timeouts).await;
    let mut dripping = site.transfer().await;
    dripping.expect("EHLO x.test", 250).await;
    dripping.expect("MAIL FROM:<a@x.test>", 250).await;
    dripping.expect("RCPT TO:<anna@example.test>", 250).await;
    dripping.expect("DATA", 354).await;
    dripping.send_slowly(b'x', 5).await;
    assert!(dripping.reply().await.starts_with("421 4.4.2"));

    let timeouts = Timeouts {
        bare_terminator: Duration::from_millis(100),
        handshake: Duration::from_millis(300),
        ..Timeouts::default()
    };
    let site = TestServer::with_timeouts(timeouts).await;
    let mut stalled = tokio::net::TcpStream::connect(site.submissions).await.unwrap();
    let mut byte = [0];
    let read = tokio::io::AsyncReadExt::read(&mut stalled, &mut byte);
    assert_eq!(tokio::time::timeout(support::TEST_TIMEOUT, read).await.unwrap().unwrap_or(0), 0);
    let mut broken = site.transfer().await;
    broken.expect("EHLO x.test", 250).await;
    broken.expect("MAIL FROM:<a@x.test>", 250).await;
    broken.expect("RCPT TO:<anna@example.test>", 250).await;
    broken.expect("DATA", 354).await;
    broken.send(b"hello\n.\n").await;
    assert!(broken.reply().await.starts_with("554 5.6.0"));
    let mut client = site.transfer().await;
    assert!(client.mail("a@x.test", &["anna@example.test"], MESSAGE).await.starts_with("250"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_per_ip_address_are_limited() {
    let site = TestServer::new().await;
    site.set(key::SESSIONS_PER_ADDRESS, "3").await;
    let mut held = Vec::new();
    for _ in 0..3 {
        held.push(site.transfer().await);
    }
    let mut stream = tokio::net::TcpStream::connect(site.transfer).await.unwrap();
    let mut text = String::new();
    tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut text).await.unwrap();
    assert_eq!(text, "421 4.7.0 too many connections\r\n");
    drop(held.pop());
    let greeting = async || {
        let mut stream = tokio::net::TcpStream::connect(site.transfer).await.unwrap();
        let mut start = [0; 3];
        tokio::io::AsyncReadExt::read_exact(&mut stream, &mut start).await.unwrap();
        String::from_utf8_lossy(&start).into_owned()
    };
    eventually("a free connection", greeting, |code| code == "220").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn authenticated_connections_count_per_user_not_per_ip_address() {
    let site = TestServer::new().await;
    site.set(key::SESSIONS_PER_ADDRESS, "2").await;
    let mut held = Vec::new();
    for name in ["anna", "ben", "anna", "ben"] {
        held.push(site.authenticated(name).await);
    }
    let mut third = Client::connect_tls(site.submissions).await;
    third.expect("EHLO x.test", 250).await;
    // Only unauthenticated connections count towards the limit for the IP address.
    let _unauthenticated = [site.transfer().await, site.transfer().await];
    let mut stream = tokio::net::TcpStream::connect(site.transfer).await.unwrap();
    let mut text = String::new();
    tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut text).await.unwrap();
    assert_eq!(text, "421 4.7.0 too many connections\r\n");
    // A client on the implicit TLS port also receives the reply.
    let _last = Client::connect_tls(site.submissions).await;
    let refusal = Client::read_tls_greeting(site.submissions).await;
    assert_eq!(refusal, "421 4.7.0 too many connections\r\n");
    // This step comes last because the server counts the rejected connection until after it has sent the reply.
    use base64::{Engine, engine::general_purpose::STANDARD};
    let plain = STANDARD.encode(format!("\0anna\0{}", support::PASSWORD));
    let reply = third.command(&format!("AUTH PLAIN {plain}")).await;
    assert_eq!(reply, "421 4.7.0 too many connections for this user\r\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn auth_and_vrfy_replies_do_not_reveal_accounts() {
    let site = TestServer::new().await;
    let mut replies = HashSet::new();
    for name in ["anna", "nobody", "eve", "team"] {
        let mut client = Client::connect_tls(site.submissions).await;
        client.expect("EHLO x.test", 250).await;
        use base64::{Engine, engine::general_purpose::STANDARD};
        let plain = STANDARD.encode(format!("\0{name}\0wrong password"));
        replies.insert(client.command(&format!("AUTH PLAIN {plain}")).await);
        replies.insert(client.command(&format!("VRFY {name}")).await);
        replies.insert(client.command(&format!("RCPT TO:<{name}@example.test>")).await);
    }
    assert_eq!(replies.len(), 3, "{replies:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_group_is_not_reported_as_an_unknown_user() {
    use posthouse_directory::{AccountKind, GroupInfo, Rights};
    let site = TestServer::new().await;
    let group = AccountKind::Group(GroupInfo { members: Vec::new(), rights: Rights::None });
    site.put_account(posthouse_testkit::account(site.domain, "empty", group)).await;
    let mut client = site.authenticated("anna").await;
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    let reply = client.command("RCPT TO:<empty@example.test>").await;
    assert_eq!(reply, "550 5.1.1 this group has no members who can receive mail\r\n");
}
