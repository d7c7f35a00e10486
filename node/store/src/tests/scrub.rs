//! Tests that an interrupted scrub continues.

use std::{fs, os::unix::fs::FileExt, path::Path};

use super::compression::{append, message, open};
use crate::store::Scrub;

/// Changes a byte in the first body of the log.
fn corrupt_first_body(folder: &Path) {
    let mut files = fs::read_dir(folder.join("store/bodies")).unwrap().map(|it| it.unwrap().path());
    let path = files.find(|path| path.extension() == Some("bodies".as_ref())).unwrap();
    let byte = fs::read(&path).unwrap()[10_000];
    fs::File::options().write(true).open(path).unwrap().write_at(&[!byte], 10_000).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_scrub_verifies_each_body_once_and_keeps_its_findings() {
    // The columns are the batches of the body log and of inline bodies before the interruption.
    for (logged, inline) in [(1, 0), (3, 0), (3, 1), (3, 2)] {
        for is_found_early in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (_node, store, stores) = open(dir.path()).await;
            let sizes = [50_000, 50_000, 50_000, 1_000, 1_000];
            let messages = Vec::from_iter((0..).zip(sizes).map(|(seed, size)| message(seed, size)));
            append(&stores, &messages).await;
            if is_found_early {
                corrupt_first_body(dir.path());
            }
            let mut interrupted = Scrub::resume(&store, None).await.unwrap();
            for _ in 0..logged {
                assert!(interrupted.verify_logged(1).await.unwrap());
            }
            for _ in 0..inline {
                assert!(interrupted.verify_inline(1).await.unwrap());
            }
            drop(interrupted);
            assert_eq!(store.last_scrub().await, None);
            if !is_found_early {
                corrupt_first_body(dir.path());
            }

            let counts = async || {
                let report = store.scrub(None).await.unwrap();
                (report.intact, report.damaged.len())
            };
            let expected = if is_found_early { (4, 1) } else { (5, 0) };
            assert_eq!(counts().await, expected, "{logged} {inline}");
            assert!(store.last_scrub().await.is_some());
            assert_eq!(counts().await, (4, 1), "the next pass begins at the start");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_progress_restarts_the_scrub() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, store, stores) = open(dir.path()).await;
    append(&stores, &[message(1, 50_000), message(2, 1_000)]).await;
    fs::write(dir.path().join("store/scrub.json"), "{\"cursor\":{\"Inl").unwrap();
    assert_eq!(store.scrub(None).await.unwrap().intact, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_that_cannot_be_saved_does_not_shorten_later_passes() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, store, stores) = open(dir.path()).await;
    append(&stores, &[message(1, 50_000), message(2, 50_000)]).await;
    assert!(Scrub::resume(&store, None).await.unwrap().verify_logged(1).await.unwrap());
    fs::create_dir(dir.path().join("store/scrub.new")).unwrap();
    assert_eq!(store.scrub(None).await.unwrap().intact, 2);
    corrupt_first_body(dir.path());
    assert_eq!(store.scrub(None).await.unwrap().damaged.len(), 1);
}
