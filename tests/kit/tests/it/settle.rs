//! Tests `settle` with each kind of background work.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use posthouse_auth::Service;
use posthouse_calendar::PutRequest;
use posthouse_cluster::Timestamp;
use posthouse_items::{Class, ItemSession};
use posthouse_net::dns::Resolver;
use posthouse_store::{
    EnvelopeAddress, FolderScope, SubmissionOptions, SubmissionRequest, SubmissionService,
};
use posthouse_testkit::{TestNode, eventually};

const HOUR: Duration = Duration::from_secs(3600);
const MEETING: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\n\
    DTSTAMP:20260101T000000Z\r\nDTSTART:20900102T090000Z\r\nDURATION:PT1H\r\n\
    ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:ben@example.test\r\n\
    END:VEVENT\r\nEND:VCALENDAR\r\n";

async fn start_node() -> TestNode {
    TestNode::builder().users(&["anna", "ben"]).start().await
}

fn from_anna(node: &TestNode, to: &str, hold_until: Option<Timestamp>) -> SubmissionRequest {
    let address = |text: &str| EnvelopeAddress { address: text.into(), parameters: Vec::new() };
    let owner = node.mailbox("anna");
    SubmissionRequest {
        options: SubmissionOptions { owner, key: 1, known: vec![], hold_until, note: "{}".into() },
        delegate: None,
        client: Ipv4Addr::LOCALHOST.into(),
        from: address("anna@example.test"),
        to: vec![address(to)],
        message: "From: anna@example.test\r\nSubject: x\r\n\r\nhello\r\n".into(),
        sent_copy_mailbox: None,
    }
}

#[tokio::test]
async fn invitation_is_delivered() {
    let node = start_node().await;
    let services = node.start_services().await;
    let anna = ItemSession {
        service: services.items,
        identity: node.sign_in("anna", Service::Ews).await,
        client: Ipv4Addr::LOCALHOST.into(),
        salt: Default::default(),
    };
    let folders = anna.own_object_folders().await.unwrap();
    let calendar = folders.iter().find(|folder| folder.class() == Class::Calendar).unwrap();
    let text = MEETING.to_owned().into();
    let put = PutRequest { name: "1.ics".into(), existing: None, text, send_messages: true };
    services.calendar.put_object(anna.account(), &calendar.view, put).await.unwrap();
    node.settle().await;
    assert_eq!(node.inbox("ben").await.len(), 1);
    assert_eq!(node.spool().await, []);
}

#[tokio::test]
async fn scheduled_message_is_awaited_only_once_it_is_due() {
    let node = start_node().await;
    let services = node.start_services().await;
    let send_at = node.env.clock.now().after(HOUR);
    services.mta.submit(from_anna(&node, "ben@example.test", Some(send_at))).await.unwrap();
    node.settle().await;
    assert_eq!(node.inbox("ben").await.len(), 0);
    node.advance_clock(HOUR);
    node.settle().await;
    assert_eq!(node.inbox("ben").await.len(), 1);
}

#[tokio::test]
async fn external_mail_is_attempted_whenever_it_is_due() {
    let node = start_node().await;
    let services = node.start_services().await;
    services.mta.submit(from_anna(&node, "friend@partner.test", None)).await.unwrap();
    for attempts in 1..=2 {
        node.settle().await;
        assert_eq!(node.spool().await[0].recipients[0].attempts, attempts);
        node.advance_clock(HOUR);
    }
}

#[tokio::test]
async fn delivery_in_progress_is_pending() {
    let node = start_node().await;
    let silent_server = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let resolver = Resolver::with_server(silent_server.local_addr().unwrap()).unwrap();
    let mta = Arc::new(node.new_mta());
    node.start_queue(node.new_queue(mta.clone(), resolver));
    mta.submit(from_anna(&node, "friend@partner.test", None)).await.unwrap();
    let expected = "a delivery is in progress".to_owned();
    eventually("a delivery", || node.pending_work(), |work| work.contains(&expected)).await;
}

#[tokio::test]
async fn backlog_of_email_ids_is_awaited() {
    let node = start_node().await;
    let mailbox = node.mailbox("anna");
    // A request assigns at most 1,000 ids itself.
    node.fill(mailbox, "INBOX", 2_000).await;
    node.settle().await;
    assert!(node.stores.emails(mailbox, FolderScope::All).state().await.unwrap().complete);
}
