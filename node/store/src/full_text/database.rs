//! The index database of one mailbox. It maps message hashes to their terms, so it stays valid
//! whatever happens to the store.

use std::{
    collections::HashSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use rusqlite::{Connection, ErrorCode, OptionalExtension, Result, Transaction, ffi, params};

use super::{document::Document, headers, vocabulary};
use crate::{BodyHash, rows::cached};

/// The version must be incremented when the tables, the extracted text or the terms change. All
/// indexes are then rebuilt.
const FORMAT_VERSION: i32 = 4;

/// The body is the first column, because FTS5 stores a column number with each occurrence in any
/// other. `hashsize` lets FTS5 write a whole batch as one segment.
const TABLES: &str = "
CREATE TABLE documents (id INTEGER PRIMARY KEY, hash BLOB NOT NULL UNIQUE, partial INTEGER NOT NULL);
CREATE INDEX partial_documents ON documents (id) WHERE partial;
CREATE VIRTUAL TABLE words USING fts5 (
    body, subject, sender, recipient, cc, bcc, names,
    content = '', contentless_delete = 1, tokenize = \"ascii tokenchars '_#'\"
);
INSERT INTO words (words, rank) VALUES ('hashsize', 8388608);
CREATE TABLE headers (first INTEGER PRIMARY KEY, block BLOB NOT NULL);
CREATE TABLE vocabulary (list INTEGER NOT NULL, merged INTEGER NOT NULL, words BLOB NOT NULL);
CREATE INDEX vocabulary_by_list ON vocabulary (list);
CREATE TABLE notes (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID;
";

/// Identifies a message within the index. Ids start at 1.
pub(super) type DocumentId = u32;

/// Opens or creates an index database.
pub(super) fn open(path: &Path) -> Result<Connection> {
    // Parent directories are not created, so that a removed store does not reappear. Any failure
    // here is reported by the next line.
    let _ = path.parent().map(fs::create_dir);
    let mut db = Connection::open(path)?;
    db.busy_timeout(Duration::from_secs(5))?;
    db.set_prepared_statement_cache_capacity(32);
    let found: i32 = db.query_row("PRAGMA user_version", [], |row| row.get(0))?;
    if found == 0 {
        db.execute_batch("PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL")?;
    } else if found != version() {
        let other = ffi::Error::new(ffi::SQLITE_NOTADB);
        return Err(rusqlite::Error::SqliteFailure(other, Some(OTHER_RELEASE.into())));
    }
    db.execute_batch(
        "PRAGMA synchronous = NORMAL; PRAGMA secure_delete = FAST; PRAGMA temp_store = MEMORY;
         PRAGMA journal_size_limit = 4194304",
    )?;
    if found == 0 {
        let new = db.transaction()?;
        new.execute_batch(TABLES)?;
        new.pragma_update(None, "user_version", version())?;
        new.commit()?;
    }
    Ok(db)
}

/// Returns the effective format version. It includes the Unicode versions, which determine
/// tokenisation and folding.
fn version() -> i32 {
    let [(a, b, _), (c, d, _)] = [char::UNICODE_VERSION, unicode_normalization::UNICODE_VERSION];
    [a, b, c, d].into_iter().fold(FORMAT_VERSION, |sum, part| sum * 64 + i32::from(part))
}

/// Removes the files of a closed index, if they exist.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    for end in ["-wal", "-shm", "-journal", ""] {
        let mut name = path.as_os_str().to_owned();
        name.push(end);
        match fs::remove_file(PathBuf::from(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

const OTHER_RELEASE: &str = "created by another release";

/// Returns whether an index is intact, but has another format.
pub(super) fn is_of_other_release(error: &rusqlite::Error) -> bool {
    matches!(error, rusqlite::Error::SqliteFailure(_, Some(text)) if text == OTHER_RELEASE)
}

/// Returns whether rebuilding the index would help, because the error is not caused by the
/// environment.
pub(super) fn is_corruption(error: &rusqlite::Error) -> bool {
    use ErrorCode::{CannotOpen, DatabaseBusy, DiskFull, OutOfMemory, SystemIoFailure};
    let code = error.sqlite_error_code();
    !matches!(code, Some(CannotOpen | DatabaseBusy | DiskFull | OutOfMemory | SystemIoFailure))
}

pub(super) fn document(db: &Connection, hash: &BodyHash) -> Result<Option<DocumentId>> {
    let sql = "SELECT id FROM documents WHERE hash = ?";
    cached(db, sql)?.query_row([&hash.0], |row| row.get(0)).optional()
}

pub(super) fn max_document_id(db: &Connection) -> Result<DocumentId> {
    cached(db, "SELECT coalesce(max(id), 0) FROM documents")?.query_row([], |row| row.get(0))
}

/// A transaction that adds messages. Their terms are inserted at once and everything else on
/// commit, because other writes in between would make FTS5 flush its pending data.
pub(super) struct Batch<'a> {
    transaction: Transaction<'a>,
    first: DocumentId,
    /// The added documents, whose terms have been dropped.
    documents: Vec<(BodyHash, Document)>,
    words: HashSet<String>,
}

impl<'a> Batch<'a> {
    pub(super) fn begin(db: &'a Connection) -> Result<Self> {
        let (transaction, first) = (db.unchecked_transaction()?, max_document_id(db)? + 1);
        Ok(Self { transaction, first, documents: Vec::new(), words: HashSet::new() })
    }

    /// Returns whether a message is in the index or in this batch.
    pub(super) fn contains(&self, hash: &BodyHash) -> Result<bool> {
        Ok(self.documents.iter().any(|(known, _)| known == hash)
            || document(&self.transaction, hash)?.is_some())
    }

    /// Adds a message that is not indexed yet, and returns the size of its document.
    pub(super) fn add(&mut self, hash: BodyHash, message: &[u8]) -> Result<usize> {
        let document = Document::parse(message, &mut self.words);
        let (id, size) = (self.first + self.documents.len() as DocumentId, document.size());
        insert_terms(&self.transaction, id, &document)?;
        self.documents.push((hash, Document { columns: Default::default(), ..document }));
        Ok(size)
    }

    pub(super) fn commit(self) -> Result<()> {
        if self.documents.is_empty() {
            return Ok(());
        }
        let (db, documents) = (&self.transaction, (self.first..).zip(&self.documents));
        for (id, (hash, document)) in documents.clone() {
            cached(db, "INSERT INTO documents (id, hash, partial) VALUES (?, ?, ?)")?
                .execute(params![id, &hash.0, document.partial])?;
        }
        headers::add(db, documents.map(|(id, (_, document))| (id, document.header.as_str())))?;
        vocabulary::add(db, &self.words)?;
        self.transaction.commit()
    }
}

/// Replaces the terms of a message, unless it is no longer in the index.
pub(super) fn replace_terms(db: &Connection, hash: &BodyHash, terms: &Document) -> Result<()> {
    let Some(id) = document(db, hash)? else { return Ok(()) };
    cached(db, "DELETE FROM words WHERE rowid = ?")?.execute([id])?;
    insert_terms(db, id, terms)
}

fn insert_terms(db: &Connection, id: DocumentId, document: &Document) -> Result<()> {
    let sql = "INSERT INTO words (rowid, subject, sender, recipient, cc, bcc, body, names)
               VALUES (?, ?, ?, ?, ?, ?, ?, ?)";
    let [subject, from, to, cc, bcc, body, names] = &document.columns;
    cached(db, sql)?.execute(params![id, subject, from, to, cc, bcc, body, names])?;
    Ok(())
}

/// Returns the metadata value with this name, or 0 if it is not set.
pub(super) fn metadata(db: &Connection, name: &str) -> Result<i64> {
    let mut statement = cached(db, "SELECT value FROM notes WHERE name = ?")?;
    Ok(statement.query_row([name], |row| row.get(0)).optional()?.unwrap_or(0))
}

pub(super) fn set_metadata(db: &Connection, name: &str, value: i64) -> Result<()> {
    if metadata(db, name)? != value {
        cached(db, "REPLACE INTO notes (name, value) VALUES (?, ?)")?
            .execute(params![name, value])?;
    }
    Ok(())
}

/// A set of document ids.
#[derive(Clone)]
pub(super) struct DocumentSet(Vec<bool>);

impl DocumentSet {
    /// Creates a set with all documents or with none.
    pub(super) fn new(db: &Connection, all: bool) -> Result<Self> {
        Ok(Self(vec![all; max_document_id(db)? as usize + 1]))
    }

    pub(super) fn contains(&self, id: DocumentId) -> bool {
        self.0.get(id as usize).is_some_and(|has| *has)
    }

    pub(super) fn insert(&mut self, id: DocumentId) {
        if let Some(has) = self.0.get_mut(id as usize) {
            *has = true;
        }
    }

    pub(super) fn count(&self) -> usize {
        self.0.iter().filter(|has| **has).count()
    }

    pub(super) fn intersect(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(has, other)| *has &= other);
    }

    /// Adds the documents that match an FTS5 expression.
    pub(super) fn add_matching(&mut self, db: &Connection, expression: &str) -> Result<()> {
        self.add(cached(db, "SELECT rowid FROM words WHERE words MATCH ?")?.query([expression])?)
    }

    /// Adds the documents that were only partly indexed.
    pub(super) fn add_partial(&mut self, db: &Connection) -> Result<()> {
        self.add(cached(db, "SELECT id FROM documents WHERE partial")?.query([])?)
    }

    fn add(&mut self, mut rows: rusqlite::Rows<'_>) -> Result<()> {
        while let Some(row) = rows.next()? {
            self.insert(row.get(0)?);
        }
        Ok(())
    }
}
