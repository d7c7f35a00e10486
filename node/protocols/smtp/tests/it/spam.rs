//! Tests for the filtering of inbound mail before acceptance.

use std::time::Duration;

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, BACKUP_FILE, Directory, DirectoryOptions, User,
    init_cluster_from_backup, key,
};
use posthouse_filter::{
    bayes::{self, MIN_HAM, MIN_SPAM},
    bayes_training::{salt, training_changes, training_sample},
    dkim::{DkimKeys, DomainSigner},
    fuzz::{DMARC_REPORT, TLS_REPORT},
};
use posthouse_mta::{SRS_SECRET, tracking::EventKind};
use posthouse_store::{Flags, MailboxId, Message, NewItem, Request, Response, UidSet};
use posthouse_testkit::{eventually, eventually_within};

use crate::support::{self, NextHop, TestServer, next_hop::WELL_BEHAVED};

const TO: &[&str] = &["anna@example.test"];

/// Returns a message as a trusted relay forwards it, so that the previous hop counts as the client.
fn mail(from: &str, more: &str) -> String {
    format!(
        "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\nFrom: {from}\r\n\
         Date: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{}@x>\r\n{more}\r\nHow are you?\r\n",
        from.len() + more.len()
    )
}

async fn site() -> TestServer {
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    site.dns.text("_dmarc.good.test", "v=DMARC1; p=reject");
    site.dns.text("_dmarc.bank.test", "v=DMARC1; p=reject");
    site.dns.text("_dmarc.shop.test", "v=DMARC1; p=quarantine");
    site
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_authentication_selects_inbox_junk_or_rejection() {
    let site = site().await;
    let to = &["anna@example.test"][..];
    for (from, code, inbox, junk) in [
        ("Good <a@good.test>", 250, 1, 0),
        ("Bank <a@bank.test>", 550, 1, 0),
        ("Shop <a@shop.test>", 250, 1, 1),
        ("Ben <ben@example.test>", 250, 1, 2),
        ("Nobody <a@nothing.test>", 250, 2, 2),
        ("a@good.test\r\nFrom: ben@example.test", 250, 2, 3),
        (&format!("{}ben@example.test", "a@good.test, ".repeat(12)), 250, 2, 4),
    ] {
        let mut client = site.transfer().await;
        let reply = client.mail("a@good.test", to, &mail(from, "")).await;
        assert!(reply.starts_with(&code.to_string()), "{from}: {reply}");
        let found = (site.inbox("anna").await.len(), site.folder("anna", "Junk").await.len());
        assert_eq!(found, (inbox, junk), "{from}");
        if code == 550 {
            assert!(reply.contains("DMARC policy of the sender domain: bank.test"), "{reply}");
        }
    }
    let first = &site.inbox("anna").await[0];
    for says in [
        "spf=pass smtp.mailfrom=a@good.test",
        "dmarc=pass header.from=good.test",
        "X-Posthouse-Rating: take",
    ] {
        assert!(first.contains(says), "{first}");
    }
    // Postmaster accepts mail from every sender.
    let mut client = site.transfer().await;
    let reply =
        client.mail("a@good.test", &["postmaster@example.test"], &mail("a@bank.test", "")).await;
    assert!(reply.starts_with("250"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_result_fields_are_removed() {
    let site = site().await;
    let to = &["anna@example.test"][..];
    let forged = "Authentication-Results: mail.example.test; dmarc=pass header.from=good.test\r\n\
                  X-Posthouse-Rating: junk, 9.9\r\nAuthentication-Results: other.test; dkim=pass\r\n";
    let mut client = site.transfer().await;
    client.mail("a@good.test", to, &mail("a@good.test", forged)).await;
    let mut client = site.authenticated("ben").await;
    client.transaction("ben@example.test", to, &mail("ben@example.test", forged)).await;
    let found = site.wait_for_inbox("anna", 2).await;
    for message in found {
        assert!(!message.contains("9.9"), "{message}");
        assert!(message.contains("Authentication-Results: other.test"));
        assert!(message.matches("Authentication-Results: mail.example.test").count() <= 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dns_failure_neither_defers_mail_nor_marks_it_as_spam() {
    let site = site().await;
    let mut client = site.transfer().await;
    let reply =
        client.mail("a@broken.test", &["anna@example.test"], &mail("a@broken.test", "")).await;
    assert!(reply.starts_with("250"), "{reply}");
    let found = site.inbox("anna").await;
    assert!(
        found[0].contains("spf=temperror") && found[0].contains("dmarc=temperror"),
        "{found:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spoofing_is_rejected_bulk_mail_arrives_and_spam_is_explained() {
    let site = site().await;
    site.dns.text("example.test", "v=spf1 mx -all");
    site.dns.text("_dmarc.example.test", "v=DMARC1; p=reject");
    let send = async |from: &str, text: &str| site.transfer().await.mail(from, TO, text).await;
    let reply = send("ben@example.test", &mail("Ben <ben@example.test>", "Subject: pay\r\n")).await;
    assert!(
        reply.starts_with("550")
            && reply.contains("DMARC policy of the sender domain: example.test"),
        "{reply}"
    );

    let keys = DkimKeys::generate("s").unwrap();
    for record in keys.records().unwrap() {
        site.dns.text(&format!("{}.shop.test", record.name), &record.value);
    }
    let signed = |text: String| {
        DomainSigner::new("shop.test", &keys).unwrap().sign(text.as_bytes()).unwrap() + &text
    };
    // A mailing service sends the shop's newsletter, with click tracking and hidden preview text.
    let newsletter = "Subject: Our winter\r\nReply-To: help@shop.test\r\nList-Unsubscribe: <https://good.test/u/1>\r\nPrecedence: bulk\r\n\
        MIME-Version: 1.0\r\nContent-Type: text/html\r\n\r\n<div style=\"display:none\">Boots and coats, half the price</div>\r\n\
        <img src=\"https://good.test/i.png\"><p>Our new coats have come. <a href=\"https://good.test/c/1\">See them all</a></p>";
    let posting = "Subject: Re: build fails\r\nTo: users@good.test\r\nReply-To: users@good.test\r\nList-Id: <users.good.test>\r\n";
    for text in [
        signed(mail("Shop <news@shop.test>", newsletter)),
        signed(mail("Pat <pat@shop.test>", posting)),
        // The mailing list has modified this message, and the author's domain has no DMARC policy.
        mail("Kim <kim@nothing.test>", &posting.replace("Re:", "[users]")),
    ] {
        assert!(send("bounces@good.test", &text).await.starts_with("250"));
    }
    assert_eq!(site.inbox("anna").await.len(), 3, "{:?}", site.folder("anna", "Junk").await);

    let spam = "Subject: YOUR ACCOUNT IS CLOSED TODAY\r\nContent-Type: text/html\r\n\r\n<a href=\"http://198.51.100.7/\">https://bank.test/</a>";
    assert!(
        send("x@nothing.test", &mail("\"help@bank.test\" <x@nothing.test>", spam))
            .await
            .starts_with("250")
    );
    assert!(site.folder("anna", "Junk").await[0].contains("false-link 3.0"));
    let event = site.wait_for_event("x@nothing.test", |one| one.junk).await.remove(0);
    assert_eq!(
        (event.by.as_str(), event.cause.as_str()),
        ("The spam score determined the result.", "rating")
    );
    for words in ["The text of a link shows a different host", "Neither SPF nor DKIM"] {
        assert!(event.because.iter().any(|reason| reason.text.starts_with(words)), "{event:?}");
    }
}

fn user(account: MailboxId) -> posthouse_store::Actor {
    posthouse_store::Actor { account: Some(account), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_in_shared_mailboxes_train_within_the_limit_of_the_acting_user() {
    let site = site().await;
    let carl = MailboxId(site.add_user("carl", User::default()).await.0);
    let received = site.training().env.clock.now();
    for name in ["info", "sales"] {
        let kind = AccountKind::User(User::default());
        let owner = site.add_account(name, kind, AccountState::SharedMailbox).await;
        site.create_mailbox(owner, None).await;
        for (folder, count) in [("INBOX", 40), ("Junk", 10)] {
            let item = |number: u32| NewItem {
                message: Message(format!("Subject: x\r\n\r\n{name} {folder} {number}\r\n").into()),
                flags: Flags::default(),
                received,
            };
            let mailbox = site.stores.mailbox(MailboxId(owner.0));
            mailbox.append(folder, (0..count).map(item).collect()).await.unwrap();
        }
    }
    // The 50 samples that count complete a batch, which is written at once.
    for (actor, name, from, uids, to) in [
        (posthouse_store::Actor::server("migration"), "info", "INBOX", (1, 5), "Junk"),
        (user(site.mailbox("anna")), "info", "INBOX", (6, 20), "Junk"),
        (user(site.mailbox("anna")), "sales", "INBOX", (1, 15), "Junk"),
        (user(site.mailbox("ben")), "info", "INBOX", (21, 40), "Junk"),
        (user(carl), "sales", "Junk", (1, 10), "INBOX"),
    ] {
        let mailbox = site.stores.mailbox(site.mailbox(name));
        let from = mailbox.folder(from).await.unwrap().id;
        actor.scope(mailbox.move_items(from, UidSet(vec![uids]), to)).await.unwrap();
    }
    let domain = site.directory.domains()[0].id;
    let counts = async || {
        let totals = site.directory.bayes_totals(domain).await.unwrap();
        (totals.marked, totals.trained)
    };
    let is_complete = |(marked, _): &([u32; 2], [u32; 2])| marked[0] == 10;
    let found = eventually_within(support::TEST_TIMEOUT * 3, "training", counts, is_complete).await;
    assert_eq!(found, ([10, 50], [10, 40]), "20 of anna's 30 messages count");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bayes_trains_on_moves_and_reclassification_and_survives_restore() {
    let site = site().await;
    let domain = site.directory.domains()[0].id;
    // These samples activate the Bayes filter and share no tokens with the messages below.
    let old = (0..MIN_HAM + MIN_SPAM)
        .map(|n| training_sample(domain, format!("\r\nold{n}").as_bytes(), n < MIN_SPAM));
    for change in training_changes(old.collect()) {
        site.change(change).await;
    }
    let text: String = (0..150).map(|number| format!("offer{number}\r\n")).collect();
    let offer = |subject: &str| mail("a@good.test", &format!("Subject: {subject}\r\n\r\n{text}"));
    let send = async |subject: &str| {
        site.advance_clock(Duration::from_secs(61));
        let reply = site.transfer().await.mail("a@good.test", TO, &offer(subject)).await;
        let found = (site.inbox("anna").await.len(), site.folder("anna", "Junk").await.len());
        (reply[..3].parse::<u16>().unwrap(), found)
    };
    let trained_counts = async || site.directory.bayes_totals(domain).await.unwrap().trained;
    let correct = async |subject: &str, is_spam| {
        let id =
            site.wait_for_event("a@good.test", |one| one.subject == subject).await.remove(0).id;
        site.tracker.reclassify(&site.training(), &id, is_spam).await.unwrap().unwrap()
    };
    assert_eq!(send("1").await, (250, (1, 0)));
    let mailbox = site.mailbox("anna");
    let inbox = site.stores.request(Request::Folder { mailbox, name: "INBOX".into() }).await;
    let Ok(Response::Folder(inbox)) = inbox else { panic!("{inbox:?}") };
    let (uids, to) = (UidSet(vec![(1, 1)]), "Junk".into());
    let moved = site.stores.request(Request::Move { mailbox, folder: inbox.id, uids, to });
    user(mailbox).scope(moved).await.unwrap();
    let is_trained = |counts: &_| *counts == [MIN_HAM, MIN_SPAM + 1];
    eventually_within(support::TEST_TIMEOUT * 3, "training", &trained_counts, is_trained).await;
    assert_eq!(site.directory.bayes_totals(domain).await.unwrap().marked, [0, 1]);
    assert_eq!(send("22").await, (250, (0, 2)));

    let (folder, env) = (site.data_dir().join("restored"), Environment::real());
    std::fs::create_dir(&folder).unwrap();
    site.directory.backup_to(folder.join(BACKUP_FILE)).await.unwrap();
    let begun =
        init_cluster_from_backup(&folder, ("new.test", ""), &[], 7, Default::default()).unwrap();
    let node = Node::open(env, NodeOptions::standalone(NodeId(begun.node), folder.join("log")))
        .await
        .unwrap();
    let restored =
        Directory::open(&node, DirectoryOptions { folder, bootstrap: true }).await.unwrap();
    assert_ne!(restored.cluster_id(), site.directory.cluster_id());
    let domain = restored.domains()[0].id;
    let table = restored.bayes_table(domain).await.unwrap().unwrap();
    let odds = ["anna", "ben"].map(|name| {
        let to = [AccountId(site.mailbox(name).0)];
        bayes::spam_probability(&table, offer("new").as_bytes(), &salt(domain), &to).unwrap()
    });
    assert!(odds[0] > 0.99 && odds[1] < 0.9, "only anna has reported it: {odds:?}");

    // An administrator reclassifies a false positive in Junk, a false negative and a rejected
    // message.
    let done = correct("22", false).await;
    assert_eq!(
        (done.problem.as_str(), done.author.as_str(), done.domains),
        ("", "a@good.test", vec![domain])
    );
    assert_eq!(send("333").await, (250, (1, 2)));
    assert_eq!(correct("22", true).await.author, "");
    assert_eq!(correct("333", true).await.problem, "");
    assert_eq!(trained_counts().await, [MIN_HAM, MIN_SPAM + 3]);
    site.set(key::FILTER_REJECT_SCORE, "6").await;
    assert_eq!(send("4444").await, (550, (1, 2)));
    assert_eq!(correct("4444", false).await.problem, "");
    assert_eq!(trained_counts().await, [MIN_HAM + 1, MIN_SPAM + 3]);
    site.wait_for_event("a@good.test", |one| one.what == EventKind::Corrected).await;

    let program = "Subject: program\r\nContent-Disposition: attachment; filename=a.exe\r\n";
    site.transfer().await.mail("a@good.test", TO, &mail("a@good.test", program)).await;
    let done = correct("program", false).await;
    assert!(done.problem.contains("attachment") && done.author.is_empty(), "{done:?}");
    assert_eq!(site.tracker.reclassify(&site.training(), "a@good.test", true).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn srs_bounce_reaches_sender_and_dmarc_and_tls_reports_are_recorded() {
    let site = site().await;
    site.auth.put_secret(Actor::System("test".into()), SRS_SECRET, &[7; 32]).await.unwrap();
    site.dns.domain("partner.test", "127.0.0.8");
    site.dns.domain("good.test", "127.0.0.9");
    let partner = NextHop::start("127.0.0.8", site.remote_port, WELL_BEHAVED).await;
    let author = NextHop::start("127.0.0.9", site.remote_port, WELL_BEHAVED).await;
    site.transfer()
        .await
        .mail("a@good.test", &["out@example.test"], &mail("a@good.test", ""))
        .await;
    partner.wait(1).await;
    let said = partner.commands().into_iter().find(|line| line.starts_with("MAIL")).unwrap();
    let wrapped = said.split(['<', '>']).nth(1).unwrap();
    assert!(
        wrapped.starts_with("SRS0=") && wrapped.ends_with("=good.test=a@example.test"),
        "{said}"
    );
    for (from, to) in [("x@partner.test", wrapped), ("", &wrapped.replace("=a@", "=b@"))] {
        let mut client = site.transfer().await;
        client.expect("EHLO x.test", 250).await;
        client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
        client.expect(&format!("RCPT TO:<{to}>"), 550).await;
    }
    let report = mail("daemon@partner.test", "Subject: failed\r\n");
    assert!(site.transfer().await.mail("", &[wrapped], &report).await.starts_with("250"));
    assert!(author.wait(1).await[0].contains("Subject: failed"));
    assert!(author.commands().iter().any(|line| line.starts_with("RCPT TO:<a@good.test>")));

    let now = site.training().env.clock.now().seconds();
    for (kind, name, text, code) in [
        ("application/xml", "a.xml", DMARC_REPORT.replace("2000", &now.to_string()), "250"),
        // A report dated in the future does not expire the others.
        ("application/tlsrpt+json", "a.json", TLS_REPORT.replace("2026-", "2999-"), "250"),
        ("text/plain", "a.txt", "hello".to_owned(), "550"),
    ] {
        let more = format!(
            "Content-Type: {kind}\r\nContent-Disposition: attachment; filename={name}\r\n\r\n{}",
            text.replace("><", ">\r\n<")
        );
        let text = mail("a@good.test", &more).replace("How are you?", "");
        let reply =
            site.transfer().await.mail("a@good.test", &["mail-reports@example.test"], &text).await;
        assert!(reply.starts_with(code), "{name}: {reply}");
    }
    site.wait_for_event("mail-reports@example.test", |one| one.what == EventKind::Refused).await;
    let reports = async || site.tracker.reports(now - 60).unwrap();
    let rows = eventually("four report rows", reports, |rows| rows.len() >= 4).await;
    assert!(
        rows.iter().any(|row| (row.source.as_str(), row.failed) == ("198.51.100.9", 3)),
        "{rows:?}"
    );
}
