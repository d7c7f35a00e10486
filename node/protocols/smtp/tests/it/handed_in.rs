//! Tests for submission through other protocols, which is checked like SMTP submission and can be
//! held for all recipients.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{Environment, GroupId, NodeId, Timestamp};
use posthouse_directory::{AccountId, Change, Deputy, Space, key};
use posthouse_filter::rules::sending::set_locked;
use posthouse_smtp::{
    Context, Resolver, SenderContext, history::What, message::date_time, run_sender,
};
use posthouse_store::{
    EnvelopeAddress, Holding, Letter, PostOffice, Refusal, Request, Response, Stores, Submission,
    SubmissionChange, UndoStatus, Unsent,
};
use tokio_util::sync::CancellationToken;

use crate::cluster::Cluster;
use crate::support;
use crate::support::{HOST, NextHop, PATIENCE, Site, next_hop::POLITE};

const DAY: Duration = Duration::from_secs(24 * 3600);
const TEXT: &str = "From: anna@example.test\nDate: Thu, 1 Jan 2026 10:00:00 +0000\n\
                    Bcc: ben@example.test\nSubject: offer\n\nHere it is.\n";

fn address(text: &str) -> EnvelopeAddress {
    EnvelopeAddress { address: text.into(), parameters: Vec::new() }
}

fn from_now(time: Duration) -> Option<Timestamp> {
    Some(Environment::real().clock.now().after(time))
}

fn letter(site: &Site, key: u128, to: &[&str], until: Option<Timestamp>) -> Letter {
    let owner = site.mailbox("anna");
    Letter {
        holding: Holding { owner, key, known: Vec::new(), until, note: String::new() },
        acting: None,
        client: [127, 0, 0, 1].into(),
        from: address("anna@example.test"),
        to: to.iter().copied().map(address).collect(),
        message: TEXT.into(),
        filed_in: None,
    }
}

async fn cancel(stores: &Stores, held: &Submission) -> Response {
    let request = Request::ChangeSubmission(SubmissionChange::Cancel(held.id));
    stores.request_in(GroupId(1), request).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_waits_for_colleagues_and_strangers_alike_and_is_dated_when_it_goes() {
    let mut site = Site::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, POLITE).await;
    let (to, until) = (["ben@example.test", "friend@partner.test"], from_now(30 * DAY));
    let held = site.context.submit(letter(&site, 1, &to, until)).await.unwrap();
    let undone = site.context.submit(letter(&site, 2, &to, until)).await.unwrap();
    assert_eq!(held.status, UndoStatus::Pending);
    assert!(matches!(cancel(&site.stores, &undone).await, Response::Submissions(_)));

    // Once this message has arrived, the queue runner has scanned the spool.
    site.stores.request_in(GroupId(1), Request::SpoolRetry { id: None }).await.unwrap();
    site.context.submit(letter(&site, 3, &["anna@example.test"], None)).await.unwrap();
    let own = site.wait_for_inbox("anna", 1).await;
    assert!(own[0].contains("Date: Thu, 1 Jan 2026"), "{own:?}");
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("ben").await, [""; 0]);

    site.pass(31 * DAY);
    site.restart().await;
    let (outside, inside) = (hop.wait(1).await, site.wait_for_inbox("ben", 1).await);
    for text in [&outside[0], &inside[0]] {
        assert!(text.contains(&format!("Date: {}\r\n", date_time(until.unwrap()))), "{text}");
        assert!(!text.contains("1 Jan 2026") && !text.contains("Bcc"), "{text}");
    }
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(cancel(&site.stores, &held).await, Response::Refused(Refusal::Changed));
    // No delay DSN is sent, and the cancelled message is not delivered.
    let counts = [site.inbox("anna").await.len(), site.inbox("ben").await.len()];
    assert_eq!((counts, hop.wait(1).await.len()), ([1, 1], 1));

    let held = site.context.submit(letter(&site, 4, &to, from_now(40 * DAY))).await.unwrap();
    site.change(set_locked(AccountId(held.owner.0), true, held.send_at)).await;
    site.pass(10 * DAY);
    site.wait_for_event("anna@example.test", |event| event.what == What::Discarded).await;
    assert!(site.inbox("anna").await[1].contains("Subject: A waiting message was not sent"));
    let all = site.stores.submissions(held.owner, Some(4), false).await.unwrap().all;
    assert_eq!((all[0].1.status, site.inbox("ben").await.len()), (UndoStatus::Cancelled, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_is_checked_as_that_of_a_mail_program() {
    let site = Site::new().await;
    let good = letter(&site, 1, &["ben@example.test"], None);
    let refused = async |letter: Letter| site.context.submit(letter).await.unwrap_err();
    let as_ben = TEXT.replace("From: anna", "From: ben");
    let from_ben = Letter { message: as_ben.into(), ..good.clone() };
    assert!(matches!(refused(from_ben.clone()).await, Unsent::From(_)));
    // These cases cover attack A8.
    for bad in
        ["ben@example.test", "anna@example.test>\r\nRCPT TO:<x@y.test", "anna\0@example.test"]
    {
        let why = refused(Letter { from: address(bad), ..good.clone() }).await;
        assert!(matches!(why, Unsent::Sender(_)), "{why:?}");
    }
    for bad in ["nobody@example.test", "x@y.test\r\nDATA", "x\n@y.test", "x\0@y.test", ""] {
        let why = refused(letter(&site, 1, &["ben@example.test", bad], None)).await;
        assert!(matches!(&why, Unsent::Recipients(all) if all.len() == 1 && all[0].0 == bad));
    }
    let mut odd = good.clone();
    odd.from.parameters.push(("RET=FULL\r\nRSET".into(), None));
    assert!(matches!(refused(odd).await, Unsent::Parameter(_)));
    let with_nul = Letter { message: format!("{TEXT}\0").into(), ..good.clone() };
    assert!(matches!(refused(with_nul).await, Unsent::Malformed(_)));
    let rule = r#"{"name": "office", "services": ["smtp"], "networks": ["127.0.0.0/8"]}"#;
    let (space, value) = (Space::AccessRule, Some(rule.to_owned()));
    site.change(Change::PutDocument { space, key: vec![1; 16], value }).await;
    let abroad = refused(Letter { client: [192, 0, 2, 1].into(), ..good.clone() }).await;
    assert!(matches!(&abroad, Unsent::Forbidden(why) if why.contains("network")), "{abroad:?}");
    let largest = 1 << 20;
    site.set(key::SMTP_MAX_MESSAGE, &largest.to_string()).await;
    let large = Letter { message: TEXT.repeat(20_000).into(), ..good.clone() };
    assert_eq!(refused(large).await, Unsent::TooLarge(largest));
    assert_eq!((site.spool().await.len(), site.inbox("ben").await.len()), (0, 0));

    let [anna, ben] = ["anna", "ben"].map(|name| AccountId(site.mailbox(name).0));
    site.change(Deputy { owner: ben, who: anna }.set(true)).await;
    for (key, filed_in) in [(1, None), (2, Some(site.mailbox("ben")))] {
        let mut letter = Letter { filed_in, ..from_ben.clone() };
        letter.holding.key = key;
        letter.from.parameters.push(("ENVID".into(), Some("a\r\nb".into())));
        site.context.submit(letter).await.unwrap();
    }
    let got = site.wait_for_inbox("ben", 2).await;
    assert!(got[0].contains("\r\nSender: <anna@example.test>\r\n"), "{got:?}");
    // This Received field makes the message eligible for DKIM signing.
    assert!(got[0].contains("(Posthouse) with ESMTPA"), "{got:?}");
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.folder("ben", "Sent").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_goes_once_though_the_node_that_took_it_is_lost() {
    let (site, mut cluster) = (Site::new().await, Cluster::of_three().await);
    site.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", site.remote_port, POLITE).await;
    *cluster.places.level.lock() = Some(Submission::LEVEL);
    let office = |node| {
        let (stores, tls) = (cluster.stores(node).clone(), support::tls_of(&[HOST]).0);
        let (directory, auth) = (site.directory.clone(), site.auth.clone());
        Context::new(stores, directory, auth, tls, HOST.into(), Environment::real())
    };
    let [first, second, third] = [1, 2, 3].map(office);
    let [kept, undone] =
        [1, 2].map(|key| letter(&site, key, &["a@partner.test"], from_now(Duration::ZERO)));
    let held = first.submit(kept.clone()).await.unwrap();
    let undone = first.submit(undone).await.unwrap();
    cluster.wires.cut(NodeId(1), None);
    cluster.leader(1, &[2, 3]).await;
    assert_eq!(second.submit(kept.clone()).await.unwrap(), held);
    assert!(matches!(cancel(cluster.stores(3), &undone).await, Response::Submissions(_)));

    let stop = CancellationToken::new();
    for node in 1..=3 {
        let (stores, directory) = (cluster.stores(node).clone(), site.directory.clone());
        let (resolver, env) = (Resolver::at(site.dns.address).unwrap(), Environment::real());
        let context = SenderContext::new(stores, directory, resolver, HOST.into(), env).unwrap();
        tokio::spawn(run_sender(Arc::new(context), stop.clone()));
    }
    hop.wait(1).await;
    let again = third.submit(kept).await.unwrap();
    assert_eq!((again.id, again.status), (held.id, UndoStatus::Final));
    let emptied = async {
        let all = Request::Spool { after: posthouse_store::SpoolId(0), limit: 9, due: None };
        let ask = || cluster.stores(3).request_in(GroupId(1), all.clone());
        while ask().await.unwrap() != Response::Spool(Vec::new()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, emptied).await.unwrap();
    assert_eq!(hop.wait(1).await.len(), 1);
    stop.cancel();

    // The submissions are still found after the mailbox has moved to another store.
    cluster.add_store(GroupId(2), &[3]).await;
    cluster.places.mailboxes.lock().insert(held.owner, GroupId(2));
    let found = cluster.stores(3).submissions(held.owner, None, false).await.unwrap();
    let found: Vec<_> = found.all.iter().map(|(store, one)| (store.0, one.status)).collect();
    assert_eq!(found, [(1, UndoStatus::Final), (1, UndoStatus::Cancelled)]);
}
