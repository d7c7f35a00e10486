//! Tests that mail flow rules and journaling apply to the mail that the server sends on somebody's
//! behalf.

use posthouse_calendar::{NotifyScope, PutRequest, SendPolicy};
use posthouse_directory::{
    AccountKind, Change, GroupInfo, MailingList, MemberStatus, PostingRule, ResourceInfo, key,
};
use posthouse_filter::rules::{Condition, Decision, MailRule, MailScope, MatchType};
use posthouse_mta::{List, Requester};
use posthouse_store::Quota;
use posthouse_testkit::account;

use crate::{
    journaling::{journal_to, recipient_lines, start_archive},
    routing_rules::{ANNA, BEN, PAL, Route, recipients, rule, start, wait_for_hold},
    support::{NextHop, TestServer, next_hop::WELL_BEHAVED},
};

const LIST: &str = "news@example.test";
const FRIEND: &str = "friend@partner.test";

/// The ways in which the server sends mail to the partner's domain.
#[derive(Clone, Copy, Debug)]
enum Path {
    Invitation,
    Cancellation,
    Forward,
    ForwardToAlias,
    AutomaticReply,
    LocalPost,
    ExternalPost,
    ListOwner,
    InboundAlias,
}

const PATHS: [Path; 9] = [
    Path::Invitation,
    Path::Cancellation,
    Path::Forward,
    Path::ForwardToAlias,
    Path::AutomaticReply,
    Path::LocalPost,
    Path::ExternalPost,
    Path::ListOwner,
    Path::InboundAlias,
];

impl Path {
    /// Creates what the path needs. This sends nothing that a rule could match.
    async fn prepare(self, site: &TestServer) {
        match self {
            Self::Forward => site.set_script("ben", &format!("redirect \"{PAL}\";")).await,
            Self::ForwardToAlias => site.set_script("ben", "redirect \"out@example.test\";").await,
            Self::AutomaticReply => {
                site.set_script("ben", "require \"vacation\"; vacation \"Away\";").await;
            }
            Self::LocalPost | Self::ExternalPost | Self::ListOwner => add_list(site).await,
            Self::Cancellation => change_meeting(site, PAL, false).await,
            Self::Invitation | Self::InboundAlias => {}
        }
    }

    /// Causes one message to the partner, and waits until the queue has finished.
    async fn send(self, site: &TestServer) {
        match self {
            Self::Invitation | Self::Cancellation => change_meeting(site, PAL, true).await,
            Self::Forward | Self::ForwardToAlias | Self::AutomaticReply => receive(site, BEN).await,
            Self::LocalPost => Route::SmtpSubmission.send(site, &[LIST], "").await.unwrap(),
            Self::ExternalPost => receive(site, LIST).await,
            Self::ListOwner => receive(site, "news-owner@example.test").await,
            Self::InboundAlias => receive(site, "out@example.test").await,
        }
        site.wait_for_spool(<[_]>::is_empty).await;
    }

    fn journal_line(self) -> String {
        match self {
            Self::Invitation | Self::Cancellation | Self::AutomaticReply => {
                format!("Recipient: {PAL}")
            }
            Self::Forward => format!("Recipient: {PAL}, Forwarded: {BEN}"),
            Self::ForwardToAlias => format!("Recipient: {FRIEND}, Forwarded: {BEN}"),
            Self::LocalPost | Self::ExternalPost => format!("Recipient: {PAL}, Expanded: {LIST}"),
            Self::ListOwner => format!("Recipient: {PAL}, Forwarded: news-owner@example.test"),
            Self::InboundAlias => format!("Recipient: {FRIEND}, Forwarded: out@example.test"),
        }
    }

    /// The user to whom a rejected message is returned. Anna is the postmaster.
    const fn notified(self) -> &'static str {
        match self {
            Self::Invitation
            | Self::Cancellation
            | Self::Forward
            | Self::ForwardToAlias
            | Self::AutomaticReply => "ben",
            Self::LocalPost | Self::ExternalPost | Self::ListOwner | Self::InboundAlias => "anna",
        }
    }
}

/// Receives a message from the partner.
async fn receive(site: &TestServer, to: &str) {
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.text("partner.test", "v=spf1 ip4:192.0.2.1 -all");
    let text = format!(
        "Received: from mx.partner.test (mx.partner.test [192.0.2.1]) by relay.test with ESMTP\r\n\
         From: {PAL}\r\nTo: {to}\r\nSubject: offer\r\nMessage-ID: <1@partner.test>\r\n\r\nprices\r\n"
    );
    let reply = site.transfer().await.mail(PAL, &[to], &text).await;
    assert!(reply.starts_with("250"), "{reply}");
}

/// Adds an open list whose only member and moderator is the partner.
async fn add_list(site: &TestServer) {
    let mut group = account(site.domain, "news", AccountKind::Group(GroupInfo::default()));
    group.addresses = vec!["news".into()];
    let id = group.id;
    let options = MailingList {
        moderators: vec![PAL.into()],
        non_member_posts: PostingRule::Allowed,
        ..MailingList::default()
    };
    let changes = vec![Change::PutAccount(Box::new(group)), Change::put(id, &options)];
    site.change(Change::All(changes)).await;
    let list = List::load(&site.directory, id).unwrap();
    let subscription = list.set_status(PAL, "", MemberStatus::Subscribed);
    site.change(Change::All(subscription.into_iter().collect())).await;
}

/// Creates Ben's meeting, or removes it if it exists.
pub(crate) async fn change_meeting(site: &TestServer, attendee: &str, send_messages: bool) {
    let policy: SendPolicy = Box::new(|_, _| Box::pin(async { Ok(()) }));
    let service = site.calendar_service(policy);
    let ben = site.directory.user_by_login("ben").unwrap();
    site.stores.mailbox(site.mailbox("ben")).create(Quota::default()).await.unwrap();
    let views = service.own_views(ben.id).await.unwrap();
    let view = views.into_iter().find(|view| view.slug == "calendar").unwrap();
    if let Some(meeting) = service.object_named(&view, "a.ics").await.unwrap() {
        return service.remove_object(&ben, &view, &meeting, NotifyScope::All).await.unwrap();
    }
    let text = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:a\r\nDTSTAMP:20260101T000000Z\r\n\
         DTSTART:20900102T090000Z\r\nDURATION:PT1H\r\nSUMMARY:offer\r\nORGANIZER:mailto:{BEN}\r\n\
         ATTENDEE:mailto:{attendee}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    );
    let put = PutRequest { name: "a.ics".into(), existing: None, text: text.into(), send_messages };
    service.put_object(&ben, &view, put).await.unwrap();
}

/// Returns an outbound rule for all mail to the partner's domain.
fn partner_rule(decision: Decision, address: &str) -> MailRule {
    let text = "@partner.test".into();
    let condition = Condition { field: "recipient".into(), how: MatchType::Contains, text };
    MailRule { conditions: vec![condition], ..rule(MailScope::Outbound, decision, address) }
}

async fn start_path(path: Path, rules: &[MailRule]) -> (TestServer, NextHop) {
    let (site, partner) = start(rules, WELL_BEHAVED).await;
    path.prepare(&site).await;
    (site, partner)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_path_is_journaled_once_with_its_recipient() {
    for path in PATHS {
        let (site, partner) = start_path(path, &[]).await;
        let archive = start_archive(&site).await;
        journal_to(&site, "journal", &[MailScope::Inbound, MailScope::Outbound]).await;
        path.send(&site).await;
        assert_eq!(recipients(&partner).len(), 1, "{path:?}");
        let reports = archive.wait(1).await;
        let mut lines: Vec<_> = reports.iter().flat_map(|one| recipient_lines(one)).collect();
        lines.retain(|line| line.contains("@partner.test"));
        assert_eq!(lines, [path.journal_line()], "{path:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejection_stops_each_path_and_reaches_somebody() {
    for path in PATHS {
        let (site, partner) = start_path(path, &[partner_rule(Decision::Reject, "")]).await;
        path.send(&site).await;
        assert!(recipients(&partner).is_empty(), "{path:?}");
        let mut inbox = site.inbox(path.notified()).await;
        inbox.retain(|text| text.contains("Status: 5.7.1"));
        let [bounce] = &inbox[..] else { panic!("{path:?}: {inbox:?}") };
        assert!(bounce.contains("Offers") && bounce.contains("message/rfc822"), "{bounce}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_path_is_held_and_is_sent_and_journaled_by_one_release() {
    for path in PATHS {
        let (site, partner) = start_path(path, &[partner_rule(Decision::Hold, "")]).await;
        let archive = start_archive(&site).await;
        journal_to(&site, "journal", &[MailScope::Outbound]).await;
        path.send(&site).await;
        let reports = || async {
            let all = archive.wait(0).await;
            all.iter().filter(|one| recipient_lines(one) == [path.journal_line()]).count()
        };
        let (quarantine, held) = wait_for_hold(&site).await;
        assert_eq!((recipients(&partner).len(), reports().await), (0, 0), "{path:?}");
        quarantine.release(&held, &Requester::Administrator("anna".into()), false).await.unwrap();
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!((recipients(&partner).len(), reports().await), (1, 1), "{path:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_path_is_copied_and_redirected_once() {
    // The rules match their own results, which must not pass through them again.
    let rules = [
        partner_rule(Decision::Copy, "audit@partner.test"),
        partner_rule(Decision::Redirect, "review@partner.test"),
    ];
    for path in PATHS {
        let (site, partner) = start_path(path, &rules).await;
        path.send(&site).await;
        let mut sent = recipients(&partner);
        sent.sort();
        assert_eq!(sent, ["audit@partner.test", "review@partner.test"], "{path:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_copy_is_not_copied_again() {
    let rules =
        [MailScope::Internal, MailScope::Outbound].map(|one| rule(one, Decision::Copy, BEN));
    let (site, partner) = start(&rules, WELL_BEHAVED).await;
    site.set_script("ben", &format!("redirect \"{PAL}\"; keep;")).await;
    Route::SmtpSubmission.send(&site, &[ANNA], "").await.unwrap();
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(recipients(&partner), [PAL]);
    assert_eq!(site.inbox("ben").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_for_one_member_leaves_the_others_and_a_post_is_held_once() {
    let hold = rule(MailScope::Internal, Decision::Hold, "");
    let (site, partner) =
        start_path(Path::LocalPost, &[hold, partner_rule(Decision::Reject, "")]).await;
    let id = site.directory.accounts_by_address(LIST)[0].id;
    let list = List::load(&site.directory, id).unwrap();
    let subscription = list.set_status(BEN, "", MemberStatus::Subscribed);
    site.change(Change::All(subscription.into_iter().collect())).await;
    Path::LocalPost.send(&site).await;
    let (quarantine, held) = wait_for_hold(&site).await;
    quarantine.release(&held, &Requester::Administrator("anna".into()), false).await.unwrap();
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("ben").await.len(), 1);
    assert!(recipients(&partner).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recipient_condition_sees_through_an_alias_at_submission() {
    let (site, _partner) = start(&[partner_rule(Decision::Reject, "")], WELL_BEHAVED).await;
    let reply = Route::SmtpSubmission.send(&site, &["out@example.test"], "").await.unwrap_err();
    assert!(reply.contains("Offers"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn booking_and_the_reply_of_the_room_are_journaled_as_internal_mail() {
    let (site, _partner) = start(&[], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    journal_to(&site, "journal", &[MailScope::Internal]).await;
    let mut room = account(site.domain, "room", AccountKind::Resource(ResourceInfo::default()));
    room.addresses = vec!["room".into()];
    site.put_account(room).await;
    change_meeting(&site, "room@example.test", true).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    let reports = archive.wait(2).await;
    let mut lines: Vec<_> = reports.iter().flat_map(|one| recipient_lines(one)).collect();
    lines.sort_unstable();
    assert_eq!(lines, ["Recipient: ben@example.test", "Recipient: room@example.test"]);
    assert_eq!(site.inbox("ben").await.len(), 1);
}
