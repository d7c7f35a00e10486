//! Tests for submission through other protocols, which is checked like SMTP submission and can be
//! held for all recipients.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{Environment, GroupId, NodeId, Timestamp};
use posthouse_directory::{
    AccountId, AccountKind, AliasInfo, Change, Delegate, DocumentSpace, GroupInfo, MailLimits,
    MessageRemoval, RemovedMessage, SenderRestrictions, User, key,
};
use posthouse_filter::rules::sending_lock::set_locked;
use posthouse_mta::{
    Mta, QueueContext, ScheduledMail, message::date_time, run_queue, tracking::EventKind,
};
use posthouse_net::dns::Resolver;
use posthouse_store::{
    EnvelopeAddress, Refusal, Request, Response, Stores, Submission, SubmissionChange,
    SubmissionError, SubmissionOptions, SubmissionRequest, SubmissionService, UndoStatus,
};
use posthouse_testkit::{account, eventually};
use tokio_util::sync::CancellationToken;

use crate::{
    cluster::Cluster,
    support::{self, HOST, NextHop, TestServer, next_hop::WELL_BEHAVED},
};

const DAY: Duration = Duration::from_secs(24 * 3600);
const TEXT: &str = "From: anna@example.test\nDate: Thu, 1 Jan 2026 10:00:00 +0000\n\
                    Bcc: ben@example.test\nSubject: offer\n\nHere it is.\n";

fn address(text: &str) -> EnvelopeAddress {
    EnvelopeAddress { address: text.into(), parameters: Vec::new() }
}

pub(crate) fn from_now(time: Duration) -> Option<Timestamp> {
    Some(Environment::real().clock.now().after(time))
}

pub(crate) fn submission(
    site: &TestServer,
    key: u128,
    to: &[&str],
    hold_until: Option<Timestamp>,
) -> SubmissionRequest {
    let owner = site.mailbox("anna");
    SubmissionRequest {
        options: SubmissionOptions {
            owner,
            key,
            known: Vec::new(),
            hold_until,
            note: String::new(),
        },
        delegate: None,
        client: [127, 0, 0, 1].into(),
        from: address("anna@example.test"),
        to: to.iter().copied().map(address).collect(),
        message: TEXT.into(),
        sent_copy_mailbox: None,
    }
}

async fn cancel(stores: &Stores, held: &Submission) -> Response {
    let request = Request::ChangeSubmission(SubmissionChange::Cancel(held.id));
    stores.request_in(GroupId(1), request).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_message_waits_for_all_recipients_and_is_dated_at_release() {
    let mut site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let (to, until) = (["ben@example.test", "friend@partner.test"], from_now(30 * DAY));
    let held = site.mta.submit(submission(&site, 1, &to, until)).await.unwrap();
    let cancelled = site.mta.submit(submission(&site, 2, &to, until)).await.unwrap();
    assert_eq!(held.status, UndoStatus::Pending);
    assert!(matches!(cancel(&site.stores, &cancelled).await, Response::Submissions(_)));

    // Once this message has arrived, the queue runner has scanned the spool.
    site.stores.request_in(GroupId(1), Request::SpoolRetry { id: None }).await.unwrap();
    site.mta.submit(submission(&site, 3, &["anna@example.test"], None)).await.unwrap();
    let own = site.wait_for_inbox("anna", 1).await;
    assert!(own[0].contains("Date: Thu, 1 Jan 2026"), "{own:?}");
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("ben").await, [""; 0]);

    site.advance_clock(31 * DAY);
    site.restart().await;
    let (outside, inside) = (hop.wait(1).await, site.wait_for_inbox("ben", 1).await);
    for text in [&outside[0], &inside[0]] {
        assert!(text.contains(&format!("Date: {}\r\n", date_time(until.unwrap()))), "{text}");
        assert!(!text.contains("1 Jan 2026") && !text.contains("Bcc"), "{text}");
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(cancel(&site.stores, &held).await, Response::Refused(Refusal::PreconditionFailed));
    // No delay DSN is sent, and the cancelled message is not delivered.
    let counts = [site.inbox("anna").await.len(), site.inbox("ben").await.len()];
    assert_eq!((counts, hop.wait(1).await.len()), ([1, 1], 1));

    let mut request = submission(&site, 4, &to, from_now(40 * DAY));
    request.options.note =
        r#"{"subject":"Offer\nRecipient: x","envelope":{"rcptTo":[{"email":"ben@example.test"}]}}"#
            .into();
    let held = site.mta.submit(request).await.unwrap();
    site.change(set_locked(AccountId(held.owner.0), true, held.send_at)).await;
    site.advance_clock(10 * DAY);
    site.wait_for_event("anna@example.test", |event| event.what == EventKind::Discarded).await;
    let notice = site.inbox("anna").await.remove(1);
    for line in [
        "Subject: A scheduled message was not sent",
        "Subject: Offer Recipient: x",
        "Recipient: ben@example.test",
    ] {
        assert!(notice.contains(line), "{notice}");
    }
    let all = site.stores.submissions(held.owner, Some(4), false).await.unwrap().all;
    assert_eq!((all[0].1.status, site.inbox("ben").await.len()), (UndoStatus::Cancelled, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_message_goes_only_to_those_whom_it_still_reaches_at_its_send_time() {
    // Each case lists the copies of Carl, Dora and the external recipient, and the sender's notices.
    for (case, expected) in [
        ("unchanged", [1, 1, 1, 0]),
        ("member removed", [1, 0, 1, 0]),
        ("member removed but addressed", [1, 1, 1, 0]),
        ("member removed, other one first", [1, 0, 1, 0]),
        ("member removed, envelope unknown", [0, 0, 0, 1]),
        ("member refuses", [1, 0, 1, 0]),
        ("group closed", [0, 0, 0, 1]),
        ("alias removed", [0, 0, 0, 1]),
        ("sender limited", [0, 0, 0, 1]),
    ] {
        let site = TestServer::new().await;
        site.dns.domain("partner.test", "127.0.0.2");
        let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
        site.create_mailbox(AccountId(site.mailbox("anna").0), None).await;
        let carl = site.add_user("carl", User::default()).await;
        let dora = site.add_user("dora", User::default()).await;
        let members = GroupInfo { members: vec![carl, dora], ..GroupInfo::default() };
        let group =
            site.put_account(account(site.domain, "board", AccountKind::Group(members))).await;
        let targets = AliasInfo { targets: vec!["friend@partner.test".into()] };
        let alias =
            site.put_account(account(site.domain, "agency", AccountKind::Alias(targets))).await;
        let mut to = vec!["Board@example.test", "agency@example.test"];
        to.extend(case.ends_with("addressed").then_some("dora@example.test"));
        to.splice(..0, case.ends_with("first").then_some("carl@example.test"));
        let mut request = submission(&site, 1, &to, from_now(DAY));
        to.retain(|_| !case.ends_with("unknown"));
        let envelope = Vec::from_iter(to.iter().map(|to| serde_json::json!({"email": to})));
        request.options.note = serde_json::json!({"envelope": {"rcptTo": envelope}}).to_string();
        let held = site.mta.submit(request).await.unwrap();

        let closed = SenderRestrictions { only: Some(vec![carl]), ..SenderRestrictions::default() };
        let limits = MailLimits { own_domain_only: true, message_bytes: None };
        site.change(match case {
            "unchanged" => Change::All(Vec::new()),
            "member refuses" => SenderRestrictions::set(dora, Some(&closed)),
            "group closed" => SenderRestrictions::set(group, Some(&closed)),
            "alias removed" => Change::RemoveAccount(alias),
            "sender limited" => limits.set(AccountId(held.owner.0)),
            _ => Change::EditMembers { group, add: Vec::new(), remove: vec![dora] },
        })
        .await;
        site.advance_clock(2 * DAY);
        let status = async || {
            site.stores.submissions(held.owner, None, false).await.unwrap().all[0].1.status
        };
        eventually("the hold ends", status, |status| *status != UndoStatus::Pending).await;
        site.wait_for_spool(<[_]>::is_empty).await;
        let external = hop.seen.lock().unwrap().messages.len();
        let (carls, doras, own) =
            (site.inbox("carl").await, site.inbox("dora").await, site.inbox("anna").await);
        assert_eq!([carls.len(), doras.len(), external, own.len()], expected, "{case}");
        assert!(own.iter().all(|notice| notice.contains("Check its recipients")), "{own:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn submission_gets_the_same_checks_as_smtp() {
    let site = TestServer::new().await;
    let good = submission(&site, 1, &["ben@example.test"], None);
    let refused = async |letter: SubmissionRequest| site.mta.submit(letter).await.unwrap_err();
    let as_ben = TEXT.replace("From: anna", "From: ben");
    let from_ben = SubmissionRequest { message: as_ben.into(), ..good.clone() };
    assert!(matches!(refused(from_ben.clone()).await, SubmissionError::From(_)));
    // These cases cover attack A8.
    for bad in
        ["ben@example.test", "anna@example.test>\r\nRCPT TO:<x@y.test", "anna\0@example.test"]
    {
        let reason = refused(SubmissionRequest { from: address(bad), ..good.clone() }).await;
        assert!(matches!(reason, SubmissionError::Sender(_)), "{reason:?}");
    }
    for bad in ["nobody@example.test", "x@y.test\r\nDATA", "x\n@y.test", "x\0@y.test", ""] {
        let reason = refused(submission(&site, 1, &["ben@example.test", bad], None)).await;
        assert!(
            matches!(&reason, SubmissionError::Recipients(all) if all.len() == 1 && all[0].0 == bad)
        );
    }
    let mut odd = good.clone();
    odd.from.parameters.push(("RET=FULL\r\nRSET".into(), None));
    assert!(matches!(refused(odd).await, SubmissionError::Parameter(_)));
    let with_nul = SubmissionRequest { message: format!("{TEXT}\0").into(), ..good.clone() };
    assert!(matches!(refused(with_nul).await, SubmissionError::Malformed(_)));
    let rule = r#"{"name": "office", "services": ["smtp"], "networks": ["127.0.0.0/8"]}"#;
    let (space, value) = (DocumentSpace::AccessRule, Some(rule.to_owned()));
    site.change(Change::PutDocument { space, key: vec![1; 16], value }).await;
    let abroad = refused(SubmissionRequest { client: [192, 0, 2, 1].into(), ..good.clone() }).await;
    assert!(
        matches!(&abroad, SubmissionError::Forbidden(reason) if reason.contains("network")),
        "{abroad:?}"
    );
    let largest = 1 << 20;
    site.set(key::MESSAGE_SIZE_LIMIT, &largest.to_string()).await;
    let large = SubmissionRequest { message: TEXT.repeat(20_000).into(), ..good.clone() };
    assert_eq!(refused(large).await, SubmissionError::TooLarge(largest));
    let limits = posthouse_directory::DomainLimits { message_bytes: Some(5000), max_users: None };
    site.change(Change::put(site.directory.domains()[0].id, &limits)).await;
    let large = SubmissionRequest { message: TEXT.repeat(1000).into(), ..good.clone() };
    assert_eq!(refused(large).await, SubmissionError::TooLarge(5000));
    assert_eq!((site.spool().await.len(), site.inbox("ben").await.len()), (0, 0));

    let [anna, ben] = ["anna", "ben"].map(|name| AccountId(site.mailbox(name).0));
    site.change(Delegate { owner: ben, delegate: anna }.set(true)).await;
    for (key, sent_copy_mailbox) in [(1, None), (2, Some(site.mailbox("ben")))] {
        let mut letter = SubmissionRequest { sent_copy_mailbox, ..from_ben.clone() };
        letter.options.key = key;
        letter.from.parameters.push(("ENVID".into(), Some("a\r\nb".into())));
        site.mta.submit(letter).await.unwrap();
    }
    let got = site.wait_for_inbox("ben", 2).await;
    assert!(got[0].contains("\r\nSender: <anna@example.test>\r\n"), "{got:?}");
    // This Received field makes the message eligible for DKIM signing.
    assert!(got[0].contains("(Posthouse) with ESMTPA"), "{got:?}");
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.folder("ben", "Sent").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_message_is_sent_once_after_accepting_node_fails() {
    let (site, mut cluster) = (TestServer::new().await, Cluster::of_three().await);
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let service = |node| {
        let (stores, tls) = (cluster.stores(node).clone(), support::self_signed_tls(&[HOST]).0);
        let (directory, auth) = (site.directory.clone(), site.auth.clone());
        Mta::new(stores, directory, auth, tls, HOST.into(), Environment::real())
    };
    let [first, second, third] = [1, 2, 3].map(service);
    let [kept, cancelled] =
        [1, 2].map(|key| submission(&site, key, &["a@partner.test"], from_now(Duration::ZERO)));
    let held = first.submit(kept.clone()).await.unwrap();
    let cancelled = first.submit(cancelled).await.unwrap();
    cluster.wires.cut(NodeId(1), None);
    cluster.leader(1, &[2, 3]).await;
    assert_eq!(second.submit(kept.clone()).await.unwrap(), held);
    assert!(matches!(cancel(cluster.stores(3), &cancelled).await, Response::Submissions(_)));

    let stop = CancellationToken::new();
    for node in 1..=3 {
        let (stores, directory) = (cluster.stores(node).clone(), site.directory.clone());
        let (resolver, env) =
            (Resolver::with_server(site.dns.address).unwrap(), Environment::real());
        let context = QueueContext::new(stores, directory, resolver, HOST.into(), env).unwrap();
        tokio::spawn(run_queue(Arc::new(context), stop.clone()));
    }
    hop.wait(1).await;
    let again = third.submit(kept).await.unwrap();
    assert_eq!((again.id, again.status), (held.id, UndoStatus::Final));
    let all = Request::Spool { after: posthouse_store::SpoolId(0), limit: 9, due: None };
    let spool = async || cluster.stores(3).request_in(GroupId(1), all.clone()).await.unwrap();
    eventually("an empty spool", spool, |spool| *spool == Response::Spool(Vec::new())).await;
    assert_eq!(hop.wait(1).await.len(), 1);
    stop.cancel();

    // The submissions are still found after the mailbox has moved to another store.
    cluster.add_store(GroupId(2), &[3]).await;
    cluster.places.mailboxes.lock().insert(held.owner, GroupId(2));
    let found = cluster.stores(3).submissions(held.owner, None, false).await.unwrap();
    let found: Vec<_> = found.all.iter().map(|(store, one)| (store.0, one.status)).collect();
    assert_eq!(found, [(1, UndoStatus::Final), (1, UndoStatus::Cancelled)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_message_is_no_duplicate_when_it_is_submitted_again() {
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let request = |until| SubmissionRequest {
        message: format!("Message-ID: <1@x>\n{TEXT}").into(),
        ..submission(&site, 1, &["ben@example.test", "friend@partner.test"], until)
    };
    let held = site.mta.submit(request(from_now(DAY))).await.unwrap();
    cancel(&site.stores, &held).await;
    // The protocols name the earlier submissions of a message that the user sends again.
    let mut again = request(None);
    again.options.known = vec![held.id];
    site.mta.submit(again).await.unwrap();
    site.wait_for_inbox("ben", 1).await;
    hop.wait(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notice_of_a_cancellation_waits_until_a_full_mailbox_has_room() {
    let site = TestServer::new().await;
    let request = submission(&site, 1, &["ben@example.test"], from_now(DAY));
    let held = site.mta.submit(request).await.unwrap();
    let owner = AccountId(held.owner.0);
    site.create_mailbox(owner, Some(10)).await;

    assert!(ScheduledMail::new(site.mta.clone()).cancel(GroupId(1), &held).await.unwrap());
    site.wait_for_spool(|spool| spool.iter().any(|entry| entry.recipients[0].attempts == 1)).await;
    site.create_mailbox(owner, None).await;
    site.advance_clock(Duration::from_secs(120));
    let notice = site.wait_for_inbox("anna", 1).await.remove(0);
    assert!(notice.contains("scheduled message"), "{notice}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_message_returns_whole_from_sent_to_drafts() {
    for is_cancelled_early in [true, false] {
        let site = TestServer::new().await;
        let text = format!("Message-ID: <1@example.test>\n{TEXT}").replace('\n', "\r\n");
        let request = submission(&site, 1, &["ben@example.test"], from_now(DAY / 24));
        let held = site
            .mta
            .submit(SubmissionRequest { message: text.clone().into(), ..request })
            .await
            .unwrap();
        site.create_mailbox(AccountId(held.owner.0), None).await;
        let mailbox = site.stores.mailbox(held.owner);
        let message = posthouse_store::Message(text.into());
        let (flags, received) = Default::default();
        mailbox
            .append("Sent", vec![posthouse_store::NewItem { message, flags, received }])
            .await
            .unwrap();
        if is_cancelled_early {
            assert!(ScheduledMail::new(site.mta.clone()).cancel(GroupId(1), &held).await.unwrap());
        } else {
            site.add_user(
                "root",
                posthouse_directory::User {
                    rights: posthouse_directory::Rights::Full,
                    ..Default::default()
                },
            )
            .await;
            let state = posthouse_directory::AccountState::Disabled("left".into());
            site.change(Change::SetState { account: AccountId(held.owner.0), state }).await;
            site.advance_clock(DAY / 12);
        }
        site.wait_for_event(&held.id.log_id(), |event| event.cause == "cancelled").await;
        let count = async |name| mailbox.folder(name).await.unwrap().exists;
        assert_eq!((count("Sent").await, count("Drafts").await), (0, 1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_message_is_neither_released_nor_sent_from_the_queue() {
    let site = TestServer::new().await;
    let scheduled = submission(&site, 1, &["ben@example.test"], from_now(DAY / 24));
    let scheduled = site.mta.submit(scheduled).await.unwrap();
    let queued = site.mta.submit(submission(&site, 2, &["pal@broken.test"], None)).await.unwrap();
    site.wait_for_spool(|spool| spool.iter().any(|entry| entry.recipients[0].attempts > 0)).await;
    let named = |one: &Submission| RemovedMessage { log_id: one.id.log_id(), ..Default::default() };
    let messages = vec![named(&scheduled), named(&queued)];
    let removal = MessageRemoval { messages, ..Default::default() };
    site.change(Change::put(posthouse_directory::new_id(), &removal)).await;

    site.advance_clock(DAY / 12);
    for (one, cause) in [(&scheduled, "cancelled"), (&queued, "removed")] {
        site.wait_for_event(&one.id.log_id(), |event| event.cause == cause).await;
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("ben").await, [""; 0]);
}
