//! Tests the contents, cost and restoration of restore points.

use bytes::Bytes;
use posthouse_directory::{AccountId, Change, RetainedMailbox, Standby};
use posthouse_store::{
    DeletedItemRetention, FlagChange, FolderChange, FolderScope, FolderUse, Message, ObjectChange,
    ObjectKind, ObjectMetadata, Precondition, Stores,
};

use super::*;
use crate::{
    BackupError, OwnerKind, PlanInput,
    file::{self, FullRestore},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incremental_backup_reads_and_uploads_only_changes() {
    let fixture = BackupFixture::new().await;
    let mut all = Vec::new();
    for name in ["anna", "ben", "carl", "dora"] {
        all.push(fixture.user(name).await);
        fill_random(&fixture.parts, all[all.len() - 1], name, 300, 6000).await;
    }
    let full = fixture.try_to_back_up().await;
    let (first, at_first) = (full.point.unwrap().id, live_items(&fixture.parts).await);
    assert!(full.read > 7_200_000 && full.sent > full.read, "{} {}", full.read, full.sent);

    let idle = fixture.try_to_back_up().await;
    assert_eq!((idle.questions, idle.read), (4, 0), "one question for each mailbox");

    // Two users receive the same 12 new messages, and some messages are flagged, moved and deleted.
    for mailbox in &all[..2] {
        fill_random(&fixture.parts, *mailbox, "to both", 12, 6000).await;
    }
    let (mailbox, folder) = (all[0], folder(&fixture.parts, all[0], "INBOX").await.id);
    let (uids, flags) =
        (UidSet(vec![(290, 292)]), Flags { system: Flags::FLAGGED, keywords: Vec::new() });
    let (change, unchanged_since) = (FlagChange::Add, None);
    store_request(
        &fixture.parts,
        Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since },
    )
    .await;
    let uids = UidSet(vec![(280, 284)]);
    store_request(&fixture.parts, Request::Move { mailbox, folder, uids, to: "Trash".into() })
        .await;
    remove(&fixture.parts, all[1], 3, 4).await;
    fixture.target.0.lock().read.clear();
    let next = fixture.try_to_back_up().await;
    let fetched: usize = fixture.target.0.lock().read.values().sum();
    eprintln!("full: {} read, {} sent; then: {next:?}, {fetched} fetched", full.read, full.sent);
    assert!((72_000..73_000).contains(&next.read), "each new body once: {}", next.read);
    assert!(next.sent * 50 < full.sent && next.questions < 50, "{next:?}");
    assert!(fetched as u64 * 40 < full.sent, "with all that is read back: {fetched}");
    assert_eq!(
        saved_items(&fixture.repository(), next.point.unwrap().id).await,
        live_items(&fixture.parts).await
    );
    assert_eq!(saved_items(&fixture.repository(), first).await, at_first);

    // A node that has never run the plan also uploads nothing twice.
    std::fs::remove_dir_all(&fixture.runner.folder).unwrap();
    fill_random(&fixture.parts, all[2], "anna", 5, 6000).await;
    assert_eq!(fixture.try_to_back_up().await.read, 0);
    let files = fixture.target.0.lock().files.clone();
    let has_plaintext = |bytes: &Bytes| bytes.windows(8).take(4000).any(|some| some == b"From: Be");
    assert!(!files.iter().any(|(path, bytes)| path.contains("anna") || has_plaintext(bytes)));
}

async fn put_event(parts: &NodeState, mailbox: MailboxId, name: &str, title: &str) {
    put_object(parts, (mailbox, "calendar"), name, title).await;
}

async fn put_object(
    parts: &NodeState,
    (mailbox, slug): (MailboxId, &str),
    name: &str,
    title: &str,
) {
    let all = parts.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
    let change = ObjectChange::Put {
        folder: all.iter().find(|one| one.slug == slug).unwrap().id,
        name: name.into(),
        object: Message(format!("BEGIN:VCALENDAR\r\nSUMMARY:{title}\r\n").into()),
        facts: ObjectMetadata {
            ident: name.into(),
            kind: ObjectKind::Event,
            first: 1,
            last: 7,
            flags: 0,
        },
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::None,
        mail: Vec::new(),
    };
    store_request(parts, Request::ChangeObjects { mailbox, change }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn object_that_changes_while_its_mailbox_is_read_is_saved() {
    let fixture = BackupFixture::new().await;
    let (parts, mailbox) = (&fixture.parts, fixture.user("anna").await);
    let rounds =
        [("first backup", "tasks"), ("incremental backup", "tasks"), ("new folder", "to-do")];
    for (round, (title, slug)) in rounds.into_iter().enumerate() {
        if slug != "tasks" {
            let client = parts.stores.mailbox(mailbox);
            client.create_object_folder(FolderUse::Tasks, slug, Vec::new()).await.unwrap();
        }
        // The backup waits for the upload of these events before it reads the tasks.
        for name in (0..4).map(|number| format!("{round}-{number}")) {
            put_event(parts, mailbox, &name, &name.repeat(25_000)).await;
        }
        put_object(parts, (mailbox, slug), "task", &format!("Open {round}")).await;
        let mut colleague = Some(parts.clone());
        fixture.target.0.lock().hook = Some(Box::new(move |path, _| {
            let parts = colleague.take_if(|_| path.starts_with("bodies/"))?;
            let edit = put_object(&parts, (mailbox, slug), "task", title);
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(edit));
            None
        }));
        let point = fixture.back_up().await;
        let saved = saved_items(&fixture.repository(), point).await;
        assert_eq!(saved, live_items(parts).await, "{title}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn object_that_changes_during_a_download_is_in_the_file() {
    let fixture = BackupFixture::new().await;
    let (parts, mailbox) = (&fixture.parts, fixture.user("anna").await);
    for name in (0..10).map(|number| number.to_string()) {
        put_event(parts, mailbox, &name, &name.repeat(1 << 20)).await;
    }
    put_object(parts, (mailbox, "tasks"), "task", "Open").await;
    let before = live_items(parts).await;
    let (out, mut chunks) = tokio::sync::mpsc::channel::<Result<Bytes, String>>(1);
    let download = async {
        let mut all = Vec::new();
        while let Some(chunk) = chunks.recv().await {
            all.push(chunk.unwrap());
            // Each chunk holds 1 MiB, so the events are being written.
            if all.len() == 5 {
                put_object(parts, (mailbox, "tasks"), "task", "Done").await;
            }
        }
        all.concat()
    };
    let (header, folder) = (test_header(parts, parts.env.clock.now()), fixture.folder.path());
    let (backup, written) =
        tokio::join!(download, file::write_backup(parts, None, header, PASSPHRASE, folder, out));
    written.unwrap();
    let mut restore = FullRestore::open(&backup[..], PASSPHRASE).await.unwrap();
    let (_node, restored) = restore_node(&mut restore, &folder.join("restored")).await;
    assert_ne!(live_items(parts).await, before);
    assert_eq!(live_items(&restored).await, before);
}

async fn audit_rows(parts: &NodeState, mailbox: MailboxId) -> Vec<posthouse_store::AuditLogRow> {
    let source = MailboxReader::new(&parts.stores, &parts.env, mailbox, None);
    source.next_audit_rows(&mut 0, &mut None).await.unwrap().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_restore_includes_recoverable_items_audit_log_and_retained_mailboxes() {
    let folder = tempfile::tempdir().unwrap();
    let (node, mut parts) = open_node(folder.path(), 1, 1).await;
    parts.stores = Stores::single_with_retention(
        parts.stores.local().remove(0),
        DeletedItemRetention { days: 30, on_hold: false },
    );
    let fixture = BackupFixture::on_node(folder, node, parts).await;
    let (parts, anna, ben) =
        (&fixture.parts, fixture.user("anna").await, fixture.user("ben").await);
    store_request(
        parts,
        Request::ChangeFolder {
            mailbox: anna,
            change: FolderChange::Create { name: "Old".into(), purpose: FolderUse::None },
        },
    )
    .await;
    fixture.append(anna, "Old", "in a folder that goes", 10).await;
    fill(parts, anna, "=?utf-8?q?Gr=C3=BC=C3=9Fe?=", 4, 20_000).await;
    fill(parts, ben, "ben", 2, 10).await;
    put_event(parts, anna, "a", "Lunch").await;
    put_event(parts, anna, "b", "Stays").await;
    remove(parts, anna, 1, 1).await;
    fixture.back_up().await;

    let inbox = super::folder(parts, anna, "INBOX").await.id;
    let emails =
        parts.stores.emails(anna, FolderScope::All).get_by_uid(inbox, vec![3]).await.unwrap().value;
    put_event(parts, anna, "a", "Dinner\\, late").await;
    remove(parts, anna, 2, 2).await;
    store_request(
        parts,
        Request::ChangeFolder {
            mailbox: anna,
            change: FolderChange::Discard { name: "Old".into() },
        },
    )
    .await;
    let kept = RetainedMailbox { name: "ben".into(), ..RetainedMailbox::default() };
    parts.directory.change(actor(), kept.remove_user(AccountId(ben.0))).await.unwrap();
    let (second, then, rows) =
        (fixture.back_up().await, live_items(parts).await, audit_rows(parts, anna).await);
    assert!(
        then.iter().filter(|one| one.0 == anna).count() >= 7 && rows.len() >= 3,
        "{then:?} {rows:?}"
    );
    let (out, chunks) = tokio::sync::mpsc::channel(64);
    file::write_backup(
        parts,
        None,
        test_header(parts, parts.env.clock.now()),
        PASSPHRASE,
        fixture.folder.path(),
        out,
    )
    .await
    .unwrap();
    let mut files = vec![chunks];
    fill(parts, anna, "later", 2, 10).await;
    fixture.back_up().await;
    let restore_test = fixture.run_restore_test().await;
    assert!(
        restore_test.passed && restore_test.messages == then.len() as u64 + 2,
        "{restore_test:?}"
    );

    // The target and the passphrase are enough to read the repository.
    let wrong = Repository::open(fixture.target.clone(), "twelve charactera").await;
    assert_eq!(wrong.err(), Some(BackupError::WrongPassphrase));
    let repository = Repository::open(fixture.target.clone(), PASSPHRASE).await.unwrap();
    let point = repository.point(second).await.unwrap();
    assert_eq!(point.mailbox(ben).unwrap().owner.kind, OwnerKind::Retained);
    let mut labels = Vec::new();
    for folder in repository.folders(point.mailbox(anna).unwrap()).await.unwrap() {
        for segment in
            folder.segments.iter().filter(|_| folder.state.folder.purpose != FolderUse::Recovery)
        {
            let items = repository.items(segment).await.unwrap();
            labels.extend(items.iter().map(|one| format!("{}|{}", one.from, one.subject)));
        }
    }
    labels.sort();
    let from = "Ben <ben@example.net>|Grüße";
    assert_eq!(labels, [&format!("{from} 2"), &format!("{from} 3"), "|Dinner, late", "|Stays"]);

    let (out, chunks) = tokio::sync::mpsc::channel(64);
    assert_eq!(
        file::export_restore_point(&repository, second, PASSPHRASE, out).await,
        Ok(Vec::new())
    );
    files.push(chunks);
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut from_point = FullRestore::from_point(&repository, Some(second)).await.unwrap();
    let mut nodes = vec![restore_node(&mut from_point, homes[2].path()).await];
    for (mut chunks, home) in files.into_iter().zip(&homes) {
        let file: Vec<u8> =
            std::iter::from_fn(|| chunks.try_recv().ok()).flat_map(Result::unwrap).collect();
        nodes.push(
            restore_node(&mut FullRestore::open(&file[..], PASSPHRASE).await.unwrap(), home.path())
                .await,
        );
    }
    for (_, new) in &nodes {
        assert_eq!(live_items(new).await, then);
        assert_eq!(audit_rows(new, anna).await, rows);
        let again =
            new.stores.emails(anna, FolderScope::All).get(vec![emails[0].id], false).await.unwrap();
        assert_eq!(again.value, emails);
    }

    // The restored cluster has the plan, but must not write until it takes the plan over.
    let ((node, new), [.., home]) = (nodes.swap_remove(0), homes);
    let restored_cluster = BackupFixture::from_node(home, node, new, fixture.target.clone());
    let before = fixture.target.0.lock().files.clone();
    let on_standby = (restored_cluster.run_restore_test().await, restored_cluster.view().alerts);
    assert!(on_standby.0.passed && on_standby.1.is_empty(), "{on_standby:?}");
    let end = Change::remove::<Standby>(Standby::KEY);
    restored_cluster.parts.directory.change(actor(), end).await.unwrap();
    assert!(
        restored_cluster.try_to_back_up().await.point.is_none() && restored_cluster.view().foreign
    );
    assert!(
        restored_cluster.run_restore_test().await.passed && fixture.target.0.lock().files == before
    );
    let changed =
        PlanInput { passphrase: Some("another long one".to_owned().into()), ..default_plan() };
    fixture.plans.save(actor(), Some(fixture.plan), changed).await.unwrap();
    restored_cluster.plans.take_over(actor(), restored_cluster.plan).await.unwrap();
    let report = restored_cluster.try_to_back_up().await;
    assert!(
        report.read < 100 && report.damaged.is_empty() && restored_cluster.view().alerts.is_empty(),
        "{report:?}"
    );
    assert_eq!(saved_items(&repository, report.point.unwrap().id).await, then);
    assert!(fixture.try_to_back_up().await.point.is_none() && fixture.view().foreign);
    let old = Repository::open(fixture.target.clone(), PASSPHRASE).await;
    assert_eq!(
        old.err(),
        Some(BackupError::WrongPassphrase),
        "a restore brings no old passphrase back"
    );
    let opened = Repository::open(fixture.target.clone(), "another long one").await.unwrap();
    assert_eq!(opened.points().await.unwrap().len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_plans_are_rejected_and_passphrase_is_not_stored() {
    let fixture = BackupFixture::new().await;
    let other = |passphrase: &str| PlanInput {
        name: "other".into(),
        passphrase: Some(passphrase.to_owned().into()),
        ..default_plan()
    };
    let refusal = async |input| fixture.plans.save(actor(), None, input).await.unwrap_err();
    assert!(matches!(refusal(default_plan()).await, BackupError::Invalid("name", _)));
    assert!(matches!(refusal(other("short")).await, BackupError::Invalid("passphrase", _)));
    assert_eq!(refusal(other("not that of this place")).await, BackupError::WrongPassphrase);
    assert_eq!(refusal(other(PASSPHRASE)).await, BackupError::DifferentRepository);
    let documents =
        fixture.parts.directory.documents(posthouse_directory::DocumentSpace::BackupPlan, &[]);
    let key = serde_json::to_string(fixture.repository().key().bytes()).unwrap();
    assert!(
        !documents[0].1.contains(PASSPHRASE) && !documents[0].1.contains(&key[1..key.len() - 1])
    );

    let point = fixture.back_up().await;
    fixture.plans.remove(actor(), fixture.plan).await.unwrap();
    let again = fixture.plans.save(actor(), None, other(PASSPHRASE)).await.unwrap();
    assert_eq!(fixture.plans.repository(again.id).unwrap().points().await.unwrap()[0].id, point);
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_after_a_renewal_of_sync_states_is_complete() {
    let fixture = BackupFixture::new().await;
    let stores = &fixture.parts.stores;
    let anna = fixture.user("anna").await;
    for subject in ["removed", "stays"] {
        fixture.append(anna, "INBOX", subject, 10).await;
    }
    fixture.back_up().await;
    remove(&fixture.parts, anna, 1, 1).await;
    stores.renew_sync_states(stores.store_of(anna), posthouse_store::RequestId(1)).await.unwrap();
    fixture.append(anna, "INBOX", "new", 10).await;
    let point = fixture.back_up().await;
    assert_eq!(saved_items(&fixture.repository(), point).await, live_items(&fixture.parts).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_restore_has_the_latest_documents_and_keeps_removed_ones_hidden() {
    use posthouse_directory::{Change, DocumentSpace};
    use posthouse_documents::MailboxDocuments;
    const SPACE: DocumentSpace = DocumentSpace::DeviceSyncState;
    let fixture = BackupFixture::new().await;
    let parts = &fixture.parts;
    let anna = AccountId(fixture.user("anna").await.0);
    let put = |number: u8, value: Option<String>| Change::PutDocument {
        space: SPACE,
        key: [anna.0.as_bytes().as_slice(), &[number]].concat(),
        value,
    };
    let documents = MailboxDocuments::new(&parts.directory, &parts.stores, anna);
    let large = "x".repeat(250_000);
    for number in [0, 1] {
        parts.directory.change(actor(), put(number, Some("directory".into()))).await.unwrap();
    }
    for number in 2..12 {
        documents.change(actor(), put(number, Some(large.clone()))).await.unwrap();
    }
    fixture.back_up().await;
    let edits = vec![put(1, None), put(2, Some("changed".into())), put(3, None)];
    documents.change(actor(), Change::All(edits)).await.unwrap();
    let point = fixture.back_up().await;

    let target = tempfile::tempdir().unwrap();
    let mut restore = FullRestore::from_point(&fixture.repository(), Some(point)).await.unwrap();
    let (_node, new) = restore_node(&mut restore, target.path()).await;
    let restored =
        MailboxDocuments::new(&new.directory, &new.stores, anna).load(SPACE).await.unwrap();
    let texts = Vec::from_iter(restored.iter().map(|(_, document)| &*document.text));
    assert_eq!(texts[..2], ["directory", "changed"]);
    assert!(texts[2..] == [large.as_str(); 8]);
}
