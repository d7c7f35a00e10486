use posthouse_directory::{MessageRemoval, RemovalProgress, RemovedMessage};
use posthouse_store::{
    DeliveryId, Envelope, FlagChange, ItemParts, NewDelivery, RelayRecipient, SpoolId, UidSet,
};

use super::*;
use crate::removal::{self, RemovalRunner};

const PHISHING: DeliveryId = DeliveryId(0xbad << 64);
const GENUINE: DeliveryId = DeliveryId(0x900d << 64);

/// Both messages have the same Message-ID and subject.
fn message(delivery: DeliveryId) -> String {
    format!(
        "Received: by mail.example.test (Posthouse) with ESMTP id {};\r\n\tnow\r\n\
         From: Bank <Billing@phish.example>\r\nMessage-ID: <1@x>\r\nSubject: Invoice\r\n\r\nx",
        delivery.log_id()
    )
}

struct Incident {
    site: RetentionFixture,
    runner: RemovalRunner,
    id: Uuid,
    removal: MessageRemoval,
}

impl Incident {
    async fn new() -> Self {
        let site = RetentionFixture::new().await;
        let runner = RemovalRunner::new(site.directory.clone(), &site.stores);
        let message = RemovedMessage {
            log_id: PHISHING.log_id(),
            accepted: site.now.0,
            ..Default::default()
        };
        let removal =
            MessageRemoval { messages: vec![message], at: site.now.0, ..Default::default() };
        Self { site, runner, id: new_id(), removal }
    }

    async fn run(&mut self, is_undone: bool) -> RemovalProgress {
        self.removal.is_undone = is_undone;
        self.site
            .change(Change::All(removal::request(&self.site.directory, self.id, &self.removal)))
            .await;
        self.runner.run().await.unwrap();
        self.site.directory.removal_progress(self.id, &self.removal)
    }

    async fn count(&self, user: &Account, folder: &str) -> u32 {
        self.site.stores.mailbox(MailboxId(user.id.0)).folder(folder).await.unwrap().exists
    }
}

#[tokio::test]
async fn removal_takes_every_copy_and_undo_restores_only_those() {
    let mut incident = Incident::new().await;
    let site = &incident.site;
    let [anna, bob] = [site.user("anna").await, site.user("bob").await];
    site.account("unused", AccountKind::User(User::default())).await;
    site.append(&anna, "INBOX", 0, &[&message(PHISHING), &message(GENUINE)]).await;
    site.append(&anna, "Projects", 0, &[&message(PHISHING)]).await;
    site.append(&bob, "INBOX", 0, &[&message(PHISHING)]).await;
    let first = || UidSet::from_uids([1]);
    let of_bob = site.stores.mailbox(MailboxId(bob.id.0));
    of_bob.remove_items(of_bob.folder("INBOX").await.unwrap().id, first()).await.unwrap();
    let of_anna = site.stores.mailbox(MailboxId(anna.id.0));
    let projects = of_anna.folder("Projects").await.unwrap().id;
    let seen = Flags { system: Flags::SEEN, ..Flags::default() };
    of_anna.set_flags(projects, first(), FlagChange::Add, seen.clone(), None).await.unwrap();

    let preview = removal::preview(&site.directory, &site.stores, &incident.removal.messages).await;
    let copies: Vec<_> =
        preview.copies.iter().map(|it| (it.folder.as_deref(), it.flags.system)).collect();
    assert_eq!(copies, [(Some("INBOX"), 0), (Some("Projects"), Flags::SEEN)]);
    assert_eq!(Vec::from_iter(preview.authors), ["billing@phish.example"]);
    assert_eq!(preview.unsearched, []);

    let progress = incident.run(false).await;
    assert_eq!((progress.is_finished, progress.removed), (true, 2));
    assert_eq!(
        (incident.count(&anna, "INBOX").await, incident.count(&anna, "Projects").await),
        (1, 0)
    );
    assert!(incident.site.directory.is_message_removed(&PHISHING.log_id()));
    assert!(!incident.site.directory.is_message_removed(&GENUINE.log_id()));

    let progress = incident.run(true).await;
    assert_eq!((progress.is_finished, progress.removed, progress.restored), (true, 2, 2));
    assert_eq!((incident.count(&anna, "INBOX").await, incident.count(&bob, "INBOX").await), (2, 0));
    let of_anna = incident.site.stores.mailbox(MailboxId(anna.id.0));
    let items =
        of_anna.items(projects, UidSet::from_uids([2]), ItemParts::default()).await.unwrap();
    assert_eq!(items[0].flags, seen);
    assert!(!incident.site.directory.is_message_removed(&PHISHING.log_id()));
    assert!(!incident.runner.run().await.unwrap());
}

#[tokio::test]
async fn removal_waits_for_a_copy_in_the_queue() {
    let mut incident = Incident::new().await;
    let anna = incident.site.user("anna").await;
    let recipient = RelayRecipient::new("anna@example.test".into(), None, 0);
    let new = NewDelivery {
        delivery: PHISHING,
        envelope: Envelope {
            sender: "billing@phish.example".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        local: Vec::new(),
        relay: vec![recipient],
        message: Message(message(PHISHING).into()),
    };
    incident.site.stores.in_store(GroupId(1)).deliver_once(new).await.unwrap();
    let progress = incident.run(false).await;
    assert!(!progress.is_finished);
    assert_eq!(progress.obstacles, ["The queue has not delivered all copies yet."]);

    incident.site.append(&anna, "INBOX", 0, &[&message(PHISHING)]).await;
    let store = incident.site.stores.in_store(GroupId(1));
    store
        .remove_spooled(store.spool(SpoolId::base(GroupId(1)), 1, None).await.unwrap()[0].id)
        .await
        .unwrap();
    let progress = incident.run(false).await;
    assert_eq!((progress.is_finished, progress.removed), (true, 1));
    assert_eq!(incident.count(&anna, "INBOX").await, 0);
}

#[tokio::test]
async fn undo_waits_for_room_in_a_full_mailbox() {
    let mut incident = Incident::new().await;
    let anna = incident.site.user("anna").await;
    let mailbox = MailboxId(anna.id.0);
    incident.site.append(&anna, "INBOX", 0, &[&message(PHISHING)]).await;
    incident.run(false).await;
    incident
        .site
        .stores
        .mailbox(mailbox)
        .create(Quota { bytes: Some(1), ..Quota::default() })
        .await
        .unwrap();
    let progress = incident.run(true).await;
    assert_eq!((progress.is_finished, progress.remaining_mailboxes), (false, 1));
    assert_eq!(progress.obstacles, ["The mailbox anna@example.test is full."]);

    incident.site.stores.mailbox(mailbox).create(Quota::default()).await.unwrap();
    let progress = incident.run(true).await;
    assert_eq!((progress.is_finished, progress.restored), (true, 1));
}
