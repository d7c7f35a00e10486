//! Tests that the same commands produce the same state on two machines, after a restart, and
//! through a snapshot.

use std::sync::Arc;

use posthouse_cluster::StateMachine;
use proptest::prelude::*;
use rusqlite::{Connection, types::ValueRef};

use crate::{
    AccountState, Change, Rights, SyncBatch,
    machine::DirectoryMachine,
    shared_index::SharedIndex,
    testing::{NOW, SOURCE, TestDirectory, admin, alias, group, id, mapped, source, user},
};

/// Dumps every row of every table, sorted by all columns.
fn dump(db: &Connection) -> String {
    let mut out = String::new();
    let sql = "select name from sqlite_master where type = 'table' order by name";
    let mut tables = db.prepare(sql).unwrap();
    let tables: Vec<String> =
        tables.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
    for table in tables {
        let mut statement = db.prepare(&format!("select * from {table}")).unwrap();
        let columns = statement.column_count();
        let mut found = statement.query([]).unwrap();
        let mut lines = Vec::new();
        while let Some(row) = found.next().unwrap() {
            let cells: Vec<String> = (0..columns)
                .map(|c| match row.get_ref(c).unwrap() {
                    ValueRef::Blob(blob) => format!("{blob:02x?}"),
                    other => format!("{other:?}"),
                })
                .collect();
            lines.push(cells.join("|"));
        }
        lines.sort();
        out += &format!("== {table}\n{}\n", lines.join("\n"));
    }
    out
}

/// Dumps the externally observable state of an index.
fn dump_index(shared: &SharedIndex) -> String {
    let index = shared.index.read();
    let mut out: Vec<String> = index.sorted_entries().map(|entry| format!("{entry:?}")).collect();
    for name in ["anna", "bob", "carl", "dora", "team", "info", "x"] {
        out.push(format!("{:?}", index.resolve(&format!("{name}@example.test"), NOW)));
        out.push(format!("{:?}", index.user_by_login(name).map(|a| a.id())));
        let mut found: Vec<_> = index.search(&[name.into()]).iter().map(|e| e.id()).collect();
        found.sort();
        out.push(format!("{found:?}"));
    }
    for number in 10..16 {
        out.push(format!("{:?}", index.rights(id(number))));
    }
    out.join("\n")
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let name = prop::sample::select(vec!["anna", "bob", "carl", "dora", "team", "info", "in*"]);
    let number = 10u128..16;
    let rights = prop::sample::select(vec![Rights::None, Rights::ReadOnly, Rights::Full]);
    let put = |account| Change::PutAccount(Box::new(account));
    let upsert = |account| {
        Change::Sync(Box::new(SyncBatch {
            source: SOURCE,
            upserts: vec![account],
            disables: vec![(id(12), "no longer in the directory".into())],
            watermark: Some(vec![1]),
            problem: Some(String::new()),
        }))
    };
    let change = prop_oneof![
        4 => (number.clone(), name.clone(), name.clone())
            .prop_map(move |(n, a, b)| put(user(n, a, &[b]))),
        2 => (number.clone(), name.clone()).prop_map(move |(n, a)| put(admin(n, a))),
        2 => (number.clone(), name.clone(), number.clone(), number.clone())
            .prop_map(move |(n, a, x, y)| put(group(n, a, &[a], &[x, y]))),
        2 => (number.clone(), name.clone(), name.clone())
            .prop_map(move |(n, a, b)| put(alias(n, a, &[b, a]))),
        3 => (number.clone(), name.clone(), name.clone())
            .prop_map(move |(n, a, b)| upsert(mapped(user(n + 100, a, &[b]), n as u8))),
        1 => number.clone().prop_map(|n| Change::RemoveAccount(id(n))),
        1 => number.clone().prop_map(|n| Change::SetState {
            account: id(n), state: AccountState::Disabled("test".into())
        }),
        1 => Just(Change::SetLevel(8)),
        1 => (number, rights).prop_map(|(n, rights)| Change::SetRights { account: id(n), rights }),
    ];
    prop::collection::vec(change, 1..40)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn replay_is_deterministic(changes in changes()) {
        let mut fixture = TestDirectory::at_level_1();
        fixture.ok(Change::PutSource(Box::new(source())));
        let responses: Vec<_> = changes.into_iter().map(|change| fixture.run(change)).collect();
        let state = dump(fixture.machine.db.connection());
        let index_dump = dump_index(&fixture.shared);

        let mut twin = TestDirectory::empty();
        let log = fixture.log.clone();
        let repeated: Vec<_> = log.into_iter().map(|data| twin.apply(data)).skip(3).collect();
        prop_assert_eq!(responses, repeated);
        prop_assert_eq!(&state, &dump(twin.machine.db.connection()));
        prop_assert_eq!(&index_dump, &dump_index(&twin.shared));

        // A restart rebuilds the index.
        let TestDirectory { folder, machine, .. } = twin;
        drop(machine);
        let shared = Arc::new(SharedIndex::new());
        let mut machine = DirectoryMachine::open(folder.path(), shared.clone()).unwrap();
        prop_assert_eq!(&state, &dump(machine.db.connection()));
        prop_assert_eq!(&index_dump, &dump_index(&shared));

        // Another node installs a snapshot.
        let copy = tempfile::tempdir().unwrap();
        machine.snapshot(copy.path()).unwrap()().unwrap();
        let mut third = TestDirectory::at_level_1();
        third.put(user(90, "stale", &[]));
        third.machine.install(copy.path()).unwrap();
        prop_assert_eq!(&state, &dump(third.machine.db.connection()));
        prop_assert_eq!(&index_dump, &dump_index(&third.shared));
    }
}
