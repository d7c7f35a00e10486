//! Tests for disclaimers on submitted mail.

use posthouse_directory::{Actor, Change, Disclaimer};
use posthouse_filter::dkim::{DkimKeys, DomainSigner};
use posthouse_mta::dkim_secret_name;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const ANNA: &str = "anna@example.test";
const BEN: &str = "ben@example.test";
const PAL: &str = "pal@far.test";
const ENDING: &str = "\r\n\r\nHello\r\n\r\nSent by anna\r\n";

async fn enable(site: &TestServer, external_only: bool) {
    let text = "Sent by {name}".to_owned();
    let disclaimer = Disclaimer { enabled: true, text, external_only, ..Disclaimer::default() };
    site.change(Change::put(site.directory.domains()[0].id, &disclaimer)).await;
}

/// Submits a message as Anna, and waits until message tracking shows `outcome` for it.
async fn submit(site: &TestServer, to: &[&str], subject: &str, fields: &str, outcome: &str) {
    let message = format!(
        "From: {ANNA}\r\nSubject: {subject}\r\nMessage-ID: <{subject}@x>\r\n\
         Date: Mon, 4 Jan 2027 10:00:00 +0000\r\n{fields}\r\nHello\r\n"
    );
    let reply = site.authenticated("anna").await.transaction(ANNA, to, &message).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_event(subject, |event| event.text.ends_with(outcome)).await;
}

fn body_hash(signed: &str) -> String {
    let hash = signed.split_once("bh=").unwrap().1.split_once(';').unwrap().0;
    hash.split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_external_recipients_get_the_disclaimer_and_dkim_covers_it() {
    let site = TestServer::new().await;
    let keys = DkimKeys::generate("s").unwrap();
    let name = dkim_secret_name(site.directory.domains()[0].id);
    let secret = serde_json::to_vec(&keys).unwrap();
    site.auth.put_secret(Actor::System("test".into()), &name, &secret).await.unwrap();
    for record in keys.records().unwrap() {
        site.dns.text(&format!("{}.example.test", record.name), &record.value);
    }
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("far.test", "127.0.0.2");
    enable(&site, true).await;

    submit(&site, &[BEN], "inside", "", "because the message has no external recipient").await;
    submit(&site, &[PAL], "outside", "", "disclaimer added").await;
    submit(&site, &[BEN, PAL], "mixed", "", "disclaimer added for the external recipients").await;
    let signer = DomainSigner::new("example.test", &keys).unwrap();
    for sent in hop.wait(2).await {
        assert!(sent.ends_with(ENDING) && !sent.contains("X-Posthouse"), "{sent}");
        assert_eq!(body_hash(&sent), body_hash(&signer.sign(sent.as_bytes()).unwrap()));
    }
    for local in site.wait_for_inbox("ben", 2).await {
        assert!(local.ends_with("\r\n\r\nHello\r\n"), "{local}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_submission_arrives_once_and_other_mail_is_unchanged() {
    let site = TestServer::new().await;
    enable(&site, false).await;
    submit(&site, &[BEN], "repeated", "", "disclaimer added").await;
    submit(&site, &[BEN], "repeated", "", "disclaimer added").await;
    let signed = "Content-Type: application/pkcs7-mime\r\n";
    submit(&site, &[BEN], "secret", signed, "because the message is signed or encrypted").await;
    let inbound = format!("From: {PAL}\r\nSubject: inbound\r\n\r\nHello\r\n");
    site.transfer().await.mail(PAL, &[BEN], &inbound).await;

    let inbox = site.wait_for_inbox("ben", 3).await;
    let has_disclaimer: Vec<_> = inbox.iter().map(|message| message.ends_with(ENDING)).collect();
    assert_eq!(has_disclaimer, [true, false, false], "{inbox:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn header_field_removes_the_disclaimer_only_for_an_external_author() {
    let site = TestServer::new().await;
    enable(&site, false).await;
    let mut anna = site.authenticated("anna").await;
    let (resent, signed) = (format!("Resent-From: {ANNA}\r\n"), "DKIM-Signature: v=1\r\n");
    let cases = [
        (format!("{resent}From: {ANNA}"), true),
        (format!("{resent}From: {BEN}"), true),
        (format!("{resent}From: {PAL}, {ANNA}"), true),
        (format!("{signed}From: {ANNA}"), true),
        (format!("{resent}{signed}From: {PAL}"), false),
    ];
    for (index, (fields, is_added)) in cases.into_iter().enumerate() {
        let message = format!("{fields}\r\nSubject: {index}\r\n\r\nHello\r\n");
        let reply = anna.transaction(ANNA, &[BEN], &message).await;
        assert!(reply.starts_with("250"), "{fields}: {reply}");
        let stored = site.wait_for_inbox("ben", index + 1).await.remove(index);
        assert_eq!(stored.ends_with(ENDING), is_added, "{stored}");
        assert_eq!(stored.contains(signed), !is_added, "{stored}");
    }
}
