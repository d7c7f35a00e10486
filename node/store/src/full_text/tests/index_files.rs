//! Tests the life cycle of the index files.

use super::*;
use SearchField::Any;

fn days_later(bench: &TestBench, days: u64) -> Timestamp {
    bench.now.after(Duration::from_secs(days * 24 * 3600))
}

/// Closes the index files and returns whether any of them contains `text`.
pub(super) fn is_on_disk(indexes: &FullTextIndexes, text: &str) -> bool {
    indexes.close_idle(IDLE_TIMEOUT);
    let mut files = fs::read_dir(&indexes.folder).unwrap();
    files.any(|file| {
        memchr::memmem::find(&fs::read(file.unwrap().path()).unwrap(), text.as_bytes()).is_some()
    })
}

#[test]
fn reused_row_id_or_uid_is_indexed_with_its_new_message() {
    let mut bench = TestBench::with_ada();
    append(&mut bench, ["first"]);
    let copy = bench.copy_database();
    append(&mut bench, ["second"]);
    let indexes = indexes(&bench);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "second")).0, [2]);
    remove(&mut bench, &[2]);
    append(&mut bench, ["third"]);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "second")), (vec![], true));
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "third")).0, [3]);
    let folder = bench.folder(ADA, "INBOX").id;
    bench.request_ok(Request::Move {
        mailbox: ADA,
        folder,
        uids: uid_set(&[3]),
        to: "Archive".into(),
    });
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "third")), (vec![1], true));
    run_maintenance(&indexes, bench.now);
    drop(indexes);

    let mut bench = bench.roll_back(&copy);
    append(&mut bench, ["fourth", "fifth"]);
    let indexes = super::indexes(&bench);
    run_maintenance(&indexes, bench.now);
    for (word, expected) in [("second", vec![]), ("third", vec![]), ("fourth", vec![2])] {
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, word)), (expected, true), "{word}");
    }
}

#[test]
fn terms_of_removed_messages_are_purged_from_index_file() {
    let mut bench = TestBench::with_ada();
    append(&mut bench, ["a qzconfidential note", "an xjunheard note"]);
    append(&mut bench, (0..30).map(|number| format!("note {number}")));
    let indexes = indexes(&bench);
    assert!(!run_maintenance(&indexes, bench.now));
    assert!(is_on_disk(&indexes, "zconfidential"));
    remove(&mut bench, &[1]);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "qzconfidential")).0, [0; 0]);
    assert!(
        run_maintenance(&indexes, bench.now) && run_maintenance(&indexes, days_later(&bench, 1))
    );
    assert!(!run_maintenance(&indexes, days_later(&bench, 8)));
    assert!(!is_on_disk(&indexes, "zconfidential") && is_on_disk(&indexes, "junheard"));
    // The vocabulary is compressed, so it is searched by its own means.
    let words = |piece| {
        let db = Connection::open(indexes.path(ADA)).unwrap();
        vocabulary::words_containing(&db, &mut blob_cache::BlobCache::default(), piece, 1)
            .unwrap()
            .unwrap()
            .len()
    };
    assert_eq!((words("zconfidential"), words("junheard")), (0, 1));
    // When many messages are removed, their terms are purged without delay.
    remove(&mut bench, &[2, 3, 4, 5, 32]);
    assert!(!run_maintenance(&indexes, days_later(&bench, 9)));
    assert!(!is_on_disk(&indexes, "junheard"));
    // The id of the last document is reused.
    append(&mut bench, ["fresh"]);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "fresh")), (vec![33], true));
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "note")), ((6..32).collect(), true));
    assert_eq!(decide(&mut bench, &indexes, Query::Body("ot".into()), [6]), [Some(true)]);
}

#[test]
fn headers_of_removed_messages_are_purged_from_all_blocks() {
    let mut bench = TestBench::with_ada();
    let indexes = indexes(&bench);
    let add = |bench: &mut TestBench, number: u32| {
        let text = format!("X-Id: <{number}>\r\nX-Filler: {}\r\n\r\nbody", "x".repeat(20_000));
        bench.append(ADA, "INBOX", &[text.as_str()]);
        run_maintenance(&indexes, bench.now);
    };
    // Each block holds four headers.
    (1..=14).for_each(|number| add(&mut bench, number));
    let removed = [1, 5, 6, 7, 8, 12, 13, 14];
    remove(&mut bench, &removed);
    run_maintenance(&indexes, days_later(&bench, 1));
    // These messages reuse the ids of removed documents.
    (15..=16).for_each(|number| add(&mut bench, number));
    let db = Connection::open(indexes.path(ADA)).unwrap();
    for number in 1..=16 {
        let (text, is_kept) = (format!("<{number}>"), !removed.contains(&number));
        let none = database::DocumentSet::new(&db, false).unwrap();
        let mut search = [(memchr::memmem::Finder::new(&text), none)];
        headers::search(&db, &mut blob_cache::BlobCache::default(), &mut search).unwrap();
        assert_eq!(search[0].1.count(), usize::from(is_kept), "{number}");
        let found = decide(&mut bench, &indexes, Query::Text(text.clone()), [number]);
        assert_eq!(found, [is_kept.then_some(true)], "{number}");
    }
}

#[test]
fn background_batch_ends_when_a_query_waits() {
    let mut bench = TestBench::with_ada();
    append(&mut bench, ["one", "two", "three"]);
    let indexes = indexes(&bench);
    let index_batch = || {
        indexes.run_task(ADA, IndexTask::IndexMessages, bench.now).unwrap();
        find(&bench, &indexes, READ_ONLY, (Any, "x")).0
    };
    let waiter = indexes.slot(ADA, None);
    assert_eq!(index_batch(), [3]);
    drop(waiter);
    assert_eq!(index_batch(), [1, 2, 3]);
}

#[test]
fn corrupt_missing_or_incompatible_index_is_rebuilt() {
    let mut bench = TestBench::with_ada();
    append(&mut bench, ["one", "two"]);
    let indexes = indexes(&bench);
    let corruptions: [fn(&Path); 5] = [
        |path| fs::remove_file(path).unwrap(),
        |path| fs::write(path, "no database at all, whatever its name says").unwrap(),
        |path| fs::write(path, &fs::read(path).unwrap()[..9000]).unwrap(),
        |path| {
            let mut bytes = fs::read(path).unwrap();
            bytes[8192..].fill(0x55);
            fs::write(path, bytes).unwrap();
        },
        |path| {
            let other = "DELETE FROM words WHERE rowid < 3; PRAGMA user_version = 7";
            Connection::open(path).unwrap().execute_batch(other).unwrap();
        },
    ];
    run_maintenance(&indexes, bench.now);
    for (number, corrupt) in corruptions.into_iter().enumerate() {
        indexes.close_idle(IDLE_TIMEOUT);
        corrupt(&indexes.path(ADA));
        assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "two")), (vec![2], true), "{number}");
        // A missing index and one of another release are not damaged.
        assert_eq!(indexes.damaged.lock().take().is_some(), (1..=3).contains(&number), "{number}");
    }
}

#[test]
fn open_indexes_are_limited_and_orphaned_ones_are_deleted() {
    let mut bench = TestBench::with_ada();
    let indexes = indexes(&bench);
    let words = FullTextQuery { field: Any, text: "x".into() };
    let files = |end: &str| {
        let all = fs::read_dir(&indexes.folder).unwrap().map(|file| file.unwrap().file_name());
        all.filter(|name| name.to_str().unwrap().ends_with(end)).count()
    };
    for number in 0..MAX_OPEN_INDEXES as u128 + 4 {
        let mailbox = MailboxId(uuid::Uuid::from_u128(number + 1));
        assert!(matches!(
            indexes.matches(QueryContext { mailbox, ..WITH_UPDATE }, &words),
            Err(OperationError::Refused(_))
        ));
        bench.request_ok(Request::CreateMailbox { mailbox, quota: Default::default() });
        indexes.matches(QueryContext { mailbox, ..WITH_UPDATE }, &words).unwrap();
    }
    assert_eq!((files(".db"), files("-wal")), (MAX_OPEN_INDEXES + 4, MAX_OPEN_INDEXES));
    indexes.matches(QueryContext { at: IDLE_TIMEOUT, ..WITH_UPDATE }, &words).unwrap();
    indexes.keep_only(&[ADA, MailboxId(uuid::Uuid::from_u128(1))].into());
    assert_eq!((files(".db"), files("-wal")), (2, 1));
    indexes.close_idle(IDLE_TIMEOUT);
    assert_eq!(files("-wal"), 1);
    indexes.close_idle(2 * IDLE_TIMEOUT);
    assert!(files("-wal") == 0 && indexes.slots.lock().is_empty());
}

#[test]
fn rebuild_repairs_damage_that_sqlite_does_not_detect() {
    let mut bench = TestBench::with_ada();
    append(&mut bench, ["first"]);
    let indexes = indexes(&bench);
    run_maintenance(&indexes, bench.now);
    Connection::open(indexes.path(ADA))
        .unwrap()
        .execute("DELETE FROM words WHERE rowid IN (SELECT id FROM documents)", [])
        .unwrap();
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (Any, "first")), (vec![], true));
    indexes.rebuild(ADA).unwrap();
    assert_eq!(indexes.take_requested(), Some(ADA));
    run_maintenance(&indexes, bench.now);
    assert_eq!(find(&bench, &indexes, READ_ONLY, (Any, "first")), (vec![1], true));
}
