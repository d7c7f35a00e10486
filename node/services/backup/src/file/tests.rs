use std::path::Path;

use bytes::Bytes;
use posthouse_cluster::Node;
use posthouse_directory::{AccountId, AccountKind, Change, ResourceInfo};
use posthouse_store::{
    Flags, FolderChange, FolderUse, Item, MailboxId, Message, ObjectChange, ObjectFolder,
    ObjectKind, ObjectMetadata, ObjectSelector, Precondition, Property, Quota, Request, Response,
    UidSet,
};
use tokio::sync::mpsc;

use super::{encryption::HEADER_LEN, *};
use crate::{
    BackupError, NodeState,
    testing::{self, PASSPHRASE, append, folders, open_node, store_request, test_header},
};

/// Returns the folder, size and flags of each message.
async fn messages(parts: &NodeState, mailbox: MailboxId) -> Vec<(String, u32, Flags)> {
    let mut all = Vec::new();
    for folder in folders(parts, mailbox).await {
        let (uids, parts_of) = (UidSet(vec![(1, u32::MAX)]), posthouse_store::ItemParts::default());
        let (folder_id, changed_since) = (folder.id, 0);
        let items =
            Request::Items { mailbox, folder: folder_id, uids, parts: parts_of, changed_since };
        let Response::Items { items, .. } = store_request(parts, items).await else { panic!() };
        let named = |item: Item| (folder.name.clone(), item.size, item.flags);
        all.extend(items.into_iter().map(named));
    }
    all
}

/// Creates a domain with two users and returns their mailboxes.
async fn create_domain(parts: &NodeState) -> [MailboxId; 2] {
    testing::create_domain(parts).await;
    [testing::user(parts, "admin").await, testing::user(parts, "anna").await]
}

async fn backup(parts: &NodeState, folder: &Path) -> (Vec<u8>, BackupTotals) {
    backup_with(parts, folder, PASSPHRASE).await
}

async fn backup_with(
    parts: &NodeState,
    folder: &Path,
    passphrase: &str,
) -> (Vec<u8>, BackupTotals) {
    let (out, mut chunks) = mpsc::channel::<Result<Bytes, String>>(2);
    let collect = async {
        let mut all = Vec::new();
        while let Some(piece) = chunks.recv().await {
            all.extend_from_slice(&piece.unwrap());
        }
        all
    };
    let (all, made) = tokio::join!(
        collect,
        write_backup(
            parts,
            None,
            test_header(parts, parts.env.clock.now()),
            passphrase,
            folder,
            out
        )
    );
    (all, made.unwrap())
}

/// Restores a backup onto a new node.
async fn restore_node(backup: &[u8], folder: &Path) -> (Node, NodeState) {
    testing::restore_node(&mut FullRestore::open(backup, PASSPHRASE).await.unwrap(), folder).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_recovers_all_mail_with_new_uidvalidity() {
    let [before, after] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_node, parts) = open_node(before.path(), 1, 1).await;
    let [admin, anna] = create_domain(&parts).await;
    parts
        .auth
        .put_secret(posthouse_directory::Actor::System("test".into()), "kept", b"secret")
        .await
        .unwrap();
    store_request(
        &parts,
        Request::ChangeFolder {
            mailbox: anna,
            change: FolderChange::Create { name: "Work/2026".into(), purpose: FolderUse::None },
        },
    )
    .await;
    for (text, size) in [("one", 10), ("large", 100_000), ("one", 10)] {
        append(&parts, anna, "Work/2026", text, size).await;
        append(&parts, admin, "INBOX", text, size).await;
    }
    let inbox = folders(&parts, admin).await.into_iter().find(|f| f.name == "INBOX").unwrap();
    store_request(
        &parts,
        Request::Remove { mailbox: admin, folder: inbox.id, uids: UidSet(vec![(1, 1)]) },
    )
    .await;

    let (backup, contents) = backup(&parts, before.path()).await;
    assert_eq!((contents.mailboxes, contents.messages), (2, 5));
    assert!(backup.len() < 500_000, "a body is there once: {}", backup.len());
    assert!(!before.path().join("directory.copy").exists());
    let (node, new) = restore_node(&backup, after.path()).await;
    for mailbox in [admin, anna] {
        assert_eq!(messages(&new, mailbox).await, messages(&parts, mailbox).await);
        for (old, new) in folders(&parts, mailbox).await.iter().zip(folders(&new, mailbox).await) {
            assert_eq!(old.name, new.name);
            assert!(new.uid_validity > old.uid_validity && new.uid_next > old.uid_next, "{new:?}");
        }
    }
    assert_eq!(new.auth.secret("kept").unwrap().as_slice(), b"secret");
    let nodes = new.directory.nodes();
    assert!(!nodes[0].is_member() && nodes[1].host == "new.example.test", "{nodes:?}");

    // The restored state is not in the Raft log, so the log must be compacted before another node
    // joins.
    new.directory.group().checkpoint().await.unwrap();
    append(&new, anna, "INBOX", "afterwards", 10).await;
    node.shutdown().await.unwrap();
    drop(new);
    let (_node, again) = open_node(after.path(), 2, 2).await;
    assert_eq!(messages(&again, anna).await.len(), 4);
}

/// Returns the default calendar and the names and metadata of its objects.
async fn calendar(
    parts: &NodeState,
    mailbox: MailboxId,
) -> (ObjectFolder, Vec<(String, ObjectMetadata)>) {
    let folders = parts.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
    let folder = folders.into_iter().find(|one| one.slug == "calendar").unwrap();
    let (id, selector, after) = (folder.id, ObjectSelector::All, String::new());
    let request = Request::Objects { mailbox, folder: id, selector, after, content: true };
    let Response::Objects { objects, .. } = store_request(parts, request).await else { panic!() };
    assert!(objects.iter().all(|one| one.content.as_deref() == Some(b"an event".as_slice())));
    (folder, objects.into_iter().map(|one| (one.row.name, one.row.facts)).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_recovers_user_and_room_calendars() {
    let [before, after] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_node, parts) = open_node(before.path(), 1, 1).await;
    let [_, anna] = create_domain(&parts).await;
    let mut room = (*parts.directory.user_by_login("anna").unwrap()).clone();
    (room.id, room.name) = (AccountId(posthouse_directory::new_id()), "room".into());
    room.kind = AccountKind::Resource(ResourceInfo::default());
    let actor = posthouse_directory::Actor::System("test".into());
    parts.directory.change(actor, Change::PutAccount(Box::new(room.clone()))).await.unwrap();
    let room = MailboxId(room.id.0);
    store_request(&parts, Request::BeginMailbox { mailbox: room, quota: Quota::default() }).await;
    for mailbox in [anna, room] {
        let folder = calendar(&parts, mailbox).await.0.id;
        for name in ["kept", "removed"] {
            let facts = ObjectMetadata {
                ident: name.into(),
                kind: ObjectKind::Event,
                first: 1,
                last: 7,
                flags: 0,
            };
            let change = ObjectChange::Put {
                folder,
                name: name.into(),
                object: Message(Bytes::from_static(b"an event")),
                facts,
                keep_schedule_tag: false,
                by: Some(posthouse_store::DeviceId(7)),
                precondition: Precondition::NotExists,
                mail: Vec::new(),
            };
            let stored = store_request(&parts, Request::ChangeObjects { mailbox, change }).await;
            assert!(matches!(stored, Response::Stored { .. }), "{stored:?}");
        }
        let (name, precondition, mail) = ("removed".into(), Precondition::None, Vec::new());
        let change = ObjectChange::Remove { folder, name, precondition, mail };
        store_request(&parts, Request::ChangeObjects { mailbox, change }).await;
        let named =
            Property { viewer: None, name: Property::NAME.into(), value: Some("Ü".into()) };
        let change = ObjectChange::SetProperties { folder, properties: vec![named] };
        store_request(&parts, Request::ChangeObjects { mailbox, change }).await;
    }
    let (backup, contents) = backup(&parts, before.path()).await;
    assert_eq!((contents.mailboxes, contents.messages), (3, 2));
    let (_node, new) = restore_node(&backup, after.path()).await;
    for mailbox in [anna, room] {
        let (old, new) = (calendar(&parts, mailbox).await, calendar(&new, mailbox).await);
        assert_eq!(new.1, old.1);
        assert_eq!((new.1.len(), new.0.property(Property::NAME)), (1, Some("Ü")));
        assert!(new.0.id == old.0.id && new.0.validity > old.0.validity, "shared as before");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_email_and_thread_ids_and_forces_resync() {
    use posthouse_store::{CallError, FolderScope, Refusal};
    let [before, after] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_node, parts) = open_node(before.path(), 1, 1).await;
    let [_, anna] = create_domain(&parts).await;
    let inbox = folders(&parts, anna).await.iter().find(|one| one.name == "INBOX").unwrap().id;
    let add = async |parts: &NodeState| {
        append(parts, anna, "INBOX", "Plan\r\nReferences: <first@x>", 9).await;
        let now = folders(parts, anna).await.into_iter().find(|one| one.id == inbox).unwrap();
        let emails = parts.stores.emails(anna, FolderScope::All);
        emails.get_by_uid(inbox, vec![now.uid_next - 1]).await.unwrap()
    };
    let kept = add(&parts).await;
    let (backup, _) = backup(&parts, before.path()).await;
    let lost = add(&parts).await.value.remove(0);
    let (_node, new) = restore_node(&backup, after.path()).await;
    let emails = new.stores.emails(anna, FolderScope::All);
    let later = add(&new).await.value.remove(0);
    assert_eq!(emails.get(vec![kept.value[0].id, lost.id], false).await.unwrap().value, kept.value);
    assert!(later.thread == kept.value[0].thread && later.id > lost.id);
    let changes = emails.changes(kept.state.into(), 9).await;
    assert!(matches!(changes, Err(CallError::Refused(Refusal::StateTooOld))), "{changes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn mailbox_snapshot_is_consistent_under_concurrent_moves() {
    let [before, after] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_node, parts) = open_node(before.path(), 1, 1).await;
    let [_, anna] = create_domain(&parts).await;
    store_request(
        &parts,
        Request::ChangeFolder {
            mailbox: anna,
            change: FolderChange::Create { name: "Done".into(), purpose: FolderUse::None },
        },
    )
    .await;
    for _ in 0..40 {
        append(&parts, anna, "INBOX", "moves", 3000).await;
    }
    let (stop, busy) = (std::sync::atomic::AtomicBool::new(false), parts.clone());
    let shuffle = async {
        let named = folders(&busy, anna).await;
        let find = |name: &str| named.iter().find(|folder| folder.name == name).unwrap().id;
        let (mut from, mut to) = (find("INBOX"), find("Done"));
        while !stop.load(std::sync::atomic::Ordering::Relaxed) {
            let name = if to == find("Done") { "Done" } else { "INBOX" };
            let all = UidSet(vec![(1, u32::MAX)]);
            let request = Request::Move { mailbox: anna, folder: from, uids: all, to: name.into() };
            store_request(&busy, request).await;
            std::mem::swap(&mut from, &mut to);
        }
    };
    let take = async {
        let (backup, _) = backup(&parts, before.path()).await;
        stop.store(true, std::sync::atomic::Ordering::Relaxed);
        backup
    };
    let (backup, ()) = tokio::join!(take, shuffle);
    let (_node, new) = restore_node(&backup, after.path()).await;
    let found = messages(&new, anna).await;
    assert_eq!(found.len(), 40, "none twice, none missing");
    assert!(found.iter().all(|one| one.0 == found[0].0), "all were moved at once: {found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn passphrase_that_began_with_a_byte_order_mark_opens_without_it() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, parts) = open_node(folder.path(), 1, 1).await;
    let [_, anna] = create_domain(&parts).await;
    append(&parts, anna, "INBOX", "large", 3 << 20).await;
    let marked = format!("\u{feff}{PASSPHRASE}");
    let (file, contents) = backup_with(&parts, folder.path(), &marked).await;
    let mut restore = FullRestore::open(file.as_slice(), PASSPHRASE).await.unwrap();
    restore.read_directory(|_| Ok(())).await.unwrap();
    assert_eq!(restore.restore_mailboxes(None, &|_| {}).await, Ok(contents));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_backups_report_specific_errors() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, parts) = open_node(folder.path(), 1, 1).await;
    let [_, anna] = create_domain(&parts).await;
    testing::fill_random(&parts, anna, "large", 1, 3 << 20).await;
    let (good, contents) = backup(&parts, folder.path()).await;
    let verify = |backup: Vec<u8>, passphrase: &'static str| async move {
        let mut restore = FullRestore::open(backup.as_slice(), passphrase).await?;
        restore.read_directory(|_| Ok(())).await?;
        restore.restore_mailboxes(None, &|_| {}).await
    };
    assert_eq!(verify(good.clone(), PASSPHRASE).await, Ok(contents));
    assert_eq!(verify(good.clone(), "twelve charactera").await, Err(BackupError::WrongPassphrase));
    assert_eq!(verify(b"x".to_vec(), PASSPHRASE).await, Err(BackupError::NotABackup));
    assert_eq!(verify(vec![b'x'; 100], PASSPHRASE).await, Err(BackupError::NotABackup));
    let mut newer = good.clone();
    newer[17] = b'3';
    assert_eq!(verify(newer, PASSPHRASE).await, Err(BackupError::NewerFormat));
    let end_of_chunk = |start: usize| {
        start + 4 + u32::from_be_bytes(*good[start..].first_chunk().unwrap()) as usize
    };
    let piece = end_of_chunk(HEADER_LEN);
    let second = end_of_chunk(piece);
    for cut in [HEADER_LEN, piece - 1, piece, piece + 2, good.len() - 1] {
        assert_eq!(
            verify(good[..cut].to_vec(), PASSPHRASE).await,
            Err(BackupError::Truncated),
            "{cut}"
        );
    }
    let mut changed = good.clone();
    changed[piece + 100] ^= 1;
    assert_eq!(verify(changed, PASSPHRASE).await, Err(BackupError::Damaged(piece as u64)));
    // The next two cases omit a whole chunk and falsely mark a chunk as the last one.
    let shorter = [&good[..piece], &good[second..]].concat();
    assert_eq!(verify(shorter, PASSPHRASE).await, Err(BackupError::Damaged(piece as u64)));
    let mut ended = good[..second].to_vec();
    ended[piece] |= 0x80;
    assert_eq!(verify(ended, PASSPHRASE).await, Err(BackupError::Damaged(piece as u64)));
    assert!(passphrase_problem("U\0T\0F\0-\x001\x006\0").is_some());
    assert!(
        passphrase_problem("eleven char").is_some() && passphrase_problem(PASSPHRASE).is_none()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_recovers_the_ledger_of_a_migration() {
    let (before, after) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (_node, parts) = open_node(before.path(), 1, 1).await;
    create_domain(&parts).await;
    let (space, value) = (posthouse_directory::DocumentSpace::Migration, Some("{}".into()));
    let plan = posthouse_directory::Change::PutDocument { space, key: vec![1; 16], value };
    parts.directory.change(posthouse_directory::Actor::System("test".into()), plan).await.unwrap();
    let id = MailboxId::migration_state(b"anna");
    let ledger = parts.stores.in_store(parts.stores.all()[0]).mailbox(id);
    ledger.create(Default::default()).await.unwrap();
    let message = posthouse_store::Message("records".into());
    let (flags, received) = (Flags::default(), parts.env.clock.now());
    ledger
        .append("INBOX", vec![posthouse_store::NewItem { message, flags, received }])
        .await
        .unwrap();

    let (_restored, parts) =
        restore_node(&backup(&parts, before.path()).await.0, after.path()).await;
    let ledger = parts.stores.in_store(parts.stores.all()[0]).mailbox(id);
    assert_eq!(ledger.quota().await.unwrap().usage.items, 1);
}
