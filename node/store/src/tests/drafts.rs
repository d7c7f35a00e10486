//! Tests the records of edited drafts.

use super::{ADA, TestBench, long::mailbox_move::MockCluster, new_item, uid_set};
use crate::{Flags, MoveOutcome, Refusal, RenewalScope, Request, Response, Uid};

fn replace(bench: &mut TestBench, uid: Uid) -> Response {
    let folder = bench.folder(ADA, "Drafts").id;
    let draft = new_item(b"Subject: Edited\r\n\r\n", Flags::DRAFT, &[]);
    bench.request(Request::ReplaceDraft { mailbox: ADA, folder, uid, draft })
}

/// Stores a draft with the versions 1, 3 and 4, and an unedited one with the UID 2.
fn edit_twice(bench: &mut TestBench) {
    bench.append_many(ADA, "Drafts", 2);
    replace(bench, 1);
    replace(bench, 3);
}

/// Returns the first UID and the existing version of the draft to which a UID belongs.
fn draft_of(bench: &mut TestBench, uid: Uid) -> Option<(Uid, Option<Uid>)> {
    let folder = bench.folder(ADA, "Drafts").id;
    let request = Request::EditedDrafts { mailbox: ADA, folder, uids: uid_set(&[uid]) };
    let Response::EditedDrafts(mut found) = bench.request(request) else { panic!("refused") };
    found.pop().map(|(draft, item)| (draft.first, item.map(|item| item.uid)))
}

#[test]
fn versions_stay_linked_until_the_uid_validity_changes() {
    let mut bench = TestBench::with_ada();
    let folder = bench.folder(ADA, "Drafts").id;
    edit_twice(&mut bench);
    assert_eq!(replace(&mut bench, 3), Response::Refused(Refusal::PreconditionFailed));
    assert_eq!(bench.uids(ADA, folder), [2, 4]);
    let linked = Some((1, Some(4)));
    assert_eq!([1, 2, 3, 4].map(|uid| draft_of(&mut bench, uid)), [linked, None, linked, linked]);
    bench.request(Request::Remove { mailbox: ADA, folder, uids: uid_set(&[4]) });
    assert_eq!(draft_of(&mut bench, 4), Some((1, None)));
    bench.request_ok(Request::RenewSyncState(RenewalScope::Mailbox(ADA)));
    assert_eq!(draft_of(&mut bench, 4), None);
}

#[tokio::test]
async fn edited_drafts_move_with_their_mailbox() {
    let cluster = MockCluster::new(2);
    cluster.with(|state| edit_twice(state.bench(1)));
    let request = cluster.request_move(1, ADA, 2);
    assert_eq!(cluster.drive_to_completion(request).await, MoveOutcome::Moved);
    cluster.with(|state| {
        assert_eq!(draft_of(state.bench(2), 3), Some((1, Some(4))));
        assert_eq!(state.bench(1).row_count("edited_drafts"), 0);
    });
}

#[test]
fn pruning_tombstones_removes_only_the_records_of_deleted_drafts() {
    let mut bench = TestBench::with_ada();
    let folder = bench.folder(ADA, "Drafts").id;
    edit_twice(&mut bench);
    replace(&mut bench, 2);
    bench.request(Request::Remove { mailbox: ADA, folder, uids: uid_set(&[5]) });
    assert_eq!(draft_of(&mut bench, 2), Some((2, None)));
    // Each isolated UID leaves a tombstone, of which a folder keeps 20,000.
    bench.append_many(ADA, "Drafts", 20_000);
    for first in [6, 7] {
        let alternate: Vec<Uid> = (first..20_006).step_by(2).collect();
        for uids in alternate.chunks(500).map(uid_set) {
            bench.request(Request::Remove { mailbox: ADA, folder, uids });
        }
    }
    assert_eq!([1, 2].map(|uid| draft_of(&mut bench, uid)), [Some((1, Some(4))), None]);
}
