//! The open index of one mailbox, which indexes messages and answers queries.

use std::path::Path;

use rusqlite::{Connection, OptionalExtension, params};

use super::{
    FullTextMatches, FullTextQuery, IndexError,
    blob_cache::BlobCache,
    database::{self, Batch, DocumentSet},
    document_map::{DocumentMap, NOT_INDEXED, PendingItem},
    substring::CachedMatches,
};
use crate::{
    FolderId, Uid,
    bodylog::BodyLog,
    error::OperationError,
    read,
    rows::{FolderRow, MailboxRow, cached, signed},
    stored_body::{StoredBody, load_body},
};

/// A query first indexes the pending messages if there are at most this many.
pub(super) const MAX_FOREGROUND_MESSAGES: usize = 1000;
/// If more messages are pending, a query indexes only this many of the newest, because the rest
/// would take too long anyway.
pub(super) const NEWEST_MESSAGES: usize = 128;
/// The maximum number of bytes that are indexed while a query waits. See
/// [`MailboxIndex::index_pending`] for how they are counted.
const MAX_FOREGROUND_BYTES: usize = 16 << 20;
/// The maximum number of bytes per transaction, and therefore per background task. Each
/// transaction sorts and writes its distinct words, so larger ones cost less per message.
pub(super) const BATCH_BYTES: usize = 2 << 20;
/// The cost of each message in addition to its text.
const MESSAGE_OVERHEAD_BYTES: usize = 1024;

/// A snapshot of one mailbox in the store's database.
pub(super) struct StoreSnapshot<'a> {
    pub db: &'a Connection,
    pub bodies: &'a BodyLog,
    pub mailbox: MailboxRow,
    /// Returns whether background work should end early, because a query is waiting for the index.
    pub should_yield: &'a dyn Fn() -> bool,
}

impl StoreSnapshot<'_> {
    /// Returns the mailbox's mail folders.
    pub(super) fn folders(&self) -> Result<Vec<FolderRow>, OperationError> {
        let mut all = FolderRow::all(self.db, &self.mailbox)?;
        all.retain(|row| row.folder.is_present() && row.folder.purpose.is_mail());
        Ok(all)
    }

    fn body(&self, folder: FolderId, uid: Uid) -> Result<Option<i64>, OperationError> {
        Ok(cached(self.db, "SELECT body FROM items WHERE folder = ? AND uid = ?")?
            .query_row(params![signed(folder.0), uid], |row| row.get(0))
            .optional()?)
    }

    fn stored(&self, item: PendingItem) -> Result<Option<StoredBody>, OperationError> {
        self.body(item.folder, item.uid)?.map(|body| read::stored_body(self.db, body)).transpose()
    }

    /// Appends the body row ids of the items that still exist. `uids` must be in ascending order.
    fn bodies(
        &self,
        folder: &FolderRow,
        uids: &[Uid],
        bodies: &mut Vec<i64>,
    ) -> Result<(), OperationError> {
        let id = folder.folder.id;
        if uids.len() <= folder.folder.exists as usize / 8 {
            for uid in uids {
                bodies.extend(self.body(id, *uid)?);
            }
            return Ok(());
        }
        let sql = "SELECT uid, body FROM items WHERE folder = ? ORDER BY uid";
        let mut statement = cached(self.db, sql)?;
        let (mut rows, mut wanted) = (statement.query([signed(id.0)])?, uids.iter().peekable());
        while let Some(row) = rows.next()? {
            let uid: Uid = row.get(0)?;
            while wanted.next_if(|wanted| **wanted < uid).is_some() {}
            if wanted.peek() == Some(&&uid) {
                bodies.push(row.get(1)?);
            }
        }
        Ok(())
    }
}

pub(super) struct MailboxIndex {
    pub db: Connection,
    pub map: DocumentMap,
    /// The result of the last IMAP search, which IMAP repeats for each UID range of a folder.
    pub last_substring_query: Option<CachedMatches>,
    pub vocabulary: BlobCache,
    pub headers: BlobCache,
}

impl MailboxIndex {
    pub(super) fn open(path: &Path) -> rusqlite::Result<Self> {
        Ok(Self {
            db: database::open(path)?,
            map: DocumentMap::default(),
            last_substring_query: None,
            vocabulary: BlobCache::default(),
            headers: BlobCache::default(),
        })
    }

    /// See [`DocumentMap::list`].
    pub(super) fn list_items(
        &mut self,
        source: &StoreSnapshot<'_>,
        folders: &[FolderRow],
        full: bool,
    ) -> Result<(), IndexError> {
        if self.map.list((source.db, &self.db), folders, full)? {
            self.last_substring_query = None;
        }
        Ok(())
    }

    /// Indexes the newest pending messages. It stops after `max` messages, or when their terms plus
    /// a fraction of their size reach `bytes`.
    pub(super) fn index_pending(
        &mut self,
        source: &StoreSnapshot<'_>,
        mut max: usize,
        mut bytes: usize,
    ) -> Result<(), IndexError> {
        while max > 0 && bytes > 0 && !self.map.pending.is_empty() {
            let (mut batch, mut items, mut size) = (Batch::begin(&self.db)?, Vec::new(), 0);
            while max > 0
                && size < bytes.min(BATCH_BYTES)
                && let Some(item) = self.map.pending.pop()
            {
                size += MESSAGE_OVERHEAD_BYTES;
                max = if (source.should_yield)() { 0 } else { max - 1 };
                let Some(stored) = source.stored(item)? else { continue };
                let hash = stored.hash();
                if !batch.contains(&hash)? {
                    let Ok(message) = load_body(source.bodies, stored) else {
                        // The item is retried later. In the meantime, the store fetches the body
                        // from another replica by itself.
                        self.map.failed.push(item);
                        continue;
                    };
                    size += batch.add(hash, &message)? + message.len() / 32;
                }
                items.push((item, hash));
            }
            batch.commit()?;
            for (item, hash) in items {
                self.map.link(item, database::document(&self.db, &hash)?.unwrap_or(NOT_INDEXED));
            }
            bytes = bytes.saturating_sub(size);
        }
        self.map.pending.shrink_to(2 * self.map.pending.len());
        Ok(())
    }

    /// Queues the messages whose bodies could not be read for another attempt.
    pub(super) fn retry_failed(&mut self) {
        self.map.pending.extend(std::mem::take(&mut self.map.failed));
    }

    /// Returns the messages that match the query. `expression` is the query's FTS5 expression.
    pub(super) fn matches(
        &mut self,
        source: &StoreSnapshot<'_>,
        (query, expression): (&FullTextQuery, &str),
        may_write: bool,
    ) -> Result<FullTextMatches, IndexError> {
        let folders = source.folders()?;
        self.map.retain_folders(&folders);
        self.list_items(source, &folders, true)?;
        if may_write {
            if self.map.pending.is_empty() {
                self.retry_failed();
            }
            self.index_pending(
                source,
                if self.map.pending.len() <= MAX_FOREGROUND_MESSAGES {
                    MAX_FOREGROUND_MESSAGES
                } else {
                    NEWEST_MESSAGES
                },
                MAX_FOREGROUND_BYTES,
            )?;
        }
        let is_blank = query.text.trim().is_empty();
        let mut found = DocumentSet::new(&self.db, is_blank)?;
        if !expression.is_empty() {
            found.add_matching(&self.db, expression)?;
        }
        let mut bodies = Vec::new();
        for folder in &folders {
            let items = self.map.items(folder.folder.id).iter();
            let uids: Vec<_> =
                items.filter(|(_, id)| found.contains(*id)).map(|(uid, _)| *uid).collect();
            source.bodies(folder, &uids, &mut bodies)?;
        }
        bodies.sort_unstable();
        bodies.dedup();
        Ok(FullTextMatches { bodies, complete: is_blank || self.map.is_fully_indexed() })
    }
}
