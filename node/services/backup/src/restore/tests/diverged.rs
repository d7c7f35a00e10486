//! Tests restoring from a diverged replica. A second node with the same mailbox stands in for it.

use posthouse_directory::DocumentSpace;
use posthouse_filter::rules::{StoredScript, user_scripts};
use posthouse_store::{
    ArchiveCapture, ArchiveEnvelope, ArchiveParty, DeliveryId, HoldReason, HoldRecord, HoldTarget,
    OutgoingMessage, QuarantineChange, QuarantineQuery, Quota, SpoolId, SubmissionChange,
    SubmissionOptions, SubmissionQuery,
};

use super::{objects::put, *};
use crate::restore::diverged::{DivergedReport, DivergedStore};

/// Returns the diverged replica and the current store.
async fn replicas() -> (RestoreFixture, RestoreFixture) {
    let current = RestoreFixture::new().await;
    let mailbox = current.anna;
    let copy = RestoreFixture { anna: mailbox, ..RestoreFixture::new().await };
    copy.request(Request::BeginMailbox { mailbox, quota: Quota::default() }).await;
    (copy, current)
}

async fn restore(copy: &RestoreFixture, current: &RestoreFixture) -> DivergedReport {
    let folder = copy.world.folder.path().join("store");
    let diverged = DivergedStore { store: GroupId(1), folder, directories: Vec::new() };
    diverged.restore(&current.restores.directory, &current.restores.stores).await
}

async fn assert_restores_once(copy: &RestoreFixture, current: &RestoreFixture, count: u64) {
    for restored in [count, 0] {
        assert_eq!(restore(copy, current).await, DivergedReport { restored, problems: Vec::new() });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_lost_messages_but_not_those_that_were_moved_or_deleted_since() {
    let (copy, current) = replicas().await;
    let mailbox = current.anna;
    copy.add(mailbox, "INBOX", &["deleted", "moved", "lost"]).await;
    copy.add(mailbox, "Lost/Folder", &["filed"]).await;
    current.add(mailbox, "INBOX", &["deleted"]).await;
    current.add(mailbox, "Work", &["moved"]).await;
    let folder = current.folder(mailbox, "INBOX").await;
    current.live(mailbox).client().remove_items(folder, UidSet::from_uids([1])).await.unwrap();
    assert_restores_once(&copy, &current, 2).await;

    copy.remove(mailbox, "INBOX", (1, 2)).await;
    copy.add(mailbox, "Work", &["moved"]).await;
    assert_eq!(current.snapshot(mailbox).await, copy.snapshot(mailbox).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_objects_and_keeps_the_later_version() {
    const CALENDAR: &str = "/cal/calendar";
    let (copy, current) = replicas().await;
    for side in [&copy, &current] {
        side.restores.stores.mailbox(side.anna).object_folders_with_defaults(None).await.unwrap();
    }
    put(&current, CALENDAR, "a.ics", ("edit lost", "outdated")).await;
    put(&copy, CALENDAR, "b.ics", ("edited since", "outdated")).await;
    put(&copy, CALENDAR, "c.ics", ("lost", "latest")).await;
    put(&current, CALENDAR, "c.ics", ("has its name", "latest")).await;
    put(&copy, "/card/contacts", "ben.vcf", ("ben", "latest")).await;
    put(&copy, CALENDAR, "a.ics", ("edit lost", "latest")).await;
    put(&current, CALENDAR, "b.ics", ("edited since", "latest")).await;
    assert_restores_once(&copy, &current, 3).await;
    let items = current.snapshot(current.anna).await;
    assert_eq!(items.len(), 5);
    assert!(items.iter().all(|item| String::from_utf8_lossy(&item.1).contains("latest")));
    assert_eq!(current.recoverable_hashes().await.len(), 1);
}

fn outgoing(id: u128) -> OutgoingMessage {
    let text = format!("Subject: {id}\r\n\r\ntext\r\n").into_bytes();
    OutgoingMessage::new(id, "anna@example.test", &["ben@example.net".into()], text)
}

fn queue_and_archive(id: u128) -> Request {
    let OutgoingMessage { delivery, envelope, recipients, message } = outgoing(id);
    let relay = vec![recipients[0].clone(); Request::SPOOL_BATCH + 1];
    let request = Box::new(Request::SpoolBatches { delivery, envelope, relay, message });
    let envelope = ArchiveEnvelope {
        delivery,
        matched_scopes: Vec::new(),
        sender: ArchiveParty::default(),
        recipients: Vec::new(),
        authenticated: Vec::new(),
        client: None,
        author: String::new(),
        subject: String::new(),
    };
    Request::Archived { request, captures: vec![ArchiveCapture { message: 0, envelope }] }
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_queued_and_archived_mail_without_sending_anything_twice() {
    let (copy, current) = replicas().await;
    current.request(queue_and_archive(1)).await;
    for id in [1, 2] {
        copy.request(queue_and_archive(id.into())).await;
        current.request(Request::SpoolRemove { id: SpoolId(id) }).await;
    }
    assert_restores_once(&copy, &current, 1).await;
    let spool = current.request(Request::Spool { after: SpoolId(0), limit: 9, due: None }).await;
    let Response::Spool(entries) = spool else { panic!("{spool:?}") };
    let found: Vec<_> = entries.iter().map(|one| (one.delivery, one.recipients.len())).collect();
    assert_eq!(found, [Request::SPOOL_BATCH, 1].map(|count| (Some(DeliveryId(2)), count)));
    assert_eq!(current.restores.stores.volumes().await.unwrap()[0].messages, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_scheduled_and_quarantined_mail() {
    let (copy, current) = replicas().await;
    let owner = current.anna;
    let OutgoingMessage { delivery: id, envelope, recipients, message } = outgoing(1);
    let hold_until = Some(current.world.parts.env.clock.now());
    let options = Box::new(SubmissionOptions {
        owner,
        key: 1,
        known: Vec::new(),
        hold_until,
        note: String::new(),
    });
    let audit_entry = String::new();
    let add = SubmissionChange::Add { id, options, audit_entry, envelope, recipients, message };
    copy.request(Request::ChangeSubmission(add)).await;
    let OutgoingMessage { delivery, envelope, message, .. } = outgoing(2);
    let target = HoldTarget::Mailbox { delivered_to: None, notify: 0 };
    let record =
        HoldRecord { release: DeliveryId(3), reason: HoldReason::SpamScore(99), envelope, target };
    let hold = QuarantineChange::Hold { delivery, copies: vec![(owner, record.clone())], message };
    copy.request(Request::ChangeQuarantine(hold)).await;

    assert_restores_once(&copy, &current, 2).await;
    let scheduled = Request::Submissions(SubmissionQuery::Held { after: 0 });
    assert_eq!(current.request(scheduled.clone()).await, copy.request(scheduled).await);
    let query = QuarantineQuery::Messages { mailbox: owner, uid: None };
    let held = current.request(Request::Quarantine(query)).await;
    assert!(matches!(&held, Response::HeldMessages(all) if all[0].record == record), "{held:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_full_mailbox_and_continues_when_repeated() {
    let (copy, current) = replicas().await;
    let mailbox = current.anna;
    copy.add(mailbox, "INBOX", &["one", "two"]).await;
    let quota = Quota { bytes: None, items: Some(1) };
    current.request(Request::BeginMailbox { mailbox, quota }).await;
    let report = restore(&copy, &current).await;
    assert!(report.problems[0].starts_with("anna@example.test: the mailbox is full"), "{report:?}");
    current.request(Request::BeginMailbox { mailbox, quota: Quota::default() }).await;
    assert_restores_once(&copy, &current, 1).await;
}

/// Writes a document into the store, whichever directory knows its owner.
async fn write_document(side: &RestoreFixture, put: Change) {
    let Change::PutDocument { space, key, value } = put else { unreachable!() };
    let edit = posthouse_store::DocumentEdit {
        space: space.key().into(),
        key,
        value,
        expires: None,
        if_version: None,
        has_predecessor: false,
        capacity: u64::MAX,
    };
    let edits = vec![edit];
    let change = posthouse_store::DocumentChange::Edit { edits, purge_before: None, notify: true };
    side.request(Request::ChangeDocuments { mailbox: side.anna, change }).await;
}

async fn save(side: &RestoreFixture, name: &str, text: &str, active: bool) {
    let script = StoredScript { name: name.into(), text: text.into(), active };
    write_document(side, script.put(side.anna.0)).await;
}

async fn scripts_of(side: &RestoreFixture) -> Vec<StoredScript> {
    let (directory, stores) = (&side.restores.directory, &side.restores.stores);
    let owner = posthouse_directory::AccountId(side.anna.0);
    let documents = posthouse_documents::MailboxDocuments::new(directory, stores, owner);
    user_scripts(documents).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_later_and_missing_scripts_but_revives_no_forward() {
    let (copy, current) = replicas().await;
    save(&current, "edit lost", "# outdated", false).await;
    save(&copy, "edited since", "# outdated", false).await;
    save(&copy, "forward", "redirect \"ben@example.net\";", true).await;
    save(&copy, "edit lost", "# latest", false).await;
    save(&current, "edited since", "# latest", false).await;
    assert_restores_once(&copy, &current, 2).await;
    let scripts = scripts_of(&current).await;
    assert_eq!(scripts.iter().filter(|script| script.text == "# latest").count(), 2);
    assert_eq!((scripts.len(), scripts.iter().any(|script| script.active)), (3, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_a_switch_of_the_active_script_in_either_direction() {
    let (copy, current) = replicas().await;
    // The scripts are read in a random order, so one switch could succeed by chance.
    for active in ["a", "b"].repeat(4) {
        for name in ["a", "b"] {
            save(&copy, name, "keep;", name == active).await;
        }
        assert_restores_once(&copy, &current, 2).await;
        let scripts = scripts_of(&current).await;
        assert_eq!(
            Vec::from_iter(scripts.iter().map(|one| one.active)),
            [active == "a", active == "b"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_the_author_of_a_rule_before_the_rule() {
    let (copy, current) = replicas().await;
    let owner = current.anna.0.as_bytes().to_vec();
    save(&copy, "by a delegate", "keep;", true).await;
    let (key, value) = ([owner.as_slice(), &[1; 16]].concat(), Some(r#"{"managers":[]}"#.into()));
    write_document(&copy, Change::PutDocument { space: DocumentSpace::RuleAuthor, key, value })
        .await;
    assert_restores_once(&copy, &current, 2).await;
    let keys = posthouse_store::DocumentKeys::Prefix(owner);
    let version = async |space: DocumentSpace| {
        let mailbox = current.restores.stores.mailbox(current.anna);
        mailbox.documents(space.key(), &keys).await.unwrap()[0].version
    };
    assert!(version(DocumentSpace::RuleAuthor).await < version(DocumentSpace::SieveScript).await);
}
