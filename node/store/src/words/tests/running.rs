//! Tests the full-text index of a running store.

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use rand::{Rng, SeedableRng, rngs::StdRng};

use super::{exact::*, *};
use crate::{
    Among, EmailAnswer, EmailQuery, EmailQuestion, Filter, Query, Response, Start, Store,
    StoreOptions, TextIn,
    tests::{BOB, new_item},
};

async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(90);
    while !holds() {
        assert!(tokio::time::Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn query(random: &mut StdRng, messages: &[String], depth: u32) -> Query {
    let two = |random: &mut StdRng| (0..2).map(|_| query(random, messages, depth + 1)).collect();
    match random.random_range(if depth < 2 { 0..8 } else { 3..8 }) {
        0 => Query::And(two(random)),
        1 => Query::Or(two(random)),
        2 => Query::Not(Box::new(query(random, messages, depth + 1))),
        3 => Query::Header("subject".into(), piece(random, messages)),
        4 | 5 => Query::Text(piece(random, messages)),
        _ => Query::Body(piece(random, messages)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_indexes_by_itself_finds_what_reading_finds_and_removes_the_file() {
    let place = tempfile::tempdir().unwrap();
    let options = NodeOptions::alone(NodeId(1), place.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), place.path().join("store"));
    let file = |mailbox: MailboxId| folder.join(format!("words/{}.db", mailbox.0));
    let options = StoreOptions { group, folder: folder.clone(), bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();

    let (mut random, mut reading) = (StdRng::seed_from_u64(5), Bench::with_ada());
    let messages: Vec<_> = (0..120).map(|_| message(&mut random)).collect();
    reading.append(ADA, "INBOX", &messages.iter().map(String::as_str).collect::<Vec<_>>());
    for mailbox in [ADA, BOB] {
        let messages = messages.iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
        store.request(Request::CreateMailbox { mailbox, quota: Default::default() }).await.unwrap();
        store.request(Request::Append { mailbox, folder: "INBOX".into(), messages }).await.unwrap();
    }
    let inbox = reading.folder(ADA, "INBOX").id;
    for is_indexed in [false, true] {
        if is_indexed {
            // Bob's mailbox has not been searched, and the background task indexes it after Ada's.
            until("indexed and closed", || {
                let is_closed = !file(BOB).with_extension("db-wal").exists();
                is_closed && fs::metadata(file(BOB)).is_ok_and(|file| file.len() > 8192)
            })
            .await;
        }
        for _ in 0..40 {
            let query = query(&mut random, &messages, 0);
            let request = Request::Search { mailbox: ADA, folder: inbox, query };
            let found = store.request(request.clone()).await.unwrap();
            assert!(matches!(found, Response::Found { .. }), "{found:?}");
            assert_eq!(found, reading.request(request.clone()), "{request:?}");
        }
    }
    let documents = Connection::open(file(BOB)).map(|db| file::highest(&db).unwrap());
    assert_eq!(documents.unwrap(), 120);
    for (place, expected) in [(TextIn::From, 120), (TextIn::Subject, 0)] {
        let question = EmailQuestion::Query(Box::new(EmailQuery {
            filter: Filter::Words(place, "a@b.test".into()),
            sort: Vec::new(),
            collapse: false,
            start: Start::Position(0),
            limit: 500,
            total: false,
        }));
        let asked = store.request(Request::Emails { mailbox: BOB, among: Among::All, question });
        let Ok(Response::Emails(answer)) = asked.await else { panic!() };
        let EmailAnswer::Listed(listed) = &answer.value else { panic!("{answer:?}") };
        assert_eq!((listed.ids.len(), answer.complete), (expected, true));
    }

    store.request(Request::DiscardMailbox { mailbox: BOB }).await.unwrap();
    until("removed", || !file(BOB).exists()).await;
    assert!(file(ADA).exists());
    drop(store);
    node.shutdown().await.unwrap();
}
