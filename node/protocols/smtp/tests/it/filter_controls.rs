//! Tests for subject tags, the external mark, attachment removal and the optional filter actions.

use base64::{Engine, engine::general_purpose::STANDARD};
use mail_parser::MessageParser;
use posthouse_directory::key;
use posthouse_filter::{
    dkim::{DkimKeys, DomainSigner},
    rules::{Condition, Decision, MailRule, MatchType, StoredScript, set_mail_rules},
};
use posthouse_mta::Quarantine;
use posthouse_store::HoldReason;
use posthouse_testkit::eventually;

use crate::{
    filtering::Clamd,
    support::{NextHop, TestServer, next_hop::WELL_BEHAVED},
};

const ANNA: &[&str] = &["anna@example.test"];
const MARK: &str = "X-Posthouse-External: yes\r\n";

/// Starts a server behind a trusted relay. SPF passes for `good.test` and fails for `bad.test`.
async fn start_server() -> TestServer {
    let server = TestServer::new().await;
    server.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    server.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    server.dns.text("bad.test", "v=spf1 -all");
    server
}

fn message(from: &str, rest: &str) -> String {
    format!("From: {from}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\n{rest}")
}

async fn relay(server: &TestServer, from: &str, message: &str) -> String {
    let hop = "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP";
    server.transfer().await.mail(from, ANNA, &format!("{hop}\r\n{message}")).await
}

/// Sends an external message and returns where it went, with the stored copy or else the reply.
async fn receive(server: &TestServer, from: &str, rest: &str) -> (&'static str, String) {
    let folders = async || (server.inbox("anna").await, server.folder("anna", "Junk").await);
    let before = folders().await;
    let reply = relay(server, from, &message(from, rest)).await;
    let (inbox, junk) = folders().await;
    match (inbox.get(before.0.len()), junk.get(before.1.len())) {
        (Some(copy), _) => ("inbox", copy.clone()),
        (_, Some(copy)) => ("junk", copy.clone()),
        _ if reply.starts_with("250") => ("held", reply),
        _ => ("rejected", reply),
    }
}

fn subject(message: &str) -> String {
    MessageParser::new().parse(message).unwrap().subject().unwrap().to_owned()
}

fn rule(field: &str, how: MatchType, text: &str, decision: Decision) -> MailRule {
    let conditions = vec![Condition { field: field.into(), how, text: text.into() }];
    MailRule { name: text.into(), conditions, decision, ..MailRule::default() }
}

fn with_files(files: &[(&str, &str)]) -> String {
    let part = |(name, content): &(&str, &str)| {
        format!(
            "--b\r\nContent-Type: application/octet-stream; name=\"{name}\"\r\n\
             Content-Transfer-Encoding: base64\r\n\r\n{}\r\n",
            STANDARD.encode(content)
        )
    };
    format!(
        "Subject: files\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
         --b\r\n\r\nhello\r\n{}--b--\r\n",
        files.iter().map(part).collect::<String>()
    )
}

/// Returns the decoded content of each part, except the multipart itself.
fn contents(message: &str) -> Vec<String> {
    let parsed = MessageParser::new().parse(message).unwrap();
    parsed.parts[1..].iter().map(|part| String::from_utf8_lossy(part.contents()).into()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_mark_depends_on_arrival_and_exempts_only_authenticated_partners() {
    let server = start_server().await;
    let forged = format!("{MARK}Subject: Hello\r\n\r\nx\r\n");
    assert!(!receive(&server, "a@good.test", &forged).await.1.contains(MARK));
    server.set(key::FILTER_MARK_EXTERNAL, "true").await;
    server.set(key::FILTER_EXTERNAL_TAG, "\"EXTERNAL\"").await;
    server.set(key::FILTER_PARTNER_DOMAINS, "\"good.test, bad.test\"").await;
    for (from, is_marked) in
        [("a@good.test", false), ("a@bad.test", true), ("ben@example.test", true)]
    {
        let (_, copy) = receive(&server, from, "Subject: Re: Hello\r\n\r\nx\r\n").await;
        let expected = if is_marked { "Re: [EXTERNAL] Hello" } else { "Re: Hello" };
        assert_eq!((copy.contains(MARK), subject(&copy).as_str()), (is_marked, expected), "{from}");
    }
    let reply = message("anna@example.test", "Subject: Re: [EXTERNAL] Hello\r\n\r\nx\r\n");
    server.authenticated("anna").await.mail(ANNA[0], &["ben@example.test"], &reply).await;
    let copy = &server.wait_for_inbox("ben", 1).await[0];
    assert_eq!((copy.contains(MARK), subject(copy).as_str()), (false, "Re: Hello"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirected_copy_of_tagged_mail_is_the_signed_original() {
    let server = start_server().await;
    server.set(key::FILTER_MARK_EXTERNAL, "true").await;
    server.set(key::FILTER_EXTERNAL_TAG, "\"EXTERNAL\"").await;
    server.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", server.remote_port, WELL_BEHAVED).await;
    let text =
        "require \"copy\"; if header :is \"subject\" \"Grüße\" { redirect :copy \"a@far.test\"; }";
    let script = StoredScript { name: "x".into(), text: text.into(), active: true };
    server.change(script.put(server.mailbox("anna").0)).await;
    let original = message("a@good.test", "SUBJECT:\r\n =?iso-8859-1?q?Gr=FC=DFe?=\r\n\r\nx\r\n");
    let signer = DomainSigner::new("good.test", &DkimKeys::generate("s").unwrap()).unwrap();
    let signed = signer.sign(original.as_bytes()).unwrap() + &original;
    assert!(relay(&server, "a@good.test", &signed).await.starts_with("250"));
    assert_eq!(subject(&server.wait_for_inbox("anna", 1).await[0]), "[EXTERNAL] Grüße");
    let sent = &hop.wait(1).await[0];
    assert!(sent.contains(&signed) && !sent.contains("X-Posthouse"), "{sent}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spam_is_tagged_in_junk_and_from_the_tag_score() {
    let server = start_server().await;
    server.set(key::FILTER_SPAM_TAG, "\"SPAM\"").await;
    server.set(key::FILTER_TAG_SCORE, "3").await;
    let score = |text, points| MailRule {
        points,
        ..rule("subject", MatchType::Regex, text, Decision::Score)
    };
    server.change(set_mail_rules(&[score(r"^offer \d+$", 40), score("prize", 90)])).await;
    for (sent, expected) in [
        ("Offer", ("inbox", "Offer")),
        ("Offer 7", ("inbox", "[SPAM] Offer 7")),
        ("[SPAM] Prize", ("junk", "[SPAM] Prize")),
        ("Prize", ("junk", "[SPAM] Prize")),
    ] {
        let (folder, copy) =
            receive(&server, "a@good.test", &format!("Subject: {sent}\r\n\r\nx\r\n")).await;
        assert_eq!((folder, subject(&copy).as_str()), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attachments_are_removed_held_or_rejected_by_name_and_class() {
    let server = start_server().await;
    let by_name = |text, decision| rule("attachment-name", MatchType::Matches, text, decision);
    let rules = [
        by_name("*.pdf", Decision::Accept),
        by_name("*.mp3", Decision::Remove),
        by_name("*.dwg", Decision::Hold),
        by_name("*.key", Decision::Reject),
    ];
    server.change(set_mail_rules(&rules)).await;
    server.set(key::ATTACHMENTS_MACROS, "\"remove\"").await;
    let files = with_files(&[("a.mp3", "music"), ("b.txt", "kept"), ("c.xlsm", "macros")]);
    let (folder, copy) = receive(&server, "a@good.test", &files).await;
    let parts = contents(&copy);
    assert_eq!((folder, parts.len(), &*parts[0], &*parts[2]), ("inbox", 4, "hello", "kept"));
    assert!(
        parts[1].contains("\"a.mp3\" was removed") && parts[3].contains("\"c.xlsm\" was removed")
    );
    server.wait_for_event("a@good.test", |event| format!("{event:?}").contains("a.mp3")).await;
    for (name, content, expected) in [
        ("a.dwg", "x", "held"),
        ("a.key", "x", "rejected"),
        // The rule that allows the name does not admit a program.
        ("a.pdf", "MZ\u{90}\0 a program", "rejected"),
    ] {
        let (outcome, text) =
            receive(&server, "a@good.test", &with_files(&[(name, content)])).await;
        assert_eq!(outcome, expected, "{name}: {text}");
    }
    server.set(key::ATTACHMENTS_EXECUTABLES, "\"hold\"").await;
    let program = with_files(&[("a.exe", "x")]);
    assert_eq!(receive(&server, "a@good.test", &program).await.0, "held");
    let own = message("ben@example.test", &program);
    let reply = server.authenticated("ben").await.mail("ben@example.test", ANNA, &own).await;
    assert!(reply.starts_with("550 5.7.1 message rejected: attachment"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn infected_attachment_is_removed_only_if_the_rest_is_clean() {
    let server = start_server().await;
    let socket = server.data_dir().join("clamd/socket");
    let _clamd = Clamd::start(&socket).await;
    server.set(key::FILTER_SCANNERS, &format!("\"clamd:{}\"", socket.display())).await;
    server.set(key::ATTACHMENTS_REMOVE_INFECTED, "true").await;
    let files = with_files(&[("a.txt", Clamd::TEST_VIRUS), ("b.txt", "kept")]);
    let (folder, copy) = receive(&server, "a@good.test", &files).await;
    assert_eq!(folder, "inbox", "{copy}");
    let parts = contents(&copy);
    assert!(parts[1].contains("\"a.txt\" was removed because it contains the virus Own.Test"));
    assert_eq!(parts[2], "kept");
    let (_, reply) =
        receive(&server, "a@good.test", &files.replace("hello", Clamd::TEST_VIRUS)).await;
    assert!(reply.starts_with("550 5.7.1 message rejected: virus"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spf_dmarc_and_mail_rules_take_the_chosen_action() {
    let server = start_server().await;
    let text = "Subject: Hello\r\n\r\nx\r\n";
    for (action, expected) in
        [("score", "inbox"), ("junk", "junk"), ("hold", "held"), ("refuse", "rejected")]
    {
        server.set(key::FILTER_SPF_FAIL, &format!("\"{action}\"")).await;
        assert_eq!(receive(&server, "a@bad.test", text).await.0, expected);
        assert_eq!(receive(&server, "a@good.test", text).await.0, "inbox");
    }
    let keys = DkimKeys::generate("s").unwrap();
    for record in keys.records().unwrap() {
        server.dns.text(&format!("{}.bad.test", record.name), &record.value);
    }
    let forwarded = message("a@bad.test", text);
    let signature =
        DomainSigner::new("bad.test", &keys).unwrap().sign(forwarded.as_bytes()).unwrap();
    assert!(relay(&server, "a@bad.test", &(signature + &forwarded)).await.starts_with("250"));

    server.dns.text("_dmarc.bank.test", "v=DMARC1; p=reject");
    server.set(key::FILTER_DMARC_POLICY, "\"hold\"").await;
    assert_eq!(receive(&server, "a@bank.test", text).await.0, "held");
    server.change(set_mail_rules(&[rule("subject", MatchType::Is, "hello", Decision::Hold)])).await;
    assert_eq!(receive(&server, "a@good.test", text).await.0, "held");

    let held = Quarantine::new(server.mta.clone()).list(server.mailbox("anna")).await.unwrap();
    let expected = [
        HoldReason::Spf("bad.test".into()),
        HoldReason::DmarcPolicy("bank.test".into()),
        HoldReason::MailRule("hello".into()),
    ];
    assert_eq!(Vec::from_iter(held.into_iter().map(|held| held.record.reason)), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_clients_can_be_hidden_and_internal_mail_can_be_scored() {
    let server = TestServer::new().await;
    server.set(key::SMTP_SENDING_NETWORKS, "\"127.0.0.1\"").await;
    server.set(key::FILTER_REJECT_SCORE, "2").await;
    let phishing = "Subject: YOUR ACCOUNT IS CLOSED TODAY\r\nContent-Type: text/html\r\n\r\n\
                    <a href=\"http://198.51.100.7/\">https://bank.test/</a>\r\n";
    let send = async |rest| {
        let message = message("ben@example.test", rest);
        server.transfer().await.mail("ben@example.test", ANNA, &message).await
    };
    assert!(send(phishing).await.starts_with("250"));
    server.set(key::FILTER_SCORE_INTERNAL, "true").await;
    server.set(key::SMTP_HIDE_RELAY_CLIENTS, "true").await;
    assert!(send(phishing).await.starts_with("550 5.7.1 message rejected as spam"));
    assert!(send("Subject: Scan\r\n\r\nx\r\n").await.starts_with("250"));
    let shown: Vec<bool> =
        server.inbox("anna").await.iter().map(|copy| copy.contains("127.0.0.1")).collect();
    assert_eq!(shown, [true, false]);
    let own = message("ben@example.test", phishing);
    let reply = server.authenticated("ben").await.mail("ben@example.test", ANNA, &own).await;
    assert!(reply.starts_with("550 5.7.1 message rejected as spam"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_use_is_recorded_only_for_the_rules_that_matched() {
    let server = start_server().await;
    let subject = |text, decision| rule("subject", MatchType::Contains, text, decision);
    let file = |text| rule("attachment-name", MatchType::Matches, text, Decision::Accept);
    let rules = [
        subject("fil", Decision::Score),
        subject("other", Decision::Score),
        subject("files", Decision::Accept),
        subject("iles", Decision::Junk),
        file("*.txt"),
        file("*.doc"),
        MailRule { sent: true, ..file("a.*") },
    ];
    server.change(set_mail_rules(&rules)).await;
    let files = with_files(&[("a.txt", "text")]);
    receive(&server, "a@good.test", &files).await;
    let own = message(ANNA[0], &files);
    server.authenticated("anna").await.mail(ANNA[0], &["ben@example.test"], &own).await;
    let names =
        || Vec::from_iter(server.tracker.rule_use().unwrap().into_iter().map(|(name, _)| name));
    eventually("the last rule", async || names(), |all| all.contains(&"a.*".to_owned())).await;
    assert_eq!(names(), ["*.txt", "a.*", "fil", "files"]);
}
