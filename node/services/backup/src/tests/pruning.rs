//! Tests restore points that are unlisted, overwritten, or in use when they expire.

use super::{faults::keep_days, *};
use crate::restore::{RestoreRequest, RestoreService};

/// Creates two restore points, of which only the first has Anna's old messages. Returns the first
/// with its items.
async fn two_points(fixture: &BackupFixture, anna: MailboxId) -> (u64, ItemSet) {
    fill(&fixture.parts, anna, "old", 3, 1000).await;
    let first = (fixture.back_up().await, live_items(&fixture.parts).await);
    remove(&fixture.parts, anna, 1, 3).await;
    fill(&fixture.parts, anna, "new", 2, 1000).await;
    fixture.advance_clock(DAY);
    fixture.back_up().await;
    first
}

fn take_files(fixture: &BackupFixture, prefix: &str) -> Files {
    let mut state = fixture.target.0.lock();
    let all = std::mem::take(&mut state.files).into_iter();
    let (taken, left) = all.partition(|file| file.0.starts_with(prefix));
    state.files = left;
    taken
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporarily_missing_point_keeps_its_packs() {
    let fixture = BackupFixture::new().await;
    let (first, then) = two_points(&fixture, fixture.user("anna").await).await;
    let files = format!("points/{first}-");
    for unlisted in [&files, "points/"] {
        fixture.target.0.lock().unlisted = Some(unlisted.to_owned());
        let report = fixture.try_to_back_up().await;
        assert!(
            report.error.is_some_and(|error| error.contains("omits it from listings")),
            "{unlisted}"
        );
    }
    fixture.target.0.lock().unlisted = None;

    let taken = take_files(&fixture, &files);
    assert_eq!(fixture.try_to_back_up().await.damaged, [format!("{files}*")]);
    fixture.target.0.lock().files.extend(taken.clone());
    assert_eq!(saved_items(&fixture.repository(), first).await, then);

    // The files disappear between writing the new restore point and pruning.
    fixture.target.0.lock().hook = Some(Box::new(move |path, all| {
        all.retain(|there, _| !(path.starts_with("points/") && there.starts_with(&files)));
        None
    }));
    assert!(fixture.try_to_back_up().await.untidy.unwrap().contains("disappeared during"));
    fixture.target.0.lock().files.extend(taken);
    assert_eq!(saved_items(&fixture.repository(), first).await, then);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_uploads_everything_again_after_all_files_are_overwritten() {
    let fixture = BackupFixture::new().await;
    two_points(&fixture, fixture.user("anna").await).await;
    for bytes in fixture.target.0.lock().files.values_mut() {
        *bytes = bytes.iter().map(|byte| !byte).collect();
    }
    let next = fixture.back_up().await;
    assert!(!fixture.view().last.unwrap().damaged.is_empty());
    assert_eq!(saved_items(&fixture.repository(), next).await, live_items(&fixture.parts).await);

    // A restore test must not pass by testing an older restore point in place of the newest.
    let newest = format!("points/{}-", fixture.back_up().await);
    take_files(&fixture, "points/").into_iter().for_each(|(path, bytes)| {
        if path.starts_with(&format!("points/{next}-")) {
            fixture.target.0.lock().files.insert(path, bytes);
        }
    });
    let restore_test = fixture.run_restore_test().await;
    assert_eq!((restore_test.passed, restore_test.damaged), (false, vec![format!("{newest}*")]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn point_in_use_is_kept_and_expired_point_is_not_reported_missing() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    let (first, then) = two_points(&fixture, anna).await;
    let NodeState { directory, stores, .. } = fixture.parts.clone();
    let restores = RestoreService::new(directory, stores, fixture.plans.clone());
    let request = RestoreRequest {
        plan: fixture.plan,
        point: first,
        mailbox: Some(anna.0),
        ..RestoreRequest::default()
    };
    let job = restores.prepare(actor(), request).await.unwrap().id;
    keep_days(&fixture, 0).await;
    fixture.back_up().await;
    assert_eq!(saved_items(&fixture.repository(), first).await, then);
    restores.cancel(actor(), job).await.unwrap();
    fixture.back_up().await;
    assert_eq!(fixture.repository().points().await.unwrap().len(), 1);
    keep_days(&fixture, 14).await;
    assert_eq!(fixture.try_to_back_up().await.damaged, [""; 0]);
}
