//! Tests emails in a running store.

use posthouse_cluster::{Node, NodeId, NodeOptions};

use super::*;
use crate::{CallError, FeedbackAction, NewEmail, Store, StoreOptions, Stores};

#[tokio::test(flavor = "multi_thread")]
async fn large_mailbox_responds_at_once_and_gets_ids_in_background() {
    let dir = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), dir.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), dir.path().join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 2 };
    let stores = Stores::single(Store::open(&node, options).await.unwrap());
    let emails = stores.emails(ADA, FolderScope::All);
    assert!(matches!(emails.state().await, Err(CallError::Refused(Refusal::NoSuchMailbox(_)))));
    stores.request(Request::BeginMailbox { mailbox: ADA, quota: Quota::default() }).await.unwrap();
    for _ in 0..2 {
        let messages = vec![new_item(b"Subject: old\r\n\r\n", 0, &[]); 900];
        stores
            .request(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages })
            .await
            .unwrap();
    }
    let (mut events, mut feedback) = (stores.events(), stores.spam_feedback());
    let first = emails.folders().await.unwrap();
    let folder_with =
        |purpose| first.value.iter().find(|one| one.folder.purpose == purpose).unwrap();
    let (inbox, junk) = (folder_with(FolderUse::Inbox), folder_with(FolderUse::Junk).folder.id);
    assert!(inbox.counts.emails >= 1000 && first.complete == (inbox.counts.emails == 1800));
    let inbox = inbox.folder.id;
    while !emails.state().await.unwrap().complete {
        let _ = events.recv().await;
    }
    assert_eq!(emails.query(query(EmailFilter::In(inbox))).await.unwrap().value.total, Some(1800));

    let text = format!("X-Ticket: 77\r\n{}{}", message("a", "Quince", &[]), " long".repeat(5000));
    stores.request(deliver(vec![local(ADA)], vec![], &text)).await.unwrap();
    let delivered = emails.get_by_uid(inbox, vec![1801]).await.unwrap().value.remove(0);
    assert!(delivered.preview.starts_with("a long long"));
    let NewItem { message, flags, received } =
        new_item(message("b", "Re: Quince", &["a"]).as_bytes(), 0, &[]);
    let created = emails
        .create(NewEmail { folder: inbox, message, flags, received }, None)
        .await
        .unwrap()
        .value;
    let got = emails.get(vec![created.id], true).await.unwrap().value.remove(0);
    assert_eq!((got.thread, got.body, got.size), (delivered.thread, created.body, created.size));
    assert_eq!(got.structure.unwrap().envelope.subject.as_deref(), Some("Re: Quince"));
    for (filter, expected) in [
        (EmailFilter::Header("X-Ticket".into(), "77".into()), vec![delivered.id]),
        (EmailFilter::Header("Message-ID".into(), "<b@x>".into()), vec![created.id]),
    ] {
        let found = emails.query(query(filter)).await.unwrap().value.ids;
        assert_eq!(found.into_iter().map(|(id, _)| id).collect::<Vec<_>>(), expected);
    }
    let move_to_junk = |id| emails.edit(vec![(id, move_edit(junk))], None, EmailRights::default());
    crate::Actor::server("migration").scope(move_to_junk(created.id)).await.unwrap();
    assert!(feedback.is_empty(), "only a user's move is feedback");
    let user = crate::MailboxId(uuid::Uuid::from_u128(77));
    let delegate = crate::Actor { account: Some(user), ..crate::Actor::default() };
    delegate.scope(move_to_junk(delivered.id)).await.unwrap();
    let moved = feedback.recv().await.unwrap();
    assert_eq!((moved.mailbox, moved.user), (ADA, user));
    assert_eq!(moved.action, FeedbackAction::Moved { from: inbox, to: "Junk".into() });
    let bytes = Bytes::from(vec![7; 100_000]);
    let body = emails.upload(bytes.clone()).await.unwrap();
    assert_eq!(
        stores.request(Request::Body { mailbox: ADA, body }).await.unwrap(),
        Response::Body(bytes)
    );
    node.shutdown().await.unwrap();
}
