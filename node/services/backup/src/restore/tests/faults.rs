//! Tests restores with node crashes, target failures and concurrent user changes.

use super::{super::jobs::RestoreProgress, *};

/// Backs up a folder of three batches, including duplicates, and then deletes its messages.
async fn back_up_and_empty(fixture: &RestoreFixture) -> (u64, Vec<ItemSnapshot>) {
    let subjects: Vec<_> = (0..410).map(|number| format!("number {}", number % 390)).collect();
    fixture
        .add(fixture.anna, "Work", &subjects.iter().map(String::as_str).collect::<Vec<_>>())
        .await;
    fixture.add(fixture.anna, "Work/Old", &["minutes"]).await;
    let original = (fixture.world.back_up().await, fixture.snapshot(fixture.anna).await);
    fixture.remove(fixture.anna, "Work", (1, 410)).await;
    fixture
        .request(Request::ChangeFolder {
            mailbox: fixture.anna,
            change: posthouse_store::FolderChange::Discard { name: "Work/Old".into() },
        })
        .await;
    original
}

fn step(fixture: &RestoreFixture, id: Uuid) -> Option<jobs::RestoreStep> {
    fixture
        .restores
        .jobs()
        .get(id, JobRecord::RestoreProgress)
        .and_then(|progress: RestoreProgress| progress.step)
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_resumes_exactly_once_after_crash_at_each_step() {
    let fixture = RestoreFixture::new().await;
    let (point, original) = back_up_and_empty(&fixture).await;
    fixture.add(fixture.anna, "Work", &["newer"]).await;
    let id = fixture.preview(fixture.restore_request(point, None, RestoreMode::Replace)).await.id;
    let (mut view, mut crashes) = (fixture.restores.start(actor(), id).await.unwrap(), 0);
    while view.state.is_active() {
        let last = step(&fixture, id);
        view = fixture
            .run_until(id, |view| !view.state.is_active() || step(&fixture, id) != last)
            .await;
        crashes += 1;
    }
    assert!(crashes > 3, "{crashes}");
    assert_eq!((view.state, change_counts(&view.report)), (RestoreState::Done, [411, 0, 1]));
    assert_eq!(view.report.unwrap().counts, view.preview.unwrap().counts);
    assert_eq!(fixture.snapshot(fixture.anna).await, original);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_concurrent_leaders_restore_each_item_once() {
    let fixture = RestoreFixture::new().await;
    let (point, original) = back_up_and_empty(&fixture).await;
    let id = fixture.preview(fixture.restore_request(point, None, RestoreMode::Missing)).await.id;
    let (one, _) = tokio::join!(fixture.finish(id), fixture.finish(id));
    assert_eq!(one.state, RestoreState::Done);
    assert_eq!(fixture.snapshot(fixture.anna).await, original);
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_waits_for_unavailable_target_and_can_be_cancelled() {
    let fixture = RestoreFixture::new().await;
    let (point, original) = back_up_and_empty(&fixture).await;
    let first =
        fixture.preview(fixture.restore_request(point, None, RestoreMode::Missing)).await.id;
    let second =
        fixture.preview(fixture.restore_request(point, None, RestoreMode::Missing)).await.id;
    fixture.restores.start(actor(), first).await.unwrap();
    fixture.run_until(first, |_| step(&fixture, first).is_some()).await;
    assert_eq!(
        fixture.restores.cancel(actor(), first).await.unwrap().state,
        RestoreState::Cancelled
    );
    assert!(fixture.restores.start(actor(), first).await.is_err());
    let stopped_at = step(&fixture, first);

    fixture.world.target.0.lock().is_unavailable = true;
    fixture.restores.start(actor(), second).await.unwrap();
    let waiting =
        |view: &RestoreView| view.report.as_ref().and_then(|report| report.waiting.clone());
    let view = fixture.run_until(second, |view| waiting(view).is_some()).await;
    assert!(waiting(&view).unwrap().contains("no answer"));
    fixture.world.target.0.lock().is_unavailable = false;
    let view = fixture.finish(second).await;
    assert_eq!(
        (view.state, waiting(&view), step(&fixture, first)),
        (RestoreState::Done, None, stopped_at)
    );
    assert_eq!(fixture.snapshot(fixture.anna).await, original);
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_items_are_reported_and_the_rest_is_restored() {
    let fixture = RestoreFixture::new().await;
    fixture.add(fixture.anna, "Work", &["erased", "moved"]).await;
    fixture.world.back_up().await;
    let first: Vec<_> = fixture.world.target.0.lock().files.keys().cloned().collect();
    fixture.add(fixture.anna, "Work", &["whole"]).await;
    let point = fixture.world.back_up().await;
    fixture
        .world
        .target
        .0
        .lock()
        .files
        .retain(|path, _| !(path.starts_with("bodies/") && first.contains(path)));
    let (folder, uids) = (fixture.folder(fixture.anna, "Work").await, UidSet::from_uids([2]));
    fixture
        .request(Request::Move { mailbox: fixture.anna, folder, uids, to: "INBOX".into() })
        .await;
    fixture.remove(fixture.anna, "Work", (1, 3)).await;

    let done = fixture
        .finish(
            fixture.preview(fixture.restore_request(point, None, RestoreMode::Replace)).await.id,
        )
        .await;
    assert_eq!((done.state, change_counts(&done.report)), (RestoreState::Incomplete, [2, 0, 1]));
    let report = done.report.unwrap();
    let named =
        "anna@example.test, Work: item 1 (\"erased\" from Ben <ben@example.net>) is damaged";
    assert!(matches!(&report.problems[..], [one] if one.starts_with(named)), "{report:?}");
    let now: Vec<_> =
        fixture.snapshot(fixture.anna).await.into_iter().map(|one| (one.0, one.1)).collect();
    assert_eq!(now, ["moved", "whole"].map(|one| ("Work".to_owned(), new_item(one).message.0)));
}

async fn rename(fixture: &RestoreFixture, from: &str, to: &str) {
    let (mailbox, from, to) = (fixture.anna, from.into(), to.into());
    assert_eq!(
        fixture
            .request(Request::ChangeFolder {
                mailbox,
                change: posthouse_store::FolderChange::Rename { from, to }
            })
            .await,
        Response::Done
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_removed_if_a_folder_fails_to_restore() {
    let fixture = RestoreFixture::new().await;
    fixture.add(fixture.anna, "Work", &["plan", "budget"]).await;
    fixture.world.back_up().await;
    let first: Vec<_> = fixture.world.target.0.lock().files.keys().cloned().collect();
    fixture.add(fixture.anna, "Zoo", &["tickets"]).await;
    let point = fixture.world.back_up().await;
    rename(&fixture, "Work", "Job").await;
    let before = fixture.snapshot(fixture.anna).await;
    fixture.remove(fixture.anna, "Zoo", (1, 1)).await;
    let preview = fixture.preview(fixture.restore_request(point, None, RestoreMode::Replace)).await;
    assert_eq!(change_counts(&preview.preview), [3, 0, 2]);
    let is_lost = |path: &String| path.starts_with("lists/") && first.contains(path);
    fixture.world.target.0.lock().files.retain(|path, _| !is_lost(path));

    // The rule also holds if the resuming runner did not see the folder fail.
    let (id, mut view) = (preview.id, fixture.restores.start(actor(), preview.id).await.unwrap());
    while view.state.is_active() {
        let last = step(&fixture, id);
        view = fixture
            .run_until(id, |view| !view.state.is_active() || step(&fixture, id) != last)
            .await;
    }
    assert_eq!((view.state, change_counts(&view.report)), (RestoreState::Incomplete, [1, 0, 0]));
    assert!(view.report.unwrap().problems[1].contains("no items are moved to recoverable items"));
    assert_eq!(
        (fixture.snapshot(fixture.anna).await, fixture.recoverable_hashes().await),
        (before, Vec::new())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_moved_into_scope_after_preview_keeps_its_mail() {
    let fixture = RestoreFixture::new().await;
    fixture.add(fixture.anna, "Work", &["plan"]).await;
    fixture.add(fixture.anna, "Private", &["letter"]).await;
    let point = fixture.world.back_up().await;
    fixture.add(fixture.anna, "Work", &["newer"]).await;
    let id = fixture
        .preview(fixture.restore_request(point, Some("Work"), RestoreMode::Replace))
        .await
        .id;
    rename(&fixture, "Private", "Work/Private").await;
    let changes =
        fixture.restores.changes(actor(), id, (fixture.anna.0, "Work/Private"), (0, 9)).await;
    assert_eq!(changes.unwrap().total, 0);

    let done = fixture.finish(id).await;
    assert_eq!((done.state, change_counts(&done.report)), (RestoreState::Incomplete, [0, 0, 1]));
    assert!(done.report.unwrap().problems[0].contains("Work/Private: more items would be moved"));
    assert_eq!(fixture.recoverable_hashes().await, hashes([new_item("newer").message.0]));
}
