//! Tests emails in a running store.

use posthouse_cluster::{Node, NodeId, NodeOptions};

use super::*;
use crate::{EmailError, NewEmail, Store, StoreOptions, Stores, Way};

#[tokio::test(flavor = "multi_thread")]
async fn a_large_mailbox_answers_at_once_and_is_numbered_in_the_background() {
    let place = tempfile::tempdir().unwrap();
    let options = NodeOptions::alone(NodeId(1), place.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), place.path().join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 2 };
    let stores = Stores::single(Store::open(&node, options).await.unwrap());
    let emails = stores.emails(ADA, Among::All);
    assert!(matches!(emails.state().await, Err(EmailError::Refused(Refusal::NoSuchMailbox(_)))));
    stores.request(Request::CreateMailbox { mailbox: ADA, quota: Quota::default() }).await.unwrap();
    for _ in 0..2 {
        let messages = vec![new_item(b"Subject: old\r\n\r\n", 0, &[]); 900];
        stores
            .request(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages })
            .await
            .unwrap();
    }
    let (mut events, mut sorted) = (stores.events(), stores.sorted());
    let first = emails.folders().await.unwrap();
    let of = |purpose| first.value.iter().find(|one| one.folder.purpose == purpose).unwrap();
    let (inbox, junk) = (of(FolderUse::Inbox), of(FolderUse::Junk).folder.id);
    assert!(inbox.counts.emails >= 1000 && first.complete == (inbox.counts.emails == 1800));
    let inbox = inbox.folder.id;
    while !emails.state().await.unwrap().complete {
        let _ = events.recv().await;
    }
    assert_eq!(emails.query(query(Filter::In(inbox))).await.unwrap().value.total, Some(1800));

    let text = format!("X-Ticket: 77\r\n{}{}", letter("a", "Quince", &[]), " long".repeat(5000));
    stores.request(deliver(vec![local(ADA)], vec![], &text)).await.unwrap();
    let delivered = emails.of_items(inbox, vec![1801]).await.unwrap().value.remove(0);
    assert!(delivered.preview.starts_with("a long long"));
    let NewItem { message, flags, received } =
        new_item(letter("b", "Re: Quince", &["a"]).as_bytes(), 0, &[]);
    let created = emails
        .create(NewEmail { folder: inbox, message, flags, received }, None)
        .await
        .unwrap()
        .value;
    let got = emails.get(vec![created.id], true).await.unwrap().value.remove(0);
    assert_eq!((got.thread, got.body, got.size), (delivered.thread, created.body, created.size));
    assert_eq!(got.structure.unwrap().envelope.subject.as_deref(), Some("Re: Quince"));
    for (filter, expected) in [
        (Filter::Header("X-Ticket".into(), "77".into()), vec![delivered.id]),
        (Filter::Header("Message-ID".into(), "<b@x>".into()), vec![created.id]),
    ] {
        let found = emails.query(query(filter)).await.unwrap().value.ids;
        assert_eq!(found.into_iter().map(|(id, _)| id).collect::<Vec<_>>(), expected);
    }
    emails.edit(vec![(delivered.id, moved_to(junk))], None, May::default()).await.unwrap();
    assert_eq!(sorted.recv().await.unwrap().way, Way::Moved { from: inbox, to: "Junk".into() });
    let bytes = Bytes::from(vec![7; 100_000]);
    let body = emails.upload(bytes.clone()).await.unwrap();
    assert_eq!(
        stores.request(Request::Body { mailbox: ADA, body }).await.unwrap(),
        Response::Body(bytes)
    );
    node.shutdown().await.unwrap();
}
