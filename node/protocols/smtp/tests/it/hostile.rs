//! Tests with messages that are crafted to exhaust resources or to spoof a sender.

use std::time::Duration;

use cpu_time::ProcessTime;
use posthouse_directory::key;

use crate::support::TestServer;

const TO: &[&str] = &["anna@example.test"];
/// A limit on CPU time far above what any of these messages should need.
const TIME_LIMIT: Duration = Duration::from_secs(20);

fn mail(from: &str, more: &str) -> String {
    format!(
        "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n{from}{more}"
    )
}

async fn site() -> TestServer {
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    site.dns.text("_dmarc.good.test", "v=DMARC1; p=reject");
    site.dns.text("_dmarc.bank.test", "v=DMARC1; p=reject");
    site
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pathological_messages_are_accepted_in_bounded_time() {
    let site = site().await;
    let nested: String = (0..10_000)
        .map(|level| {
            format!("Content-Type: multipart/mixed; boundary=b{level}\r\n\r\n--b{level}\r\n")
        })
        .collect();
    let parts = format!(
        "Content-Type: multipart/mixed; boundary=b\r\n\r\n{}--b--\r\n",
        "--b\r\nContent-Disposition: attachment; filename=a\r\n\r\nx\r\n".repeat(100_000)
    );
    let continued: String = (0..20_000).map(|at| format!(";\r\n filename*{at}*=%41")).collect();
    let continued = format!(
        "Content-Type: application/x\r\nContent-Disposition: attachment{continued}\r\n\r\nx\r\n"
    );
    let signed = "DKIM-Signature: v=1; a=rsa-sha256; d=good.test; s=x; h=from; bh=YQ==; b=YQ==\r\n"
        .repeat(500);
    let boundary =
        format!("Content-Type: multipart/mixed; boundary=\"{}\"\r\n\r\nx\r\n", "b".repeat(100_000));
    for (number, more) in
        [nested, parts, continued, format!("{signed}\r\nx\r\n"), boundary].into_iter().enumerate()
    {
        let text = mail("From: a@good.test\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\n", &more);
        let begun = ProcessTime::now();
        let reply = site.transfer().await.mail("a@good.test", TO, &text).await;
        assert!(reply.starts_with("250"), "{number}: {reply}");
        assert!(begun.elapsed() < TIME_LIMIT, "{number}: {:?}", begun.elapsed());
    }
    let kept = site.inbox("anna").await.len() + site.folder("anna", "Junk").await.len();
    assert_eq!(kept, 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_from_cannot_pass_dmarc_for_another_domain() {
    let site = site().await;
    for from in [
        "From: a@good.test\r\nFrom: a@bank.test\r\n",
        "From: a@bank.test\r\nFrom: a@good.test\r\n",
        "From: a@good.test, a@bank.test\r\n",
        "From: a@bank.test (a@good.test)\r\n",
        "From: \"a@good.test\" <a@bank.test>\r\n",
        "From: <@good.test:a@bank.test>\r\n",
        "FROM\t: a@bank.test\r\n",
    ] {
        let reply = site
            .transfer()
            .await
            .mail("a@good.test", TO, &mail(from, "Subject: x\r\n\r\nx\r\n"))
            .await;
        let inbox = site.inbox("anna").await;
        let trusted = inbox.iter().any(|text| text.contains("dmarc=pass"));
        assert!(!trusted || !reply.starts_with("250"), "{from:?}: {reply} {inbox:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_address_in_a_second_from_field_counts_as_forged() {
    let site = site().await;
    let text = mail("From: a@good.test\r\nFrom: ben@example.test\r\n", "Subject: x\r\n\r\nx\r\n");
    let reply = site.transfer().await.mail("a@good.test", TO, &text).await;
    let junk = site.folder("anna", "Junk").await;
    assert!(matches!(&junk[..], [one] if one.contains("forged-colleague")), "{reply} {junk:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endless_spf_includes_give_permerror() {
    let site = site().await;
    for number in 0..40 {
        let next = number + 1;
        site.dns.text(
            &format!("s{number}.endless.test"),
            &format!("v=spf1 include:s{next}.endless.test a:x{next}.endless.test -all"),
        );
    }
    let text = mail("From: a@s0.endless.test\r\n", "Subject: x\r\n\r\nx\r\n");
    let reply = site.transfer().await.mail("a@s0.endless.test", TO, &text).await;
    assert!(reply.starts_with("250"), "{reply}");
    // RFC 7208, section 4.6.4 allows ten lookups after the first.
    assert!(site.dns.was_queried("s1.endless.test") && !site.dns.was_queried("s11.endless.test"));
    let found = [site.inbox("anna").await, site.folder("anna", "Junk").await].concat();
    assert!(found[0].contains("spf=permerror"), "{found:?}");
}
