//! The open index of one mailbox, which indexes messages and answers queries.

use std::{collections::HashSet, path::Path};

use rusqlite::{Connection, OptionalExtension, params};

use super::{
    Fault, InBodies, Matches, Words,
    document::Document,
    file::{self, Set},
    map::{Map, UNREAD, Unread},
};
use crate::{
    BodyHash, FolderId, Uid,
    bodylog::BodyLog,
    outcome::Stop,
    read::{self, StoredBody},
    rows::{FolderRow, MailboxRow, cached, signed},
    store::query::load,
};

/// A query first indexes the pending messages if there are at most this many.
pub(super) const FEW: usize = 1000;
/// If more messages are pending, a query indexes only this many of the newest, because the rest
/// would take too long anyway.
pub(super) const NEWEST: usize = 128;
/// The maximum number of bytes that a query indexes. See [`MailboxIndex::index_pending`].
const PATIENCE: usize = 16 << 20;
/// The maximum number of bytes per transaction, and therefore per background task.
pub(super) const PORTION: usize = 512 << 10;
/// The cost of each message in addition to its text.
const EACH: usize = 1024;

/// A snapshot of one mailbox in the store's database.
pub(super) struct Source<'a> {
    pub db: &'a Connection,
    pub bodies: &'a BodyLog,
    pub mailbox: MailboxRow,
}

impl Source<'_> {
    /// Returns the mailbox's mail folders.
    pub(super) fn folders(&self) -> Result<Vec<FolderRow>, Stop> {
        let mut all = FolderRow::all(self.db, &self.mailbox)?;
        all.retain(|row| row.folder.is_there() && row.folder.purpose.is_mail());
        Ok(all)
    }

    fn body(&self, folder: FolderId, uid: Uid) -> Result<Option<i64>, Stop> {
        Ok(cached(self.db, "SELECT body FROM items WHERE folder = ? AND uid = ?")?
            .query_row(params![signed(folder.0), uid], |row| row.get(0))
            .optional()?)
    }

    fn stored(&self, item: Unread) -> Result<Option<StoredBody>, Stop> {
        self.body(item.folder, item.uid)?.map(|body| read::stored(self.db, body)).transpose()
    }

    /// Appends the body row ids of the items that still exist. `uids` must be in ascending order.
    fn bodies(&self, folder: &FolderRow, uids: &[Uid], bodies: &mut Vec<i64>) -> Result<(), Stop> {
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

pub(super) struct Index {
    pub db: Connection,
    pub map: Map,
    /// The result of the last IMAP search, kept until the index changes. IMAP repeats the same
    /// search for each UID range of a folder.
    pub last: Option<(FolderId, InBodies)>,
}

impl Index {
    pub(super) fn open(path: &Path) -> rusqlite::Result<Self> {
        Ok(Self { db: file::open(path)?, map: Map::default(), last: None })
    }

    /// See [`DocumentMap::list`].
    pub(super) fn list(
        &mut self,
        source: &Source<'_>,
        folders: &[FolderRow],
        whole: bool,
    ) -> Result<(), Fault> {
        if self.map.list((source.db, &self.db), folders, whole)? {
            self.last = None;
        }
        Ok(())
    }

    /// Indexes the newest pending messages. It stops after `max` messages, or when their terms plus
    /// a fraction of their size reach `bytes`.
    pub(super) fn read(
        &mut self,
        source: &Source<'_>,
        mut most: usize,
        mut bytes: usize,
    ) -> Result<(), Fault> {
        while most > 0 && bytes > 0 && !self.map.unread.is_empty() {
            let (mut documents, mut words) = (Vec::<(BodyHash, Document)>::new(), HashSet::new());
            let (mut items, mut size) = (Vec::new(), 0);
            while most > 0
                && size < bytes.min(PORTION)
                && let Some(item) = self.map.unread.pop()
            {
                (most, size) = (most - 1, size + EACH);
                let Some(stored) = source.stored(item)? else { continue };
                let hash = stored.hash();
                let is_known = documents.iter().any(|(known, _)| *known == hash)
                    || file::document(&self.db, &hash)?.is_some();
                if !is_known {
                    let Ok(message) = load(source.bodies, stored) else {
                        // The store fetches the body from another replica by itself.
                        self.map.failed.push(item);
                        continue;
                    };
                    let document = Document::of(&message, &mut words);
                    size += document.size() + message.len() / 32;
                    documents.push((hash, document));
                }
                items.push((item, hash));
            }
            file::add(&self.db, &documents, &words)?;
            for (item, hash) in items {
                self.map.link(item, file::document(&self.db, &hash)?.unwrap_or(UNREAD));
            }
            (self.last, bytes) = (None, bytes.saturating_sub(size));
        }
        self.map.unread.shrink_to(2 * self.map.unread.len());
        Ok(())
    }

    /// Queues the messages whose bodies could not be read for another attempt.
    pub(super) fn try_again(&mut self) {
        self.map.unread.extend(std::mem::take(&mut self.map.failed));
    }

    /// Returns the messages that match the query. `expression` is the query's FTS5 expression.
    pub(super) fn matches(
        &mut self,
        source: &Source<'_>,
        (words, expression): (&Words, &str),
        may_write: bool,
    ) -> Result<Matches, Fault> {
        let folders = source.folders()?;
        self.map.keep(&folders);
        self.list(source, &folders, true)?;
        if may_write {
            if self.map.unread.is_empty() {
                self.try_again();
            }
            self.read(source, if self.map.unread.len() <= FEW { FEW } else { NEWEST }, PATIENCE)?;
        }
        let is_blank = words.text.trim().is_empty();
        let mut found = Set::new(&self.db, is_blank)?;
        if !expression.is_empty() {
            found.add_matching(&self.db, expression)?;
        }
        let mut bodies = Vec::new();
        for folder in &folders {
            let items = self.map.items(folder.folder.id).iter();
            let uids: Vec<_> =
                items.filter(|(_, id)| found.has(*id)).map(|(uid, _)| *uid).collect();
            source.bodies(folder, &uids, &mut bodies)?;
        }
        bodies.sort_unstable();
        bodies.dedup();
        Ok(Matches { bodies, complete: is_blank || self.map.is_read() })
    }
}
