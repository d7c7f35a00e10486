//! Mail from a provider's mailbox, which differs from mail that has just arrived by SMTP.

use posthouse_directory::{AccountId, Change, MailingList, PostingRule, new_id};
use posthouse_mta::CollectedMessage;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const ANNA: &str = "anna@example.test";
const BEN: &str = "ben@example.test";
const PAL: &str = "pal@strict.test";
const NEW: CollectedMessage<'static> = CollectedMessage {
    id: 0,
    host: "pop.provider.test",
    user: "web12p1",
    protocol: "POP3",
    sender_hop: 1,
    is_catch_all: false,
    is_old: false,
    received: None,
    provider_addresses: &[],
};
const OLD: CollectedMessage<'static> = CollectedMessage { is_old: true, ..NEW };

async fn start() -> TestServer {
    let server = TestServer::new().await;
    server.dns.text("strict.test", "v=spf1 ip4:192.0.2.1 -all");
    server.dns.text("_dmarc.strict.test", "v=DMARC1; p=reject");
    server
}

fn transfer(client: &str) -> String {
    format!("Received: from mx.far.test ([{client}]) by mx.provider.test with ESMTP\r\n")
}

fn message(from: &str, trace: &str) -> String {
    format!(
        "Return-Path: <{from}>\r\n{trace}From: {from}\r\nTo: {ANNA}\r\nSubject: Hello\r\n\
         Message-ID: <{}@x.test>\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\n\r\nHow are you?\r\n",
        new_id()
    )
}

async fn collect(server: &TestServer, origin: CollectedMessage<'_>, to: &str, message: &str) {
    let origin = CollectedMessage { id: new_id().as_u128(), ..origin };
    let recipients = vec![server.mta.resolve_collected(to, true).unwrap()];
    server.mta.accept_collected(&origin, recipients, message.as_bytes()).await.unwrap();
    server.wait_for_spool(<[_]>::is_empty).await;
}

/// Collects a message for Anna. Returns its folder and its text, or `held` if it is in none.
async fn outcome(
    server: &TestServer,
    origin: CollectedMessage<'_>,
    message: &str,
) -> (&'static str, String) {
    collect(server, origin, ANNA, message).await;
    let id = message.lines().find(|line| line.starts_with("Message-ID")).unwrap();
    for folder in ["INBOX", "Junk"] {
        let all = server.folder("anna", folder).await;
        if let Some(stored) = all.into_iter().find(|stored| stored.contains(id)) {
            return (folder, stored);
        }
    }
    ("held", String::new())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_checks_use_only_what_the_provider_has_recorded() {
    let server = start().await;
    let sent = |client| message(PAL, &transfer(client));
    let without_path = |client| sent(client).split_once("\r\n").unwrap().1.to_owned();
    let null_path = format!("Return-Path: <>\r\n{}", without_path("192.0.2.1"));
    let qmail = "Received: from unknown (HELO mx.far.test) (192.0.2.2) by mx with SMTP\r\n";
    let marked = format!("X-Posthouse-Collected-Late: yes\r\n{}", transfer("192.0.2.2"));
    for (case, origin, message, expected) in [
        ("authorised", NEW, sent("192.0.2.1"), "INBOX"),
        ("forged", NEW, sent("192.0.2.2"), "held"),
        ("old", OLD, sent("192.0.2.2"), "INBOX"),
        ("claims to be old", NEW, message(PAL, &marked), "held"),
        ("old, from a colleague", OLD, message(BEN, &transfer("192.0.2.2")), "INBOX"),
        ("no Return-Path", NEW, without_path("192.0.2.1"), "INBOX"),
        ("no Return-Path, forged", NEW, without_path("192.0.2.2"), "Junk"),
        ("null sender", NEW, null_path, "Junk"),
        ("forged, at qmail", NEW, message(PAL, qmail), "held"),
    ] {
        let (folder, stored) = outcome(&server, origin, &message).await;
        assert_eq!(folder, expected, "{case}: {stored}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn colleague_who_signed_in_at_the_hosting_provider_is_neither_forged_nor_authenticated() {
    let server = start().await;
    let submitted = |comment: &str, clause: &str| {
        format!("Received: from pc ([192.0.2.7]) {comment} by smtp with ESMTPSA {clause}; date\r\n")
    };
    let plain = submitted("", "");
    let hosted = CollectedMessage { user: ANNA, ..NEW };
    for (origin, trace, expected) in [
        (hosted, plain.clone(), "INBOX"),
        (CollectedMessage { is_catch_all: true, ..NEW }, plain.clone(), "INBOX"),
        (NEW, submitted("", "for <anna@example.test>"), "INBOX"),
        (NEW, submitted("(Authenticated sender: ben@example.test)", ""), "INBOX"),
        (NEW, submitted("", "for <anna@provider.test>"), "Junk"),
        (hosted, submitted("(Authenticated sender: eve@other.test)", ""), "Junk"),
        (hosted, transfer("192.0.2.2") + &plain, "Junk"),
    ] {
        let (folder, stored) = outcome(&server, origin, &message(BEN, &trace)).await;
        assert_eq!(folder, expected, "{trace}{stored}");
        assert!(!stored.contains("X-Posthouse-Proven"), "{stored}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_office_answers_new_mail_to_the_users_address_at_the_provider() {
    let server = start().await;
    server.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", server.remote_port, WELL_BEHAVED).await;
    let script = "require \"vacation\"; vacation :from \"a@provider.test\" \"Away\";";
    server.set_script("ben", script).await;
    let [anna, ben] = ["anna", "ben"].map(|name| AccountId(server.mailbox(name).0));
    let own = [(ben, "A@provider.test".to_owned())];
    let foreign = [(anna, "a@provider.test".to_owned())];
    let known = CollectedMessage { provider_addresses: &own, ..NEW };
    let forged = format!("X-Posthouse-Collected-For: {} a@provider.test\r\n", ben.0);
    for (author, origin, to, fields, is_answered) in [
        ("new", NEW, BEN, "", true),
        ("old", OLD, BEN, "", false),
        ("known", known, "a@provider.test", "", true),
        ("other", known, "b@provider.test", "", false),
        (
            "foreign",
            CollectedMessage { provider_addresses: &foreign, ..NEW },
            "a@provider.test",
            "",
            false,
        ),
        ("forged", NEW, "a@provider.test", &forged, false),
    ] {
        let author = format!("{author}@far.test");
        collect(&server, origin, BEN, &message(&author, fields).replace(ANNA, to)).await;
        let has_reply = hop.commands().iter().any(|line| line.contains(&format!("<{author}>")));
        assert_eq!(has_reply, is_answered, "{author}");
    }
    for reply in hop.wait(2).await {
        assert!(!reply.contains("a@provider.test"), "{reply}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_mail_for_a_list_goes_to_its_moderators() {
    let server = start().await;
    let team = server.directory.address_owner("team@example.test").unwrap().id;
    let options = MailingList {
        non_member_posts: PostingRule::Allowed,
        moderators: vec![ANNA.into()],
        ..MailingList::default()
    };
    server.change(Change::put(team, &options)).await;
    collect(&server, OLD, "team@example.test", &message(PAL, "")).await;
    collect(&server, OLD, "team-help@example.test", &message(BEN, "")).await;
    collect(&server, OLD, "team-unsubscribe@example.test", &message(BEN, "")).await;
    assert_eq!(server.inbox("anna").await.len(), 3);
    assert_eq!(server.inbox("ben").await, [""; 0]);
    server.wait_for_event(PAL, |event| event.text.contains("because it is old mail")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_with_nul_bytes_is_delivered() {
    let server = start().await;
    let plain = || message("pal@far.test", "");
    for (message, expected) in [
        (plain().replace("How are you?\r\n", "a\0b"), "\r\n\r\nYQBi\r\n"),
        (plain().replace("Hello", "a\0b"), "Subject: a b\r\n"),
        (
            plain()
                .replace("\r\n\r\n", "\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n\0"),
            "\r\n How",
        ),
    ] {
        let (folder, stored) = outcome(&server, NEW, &message).await;
        assert_eq!(folder, "INBOX");
        assert!(stored.contains(expected) && !stored.contains('\0'), "{stored}");
    }
}
