//! Tests backups with two stores and an archive.

use std::sync::Arc;

use posthouse_cluster::{GroupId, NodeId, network::Alone};
use posthouse_store::{
    Arriving, DeliveryId, Entry, Envelope, LocalRecipient, Locate, Message, Party, Response, Store,
    StoreOptions, Stores,
};

use super::*;
use crate::{Holder, file::Restore};

/// Places Ben in the second store and archives all mail.
struct Two(posthouse_directory::Directory);

impl Locate for Two {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        GroupId(if self.0.login("ben").is_some_and(|ben| ben.id.0 == mailbox.0) { 2 } else { 1 })
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1), GroupId(2)]
    }

    fn level(&self) -> u32 {
        posthouse_cluster::LEVEL
    }

    fn archives(&self) -> bool {
        true
    }

    fn entry(&self, _: &Arriving<'_>) -> Option<Entry> {
        let (ways, recipients, signed_on, client, author, subject) = Default::default();
        let (delivery, sender) =
            (DeliveryId(rand::random()), Party { address: String::new(), account: None });
        Some(Entry { delivery, ways, sender, recipients, signed_on, client, author, subject })
    }
}

async fn deliver(parts: &Parts, mailbox: MailboxId, subject: &str) {
    let (sender, envelope_id, return_full, eight_bit, utf8) = Default::default();
    let request = Request::Deliver {
        envelope: Envelope { sender, envelope_id, return_full, eight_bit, utf8 },
        local: vec![LocalRecipient { mailbox, address: "x@example.test".into() }],
        relay: Vec::new(),
        message: Message(format!("Subject: {subject}\r\n\r\ntext").into()),
    };
    let answer = parts.stores.request_in(parts.stores.store_of(mailbox), request).await.unwrap();
    assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_comes_along_and_a_store_that_is_away_costs_no_other_its_backup() {
    let folder = tempfile::tempdir().unwrap();
    let (node, mut parts) = open(folder.path(), 1, 1).await;
    let options = StoreOptions {
        group: GroupId(2),
        folder: folder.path().join("2"),
        bootstrap: true,
        readers: 1,
    };
    let second = Store::open(&node, options).await.unwrap();
    let stores =
        Stores::new(parts.env.clone(), Arc::new(Alone), Arc::new(Two(parts.directory.clone())));
    stores.add(parts.stores.local().remove(0));
    stores.add(second.clone());
    parts.stores = stores;
    let mut world = World::on(folder, node, parts).await;
    let (anna, ben) = (world.user("anna").await, world.user("ben").await);
    deliver(&world.parts, anna, "one").await;
    deliver(&world.parts, ben, "two").await;
    let (first, then) = (world.back_up().await, live(&world.parts).await);
    let point = world.repository().point(first).await.unwrap();
    let volumes = point.mailboxes.iter().filter(|one| one.whose.holder == Holder::Archive);
    assert_eq!(
        volumes.map(|one| one.messages).collect::<Vec<_>>(),
        [2, 2],
        "a message and its record each"
    );
    assert!(world.rehearse().await.passed);
    let home = tempfile::tempdir().unwrap();
    let mut restore = Restore::of_point(&world.repository(), None).await.unwrap();
    assert_eq!(live(&restored(&mut restore, home.path()).await.1).await, then);

    world.append(anna, "INBOX", "meanwhile", 10).await;
    let now = live(&world.parts).await;
    world.parts.stores.remove(GroupId(2));
    world.runner.parts.stores = world.parts.stores.patient(std::time::Duration::ZERO);
    world.hurry.store(true, std::sync::atomic::Ordering::Relaxed);
    let report = world.try_to_back_up().await;
    let point = report.point.unwrap();
    assert!(
        !point.complete && report.missed[0].starts_with("ben@example.test"),
        "{:?}",
        report.missed
    );
    assert_eq!(saved(&world.repository(), point.id).await, now);
    let view = world.view();
    assert_eq!(
        (view.last_good.unwrap().id, view.troubles[0].title.as_str()),
        (first, "A backup lacks something")
    );

    world.hurry.store(false, std::sync::atomic::Ordering::Relaxed);
    world.runner.parts.stores = world.parts.stores.clone();
    world.parts.stores.add(second);
    world.pass(DAY / 6);
    assert_eq!((world.runner.look().await, world.view().troubles), (1, Vec::new()));
}
