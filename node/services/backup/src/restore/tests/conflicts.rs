//! Tests restores whose writes the store refuses.

use std::sync::Arc;

use posthouse_store::{CallError, Refusal};
use tokio::sync::Barrier;

use super::{objects::put, *};
use crate::restore::live::was_applied;

const CALENDAR: &str = "/cal/calendar";

/// Replaces a folder, and runs `change` between the comparison and the writes. Returns the numbers
/// of added, changed and unchanged items.
async fn restore_during(
    fixture: &RestoreFixture,
    point: u64,
    folder: &str,
    change: impl Future<Output = ()>,
) -> [u64; 3] {
    let request = fixture.restore_request(point, Some(folder), RestoreMode::Replace);
    let id = fixture.preview(request).await.id;
    let barrier = Arc::new(Barrier::new(2));
    fixture.world.target.0.lock().body_read_barrier = Some(barrier.clone());
    let user = async {
        barrier.wait().await;
        change.await;
        barrier.wait().await;
    };
    let (done, ()) = tokio::join!(Box::pin(fixture.finish(id)), user);
    assert_eq!(done.state, RestoreState::Done, "{done:?}");
    let counts = done.report.unwrap().counts;
    [counts.added, counts.changed, counts.same]
}

#[tokio::test(flavor = "multi_thread")]
async fn object_that_the_user_changes_first_is_not_counted_as_restored() {
    let fixture = RestoreFixture::new().await;
    fixture.live(fixture.anna).client().object_folders_with_defaults(None).await.unwrap();
    put(&fixture, CALENDAR, "a.ics", ("a", "saved")).await;
    put(&fixture, CALENDAR, "b.ics", ("b", "saved")).await;
    let point = fixture.world.back_up().await;
    put(&fixture, CALENDAR, "a.ics", ("a", "previewed")).await;
    put(&fixture, CALENDAR, "b.ics", ("b", "previewed")).await;

    let change = put(&fixture, CALENDAR, "a.ics", ("a", "latest"));
    assert_eq!(restore_during(&fixture, point, CALENDAR, change).await, [0, 1, 1]);
    let items = fixture.snapshot(fixture.anna).await;
    assert!(items.iter().any(|item| String::from_utf8_lossy(&item.1).contains("latest")));
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_that_the_user_changes_first_are_not_counted_as_restored() {
    let fixture = RestoreFixture::new().await;
    fixture.add(fixture.anna, "Work", &["flagged", "deleted"]).await;
    let point = fixture.world.back_up().await;
    fixture.flag("Work", 1).await;
    fixture.remove(fixture.anna, "Work", (2, 2)).await;

    let change = async {
        let folder = fixture.folder(fixture.anna, "Work").await;
        let client = fixture.live(fixture.anna).client();
        let uids = UidSet::from_uids([1]);
        client.set_flags(folder, uids, FlagChange::Replace, Flags::default(), None).await.unwrap();
    };
    assert_eq!(restore_during(&fixture, point, "Work", change).await, [1, 0, 1]);
}

#[test]
fn conflicts_are_errors_unless_the_write_expects_them() {
    for (refusal, is_conflict) in [
        (Refusal::PreconditionFailed, true),
        (Refusal::FolderExists, true),
        (Refusal::NotFound, true),
        (Refusal::UidConflict("a.ics".into()), true),
        (Refusal::NoSuchFolder, false),
        (Refusal::BadName, false),
    ] {
        let error = CallError::Refused(refusal);
        assert!(matches!(RestoreError::from(error.clone()), RestoreError::Folder(_)), "{error}");
        assert_eq!(was_applied::<()>(Err(error)).ok(), is_conflict.then_some(false));
    }
}
