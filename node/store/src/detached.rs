//! Reads the files of a replica that no longer belongs to a Raft group.

use std::{
    io,
    path::{Path, PathBuf},
};

use posthouse_cluster::{
    Environment, MachineError,
    env::OpenMode,
    sqlite::{Database, ReaderPool},
};
use rusqlite::Connection;

use crate::{
    MailboxId, Request, Response, StoreError, SubmissionQuery,
    bodylog::{self, BodyLog},
    error::{OperationResult, into_response},
    machine::held_body,
    read::{self, ReadCaches},
    schema::{DATABASE_FILE, MIGRATIONS},
    store::query::read_from_database,
    stored_body::load_body,
};

/// A read-only copy of a store.
pub struct DetachedStore {
    readers: ReaderPool,
    bodies: BodyLog,
}

impl DetachedStore {
    /// Gives the database in `copy` the message bodies of the stopped replica in `replica`, without
    /// using disk space. This function blocks.
    pub fn link_bodies(replica: &Path, copy: &Path) -> io::Result<()> {
        bodylog::link_files(replica, copy)
    }

    /// Opens the copy in `folder`.
    pub async fn open(env: &Environment, folder: PathBuf) -> Result<Self, StoreError> {
        let own_env = env.clone();
        let opened = env.blocking(move || -> Result<Self, StoreError> {
            let path = folder.join(DATABASE_FILE);
            if !path.exists() {
                return Err(StoreError::Damaged(format!("{} is missing", path.display())));
            }
            // An earlier release may have written the copy.
            let _migrated = Database::open(&path, MIGRATIONS)?;
            let readers = ReaderPool::open(&own_env, &path, 1)?;
            // The running replica may be appending to the last file.
            let bodies = BodyLog::open_with(own_env, &folder, OpenMode::Read)?;
            Ok(Self { readers, bodies })
        });
        opened.await.map_err(StoreError::Unavailable)?
    }

    /// Lists the mailboxes, including those that a move has frozen.
    pub async fn mailboxes(&self) -> Result<Vec<MailboxId>, StoreError> {
        Ok(self.readers.read(|db| Ok(read::mailbox_ids(db)?)).await?)
    }

    /// Executes a request that lists items or reads a body. Objects are listed without content.
    pub async fn request(&self, request: Request) -> Result<Response, StoreError> {
        let bodies = self.bodies.clone();
        Ok(self.readers.read(move |db| into_response(execute(db, &bodies, request))).await?)
    }
}

fn execute(db: &Connection, bodies: &BodyLog, request: Request) -> OperationResult {
    let stored = match request {
        Request::Body { mailbox, body } => read::body(db, mailbox, body)?,
        Request::SpoolBody { id } => read::spool_body(db, id)?,
        Request::Submissions(SubmissionQuery::Body(id)) => held_body(db, id)?,
        Request::Objects { mailbox, folder, selector, after, content: false } => {
            let (found, more) = read::objects(db, (mailbox, folder), &selector, &after, false)?;
            let objects = found.into_iter().map(|(object, _)| object).collect();
            return Ok(Response::Objects { objects, more });
        }
        request => return read_from_database(db, &ReadCaches::default(), request),
    };
    let body = load_body(bodies, stored);
    Ok(Response::Body(body.map_err(|error| MachineError::Corrupt(error.to_string()))?))
}
