//! Tests the full-text index of a running store.

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{scan_equivalence::*, *};
use crate::{
    EmailFilter, EmailQuery, EmailRequest, EmailResponse, FolderScope, QueryStart, Response, Store,
    StoreOptions, TextField,
    tests::{BOB, new_item},
};

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(90);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn random_query(random: &mut StdRng, messages: &[String], depth: u32) -> Query {
    let two =
        |random: &mut StdRng| (0..2).map(|_| random_query(random, messages, depth + 1)).collect();
    match random.random_range(if depth < 2 { 0..8 } else { 3..8 }) {
        0 => Query::And(two(random)),
        1 => Query::Or(two(random)),
        2 => Query::Not(Box::new(random_query(random, messages, depth + 1))),
        3 => Query::Header("subject".into(), random_substring(random, messages)),
        4 | 5 => Query::Text(random_substring(random, messages)),
        _ => Query::Body(random_substring(random, messages)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn store_indexes_in_background_matches_scan_and_deletes_index() {
    let place = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), place.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), place.path().join("store"));
    let file = |mailbox: MailboxId| folder.join(format!("words/{}.db", mailbox.0));
    let options = StoreOptions { group, folder: folder.clone(), bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();

    let (mut random, mut reference) = (StdRng::seed_from_u64(5), TestBench::with_ada());
    let messages: Vec<_> = (0..120).map(|_| random_message(&mut random)).collect();
    reference.append(ADA, "INBOX", &messages.iter().map(String::as_str).collect::<Vec<_>>());
    for mailbox in [ADA, BOB] {
        let messages = messages.iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
        store.request(Request::BeginMailbox { mailbox, quota: Default::default() }).await.unwrap();
        store.request(Request::Append { mailbox, folder: "INBOX".into(), messages }).await.unwrap();
    }
    let inbox = reference.folder(ADA, "INBOX").id;
    for is_indexed in [false, true] {
        if is_indexed {
            // Bob's mailbox has not been searched, and the background task indexes it after Ada's.
            wait_until("indexed and closed", || {
                let is_closed = !file(BOB).with_extension("db-wal").exists();
                is_closed && fs::metadata(file(BOB)).is_ok_and(|file| file.len() > 8192)
            })
            .await;
        }
        for _ in 0..40 {
            let query = random_query(&mut random, &messages, 0);
            let request = Request::Search { mailbox: ADA, folder: inbox, query };
            let found = store.request(request.clone()).await.unwrap();
            assert!(matches!(found, Response::Found { .. }), "{found:?}");
            assert_eq!(found, reference.request(request.clone()), "{request:?}");
        }
    }
    let documents = Connection::open(file(BOB)).map(|db| database::max_document_id(&db).unwrap());
    assert_eq!(documents.unwrap(), 120);
    for (place, expected) in [(TextField::From, 120), (TextField::Subject, 0)] {
        let query = EmailRequest::Query(Box::new(EmailQuery {
            filter: EmailFilter::FullText(place, "a@b.test".into()),
            sort: Vec::new(),
            collapse: false,
            start: QueryStart::Position(0),
            limit: 500,
            total: false,
        }));
        let pending =
            store.request(Request::Emails { mailbox: BOB, folder_scope: FolderScope::All, query });
        let Ok(Response::Emails(response)) = pending.await else { panic!() };
        let EmailResponse::Query(listed) = &response.value else { panic!("{response:?}") };
        assert_eq!((listed.ids.len(), response.complete), (expected, true));
    }

    // A cached search by flags reflects every acknowledged change.
    let query = Query::Not(Box::new(Query::System(crate::Flags::SEEN)));
    let unseen = Request::Search { mailbox: ADA, folder: inbox, query };
    let (mailbox, folder) = (ADA, inbox);
    for change in [
        Request::Append { mailbox, folder: "INBOX".into(), messages: vec![new_item(b"x", 0, &[])] },
        Request::SetFlags {
            mailbox,
            folder,
            uids: uid_set(&[1]),
            change: crate::FlagChange::Add,
            flags: crate::tests::flags(crate::Flags::SEEN, &[]),
            unchanged_since: None,
        },
        Request::Remove { mailbox, folder, uids: uid_set(&[2]) },
        Request::Move { mailbox, folder, uids: uid_set(&[3]), to: "Archive".into() },
        Request::ChangeFolder {
            mailbox,
            change: crate::FolderChange::Rename { from: "INBOX".into(), to: "Old".into() },
        },
    ] {
        store.request(change.clone()).await.unwrap();
        reference.request_ok(change);
        for _ in 0..2 {
            let found = store.request(unseen.clone()).await.unwrap();
            assert_eq!(found, reference.request(unseen.clone()));
        }
    }

    store.request(Request::DiscardMailbox { mailbox: BOB }).await.unwrap();
    wait_until("removed", || !file(BOB).exists()).await;
    assert!(file(ADA).exists());
    drop(store);
    node.shutdown().await.unwrap();
}
