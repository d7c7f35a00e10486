//! Tests the documents of mailboxes on a real directory and store.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use posthouse_cluster::Environment;
use posthouse_directory::{AccountId, Change, DocumentSpace, User};
use posthouse_documents::{DocumentSet, forward_pending_audit, migrate, unless_overtaken};
use posthouse_store::{CallError, DocumentChange, DocumentKeys, MailboxId, Refusal};
use posthouse_testkit::{STORE, TestNode, actor};

/// The spaces that earlier releases kept in the directory.
const MIGRATED: [DocumentSpace; 7] = [
    DocumentSpace::SieveScript,
    DocumentSpace::SenderList,
    DocumentSpace::Identity,
    DocumentSpace::Preferences,
    DocumentSpace::PushSubscription,
    DocumentSpace::DeviceSyncState,
    DocumentSpace::ClientData,
];

async fn start() -> (TestNode, AccountId) {
    let node = TestNode::builder().users(&["anna", "ben"]).start().await;
    let anna = AccountId(node.mailbox("anna").0);
    (node, anna)
}

fn key(owner: AccountId, number: u8) -> Vec<u8> {
    [owner.0.as_bytes().as_slice(), &[number]].concat()
}

fn put(space: DocumentSpace, owner: AccountId, number: u8, value: Option<&str>) -> Change {
    Change::PutDocument { space, key: key(owner, number), value: value.map(str::to_owned) }
}

/// Stores documents where earlier releases did.
async fn put_in_directory(node: &TestNode, change: Change) {
    node.directory.change(actor(), change).await.unwrap();
}

async fn audit_log(node: &TestNode) -> Vec<String> {
    let entries = node.directory.search_audit_log(None, 1000, |_| true).await.unwrap();
    entries.into_iter().map(|entry| entry.text).collect()
}

#[tokio::test]
async fn reads_are_the_same_at_every_step_of_the_migration() {
    let (mut node, anna) = start().await;
    let domain = AccountId(node.domain.0);
    put_in_directory(&node, put(DocumentSpace::SieveScript, domain, 0, Some("domain"))).await;
    for space in MIGRATED {
        let old = (0..4).map(|number| put(space, anna, number, Some("old")));
        put_in_directory(&node, Change::All(old.collect())).await;
        let edits = vec![put(space, anna, 1, Some("new")), put(space, anna, 2, None)];
        node.change_documents(anna, Change::All(edits)).await;
        assert_eq!(node.document_texts(anna, space).await, ["old", "new", "old"], "{space:?}");

        // A crash has ended the job after its first step, and the user then removes a document.
        let documents = (0..4).map(|number| (key(anna, number), "old".to_owned())).collect();
        let read_at = node.env.clock.now();
        let adoption = DocumentChange::Adopt { space: space.key().into(), documents, read_at };
        node.stores.mailbox(MailboxId(anna.0)).change_documents(adoption).await.unwrap();
        node.change_documents(anna, put(space, anna, 3, None)).await;
        assert_eq!(node.document_texts(anna, space).await, ["old", "new"], "{space:?}");
    }
    node.restart().await;
    let audited = audit_log(&node).await;
    assert_eq!(migrate(&node.directory, &node.stores).await.unwrap(), 4 * MIGRATED.len());
    for space in MIGRATED {
        assert_eq!(node.directory.documents(space, anna.0.as_bytes()), [], "{space:?}");
        assert_eq!(node.document_texts(anna, space).await, ["old", "new"], "{space:?}");
    }
    assert_eq!(node.document_texts(domain, DocumentSpace::SieveScript).await, ["domain"]);
    let added = audit_log(&node).await.into_iter().filter(|text| !audited.contains(text));
    assert!(added.into_iter().all(|text| text.contains("level")));
    assert_eq!(migrate(&node.directory, &node.stores).await.unwrap(), 0);
}

#[tokio::test]
async fn every_read_moves_the_documents_once_without_writing_to_the_directory() {
    let (node, anna) = start().await;
    for (number, space) in MIGRATED.into_iter().take(4).enumerate() {
        put_in_directory(&node, put(space, anna, 0, Some("{}"))).await;
        let before = node.directory.status().last_log;
        let documents = node.documents(anna);
        let read = || match number {
            0 => documents.select(space, DocumentKeys::Exact(key(anna, 0))),
            1 => documents.load(space),
            2 => documents.load_cached(space),
            _ => DocumentSet::of_store(&node.directory, &node.stores, STORE, space),
        };
        let versions = |set: DocumentSet| Vec::from_iter(set.iter().map(|(_, one)| one.version));
        let first = versions(read().await.unwrap());
        assert!(first.len() == 1 && first[0] > 0, "{space:?}: {first:?}");
        assert_eq!(versions(read().await.unwrap()), first, "{space:?}");
        assert_eq!(node.directory.status().last_log, before, "{space:?}");
        // A second adoption would have used up a version.
        node.change_documents(anna, put(space, anna, 0, Some("[]"))).await;
        assert_eq!(versions(read().await.unwrap()), [first[0] + 1], "{space:?}");
    }
}

#[tokio::test]
async fn migration_takes_more_than_a_command_holds_and_creates_a_missing_mailbox() {
    let (node, _) = start().await;
    let owner = node.add_user_without_mailbox("chen", User::default()).await;
    let space = DocumentSpace::DeviceSyncState;
    let large = "x".repeat(250_000);
    for number in 0..40 {
        put_in_directory(&node, put(space, owner, number, Some(&large))).await;
    }
    assert_eq!(migrate(&node.directory, &node.stores).await.unwrap(), 40);
    assert!(node.document_texts(owner, space).await == vec![large; 40]);
}

#[tokio::test]
async fn client_state_causes_no_write_to_the_directory() {
    let (node, anna) = start().await;
    let before = node.directory.status().last_log;
    for space in &MIGRATED[3..] {
        node.change_documents(anna, put(*space, anna, 0, Some("{}"))).await;
    }
    assert_eq!(node.directory.status().last_log, before);
}

#[tokio::test]
async fn change_is_limited_to_one_mailbox_and_its_capacity() {
    let (node, anna) = start().await;
    let ben = AccountId(node.mailbox("ben").0);
    let space = DocumentSpace::Preferences;
    for foreign in [put(space, ben, 0, Some("{}")), put(DocumentSpace::Share, anna, 0, Some("{}"))]
    {
        let result = node.documents(anna).change(actor(), foreign).await;
        assert!(matches!(result, Err(CallError::Refused(Refusal::Limit(_)))), "{result:?}");
    }
    let large = "x".repeat(250_000);
    let five =
        |owner| Change::All((0..5).map(|number| put(space, owner, number, Some(&large))).collect());
    let result = node.documents(anna).change(actor(), five(anna)).await;
    assert!(matches!(result, Err(CallError::Refused(Refusal::DocumentsFull(_)))), "{result:?}");
    assert!(node.document_texts(anna, space).await.is_empty());
}

#[tokio::test]
async fn cached_read_follows_writes() {
    let (node, anna) = start().await;
    let space = DocumentSpace::SenderList;
    for value in [None, Some("1"), Some("2"), None] {
        node.change_documents(anna, put(space, anna, 0, value)).await;
        let stored = node.documents(anna).load_cached(space).await.unwrap();
        assert_eq!(stored.iter().next().map(|(_, document)| &*document.text), value);
    }
}

#[tokio::test]
async fn forwards_and_reply_addresses_follow_their_accounts() {
    let (node, anna) = start().await;
    let script = r#"{"name":"a","text":"redirect \"ben@example.test\";","active":true}"#;
    let identity = r#"{"replyTo":[{"email":"ben@example.test"}]}"#;
    node.change_documents(anna, put(DocumentSpace::SieveScript, anna, 0, Some(script))).await;
    put_in_directory(&node, put(DocumentSpace::Identity, anna, 0, Some(identity))).await;
    migrate(&node.directory, &node.stores).await.unwrap();
    node.advance_clock(Duration::from_secs(1));
    let former = AccountId(node.mailbox("ben").0);
    node.change(Change::RemoveAccount(former)).await;
    node.add_user("ben", User::default()).await;

    let placeholder = format!("deleted.{}@example.test", former.0.simple());
    let text = node.active_script(anna).await.unwrap().text;
    assert_eq!(text, format!("redirect \"{placeholder}\";"));
    let expected = identity.replace("ben@example.test", &placeholder);
    assert_eq!(node.document_texts(anna, DocumentSpace::Identity).await, [expected]);
}

#[tokio::test]
async fn audit_entries_reach_the_log_once() {
    let (node, anna) = start().await;
    let script = put(DocumentSpace::SieveScript, anna, 0, Some("{}"));
    node.change_documents(anna, Change::All(vec![script, Change::Audit("forwards".into())])).await;
    let at_once = audit_log(&node).await;
    assert_eq!(at_once[0], "forwards");

    let actor = serde_json::to_string(&actor()).unwrap();
    let late = format!(r#"{{"at":1000000,"actor":{actor},"texts":["late"]}}"#);
    node.change_documents(anna, put(DocumentSpace::PendingAudit, anna, 0, Some(&late))).await;
    for _ in 0..2 {
        node.advance_clock(Duration::from_secs(60));
        forward_pending_audit(&node.directory, &node.stores, STORE).await.unwrap();
    }
    let log = audit_log(&node).await;
    assert_eq!(log[0], "late (at 1970-01-01T00:16:40Z)");
    assert_eq!(log[1..], at_once);
}

#[tokio::test]
async fn clearing_leaves_nothing_for_the_next_owner() {
    let (node, anna) = start().await;
    for space in MIGRATED {
        node.change_documents(anna, put(space, anna, 0, Some("{}"))).await;
    }
    node.documents(anna).clear().await.unwrap();
    for space in MIGRATED {
        assert!(node.document_texts(anna, space).await.is_empty(), "{space:?}");
    }
}

#[tokio::test]
async fn change_between_a_guarded_read_and_its_write_stops_the_write() {
    let (node, anna) = start().await;
    let space = DocumentSpace::Preferences;
    for (other, expected) in
        [(None, "own"), (Some((0, "other")), "other"), (Some((1, "unrelated")), "own")]
    {
        let (has_read, has_changed) = (tokio::sync::Notify::new(), tokio::sync::Notify::new());
        let save = unless_overtaken(async {
            node.documents(anna).load(space).await.unwrap();
            has_read.notify_one();
            has_changed.notified().await;
            let save = || node.documents(anna).change(actor(), put(space, anna, 0, Some("own")));
            // The second attempt is that of a caller that ignores the refusal.
            save().await.is_ok() | save().await.is_ok()
        });
        let interfere = async {
            has_read.notified().await;
            if let Some((number, text)) = other {
                node.change_documents(anna, put(space, anna, number, Some(text))).await;
            }
            has_changed.notify_one();
        };
        assert_eq!(tokio::join!(save, interfere).0, (expected == "own").then_some(true));
        assert_eq!(node.document_texts(anna, space).await[0], expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_is_new_until_it_is_recorded_and_after_its_receipt_has_ended() {
    let (node, anna) = start().await;
    let (begin, lifetime) = (Environment::real().clock.now(), Duration::from_secs(1));
    let is_new = async |request: &[u8], millis| {
        let now = begin.after(Duration::from_millis(millis));
        node.documents(anna).record_request(request, now, lifetime).await.unwrap()
    };
    for (request, millis, expected) in [
        (b"a", 0, true),
        (b"a", 999, false),
        (b"b", 999, true),
        (b"a", 1000, true),
        (b"a", 1001, false),
    ] {
        assert_eq!(is_new(request, millis).await, expected, "{request:?} at {millis}");
    }
    node.documents(anna).forget_request(b"a").await.unwrap();
    assert!(is_new(b"a", 1002).await);
}
