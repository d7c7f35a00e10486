//! Tests that a removal finds the copies that are older than the acceptance of their message.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, NodeInfo, Rights};
use posthouse_mta::CollectedMessage;
use posthouse_store::{Flags, MailboxId, Message, NewItem, Query};
use posthouse_testkit::eventually;
use serde_json::{Value, json};

use crate::support::TestNode;

/// 1 March 2019, in seconds since the Unix epoch.
const ARRIVED: u64 = 1_551_434_400;

async fn preview(node: &TestNode, id: &str) -> Value {
    let (mut client, body) = (node.command_line(), json!({"messages": [id]}));
    client.send("POST", "/api/v1/message-removals/preview", Some(body)).await.json()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_collected_mail_is_found_by_its_arrival_time_and_by_a_removal() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::Full, node.domain).await;
    let origin = CollectedMessage {
        id: 0xbad << 64,
        host: "pop.provider.test",
        user: "web12p1",
        protocol: "POP3",
        is_old: true,
        received: Some(ARRIVED),
        ..CollectedMessage::default()
    };
    let message = "Return-Path: <pal@far.test>\r\nFrom: pal@far.test\r\nTo: anna@example.test\r\n\
        Subject: Hello\r\nMessage-ID: <1@far.test>\r\nDate: Fri, 1 Mar 2019 10:00:00 +0000\r\n\
        \r\nHow are you?\r\n";
    let mta = &node.context.mta;
    let recipients = vec![mta.resolve_collected("anna@example.test", true).unwrap()];
    let id = mta.accept_collected(&origin, recipients, message.as_bytes()).await.unwrap().id;

    let mailbox = node.context.stores.mailbox(MailboxId(anna.0));
    let inbox = mailbox.folder("INBOX").await.unwrap().id;
    let that_second = Query::And(vec![
        Query::ReceivedSince(Timestamp(ARRIVED * 1000)),
        Query::ReceivedBefore(Timestamp((ARRIVED + 1) * 1000)),
    ]);
    assert_eq!(mailbox.search(inbox, that_second).await.unwrap().uids.count(), 1);
    let is_tracked = |found: &Value| found["copies"].is_array();
    let found = eventually("tracking", async || preview(&node, &id).await, is_tracked).await;
    assert_eq!(found["copies"][0]["folder"], "INBOX", "{found}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_copy_is_found_while_the_node_that_accepted_it_is_unreachable() {
    const ID: &str = "0123456789abcdef";
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::Full, node.domain).await;
    let message = Message(format!("Received: by n2.example.test id {ID};\r\n\r\nx\r\n").into());
    let item = NewItem { message, flags: Flags::default(), received: Timestamp(ARRIVED * 1000) };
    node.context.stores.mailbox(MailboxId(anna.0)).append("INBOX", vec![item]).await.unwrap();
    let (host, site) = ("n2.example.test".to_owned(), "main".to_owned());
    node.change(Change::PutNode(NodeInfo { id: 2, host, site, ..NodeInfo::default() })).await;
    let found = preview(&node, ID).await;
    assert_eq!(found["copies"][0]["folder"], "INBOX", "{found}");
}
