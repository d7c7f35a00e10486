//! Tests interruptions, full targets, and deleted or damaged files.

use posthouse_remote_storage::StorageErrorKind;

use super::*;
use crate::{
    BackupError, BackupRetention, PlanInput,
    file::{FullRestore, export_restore_point},
};

pub(super) async fn keep_days(fixture: &BackupFixture, days: u32) {
    let input =
        PlanInput { retention: BackupRetention { days, weeks: 0, months: 0 }, ..default_plan() };
    fixture.plans.save(actor(), Some(fixture.plan), input).await.unwrap();
}

/// The interrupted run repairs a pack, saves mail, writes its restore point, deletes an old one
/// with its packs, and compacts a pack.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_run_keeps_points_usable_and_uploads_nothing_twice() {
    let fixture = BackupFixture::new().await;
    keep_days(&fixture, 2).await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "old", 20, 10_000).await;
    let mut backups = vec![(fixture.back_up().await, live_items(&fixture.parts).await)];
    remove(&fixture.parts, anna, 1, 11).await;
    fill(&fixture.parts, anna, "hurt", 2, 1000).await;
    let old = paths(&fixture, "bodies/");
    fixture.advance_clock(DAY);
    backups.push((fixture.back_up().await, live_items(&fixture.parts).await));
    let damaged = paths(&fixture, "bodies/").into_iter().find(|path| !old.contains(path)).unwrap();
    fixture.target.0.lock().files.remove(&damaged);
    let readable = saved_items(&fixture.repository(), backups[1].0).await;
    assert_eq!(readable.len(), 9);
    fill(&fixture.parts, anna, "new", 14, 10_000).await;
    fixture.advance_clock(DAY);
    let (files, state) = (fixture.target.0.lock().files.clone(), fixture.plans.state(fixture.plan));
    let now = live_items(&fixture.parts).await;

    for cut in 0.. {
        *fixture.target.0.lock() = FakeTargetState {
            files: files.clone(),
            fail_after: Some(cut),
            ..FakeTargetState::default()
        };
        fixture.plans.save_state(fixture.plan, &state, None).await.unwrap();
        let report = fixture.try_to_back_up().await;
        let was_interrupted = std::mem::take(&mut fixture.target.0.lock().is_unavailable);
        fixture.target.0.lock().fail_after = None;
        assert_eq!(
            was_interrupted,
            report.error.is_some() || report.untidy.is_some(),
            "{cut}: {report:?}"
        );
        let points = fixture.repository().with_empty_cache().points().await.unwrap();
        assert!(points.iter().any(|point| point.id == backups[1].0), "{cut}");
        for point in points {
            let found = saved_items(&fixture.repository(), point.id).await;
            match backups.iter().position(|one| one.0 == point.id) {
                Some(0) => assert_eq!(found, backups[0].1, "{cut}"),
                Some(_) => assert!(found.is_superset(&readable), "{cut}"),
                None => assert_eq!(found, now, "{cut}"),
            }
        }
        // Deleting the local cache simulates a different node resuming the backup.
        if cut % 2 == 1 {
            std::fs::remove_dir_all(&fixture.runner.folder).ok();
        }
        let next = fixture.back_up().await;
        assert_eq!(saved_items(&fixture.repository(), next).await, now, "{cut}");
        assert_eq!(
            saved_items(&fixture.repository(), backups[1].0).await,
            backups[1].1,
            "{cut}: older ones are repaired too"
        );
        // The total covers 14 new messages and the 3 that survive in a compacted pack, which an
        // interruption may cause to be uploaded twice more.
        let sent = take_bytes_written(&fixture, "bodies");
        assert!(sent < 142_000 + 3 * 2400 + 31_000 + 71_000, "{cut}: {sent}");
        let again = fixture.view().last.unwrap().read;
        assert!(report.point.is_none() || again == 0, "{cut}: {again}");
        assert_eq!(
            (paths(&fixture, "damaged/").len(), paths(&fixture, "turns/").len()),
            (0, 1),
            "{cut}"
        );
        if !was_interrupted {
            let state = fixture.target.0.lock();
            let bodies = state.files.iter().filter(|file| file.0.starts_with("bodies/"));
            let stored: usize = bodies.map(|file| file.1.len()).sum();
            assert!(cut > 15 && report.removed == 1 && stored < 240_000, "{cut}: {stored}");
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_target_loses_nothing_and_shorter_retention_frees_space() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill_random(&fixture.parts, anna, "old", 21, 10_000).await;
    let (first, then) = (fixture.back_up().await, live_items(&fixture.parts).await);
    remove(&fixture.parts, anna, 1, 21).await;
    fixture.advance_clock(DAY);
    let second = fixture.back_up().await;
    fill_random(&fixture.parts, anna, "new", 21, 10_000).await;
    let used = fixture.target.0.lock().bytes();
    fixture.target.0.lock().capacity = Some(used + 120_000);
    take_bytes_written(&fixture, "bodies");
    for _ in 0..2 {
        assert!(
            fixture.try_to_back_up().await.error.unwrap().contains("Free up space on the storage")
        );
    }
    assert_eq!(saved_items(&fixture.repository(), first).await, then);
    keep_days(&fixture, 0).await;
    let last = fixture.back_up().await;
    assert_eq!(saved_items(&fixture.repository(), last).await, live_items(&fixture.parts).await);
    assert!(
        (210_000..220_000).contains(&take_bytes_written(&fixture, "bodies")),
        "what had arrived was not sent again"
    );
    assert!(last > second && fixture.repository().points().await.unwrap().len() == 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_file_is_reported_and_uploaded_again() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "old", 14, 10_000).await;
    let (first, all) = (fixture.back_up().await, live_items(&fixture.parts).await);
    let (files, state) = (fixture.target.0.lock().files.clone(), fixture.plans.state(fixture.plan));
    // The format marker holds no data, and is written again without a report.
    let holds_data = |path: &&String| !path.starts_with("turns/") && *path != "keys/format-2.key";
    let singles = files.keys().filter(holds_data).map(String::as_str);
    for deleted in singles.chain(["lists/", "bodies/", "points/", ""]) {
        let rest = files.clone().into_iter().filter(|file| !file.0.starts_with(deleted)).collect();
        fixture.target.0.lock().files = rest;
        fixture.plans.save_state(fixture.plan, &state, None).await.unwrap();
        let is_single = files.contains_key(deleted);
        if is_single {
            let left = saved_items(&fixture.repository(), first).await.len();
            assert_eq!(left, if deleted.starts_with("bodies/") { 7 } else { 14 }, "{deleted}");
        }
        let report = fixture.try_to_back_up().await;
        let is_reported =
            report.damaged.iter().any(|one| deleted.starts_with(one.trim_end_matches('*')));
        assert!(
            if is_single { is_reported } else { !report.damaged.is_empty() },
            "{deleted}: {report:?}"
        );
        assert!(fixture.view().alerts[0].message.contains("missing or damaged"));
        assert_eq!(
            saved_items(&fixture.repository(), report.point.unwrap().id).await,
            all,
            "{deleted}"
        );
        if is_single || deleted == "bodies/" {
            assert_eq!(saved_items(&fixture.repository(), first).await, all, "{deleted}");
        }
        assert!(!is_single || report.read < 71_000, "{deleted}: {}", report.read);
        assert_eq!(fixture.try_to_back_up().await.damaged, [""; 0], "{deleted}");
    }
    assert!(
        Repository::open(fixture.target.clone(), PASSPHRASE).await.is_ok(),
        "the key is back too"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_test_detects_bit_flip_and_next_run_repairs_it() {
    let mut fixture = BackupFixture::new().await;
    fixture.runner.sizes.1 = 30_000;
    let (anna, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    fill(&fixture.parts, anna, "anna", 2, 20_000).await;
    fill(&fixture.parts, ben, "ben", 1, 10_000).await;
    let (first, all) = (fixture.back_up().await, live_items(&fixture.parts).await);
    let good = fixture.run_restore_test().await;
    assert!(good.passed && (good.mailboxes, good.messages) == (2, 3), "{good:?}");
    assert!(!fixture.runner.folder.join("rehearsal").exists());
    fixture.runner.sizes.1 = 1 << 20;
    for (top, which) in [("bodies/", 0), ("lists/", 1), ("points/", 1), ("keys/", 0)] {
        let path = paths(&fixture, top).remove(which);
        flip_bit(&fixture, &path, 20);
        if top == "bodies/" {
            let mut restore =
                FullRestore::from_point(&fixture.repository().with_empty_cache(), None)
                    .await
                    .unwrap();
            restore.read_directory(|_| Ok(())).await.unwrap();
            assert_eq!(restore.restore_mailboxes(None, &|_| {}).await.unwrap().messages, 2);
            assert_eq!(restore.lost(), ["ben@example.test: 1 lost from INBOX"]);
            let (out, mut chunks) = tokio::sync::mpsc::channel(64);
            let made = export_restore_point(
                &fixture.repository().with_empty_cache(),
                first,
                PASSPHRASE,
                out,
            )
            .await;
            assert_eq!(made, Ok(restore.lost()));
            let file: Vec<u8> =
                std::iter::from_fn(|| chunks.try_recv().ok()).flat_map(Result::unwrap).collect();
            let opened = FullRestore::open(&file[..], PASSPHRASE).await;
            assert_eq!(
                opened.err(),
                Some(BackupError::Truncated),
                "its file passes for no whole one"
            );
        }
        let bad = fixture.run_restore_test().await;
        assert!(
            !bad.passed && path.starts_with(bad.damaged[0].trim_end_matches('*')),
            "{path}: {bad:?}"
        );
        assert_eq!(bad.messages, if top == "bodies/" { 2 } else { 3 }, "{path}");
        assert!(fixture.view().alerts.iter().any(|one| one.grave && one.key.contains("rehearsal")));
        assert_eq!(fixture.runner.run_due_jobs().await, 1, "a backup follows by itself");
        assert!(fixture.view().last.unwrap().read < 11_000);
        assert_eq!(saved_items(&fixture.repository(), first).await, all, "{path}");
    }
    assert_eq!(fixture.try_to_back_up().await.damaged, [""; 0]);
    assert!(fixture.run_restore_test().await.passed && fixture.view().alerts.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_test_writes_nothing_and_leaves_the_repair_to_the_next_backup() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "anna", 1, 1000).await;
    let older = fixture.back_up().await;
    fixture.advance_clock(DAY);
    fixture.back_up().await;
    // No listing reveals this damage, and a backup normally reads only the newest restore point.
    for top in ["bodies/", format!("points/{older}-").as_str(), "keys/"] {
        let path = paths(&fixture, top).into_iter().find(|path| path != "keys/format-2.key");
        flip_bit(&fixture, &path.unwrap(), 20);
    }
    let before = fixture.target.0.lock().files.clone();
    let report = fixture.run_restore_test().await;
    assert_eq!((report.passed, report.damaged.len()), (false, 3), "{report:?}");
    assert!(fixture.target.0.lock().files == before, "the target has changed");

    assert_eq!(fixture.try_to_back_up().await.damaged.len(), 3);
    let report = fixture.run_restore_test().await;
    assert!(report.passed, "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_stays_known_after_a_restore_test_that_ends_early() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "anna", 1, 1000).await;
    let (point, all) = (fixture.back_up().await, live_items(&fixture.parts).await);
    flip_bit(&fixture, &paths(&fixture, "bodies/")[0], 20);
    assert_eq!(fixture.run_restore_test().await.damaged.len(), 1);
    fixture.target.0.lock().unlisted = Some("points/".into());
    let report = fixture.run_restore_test().await;
    assert!(report.error.is_some() && report.damaged.is_empty(), "{report:?}");
    fixture.target.0.lock().unlisted = None;
    assert_eq!(fixture.runner.run_due_jobs().await, 1, "a backup follows by itself");
    assert_eq!(saved_items(&fixture.repository(), point).await, all);

    // The repaired pack is not reported again with later damage.
    flip_bit(&fixture, &paths(&fixture, "points/")[0], 20);
    assert_eq!(fixture.run_restore_test().await.damaged.len(), 1);
    assert_eq!(fixture.try_to_back_up().await.damaged.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_test_marks_damage_on_the_target_for_the_previous_release() {
    let folder = tempfile::tempdir().unwrap();
    let (node, parts) = open_node_at(posthouse_cluster::MIN_LEVEL, folder.path(), 1, 1).await;
    let fixture = BackupFixture::on_node(folder, node, parts).await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "anna", 1, 1000).await;
    fixture.back_up().await;
    flip_bit(&fixture, &paths(&fixture, "bodies/")[0], 20);
    assert_eq!(fixture.run_restore_test().await.damaged.len(), 1);
    assert_eq!(paths(&fixture, "damaged/").len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_writes_no_point_if_fenced_or_a_file_disappears() {
    let fixture = BackupFixture::new().await;
    let anna = fixture.user("anna").await;
    fill(&fixture.parts, anna, "old", 1, 1000).await;
    fixture.back_up().await;
    let (cluster, old) = (fixture.plans.cluster_id(), paths(&fixture, "bodies/").remove(0));
    let overtake: Hook = Box::new(move |path, files| {
        if path.starts_with("bodies/") {
            files.insert(format!("turns/99-{cluster:x}-0"), Default::default());
        }
        None
    });
    let delete: Hook = Box::new(move |path, files| {
        files.retain(|there, _| *there != old || !path.starts_with("bodies/"));
        None
    });
    for (hook, reason) in [(overtake, "another node"), (delete, "disappeared during")] {
        fixture.append(anna, "INBOX", reason, 1000).await;
        fixture.target.0.lock().hook = Some(hook);
        let report = fixture.try_to_back_up().await;
        assert!(report.error.as_ref().is_some_and(|error| error.contains(reason)), "{report:?}");
        assert_eq!(paths(&fixture, "points/").len(), 2);
    }
    // The target now refuses all deletes.
    keep_days(&fixture, 0).await;
    let refuse = |path: &str, files: &mut Files| {
        files.contains_key(path).then_some(StorageErrorKind::AccessDenied)
    };
    fixture.target.0.lock().hook = None;
    fixture.back_up().await;
    fixture.target.0.lock().hook = Some(Box::new(refuse));
    let report = fixture.try_to_back_up().await;
    assert!(report.untidy.is_some() && !fixture.view().alerts[0].grave, "{report:?}");
    assert_eq!(
        saved_items(&fixture.repository(), report.point.unwrap().id).await,
        live_items(&fixture.parts).await
    );
}
