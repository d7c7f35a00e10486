//! Dispatches read requests.

use bytes::Bytes;
use rusqlite::Connection;

use super::Store;
use crate::{
    BodyHash, Parts, Refusal, Request, Response, StoreError,
    bodylog::BodyLog,
    machine::export,
    outcome::Stop,
    read::{self, StoredBody},
};

/// The result of a read, in which the inner error is a refusal.
pub(super) type Answered<T> = Result<Result<T, Refusal>, StoreError>;

impl Store {
    pub(super) async fn read(&self, request: Request) -> Result<Response, StoreError> {
        let answered = match request {
            Request::Body { mailbox, body } => {
                self.body(move |db| read::body(db, mailbox, body)).await?
            }
            Request::SpoolBody { id } => self.body(move |db| read::spool_body(db, id)).await?,
            Request::Search { mailbox, folder, query } => {
                self.search(mailbox, folder, &query).await?
            }
            request @ (Request::Sort { .. } | Request::Thread { .. }) => {
                self.arrange(request).await?
            }
            Request::Items { mailbox, parts: Parts { structure: true }, .. } => {
                self.items(mailbox, request).await?
            }
            request @ Request::Objects { .. } => self.objects(request).await?,
            indexed => {
                let memory = self.inner.memory.clone();
                self.query(move |db| from_index(db, &memory, indexed)).await?
            }
        };
        Ok(answered.unwrap_or_else(Response::Refused))
    }

    pub(super) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> Result<T, Stop> + Send + 'static,
    ) -> Answered<T> {
        let found = self.inner.readers.read(move |db| match query(db) {
            Ok(value) => Ok(Ok(value)),
            Err(Stop::Refused(refusal)) => Ok(Err(refusal)),
            Err(Stop::Failed(error)) => Err(error),
        });
        Ok(found.await?)
    }

    /// See [`read::recoverable_items::maintenance_needs`].
    pub(crate) async fn chores(
        &self,
        which: (i64, i64),
        now: posthouse_cluster::Timestamp,
    ) -> Result<Vec<(i64, crate::MailboxId, read::bin::Chores)>, StoreError> {
        Ok(self.inner.readers.read(move |db| Ok(read::bin::chores(db, which, now)?)).await?)
    }

    async fn body(
        &self,
        find: impl FnOnce(&Connection) -> Result<StoredBody, Stop> + Send + 'static,
    ) -> Answered<Response> {
        let stored = match self.query(find).await? {
            Ok(stored) => stored,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let (hash, bodies) = (stored.hash(), self.inner.bodies.clone());
        let loaded = self
            .inner
            .env
            .blocking(move || load(&bodies, stored))
            .await
            .map_err(StoreError::Unavailable)?;
        let bytes = match loaded {
            Ok(bytes) => bytes,
            Err(error) => self.mend_read(hash, error).await?,
        };
        Ok(Ok(Response::Body(bytes)))
    }
}

pub(crate) fn from_index(
    db: &Connection,
    memory: &read::Memory,
    request: Request,
) -> Result<Response, Stop> {
    match request {
        Request::Folders { mailbox } => read::folders(db, mailbox),
        Request::Folder { mailbox, name } => read::folder_named(db, mailbox, &name),
        Request::Uids { mailbox, folder } => {
            // Moves and backups also send this request for recovery folders.
            let folder = read::any_folder(db, mailbox, folder)?;
            let (uids, modseq) = memory.uids.uids(db, &folder)?;
            Ok(Response::Uids { uids, modseq })
        }
        Request::Items { mailbox, folder, uids, parts, changed_since } => {
            let folder = read::folder(db, mailbox, folder)?;
            read::items(db, &folder, &uids, parts, changed_since)
        }
        Request::Changes { mailbox, folder, since } => {
            let folder = read::folder(db, mailbox, folder)?;
            read::changes(db, &folder, since, || {
                memory.uids.uids(db, &folder).map(|(uids, _)| uids)
            })
        }
        Request::Marks { mailbox, folder, uids } => {
            let folder = read::folder(db, mailbox, folder)?;
            memory.marks.of(db, &folder, &uids)
        }
        Request::Keywords { mailbox, folder } => {
            read::keywords(db, &read::folder(db, mailbox, folder)?)
        }
        Request::Quota { mailbox } => read::quota(db, mailbox),
        Request::Submissions(which) => crate::machine::submissions(db, &which),
        Request::Spool { after, limit, due } => read::spool(db, after, limit, due),
        Request::ObjectFolders { mailbox, viewer } => read::object_folders(db, mailbox, viewer),
        Request::ObjectChanges { mailbox, folder, since, limit } => {
            read::object_changes(db, (mailbox, folder), since, limit)
        }
        Request::Archive(question) => read::archive::answer(db, question),
        Request::Bin { mailbox, question } => read::bin::answer(db, mailbox, question),
        Request::Export(what) => export(db, what),
        _ => Err(Refusal::Limit("not a reading request".into()).into()),
    }
}

/// Returns the bytes of a body after verifying its hash. This function blocks.
pub(crate) fn load(bodies: &BodyLog, stored: StoredBody) -> Result<Bytes, StoreError> {
    match stored {
        StoredBody::Logged(hash) => Ok(bodies.get(hash)?),
        StoredBody::Inline(hash, bytes) => match verified(hash, &bytes) {
            true => Ok(bytes),
            // If the inline copy is corrupt, the body log may hold a repaired copy from another
            // replica.
            false => bodies
                .get(hash)
                .map_err(|_| StoreError::Damaged(format!("body {hash:?} does not match its hash"))),
        },
    }
}

pub(super) fn verified(hash: BodyHash, bytes: &[u8]) -> bool {
    blake3::hash(bytes).as_bytes() == &hash.0
}
