//! Tests for delivery from the spool to mock next hops.

use std::time::Duration;

use posthouse_cluster::{Environment, GroupId, Timestamp};
use posthouse_store::Request;

use crate::support;
use crate::support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED};

const MESSAGE: &str =
    "From: anna@example.test\r\nSubject: hello\r\n\r\nHow are you?\r\n.dot\r\n..two\r\n";

/// Submits a message as anna and asserts that it is accepted.
async fn submit(site: &TestServer, to: &[&str]) {
    let mut client = site.authenticated("anna").await;
    let reply =
        client.transaction("anna@example.test", to, &MESSAGE.replace("\r\n.", "\r\n..")).await;
    assert!(reply.starts_with("250"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_reaches_the_next_hop_unchanged() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    submit(&site, &["friend@partner.test", "other@partner.test", "ben@example.test"]).await;
    let texts = hop.wait(1).await;
    let commands = hop.commands();
    assert_eq!(commands[0], "EHLO mail.example.test");
    assert!(commands[1].starts_with("MAIL FROM:<anna@example.test> SIZE="), "{commands:?}");
    assert_eq!(&commands[2..4], ["RCPT TO:<friend@partner.test>", "RCPT TO:<other@partner.test>"]);
    assert!(
        !texts[0].starts_with("Return-Path") && texts[0].contains("\r\n..dot\r\n...two\r\n"),
        "{}",
        texts[0]
    );
    site.wait_for_spool(<[_]>::is_empty).await;
    let inbox = site.wait_for_inbox("ben", 1).await;
    assert!(inbox[0].contains("\r\n.dot\r\n..two\r\n"));
    assert_eq!(hop.seen.lock().unwrap().messages.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relayed_addresses_and_content_are_not_rewritten() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let text = format!("Subject: {0}\r\n\r\n{0}\r\nGr\u{fc}\u{df}e\r\n", "x".repeat(2000));
    let mut external = site.transfer().await;
    // The recipient is an alias for an address at partner.test.
    let reply = external.mail("ken..sato@sender.test", &["out@example.test"], &text).await;
    assert!(reply.starts_with("250"), "{reply}");
    assert!(hop.wait(1).await[0].ends_with(&format!("\r\n{text}")));
    submit(&site, &["ken..sato@partner.test"]).await;
    hop.wait(2).await;
    let commands = hop.commands();
    for start in ["MAIL FROM:<ken..sato@sender.test> ", "RCPT TO:<ken..sato@partner.test>"] {
        assert!(commands.iter().any(|command| command.starts_with(start)), "{commands:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn most_preferred_available_mx_gets_the_message() {
    let site = TestServer::new().await;
    // Nothing listens on .1, the host on .2 refuses every session, and the host on .3 accepts the
    // message.
    site.dns.mx("partner.test", 5, "dead.partner.test");
    site.dns.mx("partner.test", 10, "busy.partner.test");
    site.dns.mx("partner.test", 20, "mx.partner.test");
    site.dns.mx("partner.test", 30, "never.partner.test");
    for (host, address) in
        [("dead", "127.0.0.1"), ("busy", "127.0.0.2"), ("mx", "127.0.0.3"), ("never", "127.0.0.2")]
    {
        site.dns.host(&format!("{host}.partner.test"), address);
    }
    let busy = Script { greeting: "421 busy", ..WELL_BEHAVED };
    let _busy = NextHop::start("127.0.0.2", site.remote_port, busy).await;
    let hop = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    submit(&site, &["friend@partner.test"]).await;
    hop.wait(1).await;
    // Without an MX record, the domain's address record is used.
    site.dns.host("plain.test", "127.0.0.3");
    submit(&site, &["friend@plain.test"]).await;
    hop.wait(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn permanent_failure_bounces_immediately() {
    let site = TestServer::new().await;
    site.dns.mx("null.test", 0, "");
    site.dns.mx("loop.test", 10, support::HOST);
    site.dns.mx("loop.test", 20, "worse.loop.test");
    site.dns.host("worse.loop.test", "127.0.0.2");
    site.dns.domain("refusing.test", "127.0.0.2");
    let refusing = Script { rcpt: &[("gone", "550 5.1.1 no such user\x1b[31m")], ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, refusing).await;
    site.dns.domain("mirror.test", "127.0.0.3");
    let mirror = Script { extensions: &["mail.example.test", "8BITMIME"], ..WELL_BEHAVED };
    let _mirror = NextHop::start("127.0.0.3", site.remote_port, mirror).await;
    let cases = [
        ("a@null.test", "5.1.10"),
        ("a@nowhere.test", "5.1.2"),
        ("a@loop.test", "5.4.6"),
        ("a@mirror.test", "5.4.6"),
        ("gone@refusing.test", "5.1.1"),
    ];
    for (count, (recipient, status)) in cases.into_iter().enumerate() {
        submit(&site, &[recipient, "fine@refusing.test"]).await;
        let inbox = site.wait_for_inbox("anna", count + 1).await;
        let report = &inbox[count];
        let parsed = mail_parser::MessageParser::default().parse(report).unwrap();
        assert_eq!(parsed.attachment_count(), 2, "{report}");
        assert!(
            report.contains("report-type=delivery-status")
                && report.contains("Auto-Submitted: auto-replied")
        );
        assert!(
            report.contains(&format!(
                "Final-Recipient: rfc822; {recipient}\r\nAction: failed\r\nStatus: {status}\r\n"
            )),
            "{report}"
        );
        assert!(
            report.contains("Subject: hello")
                && !report.contains("How are you?")
                && !report.contains('\x1b')
        );
        assert!(
            report.starts_with("From: ")
                || report
                    .contains("\r\nFrom: Mail Delivery System <mailer-daemon@mail.example.test>")
        );
    }
    hop.wait(5).await;
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn greylisting_is_retried_without_duplicates_for_others() {
    let mut site = TestServer::new().await;
    site.dns.domain("grey.test", "127.0.0.2");
    let script = Script { end: &["450 4.2.0 greylisted", "450 4.2.0 greylisted"], ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    site.dns.domain("partner.test", "127.0.0.3");
    let other = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    submit(&site, &["friend@grey.test", "friend@partner.test"]).await;
    other.wait(1).await;
    let deferred = |attempts: u32| {
        move |spool: &[posthouse_store::SpoolEntry]| {
            spool
                .first()
                .is_some_and(|e| e.recipients.len() == 1 && e.recipients[0].attempts == attempts)
        }
    };
    let spool = site.wait_for_spool(deferred(1)).await;
    let described = posthouse_mta::describe(&spool[0]);
    assert_eq!(described.recipients[0].last_error.as_deref(), Some("450 4.2.0 greylisted"));
    let delay = spool[0].due.since(spool[0].accepted).as_secs();
    assert!((40..=80).contains(&delay), "{delay} s");
    site.restart().await;
    site.advance_clock(Duration::from_secs(120));
    site.wait_for_spool(deferred(2)).await;
    site.advance_clock(Duration::from_secs(600));
    hop.wait(1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(other.seen.lock().unwrap().messages.len(), 1);
    assert!(site.inbox("anna").await.is_empty(), "no report");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_message_warns_once_and_bounces_at_expiry() {
    let site = TestServer::new().await;
    site.dns.domain("slow.test", "127.0.0.2");
    let slow = Script { rcpt: &[("", "451 4.3.0 come back")], ..WELL_BEHAVED };
    let _hop = NextHop::start("127.0.0.2", site.remote_port, slow).await;
    submit(&site, &["friend@slow.test", "anna@broken.test"]).await;
    site.wait_for_spool(|s| {
        s.first().is_some_and(|e| e.recipients.iter().all(|r| r.attempts == 1))
    })
    .await;
    site.advance_clock(Duration::from_secs(5 * 3600));
    let inbox = site.wait_for_inbox("anna", 2).await; // Each domain causes one DSN.
    assert!(
        inbox
            .iter()
            .all(|report| report.contains("Action: delayed")
                && report.contains("Will-Retry-Until: "))
    );
    site.wait_for_spool(|s| s[0].recipients.iter().all(|r| r.attempts == 2)).await;
    site.advance_clock(Duration::from_secs(6 * 3600));
    site.wait_for_spool(|s| s[0].recipients.iter().all(|r| r.attempts == 3)).await;
    assert_eq!(site.inbox("anna").await.len(), 2);
    site.advance_clock(Duration::from_secs(6 * 3600));
    site.wait_for_spool(|s| s[0].recipients.iter().all(|r| r.attempts == 4)).await;
    // A clock jump alone does not expire a message. The attempts must cover half of the queue
    // lifetime.
    site.set("queue.lifetime_hours", "1").await;
    site.advance_clock(Duration::from_secs(120 * 3600));
    let inbox = site.wait_for_inbox("anna", 4).await;
    assert!(inbox[2].contains("Action: failed\r\nStatus: 5.4.7"), "{}", inbox[2]);
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clock_skew_does_not_stall_the_queue() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let year = Duration::from_secs(365 * 86_400);
    let now = || Environment::real().clock.now();
    let to = || "friend@partner.test".to_owned();
    support::enqueue_at(&site.stores, to(), now().after(year)).await;
    hop.wait(1).await;
    support::enqueue_at(&site.stores, to(), Timestamp(0)).await;
    hop.wait(2).await;
    // An entry that was deferred by a wrong clock may be in delivery on another node, so it is left
    // alone for one lease duration.
    site.dns.domain("later.test", "127.0.0.3");
    let id = support::enqueue_at(&site.stores, "friend@later.test".into(), now()).await;
    site.wait_for_spool(|spool| spool.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    let due = now().after(year);
    let request = Request::SpoolUpdate { id, outcomes: Vec::new(), due, dsn: None };
    site.stores.request_in(GroupId(1), request).await.unwrap();
    let later = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    // The queue scans in order, so it has passed that entry when it delivers a newer one.
    support::enqueue_at(&site.stores, to(), now()).await;
    hop.wait(3).await;
    let spool = site.wait_for_spool(|spool| spool.len() <= 1).await;
    assert_eq!((spool[0].id, spool[0].due, spool[0].recipients[0].attempts), (id, due, 1));
    site.advance_clock(Duration::from_secs(15 * 60));
    later.wait(1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn null_sender_gets_no_dsn() {
    let site = TestServer::new().await;
    site.dns.mx("partner.test", 0, "");
    let mut client = site.transfer().await;
    let reply = client.mail("", &["out@example.test"], MESSAGE).await; // The recipient is an alias for an address at partner.test.
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
    let reply = client.mail("sender@null.test", &["out@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
    for name in ["anna", "ben"] {
        assert!(site.inbox(name).await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alias_loops_and_local_domains_never_use_mx() {
    let site = TestServer::new().await;
    site.dns.domain("example.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let mut client = site.authenticated("anna").await;
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    let reply = client.command("RCPT TO:<ping@example.test>").await;
    assert!(reply.starts_with('5'), "{reply}");
    client.expect("RCPT TO:<ben@example.test> NOTIFY=SUCCESS", 250).await;
    client.expect("DATA", 354).await;
    client.send(MESSAGE.as_bytes()).await;
    client.expect(".", 250).await;
    let report = site.wait_for_inbox("anna", 1).await.remove(0);
    assert!(
        report.contains(
            "Final-Recipient: rfc822; ben@example.test\r\nAction: delivered\r\nStatus: 2.1.5"
        ),
        "{report}"
    );
    assert_eq!(site.inbox("ben").await.len(), 1);
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(hop.commands().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_mailbox_is_retried_until_quota_allows() {
    let site = TestServer::new().await;
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["team@example.test"], MESSAGE).await;
    site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    let mailbox = site.mailbox("full");
    let request = posthouse_store::Request::BeginMailbox { mailbox, quota: support::UNLIMITED };
    site.stores.request(request).await.unwrap();
    site.advance_clock(Duration::from_secs(120));
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("full").await.len(), 1);
    assert_eq!(site.inbox("anna").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn esmtp_parameters_are_relayed_without_downgrade() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("old.test", "127.0.0.3");
    let old = Script { extensions: &["old.test", "SIZE 400"], ..WELL_BEHAVED };
    let old = NextHop::start("127.0.0.3", site.remote_port, old).await;
    let mut client = site.authenticated("anna").await;
    client
        .expect("MAIL FROM:<anna@example.test> BODY=8BITMIME SMTPUTF8 RET=FULL ENVID=a+2Bb", 250)
        .await;
    client
        .expect(
            "RCPT TO:<j+x@partner.test> NOTIFY=SUCCESS,FAILURE ORCPT=rfc822;j+2Bx@partner.test",
            250,
        )
        .await;
    client.expect("RCPT TO:<jürgen@partner.test>", 250).await;
    client.expect("DATA", 354).await;
    client.send("From: anna@example.test\r\nSubject: Grüße\r\n\r\nGrüße\r\n".as_bytes()).await;
    client.expect(".", 250).await;
    assert!(hop.wait(1).await[0].contains("Subject: Grüße"));
    let commands = hop.commands();
    assert!(commands[1].ends_with(" BODY=8BITMIME SMTPUTF8 RET=FULL ENVID=a+2Bb"), "{commands:?}");
    assert_eq!(
        commands[2..4],
        [
            "RCPT TO:<j+x@partner.test> NOTIFY=SUCCESS,FAILURE ORCPT=rfc822;j+2Bx@partner.test",
            "RCPT TO:<jürgen@partner.test>"
        ]
    );
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(site.inbox("anna").await.is_empty(), "the next hop reports success itself");
    let large = "x".repeat(900);
    for (count, (parameters, recipient, body, status)) in
        [("SMTPUTF8", "jürgen@old.test", "x", "5.6.7"), ("", "a@old.test", large.as_str(), "5.3.4")]
            .into_iter()
            .enumerate()
    {
        client.expect(&format!("MAIL FROM:<anna@example.test> {parameters}"), 250).await;
        client.expect(&format!("RCPT TO:<{recipient}>"), 250).await;
        client.expect("DATA", 354).await;
        client.send(format!("From: anna@example.test\r\n\r\n{body}\r\n").as_bytes()).await;
        client.expect(".", 250).await;
        let inbox = site.wait_for_inbox("anna", count + 1).await;
        assert!(inbox[count].contains(&format!("Status: {status}")), "{}", inbox[count]);
    }
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    client.expect("RCPT TO:<a@old.test> NOTIFY=SUCCESS", 250).await;
    client.expect("DATA", 354).await;
    client.send(b"From: anna@example.test\r\n\r\nx\r\n").await;
    client.expect(".", 250).await;
    old.wait(1).await;
    let inbox = site.wait_for_inbox("anna", 3).await;
    assert!(inbox[2].contains("Action: relayed"), "{}", inbox[2]);
    // 8-bit data is delivered even though the next hop does not advertise 8BITMIME.
    client.transaction("anna@example.test", &["a@old.test"], "\r\nGrüße\r\n").await;
    assert!(old.wait(2).await[1].contains("Grüße"));
    assert!(!old.commands().iter().any(|command| command.contains("BODY=")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_local_parts_are_accepted_and_relayed() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let long = |domain: &str| format!("reply+{}@{domain}", "k".repeat(100));
    submit(&site, &[&long("partner.test")]).await;
    hop.wait(1).await;
    assert!(hop.commands().contains(&format!("RCPT TO:<{}>", long("partner.test"))));
    let mut client = site.transfer().await;
    let reply = client.mail(&long("lists.test"), &["ben@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
    client.expect("MAIL FROM:<>", 250).await;
    client.expect(&format!("RCPT TO:<{}>", long("example.test")), 550).await;
    client.expect(&format!("RCPT TO:<info{}>", long("example.test")), 250).await; // This address matches a wildcard alias.
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recipient_limit_splits_transactions_on_one_connection() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let script = Script { max_recipients: 2, ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    let to = ["a", "b", "c", "d", "e"].map(|name| format!("{name}@partner.test"));
    submit(&site, &to.each_ref().map(String::as_str)).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(hop.seen.lock().unwrap().messages.len(), 3);
    let greeted = hop.commands().iter().filter(|command| command.starts_with("EHLO")).count();
    assert_eq!(greeted, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_shows_the_temporary_failure_reply() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let script = Script { mail: "451 4.7.1 come back in an hour", ..WELL_BEHAVED };
    let _hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    submit(&site, &["friend@partner.test"]).await;
    let spool =
        site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    let error = spool[0].recipients[0].last_error.as_deref();
    assert_eq!(error, Some("451 4.7.1 come back in an hour"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_domain_does_not_delay_other_mail() {
    let site = TestServer::new().await;
    site.dns.domain("mute.test", "127.0.0.2");
    let mute = Script { extensions: &[], ..WELL_BEHAVED };
    let _mute = NextHop::start("127.0.0.2", site.remote_port, mute).await;
    site.dns.domain("partner.test", "127.0.0.3");
    let hop = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    let waiting = (0..520).map(|number| site.enqueue(format!("a{number}@mute.test")));
    futures_util::future::join_all(waiting).await;
    submit(&site, &["friend@partner.test"]).await;
    hop.wait(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opportunistic_tls_accepts_any_certificate() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let extensions = &["hop.test", "STARTTLS", "8BITMIME", "PIPELINING"];
    let script = Script { extensions, tls: true, ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    submit(&site, &["friend@partner.test"]).await;
    hop.wait(1).await;
    assert_eq!(hop.seen.lock().unwrap().handshakes, 1);
    assert_eq!(
        &hop.commands()[..3],
        ["EHLO mail.example.test", "STARTTLS", "EHLO mail.example.test"]
    );
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_starttls_falls_back_to_plaintext() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let script = Script { extensions: &["hop.test", "STARTTLS", "8BITMIME"], ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    submit(&site, &["friend@partner.test"]).await;
    hop.wait(1).await;
    assert_eq!(
        &hop.commands()[..3],
        ["EHLO mail.example.test", "STARTTLS", "EHLO mail.example.test"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_can_retry_and_remove() {
    use posthouse_store::Request;
    let site = TestServer::new().await;
    site.dns.domain("grey.test", "127.0.0.2");
    let script = Script { end: &["450 4.2.0 later"], ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    submit(&site, &["friend@grey.test"]).await;
    site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    site.stores.request(Request::SpoolRetry { id: None }).await.unwrap();
    hop.wait(1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    submit(&site, &["friend@broken.test"]).await;
    let spool =
        site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    site.stores.request(Request::SpoolRemove { id: spool[0].id }).await.unwrap();
    site.wait_for_spool(<[_]>::is_empty).await;
    assert!(site.inbox("anna").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dkim_signing_starts_once_keys_are_published() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let domain = site.directory.domain_by_name("example.test").unwrap().id;
    let keys = posthouse_filter::dkim::DkimKeys::generate("ph2612").unwrap();
    let actor = posthouse_directory::Actor::System("test".into());
    let sealed = serde_json::to_vec(&keys).unwrap();
    site.auth.put_secret(actor, &posthouse_mta::dkim_secret_name(domain), &sealed).await.unwrap();
    let message = "From: anna@example.test\r\nSubject: x\r\n\r\nhello\r\n";
    for published in [false, true] {
        if published {
            for record in keys.records().unwrap() {
                site.dns.text(&format!("{}.example.test", record.name), &record.value);
            }
            site.advance_clock(Duration::from_secs(700));
        }
        let mut client = site.authenticated("anna").await;
        client.mail("anna@example.test", &["pal@partner.test"], message).await;
        let text = hop.wait(1 + usize::from(published)).await.pop().unwrap();
        let signatures = text.matches("DKIM-Signature: ").count();
        assert_eq!(signatures, if published { 2 } else { 0 }, "{text}");
        assert_eq!(text.starts_with("DKIM-Signature: "), published);
    }
    // Mail that an external sender relays through an alias is not signed.
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["out@example.test"], message).await;
    assert!(!hop.wait(3).await.pop().unwrap().contains("DKIM-Signature"));
}
