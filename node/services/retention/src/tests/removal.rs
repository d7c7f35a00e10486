use posthouse_directory::{MessageRemoval, RemovalProgress, RemovedMessage};
use posthouse_store::{
    DeliveryId, Envelope, FlagChange, ItemParts, NewDelivery, ObjectKind, ObjectMetadata,
    ObjectPut, Precondition, RecoverableFilter, RecoverableScope, RelayRecipient, SpoolId, UidSet,
};

use super::*;
use crate::removal::{self, RemovalRunner, RemovedMail};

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

fn meeting(organizer: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\n\
         DTSTART:20260601T120000Z\r\nORGANIZER:mailto:{organizer}\r\nEND:VEVENT\r\n\
         END:VCALENDAR\r\n"
    )
}

/// Returns an invitation as the server generates it, or as an outsider imitates it.
fn invitation(is_generated: bool) -> String {
    let mark = if is_generated { "X-Posthouse-Sender: calendar\r\n" } else { "" };
    format!(
        "{mark}From: anna@example.test\r\nMessage-ID: <{:032x}@mail.example.test>\r\n\
         Content-Type: text/calendar; method=REQUEST\r\n\r\n{}",
        PHISHING.0,
        meeting("anna@example.test")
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
        self.site.change(Change::put(self.id, &self.removal)).await;
        self.runner.run().await.unwrap();
        self.site.directory.removal_progress(self.id, &self.removal)
    }

    async fn count(&self, user: &Account, folder: &str) -> u32 {
        self.site.stores.mailbox(MailboxId(user.id.0)).folder(folder).await.unwrap().exists
    }

    /// Counts the recoverable items that the user sees, and those that are withheld.
    async fn deleted(&self, user: &Account) -> [usize; 2] {
        let filter = RecoverableFilter { include_replaced: true, ..Default::default() };
        let count = async |scope| {
            let items =
                self.site.stores.all_recoverable_items(MailboxId(user.id.0), scope, &filter);
            items.await.unwrap().len()
        };
        [count(RecoverableScope::Ordinary).await, count(RecoverableScope::Restricted).await]
    }

    async fn add_event(&self, user: &Account, organizer: &str) {
        let client = self.site.stores.mailbox(MailboxId(user.id.0));
        let calendar = client.create_object_folder(FolderUse::Calendar, "a", Vec::new()).await;
        let (ident, kind) = ("1".to_owned(), ObjectKind::Event);
        let put = ObjectPut {
            folder: calendar.unwrap().id,
            name: "1.ics".into(),
            object: Message(meeting(organizer).into()),
            facts: ObjectMetadata { ident, kind, first: 0, last: 9, flags: 0 },
            keep_schedule_tag: false,
            by: None,
            precondition: Precondition::None,
            mail: Vec::new(),
        };
        client.put_object(put).await.unwrap();
    }

    /// Counts the messages in the INBOX and the events.
    async fn contents(&self, user: &Account) -> [u32; 2] {
        let calendars = self.site.stores.mailbox(MailboxId(user.id.0)).object_folders(None).await;
        [self.count(user, "INBOX").await, calendars.unwrap()[0].exists]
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
    assert_eq!([incident.deleted(&anna).await, incident.deleted(&bob).await], [[0, 2], [0, 1]]);
    assert!(incident.site.directory.is_message_removed(&PHISHING.log_id()));
    assert!(!incident.site.directory.is_message_removed(&GENUINE.log_id()));

    let progress = incident.run(true).await;
    assert_eq!((progress.is_finished, progress.removed, progress.restored), (true, 2, 2));
    assert_eq!((incident.count(&anna, "INBOX").await, incident.count(&bob, "INBOX").await), (2, 0));
    let of_anna = incident.site.stores.mailbox(MailboxId(anna.id.0));
    let items =
        of_anna.items(projects, UidSet::from_uids([2]), ItemParts::default()).await.unwrap();
    assert_eq!(items[0].flags, seen);
    assert_eq!([incident.deleted(&anna).await, incident.deleted(&bob).await], [[0, 0], [1, 0]]);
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

#[tokio::test]
async fn removal_of_an_invitation_takes_the_events_that_it_has_created() {
    let mut incident = Incident::new().await;
    let mut users = Vec::new();
    // The name, whether the message is genuine, the organizer of the event, and what remains.
    for (name, is_generated, organizer, remains) in [
        ("bob", true, "anna@example.test", [0, 0]),
        ("anna", true, "anna@example.test", [0, 1]),
        ("chen", true, "other@example.org", [0, 1]),
        ("dora", false, "anna@example.test", [1, 1]),
    ] {
        let user = incident.site.user(name).await;
        incident.site.append(&user, "INBOX", 0, &[&invitation(is_generated)]).await;
        incident.add_event(&user, organizer).await;
        users.push((user, remains));
    }
    let site = &incident.site;
    let preview = removal::preview(&site.directory, &site.stores, &incident.removal.messages).await;
    assert_eq!((preview.copies.len(), incident.run(false).await.removed), (4, 4));
    let removed = RemovedMail::load(&incident.site.directory);
    for (user, remains) in &users {
        assert_eq!(incident.contents(user).await, *remains, "{}", user.name);
        assert_eq!(incident.deleted(user).await[0], 0, "{}", user.name);
        assert_eq!(
            removed.has_event(MailboxId(user.id.0), "1", incident.site.now),
            remains[1] == 0
        );
    }

    assert_eq!(incident.run(true).await.restored, 4);
    for (user, _) in &users {
        assert_eq!(incident.contents(user).await, [1, 1], "{}", user.name);
    }
}

#[tokio::test]
async fn message_returns_only_when_its_last_removal_is_undone() {
    let mut incident = Incident::new().await;
    let bob = incident.site.user("bob").await;
    incident.site.append(&bob, "INBOX", 0, &[&invitation(true)]).await;
    incident.add_event(&bob, "anna@example.test").await;
    let [first, second] = [new_id(), new_id()];
    for (id, is_undone, count) in
        [(first, false, 0), (second, false, 0), (first, true, 0), (second, true, 1)]
    {
        incident.id = id;
        assert!(incident.run(is_undone).await.is_finished);
        assert_eq!(incident.contents(&bob).await, [count; 2]);
        assert_eq!(incident.deleted(&bob).await[0], 0);
    }
}

#[tokio::test]
async fn removal_of_the_previous_release_is_repeated_once() {
    let mut incident = Incident::new().await;
    let anna = incident.site.user("anna").await;
    incident.site.append(&anna, "INBOX", 0, &[&message(PHISHING)]).await;
    let finished = RemovalProgress { is_finished: true, ..Default::default() };
    incident.site.change(Change::put(incident.id, &finished)).await;
    incident.run(false).await;
    assert_eq!(incident.deleted(&anna).await, [0, 1]);
    assert!(!incident.runner.run().await.unwrap());
}

#[tokio::test]
async fn copies_that_an_interrupted_pass_has_removed_are_counted() {
    let mut incident = Incident::new().await;
    let anna = incident.site.user("anna").await;
    incident.site.append(&anna, "INBOX", 0, &[&message(PHISHING), &message(PHISHING)]).await;
    incident.run(false).await;
    incident.site.change(Change::remove::<RemovalProgress>(incident.id)).await;
    incident.runner = RemovalRunner::new(incident.site.directory.clone(), &incident.site.stores);
    assert_eq!(incident.run(false).await.removed, 2);
}

#[tokio::test]
async fn undo_counts_the_work_of_interrupted_passes() {
    for is_undo_interrupted in [false, true] {
        let mut incident = Incident::new().await;
        let bob = incident.site.user("bob").await;
        incident.site.append(&bob, "INBOX", 0, &[&invitation(true)]).await;
        incident.add_event(&bob, "anna@example.test").await;
        let removed = incident.run(false).await;
        // The pass has done its work, but the record is still as it was before.
        let mut record = RemovalProgress::default();
        if is_undo_interrupted {
            incident.run(true).await;
            record = removed;
        }
        incident.site.change(Change::put(incident.id, &record)).await;
        incident.runner =
            RemovalRunner::new(incident.site.directory.clone(), &incident.site.stores);
        let progress = incident.run(true).await;
        assert_eq!((progress.removed, progress.restored), (2, 2), "{is_undo_interrupted}");
    }
}

#[tokio::test]
async fn undo_does_not_count_copies_that_were_never_removed() {
    let mut incident = Incident::new().await;
    let anna = incident.site.user("anna").await;
    incident.site.append(&anna, "INBOX", 0, &[&message(PHISHING)]).await;
    let progress = incident.run(true).await;
    assert_eq!((progress.is_finished, progress.removed, progress.restored), (true, 0, 0));
}

#[tokio::test]
async fn copy_of_old_collected_mail_is_found_although_it_precedes_its_acceptance() {
    let site = RetentionFixture::new().await;
    let anna = site.user("anna").await;
    site.append(&anna, "INBOX", 400, &[&message(PHISHING)]).await;
    for (mark, expected) in [("X-Posthouse-Collected-Late: 7\r\n", true), ("", false)] {
        let queued = format!("{mark}{}", message(PHISHING));
        let mailbox = site.stores.mailbox(MailboxId(anna.id.0));
        let found = removal::has_copy(mailbox, queued.as_bytes(), PHISHING.log_id(), site.now);
        assert_eq!(found.await.unwrap(), expected, "{mark}");
    }
}
