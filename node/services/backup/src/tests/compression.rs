//! Tests compressed backups, and repositories that hold both forms.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{Message, NewItem};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{faults::keep_days, *};
use crate::{
    BackupError,
    compression::Compression,
    file::{self, FullRestore},
    repository::keys::WrappedKey,
};

/// Appends messages of random base64, which only entropy coding shrinks. Returns their total size.
async fn append_base64(parts: &NodeState, mailbox: MailboxId, count: u64, lines: usize) -> usize {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let item = |seed| {
        let (mut random, mut text) = (StdRng::seed_from_u64(seed), b"Subject: a\r\n\r\n".to_vec());
        for _ in 0..lines {
            text.extend(random.random::<[u8; 76]>().map(|byte| ALPHABET[usize::from(byte % 64)]));
            text.extend(b"\r\n");
        }
        NewItem { message: Message(text.into()), flags: Flags::default(), received: Timestamp(1) }
    };
    let messages: Vec<_> = (0..count).map(item).collect();
    let size = messages.iter().map(|item| item.message.0.len()).sum();
    store_request(parts, Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
    size
}

/// Returns whether the key files make an older release refuse the repository. Older releases pass
/// every key file to the same parser.
fn is_refused_by_older_releases(files: &Files) -> bool {
    let mut keys = files.iter().filter(|(path, _)| path.ends_with(".key"));
    keys.any(|(_, bytes)| WrappedKey::parse(bytes) == Err(BackupError::NewerFormat))
}

fn body_bytes(fixture: &BackupFixture) -> usize {
    paths(fixture, "bodies/").iter().map(|path| fixture.target.0.lock().files[path].len()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncompressed_repository_is_continued_compacted_and_pruned() {
    let mut fixture = BackupFixture::new().await;
    fixture.runner.compression = Compression::None;
    let anna = fixture.user("anna").await;
    keep_days(&fixture, 0).await;
    fill(&fixture.parts, anna, "old", 6, 10_000).await;
    fixture.back_up().await;
    assert!(take_bytes_written(&fixture, "bodies") > 60_000);
    assert!(!is_refused_by_older_releases(&fixture.target.0.lock().files));

    fixture.runner.compression = Compression::Zstd;
    let parts = &fixture.parts;
    fixture.target.0.lock().hook = Some(Box::new(|path, files| {
        assert!(!path.starts_with("bodies/") || is_refused_by_older_releases(files));
        None
    }));
    let size = append_base64(parts, anna, 6, 128).await;
    let mixed = fixture.back_up().await;
    let written = take_bytes_written(&fixture, "bodies");
    assert!(written * 10 < size * 8, "{written} of {size}");
    assert!(fixture.run_restore_test().await.passed);
    let repository = Repository::open(fixture.target.clone(), PASSPHRASE).await.unwrap();
    assert_eq!(saved_items(&repository, mixed).await, live_items(parts).await);
    let path = format!("points/{mixed}-a");
    let sealed = fixture.target.0.lock().files[&path].clone();
    let point = repository.key().file_key(&path).unwrap().open(&sealed).unwrap();
    assert_ne!(point[0], 1, "older releases accept only version 1");

    // Reading one message fetches the pack index and that message.
    let (repository, point) = (repository.with_empty_cache(), repository.point(mixed).await);
    let folders = repository.folders(point.unwrap().mailbox(anna).unwrap()).await.unwrap();
    let segment = folders.iter().flat_map(|folder| &folder.segments).next().unwrap();
    let address = repository.items(segment).await.unwrap()[8].address();
    fixture.target.0.lock().read.clear();
    repository.body(address).await.unwrap();
    assert!(fixture.target.0.lock().read["bodies"] < size / 6);

    // Both packs lose a third of their messages. The remaining content of the compressed pack is
    // still larger than three quarters of its file.
    remove(parts, anna, 5, 8).await;
    fixture.advance_clock(8 * DAY);
    let compacted = fixture.back_up().await;
    assert!(body_bytes(&fixture) * 4 < written * 3, "{}", body_bytes(&fixture));
    assert_eq!(saved_items(&repository, compacted).await, live_items(parts).await);

    for path in paths(&fixture, "bodies/") {
        flip_bit(&fixture, &path, 20);
    }
    assert!(!fixture.run_restore_test().await.passed);
    let repaired = fixture.back_up().await;
    assert_eq!(saved_items(&repository, repaired).await, live_items(parts).await);

    remove(parts, anna, 1, 12).await;
    fixture.back_up().await;
    assert_eq!(body_bytes(&fixture), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_file_backup_is_compressed() {
    let fixture = BackupFixture::new().await;
    let (parts, anna) = (&fixture.parts, fixture.user("anna").await);
    let size = append_base64(parts, anna, 3, 10_000).await;
    let (out, mut chunks) = tokio::sync::mpsc::channel::<Result<Bytes, String>>(64);
    let header = test_header(parts, Timestamp(1));
    file::write_backup(parts, None, header, PASSPHRASE, fixture.folder.path(), out).await.unwrap();
    let mut new: Vec<u8> =
        std::iter::from_fn(|| chunks.try_recv().ok()).flat_map(Result::unwrap).collect();
    assert!(new.starts_with(b"posthouse backup 2\r\n"));
    assert!(new.len() * 10 < size * 8, "{} of {size}", new.len());

    let folder = tempfile::tempdir().unwrap();
    let mut restore = FullRestore::open(&new[..], PASSPHRASE).await.unwrap();
    let (_node, restored) = restore_node(&mut restore, folder.path()).await;
    assert_eq!(live_items(&restored).await, live_items(parts).await);

    // The version is authenticated, so compressed chunks cannot be read as uncompressed ones.
    new[17] = b'1';
    let opened = FullRestore::open(&new[..], PASSPHRASE).await;
    assert_eq!(opened.err(), Some(BackupError::WrongPassphrase));
}
