//! Tests that rules and automatic replies cannot multiply a message.

use posthouse_directory::{AccountKind, GroupInfo, User, key};
use posthouse_testkit::account;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

/// Returns the name to which the member with this number forwards.
type Target<'a> = &'a dyn Fn(usize) -> String;

async fn receive(site: &TestServer, from: &str, to: &str, subject: &str) {
    let text = format!("From: {from}\r\nTo: {to}\r\nSubject: {subject}\r\n\r\nx\r\n");
    let reply = site.transfer().await.mail(from, &[to], &text).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_reaches_each_mailbox_once_through_any_web_of_forwards() {
    let site = TestServer::new().await;
    let names: Vec<_> = (0..8).map(|number| format!("member{number}")).collect();
    let mut members = Vec::new();
    for name in &names {
        members.push(site.add_user(name, User::default()).await);
    }
    let group = AccountKind::Group(GroupInfo { members, ..GroupInfo::default() });
    let mut dept = account(site.domain, "dept", group);
    dept.addresses = vec!["dept".into()];
    site.put_account(dept).await;
    site.add_alias("everyone", &["dept@example.test", "member0@example.test"]).await;
    let webs: [(&str, &str, Target<'_>); 4] = [
        ("group", "dept", &|_| "dept".into()),
        ("alias", "everyone", &|_| "everyone".into()),
        ("ring", "member0", &|number| format!("member{}", (number + 1) % 8)),
        ("spread", "member3", &|number| ["dept", "everyone"][number % 2].into()),
    ];
    for (subject, first, target) in webs {
        for (number, name) in names.iter().enumerate() {
            let rule =
                format!("require \"copy\"; redirect :copy \"{}@example.test\";", target(number));
            site.set_script(name, &rule).await;
        }
        receive(&site, "pal@far.test", &format!("{first}@example.test"), subject).await;
        for name in &names {
            let inbox = site.inbox(name).await;
            let copies = inbox.iter().filter(|text| text.contains(&format!("Subject: {subject}")));
            assert_eq!(copies.count(), 1, "{subject}: {name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_finds_a_forward_under_each_mailbox_that_it_reaches() {
    let site = TestServer::new().await;
    site.add_alias("pair", &["anna@example.test", "ben@example.test"]).await;
    for (subject, to) in [("Extension", "ben+x"), ("Alias", "pair")] {
        let rule = format!("require \"copy\"; redirect :copy \"{to}@example.test\";");
        site.set_script("anna", &rule).await;
        receive(&site, "pal@far.test", "anna@example.test", subject).await;
        let to = format!("{to}@example.test");
        let events = site.wait_for_event("ben@example.test", |one| one.to == [to.as_str()]).await;
        let delivery = events.iter().find(|one| one.to == [to.as_str()]).unwrap();
        assert_eq!(delivery.text, "into the mailbox", "{subject}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limit_counts_external_recipients_after_expansion_and_covers_replies() {
    for rule in [
        "redirect \"desk@far.test\";",
        "redirect \"tickets@example.test\";",
        "redirect \"pair@example.test\";",
        "require \"vacation\"; vacation \"Away\";",
    ] {
        let site = TestServer::new().await;
        site.dns.domain("far.test", "127.0.0.6");
        let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
        site.set(key::EXTERNAL_RECIPIENTS_HOURLY, "4").await;
        site.add_alias("tickets", &["desk@far.test"]).await;
        site.add_alias("pair", &["one@far.test", "two@far.test"]).await;
        site.set_script("anna", rule).await;
        for number in 0..8 {
            let from = format!("ticket-{number}@far.test");
            receive(&site, &from, "anna@example.test", &number.to_string()).await;
        }
        let sent = hop.commands().iter().filter(|line| line.starts_with("RCPT")).count();
        assert_eq!(sent, 4, "{rule}");
    }
}
