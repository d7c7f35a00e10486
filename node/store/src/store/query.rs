//! Dispatches read requests.

use bytes::Bytes;
use rusqlite::Connection;

use super::Store;
use crate::{
    BodyHash, ItemParts, MailboxId, Refusal, Request, Response, StoreError,
    bodylog::BodyLog,
    error::OperationError,
    machine::export,
    read,
    stored_body::{StoredBody, load_body, load_header},
};

/// The size up to which a database reader thread loads a body itself. Handing so small a
/// body to another thread would cost as much as loading it.
const MAX_READER_LOAD: u32 = 128 << 10;

/// The result of a read, in which the inner error is a refusal.
pub(super) type QueryResult<T> = Result<Result<T, Refusal>, StoreError>;

impl Store {
    pub(super) async fn read(&self, request: Request) -> Result<Response, StoreError> {
        let result = match request {
            Request::Body { mailbox, body } => {
                self.body(move |db| read::body(db, mailbox, body)).await?
            }
            Request::Header { mailbox, body } => {
                self.load(move |db| read::body(db, mailbox, body), load_header).await?
            }
            Request::Bodies { mailbox, bodies } => {
                let log = self.inner.bodies.clone();
                self.query(move |db| small_bodies(db, &log, mailbox, &bodies)).await?
            }
            Request::SpoolBody { id } => self.body(move |db| read::spool_body(db, id)).await?,
            Request::Submissions(crate::SubmissionQuery::Body(id)) => {
                self.body(move |db| crate::machine::held_body(db, id)).await?
            }
            Request::Search { mailbox, folder, query } => {
                self.search(mailbox, folder, &query).await?
            }
            Request::SearchAttachments { mailbox, folder, text } => {
                self.search_attachments(mailbox, folder, text).await?
            }
            request @ (Request::Sort { .. } | Request::Thread { .. }) => {
                self.sort_or_thread(request).await?
            }
            Request::Items { mailbox, parts: ItemParts { structure: true }, .. } => {
                self.items(mailbox, request).await?
            }
            request @ Request::Objects { .. } => self.objects(request).await?,
            indexed => {
                let caches = self.inner.caches.clone();
                self.query(move |db| read_from_database(db, &caches, indexed)).await?
            }
        };
        Ok(result.unwrap_or_else(Response::Refused))
    }

    pub(super) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> Result<T, OperationError> + Send + 'static,
    ) -> QueryResult<T> {
        let found = self.inner.readers.read(move |db| match query(db) {
            Ok(value) => Ok(Ok(value)),
            Err(OperationError::Refused(refusal)) => Ok(Err(refusal)),
            Err(OperationError::Failed(error)) => Err(error),
        });
        Ok(found.await?)
    }

    /// See [`read::recoverable_items::maintenance_needs`].
    pub(crate) async fn maintenance_needs(
        &self,
        page: (i64, i64),
        now: posthouse_cluster::Timestamp,
    ) -> Result<Vec<(i64, crate::MailboxId, read::recoverable_items::MaintenanceNeeds)>, StoreError>
    {
        Ok(self
            .inner
            .readers
            .read(move |db| Ok(read::recoverable_items::maintenance_needs(db, page, now)?))
            .await?)
    }

    async fn body(
        &self,
        find: impl FnOnce(&Connection) -> Result<StoredBody, OperationError> + Send + 'static,
    ) -> QueryResult<Response> {
        self.load(find, load_body).await
    }

    async fn load(
        &self,
        find: impl FnOnce(&Connection) -> Result<StoredBody, OperationError> + Send + 'static,
        load: fn(&BodyLog, StoredBody) -> Result<Bytes, StoreError>,
    ) -> QueryResult<Response> {
        let bodies = self.inner.bodies.clone();
        let found = self.query(move |db| {
            let stored = find(db)?;
            let loaded = (!stored.exceeds(MAX_READER_LOAD)).then(|| load(&bodies, stored.clone()));
            Ok((stored, loaded))
        });
        let (hash, loaded) = match found.await? {
            Ok((stored, Some(loaded))) => (stored.hash(), loaded),
            Ok((stored, None)) => {
                let (bodies, hash) = (self.inner.bodies.clone(), stored.hash());
                let work = move || load(&bodies, stored);
                (hash, self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)?)
            }
            Err(refusal) => return Ok(Err(refusal)),
        };
        let bytes = match loaded {
            Ok(bytes) => bytes,
            Err(error) => self.repair_body(hash, error).await?,
        };
        Ok(Ok(Response::Body(bytes)))
    }
}

/// Executes [`Request::Bodies`].
fn small_bodies(
    db: &Connection,
    log: &BodyLog,
    mailbox: MailboxId,
    hashes: &[BodyHash],
) -> Result<Response, OperationError> {
    let (mut bodies, mut loaded) = (Vec::with_capacity(hashes.len()), 0);
    for hash in hashes {
        let fits = loaded <= Request::BODIES_BYTES as usize;
        let body = match fits.then(|| read::body(db, mailbox, *hash)) {
            Some(Ok(stored)) if stored.exceeds(Request::BODIES_BYTES) => None,
            Some(Ok(stored)) => load_body(log, stored).ok(),
            None | Some(Err(OperationError::Refused(Refusal::NotFound))) => None,
            Some(Err(error)) => return Err(error),
        };
        loaded += body.as_ref().map_or(0, Bytes::len);
        bodies.push(body);
    }
    Ok(Response::Bodies(bodies))
}

pub(crate) fn read_from_database(
    db: &Connection,
    caches: &read::ReadCaches,
    request: Request,
) -> Result<Response, OperationError> {
    match request {
        Request::Folders { mailbox } => read::folders(db, mailbox),
        Request::Folder { mailbox, name } => read::folder_named(db, mailbox, &name),
        Request::Uids { mailbox, folder } => {
            // Hidden folders are allowed here, because moves and backups list their UIDs too.
            let folder = read::any_folder(db, mailbox, folder)?;
            let (uids, modseq) = caches.uids.uids(db, &folder)?;
            Ok(Response::Uids { uids, modseq })
        }
        Request::Items { mailbox, folder, uids, parts, changed_since } => {
            let folder = read::folder(db, mailbox, folder)?;
            read::items(db, &folder, &uids, parts, changed_since)
        }
        Request::Changes { mailbox, folder, since } => {
            let folder = read::folder(db, mailbox, folder)?;
            read::changes(db, &folder, since, || {
                caches.uids.uids(db, &folder).map(|(uids, _)| uids)
            })
        }
        Request::FetchFlags { mailbox, folder, uids } => {
            let folder = read::folder(db, mailbox, folder)?;
            caches.flags.fetch(db, &folder, &uids)
        }
        Request::Keywords { mailbox, folder } => {
            read::keywords(db, &read::folder(db, mailbox, folder)?)
        }
        Request::EditedDrafts { mailbox, folder, uids } => {
            read::drafts::among(db, &read::folder(db, mailbox, folder)?, uids)
        }
        Request::Documents(query) => read::documents::execute(db, query),
        Request::Quota { mailbox } => read::quota(db, mailbox),
        Request::Submissions(query) => crate::machine::submissions(db, &query),
        Request::Spool { after, limit, due } => read::spool(db, after, limit, due),
        Request::ObjectFolders { mailbox, viewer } => read::object_folders(db, mailbox, viewer),
        Request::ObjectChanges { mailbox, folder, since, limit } => {
            read::object_changes(db, (mailbox, folder), since, limit)
        }
        Request::Archive(query) => read::archive::execute(db, query),
        Request::Recoverable { mailbox, query } => {
            read::recoverable_items::execute(db, mailbox, query)
        }
        Request::Quarantine(query) => read::quarantine::execute(db, &query),
        Request::Export(query) => export(db, query),
        _ => Err(Refusal::Limit("not a read request".into()).into()),
    }
}
