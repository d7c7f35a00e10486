//! Tests for mail flow rules with a scope, and for those that copy and redirect mail.

use std::time::Duration;

use posthouse_directory::key;
use posthouse_filter::rules::{
    Condition, Decision, MailRule, MailScope, MatchType, set_mail_rules,
};
use posthouse_mta::{Quarantine, Requester, tracking::EventKind};
use posthouse_store::{HeldMessage, SubmissionService};
use posthouse_testkit::eventually;

use crate::{
    submission_service::{from_now, submission},
    support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED},
};

pub(crate) const ANNA: &str = "anna@example.test";
pub(crate) const BEN: &str = "ben@example.test";
pub(crate) const PAL: &str = "pal@partner.test";
const GATEWAY_HOP: &str =
    "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n";

/// The ways in which a message reaches the MTA.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Route {
    SmtpSubmission,
    /// JMAP, EWS and ActiveSync.
    SubmissionService,
    Scheduled,
    Device,
    External,
}

pub(crate) const LOCAL_ROUTES: [Route; 4] =
    [Route::SmtpSubmission, Route::SubmissionService, Route::Scheduled, Route::Device];

impl Route {
    /// Sends a message from anna that begins with `fields`, and returns the reason for a rejection.
    pub(crate) async fn send(
        self,
        site: &TestServer,
        to: &[&str],
        fields: &str,
    ) -> Result<(), String> {
        let text = format!("{fields}From: {ANNA}\r\nSubject: offer {self:?}\r\n\r\ntext\r\n");
        site.set(key::SMTP_SENDING_NETWORKS, "\"127.0.0.1\"").await;
        let reply = match self {
            Self::SmtpSubmission => site.authenticated("anna").await.mail(ANNA, to, &text).await,
            Self::Device => site.transfer().await.mail(ANNA, to, &text).await,
            Self::External => {
                site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
                site.transfer()
                    .await
                    .mail("pal@good.test", to, &format!("{GATEWAY_HOP}{text}"))
                    .await
            }
            Self::SubmissionService | Self::Scheduled => {
                let time = from_now(Duration::from_millis(100))
                    .filter(|_| matches!(self, Self::Scheduled));
                let mut request = submission(site, site.env.random.u128(), to, time);
                request.message = text.into();
                return site
                    .mta
                    .submit(request)
                    .await
                    .map(drop)
                    .map_err(|error| format!("{error:?}"));
            }
        };
        if reply.starts_with("250") { Ok(()) } else { Err(reply) }
    }
}

pub(crate) fn rule(scope: MailScope, decision: Decision, address: &str) -> MailRule {
    let condition =
        Condition { field: "subject".into(), how: MatchType::Contains, text: "offer".into() };
    MailRule {
        name: "Offers".into(),
        conditions: vec![condition],
        decision,
        scope: Some(scope),
        address: address.into(),
        ..MailRule::default()
    }
}

pub(crate) async fn start(rules: &[MailRule], script: Script) -> (TestServer, NextHop) {
    let site = TestServer::new().await;
    site.change(set_mail_rules(rules)).await;
    site.set(key::FILTER_JUNK_SCORE, "0").await;
    site.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, script).await;
    (site, hop)
}

/// Waits for the one message that the postmaster's mailbox holds, and for the queue to finish.
pub(crate) async fn wait_for_hold(site: &TestServer) -> (Quarantine, HeldMessage) {
    let quarantine = Quarantine::new(site.mta.clone());
    let list = async || quarantine.list(site.mailbox("anna")).await.unwrap();
    let held = eventually("a held message", list, |held| held.len() == 1).await.remove(0);
    site.wait_for_spool(<[_]>::is_empty).await;
    (quarantine, held)
}

pub(crate) fn recipients(hop: &NextHop) -> Vec<String> {
    let commands = hop.commands();
    let paths = commands.iter().filter_map(|line| line.strip_prefix("RCPT TO:<")?.split_once('>'));
    paths.map(|(address, _)| address.to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scope_follows_the_route_and_the_recipients() {
    let (site, _hop) = start(&[], WELL_BEHAVED).await;
    for (scope, to, is_rejected) in [
        (MailScope::Outbound, PAL, true),
        (MailScope::Outbound, "out@example.test", true),
        (MailScope::Outbound, BEN, false),
        (MailScope::Internal, BEN, true),
        (MailScope::Internal, PAL, false),
        (MailScope::Inbound, BEN, false),
    ] {
        site.change(set_mail_rules(&[rule(scope, Decision::Reject, "")])).await;
        for route in LOCAL_ROUTES {
            let names_rule =
                route.send(&site, &[to], "").await.err().map(|text| text.contains("Offers"));
            assert_eq!(names_rule, is_rejected.then_some(true), "{scope:?} {to} {route:?}");
        }
    }
    let reject = |scope| rule(scope, Decision::Reject, "");
    let rules = [rule(MailScope::Internal, Decision::Accept, ""), reject(MailScope::Outbound)];
    site.change(set_mail_rules(&rules)).await;
    assert!(Route::SmtpSubmission.send(&site, &[BEN, PAL], "").await.is_err());
    // The From field names a local user, which does not make the message internal.
    site.change(set_mail_rules(&[MailScope::Internal, MailScope::Outbound].map(reject))).await;
    Route::External.send(&site, &[BEN, "out@example.test"], "").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attachment_condition_applies_to_the_whole_message() {
    let condition = Condition {
        field: "attachment-name".into(),
        how: MatchType::Matches,
        text: "*.csv".into(),
    };
    let reject =
        MailRule { conditions: vec![condition], ..rule(MailScope::Outbound, Decision::Reject, "") };
    let (site, _hop) = start(&[reject], WELL_BEHAVED).await;
    for (name, is_rejected) in [("a.csv", true), ("a.txt", false)] {
        let field = format!("Content-Disposition: attachment; filename={name}\r\n");
        assert_eq!(
            Route::SmtpSubmission.send(&site, &[PAL], &field).await.is_err(),
            is_rejected,
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_release_delivers_held_mail_to_all_recipients() {
    let (site, hop) = start(&[rule(MailScope::Outbound, Decision::Hold, "")], WELL_BEHAVED).await;
    for (sent, route) in LOCAL_ROUTES.into_iter().enumerate() {
        route.send(&site, &[BEN, PAL], "").await.unwrap();
        let (quarantine, held) = wait_for_hold(&site).await;
        assert!(!Quarantine::is_visible_to_owner(&held));
        assert_eq!(recipients(&hop).len(), sent, "{route:?}");
        assert_eq!(site.wait_for_inbox("ben", sent).await.len(), sent, "{route:?}");
        quarantine.release(&held, &Requester::Administrator("anna".into()), false).await.unwrap();
        hop.wait(sent + 1).await;
        site.wait_for_inbox("ben", sent + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_mail_bounces_when_it_expires() {
    let (site, hop) = start(&[rule(MailScope::Outbound, Decision::Hold, "")], WELL_BEHAVED).await;
    Route::SmtpSubmission.send(&site, &[PAL], "").await.unwrap();
    let (quarantine, held) = wait_for_hold(&site).await;
    quarantine.expire(held.mailbox, quarantine.expiry(&held)).await.unwrap();
    let bounce = site.wait_for_inbox("anna", 1).await.remove(0);
    assert!(bounce.contains(PAL) && bounce.contains("Status: 5.7.1"), "{bounce}");
    assert!(recipients(&hop).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_triggers_no_rule_and_nothing_reaches_the_sender() {
    let rules = [
        rule(MailScope::Internal, Decision::Copy, "gone@partner.test"),
        rule(MailScope::Internal, Decision::Copy, PAL),
        rule(MailScope::Outbound, Decision::Reject, ""),
    ];
    let script = Script { rcpt: &[("gone", "550 5.1.1 unknown")], ..WELL_BEHAVED };
    let (site, hop) = start(&rules, script).await;
    for (sent, route) in LOCAL_ROUTES.into_iter().enumerate() {
        route.send(&site, &[BEN], "").await.unwrap();
        hop.wait(sent + 1).await;
        site.wait_for_inbox("ben", sent + 1).await;
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    let commands = hop.commands();
    assert!(
        commands
            .iter()
            .filter(|line| line.starts_with("MAIL"))
            .all(|line| line.starts_with("MAIL FROM:<>"))
    );
    assert!(site.wait_for_inbox("anna", 0).await.is_empty());
    let events = site.wait_for_event("", |event| event.what == EventKind::Sent).await;
    assert!(
        events.iter().any(|event| event.text.contains("\"Offers\" sends a copy to pal@")),
        "{events:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirect_replaces_the_recipients_of_its_scope_once() {
    let rules = [
        rule(MailScope::Outbound, Decision::Redirect, ANNA),
        rule(MailScope::Internal, Decision::Redirect, "review@partner.test"),
    ];
    let (site, hop) = start(&rules, WELL_BEHAVED).await;
    for (sent, route) in LOCAL_ROUTES.into_iter().enumerate() {
        route.send(&site, &[BEN, PAL], "").await.unwrap();
        hop.wait(sent + 1).await;
        site.wait_for_inbox("anna", sent + 1).await;
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(recipients(&hop), ["review@partner.test"; 4]);
    assert!(site.wait_for_inbox("ben", 0).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_that_another_server_keeps_returning_is_rejected() {
    let (site, hop) = start(&[rule(MailScope::Inbound, Decision::Copy, PAL)], WELL_BEHAVED).await;
    let mut trace = String::new();
    for sent in 1..=3 {
        Route::External.send(&site, &[BEN], &trace).await.unwrap();
        let copy = hop.wait(sent).await.remove(sent - 1);
        copy.split_once("From: anna").unwrap().0.clone_into(&mut trace);
    }
    let reply = Route::External.send(&site, &[BEN], &trace).await.unwrap_err();
    assert!(reply.starts_with("554 5.4.6"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postmaster_receives_the_mail_for_a_rule_whose_recipient_is_gone() {
    for decision in [Decision::Copy, Decision::Redirect] {
        let rules = [rule(MailScope::Internal, decision, "gone@example.test")];
        let (site, _hop) = start(&rules, WELL_BEHAVED).await;
        Route::SmtpSubmission.send(&site, &[BEN], "").await.unwrap();
        let message = site.wait_for_inbox("anna", 1).await.remove(0);
        assert!(!message.contains("Status: 5"), "{decision:?}: {message}");
    }
}
