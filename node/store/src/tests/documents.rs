//! Tests the documents of mailboxes.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;

use super::{ADA, TestBench, long::mailbox_move::MockCluster};
use crate::{
    DocumentChange, DocumentEdit, DocumentKeys, DocumentQuery, DocumentRow, MoveOutcome, Refusal,
    Request, Response,
};

const SPACE: &str = "rules";

fn edit(key: &str, value: Option<&str>) -> DocumentEdit {
    DocumentEdit {
        space: SPACE.into(),
        key: key.into(),
        value: value.map(str::to_owned),
        expires: None,
        if_version: None,
        has_predecessor: false,
        capacity: u64::MAX,
    }
}

fn change(bench: &mut TestBench, change: DocumentChange) -> Response {
    bench.request(Request::ChangeDocuments { mailbox: ADA, change })
}

fn write(bench: &mut TestBench, edits: Vec<DocumentEdit>) -> Response {
    change(bench, DocumentChange::Edit { edits, purge_before: Some(Timestamp(100)), notify: true })
}

fn adopt(bench: &mut TestBench, keys: &[&str]) {
    let documents = keys.iter().map(|key| (key.as_bytes().to_vec(), "old".to_owned())).collect();
    let adoption = DocumentChange::Adopt { space: SPACE.into(), documents, read_at: Timestamp(1) };
    assert_eq!(change(bench, adoption), Response::Done);
}

fn rows(bench: &mut TestBench, keys: DocumentKeys) -> Vec<DocumentRow> {
    let mut all: Vec<DocumentRow> = Vec::new();
    loop {
        let after = all.last().map(|row| row.key.clone()).unwrap_or_default();
        let query = DocumentQuery::InMailbox {
            mailbox: ADA,
            space: SPACE.into(),
            keys: keys.clone(),
            after,
        };
        let Response::Documents(page) = bench.request(Request::Documents(query)) else { panic!() };
        all.extend(page.rows);
        if !page.more {
            return all;
        }
    }
}

/// Returns `key=value` for each document, and `key` for each tombstone.
fn listing(bench: &mut TestBench) -> Vec<String> {
    let describe = |row: DocumentRow| {
        let key = String::from_utf8(row.key).unwrap();
        row.value.map_or(key.clone(), |value| format!("{key}={value}"))
    };
    rows(bench, DocumentKeys::Prefix(Vec::new())).into_iter().map(describe).collect()
}

#[test]
fn keys_are_selected_exactly_or_by_prefix_across_pages() {
    let mut bench = TestBench::with_ada();
    let large = "x".repeat(DocumentRow::MAX_VALUE_LEN);
    let keys = ["a", "b", "b1", "b2", "b3", "b4", "b5", "c"];
    write(&mut bench, keys.iter().map(|key| edit(key, Some(&large))).collect());
    let mut select = |keys| Vec::from_iter(rows(&mut bench, keys).into_iter().map(|row| row.key));
    assert_eq!(select(DocumentKeys::Exact("b".into())), [b"b"]);
    assert_eq!(
        select(DocumentKeys::Prefix("b".into())),
        Vec::from_iter(keys[1..7].iter().map(|key| key.as_bytes()))
    );
}

#[test]
fn refused_change_writes_nothing() {
    let mut bench = TestBench::with_ada();
    write(&mut bench, vec![edit("a", Some("1"))]);
    let too_large = "x".repeat(DocumentRow::MAX_VALUE_LEN + 1);
    for (last, refusal) in [
        (DocumentEdit { if_version: Some(0), ..edit("a", None) }, Refusal::PreconditionFailed),
        (
            DocumentEdit { capacity: 600, ..edit("c", Some("3")) },
            Refusal::DocumentsFull(SPACE.into()),
        ),
        (edit("c", Some(&too_large)), Refusal::Limit("256 KiB in a document".into())),
    ] {
        assert_eq!(write(&mut bench, vec![edit("b", Some("2")), last]), Response::Refused(refusal));
        assert_eq!(listing(&mut bench), ["a=1"]);
    }
}

#[test]
fn full_space_makes_room_from_expired_documents_and_may_shrink() {
    let mut bench = TestBench::with_ada();
    let limited = |key, expires| DocumentEdit {
        capacity: 300,
        expires: Some(Timestamp(expires)),
        ..edit(key, Some("1"))
    };
    let unpurged =
        DocumentChange::Edit { edits: vec![limited("a", 99)], purge_before: None, notify: false };
    assert_eq!(change(&mut bench, unpurged), Response::Done);
    assert_eq!(write(&mut bench, vec![limited("b", 100)]), Response::Done);
    assert!(matches!(write(&mut bench, vec![limited("c", 100)]), Response::Refused(_)));
    adopt(&mut bench, &["d", "e"]);
    assert_eq!(write(&mut bench, vec![limited("d", 100)]), Response::Done);
    assert_eq!(listing(&mut bench), ["b=1", "d=1", "e=old"]);
}

#[test]
fn repeated_adoption_neither_overwrites_nor_resurrects() {
    let mut bench = TestBench::with_ada();
    let hiding = DocumentEdit { has_predecessor: true, ..edit("removed first", None) };
    write(&mut bench, vec![edit("changed", Some("new")), edit("both", Some("new")), hiding]);
    let keys = ["both", "changed", "kept", "removed first", "removed later"];
    adopt(&mut bench, &keys);
    write(&mut bench, vec![edit("removed later", None), edit("both", None), edit("never", None)]);
    adopt(&mut bench, &keys);
    let expected = ["both", "changed=new", "kept=old", "removed first", "removed later"];
    assert_eq!(listing(&mut bench), expected);
}

#[tokio::test]
async fn documents_move_with_their_mailbox_and_are_erased_with_it() {
    let cluster = MockCluster::new(2);
    let all = || DocumentKeys::Prefix(Vec::new());
    let mut before = Vec::new();
    cluster.with(|state| {
        let bench = state.bench(1);
        let large = "x".repeat(DocumentRow::MAX_VALUE_LEN);
        adopt(bench, &["removed"]);
        write(bench, (0..9).map(|key| edit(&key.to_string(), Some(&large))).collect());
        write(bench, vec![edit("removed", None)]);
        before = rows(bench, all());
    });
    let request = cluster.request_move(1, ADA, 2);
    assert_eq!(cluster.drive_to_completion(request).await, MoveOutcome::Moved);
    cluster.with(|state| {
        assert!(rows(state.bench(2), all()) == before);
        assert_eq!(state.bench(1).row_count("documents"), 0);
        state.bench(2).request_ok(Request::RemoveMailbox { mailbox: ADA });
        assert_eq!(state.bench(2).row_count("documents"), 0);
    });
}

#[tokio::test]
async fn move_carries_the_changes_that_are_made_while_it_runs_and_after_a_restart() {
    let cluster = MockCluster::new(2);
    let initial = (0..7).map(|key| edit(&key.to_string(), Some("initial"))).collect();
    cluster.with(|state| write(state.bench(1), initial));
    let expected = Arc::new(Mutex::new(Vec::new()));
    let accepted = expected.clone();
    cluster.before_request(move |state| {
        let count = state.request_count;
        let value = (count % 3 != 0).then(|| count.to_string());
        let bench = state.bench(1);
        if write(bench, vec![edit(&(count % 7).to_string(), value.as_deref())]) == Response::Done {
            *accepted.lock() = listing(bench);
        }
    });
    let request = cluster.request_move(1, ADA, 2);
    cluster.drive_until(request, "digests").await;
    assert_eq!(cluster.drive_to_completion(request).await, MoveOutcome::Moved);
    let moved = cluster.with(|state| listing(state.bench(2)));
    assert_eq!(moved, *expected.lock());
    assert!((1..7).contains(&moved.len()), "{moved:?}");
}
