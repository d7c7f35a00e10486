//! Tests that no restore revives what an administrator has removed from all mailboxes.

use posthouse_directory::{Change, MessageRemoval, RemovedEvent, RemovedMessage};
use posthouse_store::Precondition;

use super::{objects::put, *};
use crate::restore::diverged::DivergedStore;

const LOG_ID: &str = "0123456789abcdef";
const OLD_LOG_ID: &str = "fedcba9876543210";
const CALENDAR: &str = "/cal/calendar";

/// Adds a new message, an old one and an event that are going to be removed, and one other message.
async fn fill(fixture: &RestoreFixture) {
    let client = fixture.restores.stores.mailbox(fixture.anna);
    let item = |id: &str, subject: &str, received| {
        let text = format!(
            "Received: by mail.example.test id {id}; now\r\nSubject: {subject}\r\n\r\nx\r\n"
        );
        NewItem { message: Message(text.into()), flags: Flags::default(), received }
    };
    let new = item(LOG_ID, "New", fixture.restores.directory.environment().clock.now());
    let old = item(OLD_LOG_ID, "Old", Timestamp(1_500_000_000_000));
    client.append("INBOX", vec![new, old, new_item("innocent")]).await.unwrap();
    client.object_folders_with_defaults(None).await.unwrap();
    put(fixture, CALENDAR, "1.ics", ("1", "Claim your prize")).await;
}

async fn record_removal(fixture: &RestoreFixture, is_undone: bool) {
    let directory = &fixture.restores.directory;
    let at = directory.environment().clock.now().0;
    let message = RemovedMessage { log_id: LOG_ID.into(), accepted: at, ..Default::default() };
    let old =
        RemovedMessage { log_id: OLD_LOG_ID.into(), subject: "Old".into(), ..Default::default() };
    let removal =
        MessageRemoval { messages: vec![message, old], at, is_undone, ..Default::default() };
    let event = RemovedEvent { log_ids: [LOG_ID.to_owned()].into(), at };
    let changes = vec![
        Change::put(Uuid::from_u128(1), &removal),
        Change::put(RemovedEvent::key(fixture.anna.0, "1"), &event),
    ];
    directory.change(actor(), Change::All(changes)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_leave_out_removed_messages_and_events_until_the_undo() {
    for mode in [RestoreMode::Missing, RestoreMode::Replace, RestoreMode::Beside] {
        let fixture = RestoreFixture::new().await;
        fill(&fixture).await;
        let point = fixture.world.back_up().await;
        fixture.remove(fixture.anna, "INBOX", (1, 3)).await;
        let calendar = fixture.folder(fixture.anna, CALENDAR).await;
        let client = fixture.restores.stores.mailbox(fixture.anna);
        client.remove_object(calendar, "1.ics", Precondition::None, Vec::new()).await.unwrap();
        for (is_undone, added) in [(false, 1), (true, 3)] {
            record_removal(&fixture, is_undone).await;
            let counts = fixture.restore(fixture.restore_request(point, None, mode)).await;
            assert_eq!(counts, [added, 0, 0], "{mode:?}");
        }
        assert_eq!(fixture.snapshot(fixture.anna).await.len(), 4, "{mode:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn diverged_replica_brings_back_no_removed_message_or_event() {
    let current = RestoreFixture::new().await;
    let copy = RestoreFixture { anna: current.anna, ..RestoreFixture::new().await };
    copy.restores.stores.mailbox(copy.anna).create(Default::default()).await.unwrap();
    fill(&copy).await;
    record_removal(&current, false).await;
    let folder = copy.world.folder.path().join("store");
    let diverged = DivergedStore { store: GroupId(1), folder, directories: Vec::new() };
    let report = diverged.restore(&current.restores.directory, &current.restores.stores).await;
    assert_eq!((report.restored, current.snapshot(current.anna).await.len()), (1, 1));
}
