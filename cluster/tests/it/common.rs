//! A SQLite state machine that stores and counts commands, shared by the tests of this crate.
#![allow(dead_code, missing_docs, unreachable_pub, clippy::unwrap_used)]

use std::{
    path::{Path, PathBuf},
    sync::atomic::{AtomicI64, Ordering},
};

use bytes::Bytes;
use posthouse_cluster::{
    AppliedPosition, Command, Environment, Group, GroupId, GroupSpec, MachineError, Node, NodeId,
    NodeOptions, SchemaVersion, SnapshotJob, StateMachine,
    sqlite::{Database, Migration},
};

const STEPS: &[Migration] = &[Migration::Breaking(
    "CREATE TABLE entry (position INTEGER PRIMARY KEY, request INTEGER UNIQUE, data BLOB NOT NULL) STRICT",
)];

/// A command that makes the state machine fail, as a broken disk would.
pub const POISON: &[u8] = b"poison";
/// A command that makes SQLite report a full disk.
pub const OVERFLOW: &[u8] = b"overflow";

/// Commands that panic and violate a constraint, respectively, until [`correct_bugs`] is called.
pub const PANIC: &[u8] = b"panic";
pub const VIOLATION: &[u8] = b"violation";

/// Simulates a corrected release for the ledger at `path`.
pub fn correct_bugs(path: &Path) {
    std::fs::write(path.with_extension("corrected"), "").unwrap();
}

const REQUEST_ID_MARK: &[u8] = b"\0request";

/// Gives a command a new request id. The ledger stores it once, however often `Group::submit` proposes it.
pub fn with_request_id(data: &[u8]) -> Bytes {
    static NEXT: AtomicI64 = AtomicI64::new(0);
    [REQUEST_ID_MARK, &NEXT.fetch_add(1, Ordering::Relaxed).to_le_bytes(), data].concat().into()
}

fn split_request_id(command: &[u8]) -> (Option<i64>, &[u8]) {
    match command.strip_prefix(REQUEST_ID_MARK).and_then(<[u8]>::split_first_chunk) {
        Some((id, data)) => (Some(i64::from_le_bytes(*id)), data),
        None => (None, command),
    }
}

/// Stores every command whose request id is absent or new, and responds with the number of stored
/// commands.
pub struct Ledger(Database);

impl Ledger {
    pub fn open(path: &Path) -> Self {
        Self(Database::open(path, STEPS).unwrap())
    }
}

impl StateMachine for Ledger {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.0.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let corrected = self.0.path().with_extension("corrected");
        let transaction = self.0.connection().transaction()?;
        let mut responses = Vec::new();
        for command in batch {
            if command.data == POISON {
                return Err(MachineError::Storage("it met the poison".into()));
            }
            if command.data == OVERFLOW {
                transaction.query_row("PRAGMA max_page_count = 1", [], |_| Ok(()))?;
                transaction
                    .execute("INSERT INTO entry VALUES (-1, NULL, zeroblob(1000000))", [])?;
            }
            let (request, data) = split_request_id(&command.data);
            // A repeated request is skipped, but a log entry that is applied twice violates the primary key.
            let insert = "INSERT INTO entry SELECT ?1, ?2, ?3 \
                          WHERE NOT EXISTS (SELECT 1 FROM entry WHERE request = ?2 AND position != ?1)";
            transaction.prepare_cached(insert)?.execute((command.index as i64, request, data))?;
            assert!(data != PANIC || corrected.exists(), "a bug in the ledger");
            if data == VIOLATION && !corrected.exists() {
                transaction.execute("INSERT INTO entry VALUES (-1, NULL, NULL)", [])?;
            }
            let count: i64 = transaction
                .prepare_cached("SELECT count(*) FROM entry")?
                .query_row([], |row| row.get(0))?;
            responses.push(Bytes::copy_from_slice(&count.to_le_bytes()));
        }
        Database::set_applied(&transaction, applied)?;
        transaction.commit()?;
        Ok(responses)
    }

    fn schema(&self) -> SchemaVersion {
        self.0.schema()
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.0.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        self.0.snapshot(&into.join("ledger"))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.0.install(&from.join("ledger"))
    }
}

/// Returns the commands in the ledger at `path`.
pub fn content(path: &Path) -> Vec<Vec<u8>> {
    let mut database = Database::open(path, STEPS).unwrap();
    let mut statement =
        database.connection().prepare("SELECT data FROM entry ORDER BY position").unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

pub fn options(dir: &Path) -> NodeOptions {
    NodeOptions::standalone(NodeId(1), dir.join("log"))
}

pub async fn open(dir: &Path) -> Node {
    Node::open(Environment::real(), options(dir)).await.unwrap()
}

pub fn ledger_path(dir: &Path, id: u64) -> PathBuf {
    dir.join(format!("ledger-{id}"))
}

pub async fn start(node: &Node, dir: &Path, id: u64) -> Group {
    let spec = GroupSpec { id: GroupId(id), name: format!("group-{id}"), bootstrap: true };
    node.start_group(spec, Box::new(Ledger::open(&ledger_path(dir, id)))).await.unwrap()
}
