//! Tests for journaling to an external archive.

use std::time::Duration;

use posthouse_directory::{Change, key};
use posthouse_filter::rules::{Decision, MailScope};
use posthouse_mta::{Journaling, Requester};
use posthouse_store::SpoolEntry;
use uuid::Uuid;

use crate::{
    routing_rules::{ANNA, BEN, LOCAL_ROUTES, PAL, Route, rule, start, wait_for_hold},
    support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED},
};

/// With PIPELINING, the mock would record an empty message for each rejected recipient.
const ARCHIVE: Script =
    Script { extensions: &["hop.test"], rcpt: &[("wrong", "550 5.1.1 unknown")], ..WELL_BEHAVED };

pub(crate) async fn journal_to(site: &TestServer, name: &str, scopes: &[MailScope]) {
    let journaling =
        Journaling { address: format!("{name}@archive.test"), scopes: scopes.to_vec() };
    site.change(Change::put(Uuid::nil(), &journaling)).await;
}

pub(crate) async fn start_archive(site: &TestServer) -> NextHop {
    site.dns.domain("archive.test", "127.0.0.3");
    NextHop::start("127.0.0.3", site.remote_port, ARCHIVE).await
}

/// Returns the lines of the report's envelope part that follow the Message-Id.
pub(crate) fn recipient_lines(report: &str) -> Vec<&str> {
    let lines = report.lines().skip_while(|line| !line.starts_with("Message-Id:")).skip(1);
    lines.take_while(|line| !line.is_empty()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_has_the_envelope_and_the_message_as_it_was_sent() {
    let (site, partner) = start(&[], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    journal_to(&site, "journal", &[MailScope::Outbound]).await;
    Route::SmtpSubmission.send(&site, &[BEN], "").await.unwrap();
    let fields = format!("To: team@example.test\r\nCc: info@example.test\r\nBcc: {PAL}\r\n");
    for (sent, route) in LOCAL_ROUTES.into_iter().enumerate() {
        route.send(&site, &["team@example.test", "info@example.test", PAL], &fields).await.unwrap();
        let report = archive.wait(sent + 1).await.remove(sent);
        let message = partner.wait(sent + 1).await.remove(sent);
        assert!(
            report.contains(&format!("\r\n\r\nSender: {ANNA}\r\nSubject: offer {route:?}\r\n")),
            "{report}"
        );
        assert!(
            report.contains("message/rfc822")
                && report.contains(&format!("\r\n\r\n{message}\r\n--")),
            "{report}"
        );
        let [to, cc, bcc] = match route {
            Route::Device => ["Recipient"; 3],
            _ => ["To", "Cc", "Bcc"],
        };
        let lines = recipient_lines(&report);
        assert_eq!(lines.len(), 5, "{report}");
        for line in [
            format!("{to}: {BEN}, Expanded: team@example.test"),
            format!("{cc}: {ANNA}, Forwarded: info@example.test"),
            format!("{bcc}: {PAL}"),
        ] {
            assert!(lines.contains(&line.as_str()), "{line}: {report}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_mail_is_journaled_when_it_is_released() {
    let rules =
        [MailScope::Inbound, MailScope::Internal].map(|scope| rule(scope, Decision::Hold, ""));
    let (site, _partner) = start(&rules, WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    journal_to(&site, "journal", &[MailScope::Inbound, MailScope::Internal]).await;
    for (sent, (route, label)) in
        [(Route::SmtpSubmission, "Bcc"), (Route::External, "Recipient")].into_iter().enumerate()
    {
        route.send(&site, &[ANNA], "").await.unwrap();
        let (quarantine, held) = wait_for_hold(&site).await;
        assert_eq!(archive.wait(sent).await.len(), sent);
        quarantine.release(&held, &Requester::Administrator("anna".into()), false).await.unwrap();
        assert_eq!(
            recipient_lines(&archive.wait(sent + 1).await[sent]),
            [format!("{label}: {ANNA}")]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_report_outlives_the_queue_lifetime_and_follows_a_new_address() {
    let (site, _partner) = start(&[], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    site.set(key::QUEUE_LIFETIME_HOURS, "1").await;
    journal_to(&site, "wrong", &[MailScope::Internal]).await;
    Route::SmtpSubmission.send(&site, &[BEN], "").await.unwrap();
    for attempts in 1..=6 {
        site.wait_for_spool(|all| matches!(all, [SpoolEntry { recipients, .. }] if recipients[0].attempts == attempts)).await;
        if attempts == 6 {
            journal_to(&site, "journal", &[MailScope::Internal]).await;
        }
        site.advance_clock(Duration::from_hours(3));
    }
    assert_eq!(recipient_lines(&archive.wait(1).await[0]), [format!("Bcc: {BEN}")]);
    assert!(site.wait_for_inbox("anna", 0).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returned_report_is_not_journaled_but_an_imitation_is() {
    let (site, _partner) = start(&[], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    posthouse_mta::ensure_srs_key(&site.directory, &site.auth).await.unwrap();
    journal_to(&site, "journal", &[MailScope::Inbound]).await;
    Route::External
        .send(&site, &[BEN], "Subject: =?utf-8?q?a=0D=0ABcc:_forged?=\r\n")
        .await
        .unwrap();
    let report = archive.wait(1).await.remove(0);
    assert!(!report.lines().any(|line| line.starts_with("Bcc:")), "{report}");
    let header =
        &report[report.find("Message-ID:").unwrap()..report.find("MIME-Version:").unwrap()];
    for (fields, reports) in [(header.to_owned(), 1), (header.replace("ID: <", "ID: <x"), 2)] {
        Route::External.send(&site, &[BEN], &fields).await.unwrap();
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!(archive.wait(reports).await.len(), reports);
    }
}
