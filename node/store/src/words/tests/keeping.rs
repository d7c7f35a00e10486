//! Tests the life cycle of the index files.

use super::*;
use Field::Any;

fn later(bench: &Bench, days: u64) -> Timestamp {
    bench.now.after(Duration::from_secs(days * 24 * 3600))
}

/// Closes the index files and returns whether any of them contains `text`.
fn is_on_disk(indexes: &Indexes, text: &str) -> bool {
    indexes.close_idle(IDLE);
    let mut files = fs::read_dir(&indexes.folder).unwrap();
    files.any(|file| {
        memchr::memmem::find(&fs::read(file.unwrap().path()).unwrap(), text.as_bytes()).is_some()
    })
}

#[test]
fn a_row_or_a_uid_that_means_another_message_now_has_its_words() {
    let mut bench = Bench::with_ada();
    append(&mut bench, ["first"]);
    let copy = bench.copy();
    append(&mut bench, ["second"]);
    let indexes = indexes(&bench);
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "second")).0, [2]);
    remove(&mut bench, &[2]);
    append(&mut bench, ["third"]);
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "second")), (vec![], true));
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "third")).0, [3]);
    let folder = bench.folder(ADA, "INBOX").id;
    bench.done(Request::Move { mailbox: ADA, folder, uids: set(&[3]), to: "Archive".into() });
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "third")), (vec![1], true));
    visit(&indexes, bench.now);
    drop(indexes);

    let mut bench = bench.go_back(&copy);
    append(&mut bench, ["fourth", "fifth"]);
    let indexes = super::indexes(&bench);
    visit(&indexes, bench.now);
    for (word, expected) in [("second", vec![]), ("third", vec![]), ("fourth", vec![2])] {
        assert_eq!(find(&bench, &indexes, ASKING, (Any, word)), (expected, true), "{word}");
    }
}

#[test]
fn words_of_removed_messages_leave_the_file() {
    let mut bench = Bench::with_ada();
    append(&mut bench, ["a qzconfidential note", "an xjunheard note"]);
    append(&mut bench, (0..30).map(|number| format!("note {number}")));
    let indexes = indexes(&bench);
    assert!(!visit(&indexes, bench.now));
    assert!(is_on_disk(&indexes, "zconfidential"));
    remove(&mut bench, &[1]);
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "qzconfidential")).0, [0; 0]);
    assert!(visit(&indexes, bench.now) && visit(&indexes, later(&bench, 1)));
    assert!(!visit(&indexes, later(&bench, 8)));
    assert!(!is_on_disk(&indexes, "zconfidential") && is_on_disk(&indexes, "junheard"));
    // When many messages are removed, their terms are purged without delay.
    remove(&mut bench, &[2, 3, 4, 5, 32]);
    assert!(!visit(&indexes, later(&bench, 9)));
    assert!(!is_on_disk(&indexes, "junheard"));
    // The id of the last document is reused.
    append(&mut bench, ["fresh"]);
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "fresh")), (vec![33], true));
    assert_eq!(find(&bench, &indexes, ASKING, (Any, "note")), ((6..32).collect(), true));
    let folder = bench.folder(ADA, "INBOX").id;
    assert_eq!(indexes.in_bodies(ASKING, folder, &["ot".into()]).unwrap().has("ot", 6), Some(true));
}

#[test]
fn a_file_that_is_damaged_or_missing_or_of_another_release_is_made_again() {
    let mut bench = Bench::with_ada();
    append(&mut bench, ["one", "two"]);
    let indexes = indexes(&bench);
    let harms: [fn(&Path); 5] = [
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
    visit(&indexes, bench.now);
    for (number, harm) in harms.into_iter().enumerate() {
        indexes.close_idle(IDLE);
        harm(&indexes.path(ADA));
        assert_eq!(find(&bench, &indexes, ASKING, (Any, "two")), (vec![2], true), "{number}");
    }
}

#[test]
fn few_files_stay_open_and_those_of_other_mailboxes_go() {
    let mut bench = Bench::with_ada();
    let indexes = indexes(&bench);
    let words = Words { field: Any, text: "x".into() };
    let files = |end: &str| {
        let all = fs::read_dir(&indexes.folder).unwrap().map(|file| file.unwrap().file_name());
        all.filter(|name| name.to_str().unwrap().ends_with(end)).count()
    };
    for number in 0..MAX_OPEN as u128 + 4 {
        let mailbox = MailboxId(uuid::Uuid::from_u128(number + 1));
        assert!(matches!(
            indexes.matches(Asking { mailbox, ..ASKING }, &words),
            Err(Stop::Refused(_))
        ));
        bench.done(Request::CreateMailbox { mailbox, quota: Default::default() });
        indexes.matches(Asking { mailbox, ..ASKING }, &words).unwrap();
    }
    assert_eq!((files(".db"), files("-wal")), (MAX_OPEN + 4, MAX_OPEN));
    indexes.matches(Asking { at: IDLE, ..ASKING }, &words).unwrap();
    indexes.keep_only(&[ADA, MailboxId(uuid::Uuid::from_u128(1))].into());
    assert_eq!((files(".db"), files("-wal")), (2, 1));
    indexes.close_idle(IDLE);
    assert_eq!(files("-wal"), 1);
    indexes.close_idle(2 * IDLE);
    assert!(files("-wal") == 0 && indexes.places.lock().is_empty());
}
