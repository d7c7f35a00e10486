use super::*;
use crate::Environment;

const STEPS: &[Migration] =
    &[Migration::Breaking("CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT NOT NULL) STRICT")];
const SIZE: &str = "ALTER TABLE item ADD size INTEGER NOT NULL DEFAULT 3";

/// Returns [`STEPS`] followed by `step`.
fn steps_with(step: Migration) -> Vec<Migration> {
    STEPS.iter().copied().chain([step]).collect()
}

fn put(database: &mut Database, index: u64, name: &str) {
    let transaction = database.connection().transaction().unwrap();
    transaction
        .execute("INSERT INTO item (id, name) VALUES (?1, ?2)", (index as i64, name))
        .unwrap();
    let applied = AppliedPosition { index, opaque: vec![7; 3] };
    Database::set_applied(&transaction, &applied).unwrap();
    transaction.commit().unwrap();
}

fn names(connection: &Connection) -> Vec<String> {
    let mut statement = connection.prepare("SELECT name FROM item ORDER BY id").unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

#[test]
fn effect_and_position_survive_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let mut database = Database::open(&path, STEPS).unwrap();
    assert_eq!(database.applied().unwrap(), None);
    put(&mut database, 5, "a");
    database.checkpoint().unwrap();
    assert_eq!(fs::metadata(wal_path(&path)).map_or(0, |m| m.len()), 0, "the WAL was emptied");
    drop(database);
    let mut database = Database::open(&path, STEPS).unwrap();
    assert_eq!(database.applied().unwrap(), Some(AppliedPosition { index: 5, opaque: vec![7; 3] }));
    assert_eq!(names(database.connection()), ["a"]);
}

#[test]
fn migrations_run_once_and_unknown_breaking_step_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    drop(Database::open(&path, STEPS).unwrap());
    let two = steps_with(Migration::Breaking(SIZE));
    drop(Database::open(&path, &two).unwrap());
    drop(Database::open(&path, &two).unwrap());
    assert!(matches!(Database::open(&path, STEPS), Err(MachineError::Corrupt(_))));
}

#[test]
fn compatible_migration_allows_downgrade_and_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let two = steps_with(Migration::Compatible(SIZE));
    put(&mut Database::open(&path, &two).unwrap(), 1, "new");
    let mut old = Database::open(&path, STEPS).unwrap();
    put(&mut old, 2, "old");
    assert_eq!(old.schema(), SchemaVersion { known: 1, needed: 1 });
    drop(old);
    let mut new = Database::open(&path, &two).unwrap();
    assert_eq!(new.schema(), SchemaVersion { known: 2, needed: 1 });
    assert_eq!(names(new.connection()), ["new", "old"]);
    let sum = "SELECT sum(size) FROM item";
    assert_eq!(new.connection().query_row(sum, [], |row| row.get(0)), Ok(6));
}

#[test]
fn failed_migration_keeps_old_schema() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    drop(Database::open(&path, STEPS).unwrap());
    let bad = steps_with(Migration::Compatible("ALTER TABLE item ADD size INT; SELECT nonsense"));
    assert!(Database::open(&path, &bad).is_err());
    let database = Database::open(&path, STEPS).unwrap();
    assert!(database.connection.prepare("SELECT size FROM item").is_err());
}

#[tokio::test]
async fn installed_snapshot_replaces_content_for_open_readers() {
    let dir = tempfile::tempdir().unwrap();
    let mut one = Database::open(&dir.path().join("one"), STEPS).unwrap();
    let mut two = Database::open(&dir.path().join("two"), STEPS).unwrap();
    put(&mut one, 1, "a");
    put(&mut one, 2, "b");
    put(&mut two, 9, "z");
    let readers = ReaderPool::open(&Environment::real(), two.path(), 2).unwrap();
    assert_eq!(readers.read(|c| Ok(names(c))).await.unwrap(), ["z"]);
    let copy = dir.path().join("copy");
    one.snapshot(&copy).unwrap()().unwrap();
    put(&mut one, 3, "c");
    two.install(&copy).unwrap();
    assert_eq!(readers.read(|c| Ok(names(c))).await.unwrap(), ["a", "b"]);
    assert_eq!(two.applied().unwrap().unwrap().index, 2);
    put(&mut two, 3, "d");
    assert_eq!(readers.read(|c| Ok(names(c))).await.unwrap(), ["a", "b", "d"]);
    assert!(one.snapshot(&copy).is_err(), "an existing file is not overwritten");
}

#[test]
fn older_snapshot_is_migrated_and_newer_one_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let two = steps_with(Migration::Breaking(SIZE));
    let mut old = Database::open(&dir.path().join("old"), STEPS).unwrap();
    let mut new = Database::open(&dir.path().join("new"), &two).unwrap();
    put(&mut old, 4, "a");
    let copies = ["from-old", "from-new"].map(|name| dir.path().join(name));
    old.snapshot(&copies[0]).unwrap()().unwrap();
    new.snapshot(&copies[1]).unwrap()().unwrap();
    new.install(&copies[0]).unwrap();
    assert_eq!(names(new.connection()), ["a"]);
    assert_eq!(new.applied().unwrap().unwrap().index, 4);
    assert!(new.connection.prepare("SELECT size FROM item").is_ok());
    assert!(old.install(&copies[1]).is_err());
    assert_eq!(names(old.connection()), ["a"]);
}

#[test]
fn corrupt_snapshot_is_refused_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut database = Database::open(&dir.path().join("db"), STEPS).unwrap();
    put(&mut database, 1, "a");
    let copy = dir.path().join("copy");
    fs::write(&copy, [0x5a; 8192]).unwrap();
    assert!(database.install(&copy).is_err());
    assert_eq!(names(database.connection()), ["a"]);
}

#[tokio::test]
async fn reader_is_isolated_read_only_and_survives_panic() {
    let dir = tempfile::tempdir().unwrap();
    let mut database = Database::open(&dir.path().join("db"), STEPS).unwrap();
    put(&mut database, 1, "a");
    let readers = ReaderPool::open(&Environment::real(), database.path(), 1).unwrap();
    let written = readers.read(|c| Ok(c.execute("DELETE FROM item", [])?)).await;
    assert!(written.is_err());
    let panicked = readers.read(|_| -> Result<(), _> { panic!("in a test") }).await;
    assert!(panicked.is_err());
    let (first, rest) = std::sync::mpsc::channel();
    let (go, gone) = std::sync::mpsc::channel();
    let held = tokio::spawn(async move {
        readers
            .read(move |c| {
                first.send(names(c)).unwrap();
                gone.recv().unwrap();
                Ok(names(c))
            })
            .await
    });
    let seen = tokio::task::spawn_blocking(move || rest.recv().unwrap()).await.unwrap();
    put(&mut database, 2, "b");
    database.checkpoint().unwrap();
    go.send(()).unwrap();
    assert_eq!(held.await.unwrap().unwrap(), seen);
}

#[test]
fn snapshot_excludes_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let mut database = Database::open(&dir.path().join("db"), STEPS).unwrap();
    put(&mut database, 1, "a");
    let copy = dir.path().join("copy");
    let work = database.snapshot(&copy).unwrap();
    put(&mut database, 2, "b");
    database.checkpoint().unwrap();
    put(&mut database, 3, "c");
    work().unwrap();
    let mut copied = Database::open(&copy, STEPS).unwrap();
    assert_eq!(names(copied.connection()), ["a"]);
    assert_eq!(copied.applied().unwrap().unwrap().index, 1);
    assert_eq!(names(database.connection()), ["a", "b", "c"]);
}

#[test]
fn checkpoint_preserves_file_locks() {
    use std::os::unix::fs::MetadataExt;
    let dir = tempfile::tempdir().unwrap();
    let mut database = Database::open(&dir.path().join("db"), STEPS).unwrap();
    put(&mut database, 1, "a");
    let file = format!(":{} ", database.path().metadata().unwrap().ino());
    let locks = || {
        let all = fs::read_to_string("/proc/locks").unwrap();
        all.lines().filter(|lock| lock.contains(&file)).count()
    };
    let before = locks();
    assert!(before > 0, "an open database is locked for those who would replace it");
    database.checkpoint().unwrap();
    assert_eq!(locks(), before);
    let readers = ReaderPool::open(&Environment::real(), database.path(), 1).unwrap();
    drop(database);
    assert!(locks() > 0, "the readers' locks go with the readers");
    drop(readers);
}

#[test]
fn corrupt_page_and_corrupt_header_are_detected() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let mut database = Database::open(&path, STEPS).unwrap();
    for index in 1..2_000 {
        put(&mut database, index, &format!("{index:0>100}"));
    }
    database.checkpoint().unwrap();
    assert_eq!(check_integrity(&path).unwrap(), None, "while it is in use");
    drop(database);
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2 / 4096 * 4096;
    bytes[middle..middle + 64].fill(0x5a);
    fs::write(&path, &bytes).unwrap();
    let found = check_integrity(&path).unwrap();
    assert!(found.as_ref().is_some_and(|text| text.contains("item")), "{found:?}");
    bytes[..100].fill(0x5a);
    fs::write(&path, &bytes).unwrap();
    let refused = Database::open(&path, STEPS).map(drop);
    assert!(matches!(refused, Err(MachineError::Damaged(_))), "{refused:?}");
}

#[test]
fn snapshot_of_many_pieces_is_consistent_despite_concurrent_writes() {
    let dir = tempfile::tempdir().unwrap();
    let mut one = Database::open(&dir.path().join("one"), STEPS).unwrap();
    let mut two = Database::open(&dir.path().join("two"), STEPS).unwrap();
    let large = "a".repeat(4 * 4096 * PAGES_PER_SYNC as usize);
    put(&mut one, 1, &large);
    let copy = dir.path().join("copy");
    let job = std::thread::spawn(one.snapshot(&copy).unwrap());
    for index in (2..).take_while(|_| !job.is_finished()) {
        put(&mut one, index, &index.to_string());
    }
    job.join().unwrap().unwrap();
    two.install(&copy).unwrap();
    assert!(names(two.connection()) == [large]);
    assert_eq!(two.applied().unwrap().unwrap().index, 1);
}

#[test]
fn installing_into_a_locked_database_fails() {
    let dir = tempfile::tempdir().unwrap();
    let mut database = Database::open(&dir.path().join("db"), STEPS).unwrap();
    let copy = dir.path().join("copy");
    database.snapshot(&copy).unwrap()().unwrap();
    database.connection.busy_timeout(Duration::ZERO).unwrap();
    let other = Connection::open(database.path()).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    assert!(database.install(&copy).is_err());
}
