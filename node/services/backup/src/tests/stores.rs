//! Tests backups with two stores and an archive.

use std::sync::Arc;

use posthouse_cluster::{GroupId, NodeId, network::NoNetwork};
use posthouse_store::{
    ArchiveEnvelope, ArchiveParty, DeliveryId, Envelope, IncomingMessage, LocalRecipient, Message,
    Response, Store, StoreLocator, StoreOptions, Stores,
};

use super::*;
use crate::{OwnerKind, file::FullRestore};

/// Places Ben in the second store and archives all mail.
struct TwoStoreLocator(posthouse_directory::Directory);

impl StoreLocator for TwoStoreLocator {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        GroupId(if self.0.user_by_login("ben").is_some_and(|ben| ben.id.0 == mailbox.0) {
            2
        } else {
            1
        })
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1), GroupId(2)]
    }

    fn is_archiving_enabled(&self) -> bool {
        true
    }

    fn archive_envelope(&self, _: &IncomingMessage<'_>) -> Option<ArchiveEnvelope> {
        let (matched_scopes, recipients, authenticated, client, author, subject) =
            Default::default();
        let (delivery, sender) =
            (DeliveryId(rand::random()), ArchiveParty { address: String::new(), account: None });
        Some(ArchiveEnvelope {
            delivery,
            matched_scopes,
            sender,
            recipients,
            authenticated,
            client,
            author,
            subject,
        })
    }
}

async fn deliver(parts: &NodeState, mailbox: MailboxId, subject: &str) {
    let (sender, envelope_id, return_full, eight_bit, utf8) = Default::default();
    let request = Request::Deliver {
        envelope: Envelope { sender, envelope_id, return_full, eight_bit, utf8 },
        local: vec![LocalRecipient { mailbox, address: "x@example.test".into() }],
        relay: Vec::new(),
        message: Message(format!("Subject: {subject}\r\n\r\ntext").into()),
    };
    let response = parts.stores.request_in(parts.stores.store_of(mailbox), request).await.unwrap();
    assert!(!matches!(response, Response::Refused(_)), "{response:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_includes_archive_and_tolerates_an_unavailable_store() {
    let folder = tempfile::tempdir().unwrap();
    let (node, mut parts) = open_node(folder.path(), 1, 1).await;
    let options = StoreOptions {
        group: GroupId(2),
        folder: folder.path().join("2"),
        bootstrap: true,
        readers: 1,
    };
    let second = Store::open(&node, options).await.unwrap();
    let stores = Stores::new(
        parts.env.clone(),
        Arc::new(NoNetwork),
        Arc::new(TwoStoreLocator(parts.directory.clone())),
    );
    stores.add(parts.stores.local().remove(0));
    stores.add(second.clone());
    parts.stores = stores;
    let mut fixture = BackupFixture::on_node(folder, node, parts).await;
    let (anna, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    deliver(&fixture.parts, anna, "one").await;
    deliver(&fixture.parts, ben, "two").await;
    let (first, then) = (fixture.back_up().await, live_items(&fixture.parts).await);
    let point = fixture.repository().point(first).await.unwrap();
    let volumes = point.mailboxes.iter().filter(|one| one.owner.kind == OwnerKind::Archive);
    assert_eq!(
        volumes.map(|one| one.messages).collect::<Vec<_>>(),
        [2, 2],
        "a message and its record each"
    );
    assert!(fixture.run_restore_test().await.passed);
    let home = tempfile::tempdir().unwrap();
    let mut restore = FullRestore::from_point(&fixture.repository(), None).await.unwrap();
    assert_eq!(live_items(&restore_node(&mut restore, home.path()).await.1).await, then);

    fixture.append(anna, "INBOX", "meanwhile", 10).await;
    let now = live_items(&fixture.parts).await;
    fixture.parts.stores.remove(GroupId(2));
    fixture.runner.parts.stores = fixture.parts.stores.with_timeout(std::time::Duration::ZERO);
    fixture.fast_forward.store(true, std::sync::atomic::Ordering::Relaxed);
    let report = fixture.try_to_back_up().await;
    let point = report.point.unwrap();
    assert!(
        !point.complete && report.missed[0].starts_with("ben@example.test"),
        "{:?}",
        report.missed
    );
    assert_eq!(saved_items(&fixture.repository(), point.id).await, now);
    let view = fixture.view();
    assert_eq!(
        (view.last_good.unwrap().id, view.alerts[0].title.as_str()),
        (first, "Backup is incomplete")
    );

    fixture.fast_forward.store(false, std::sync::atomic::Ordering::Relaxed);
    fixture.runner.parts.stores = fixture.parts.stores.clone();
    fixture.parts.stores.add(second);
    fixture.advance_clock(DAY / 6);
    assert_eq!((fixture.runner.run_due_jobs().await, fixture.view().alerts), (1, Vec::new()));
}
