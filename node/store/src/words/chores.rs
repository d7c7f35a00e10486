//! Background maintenance of an index, in tasks that are short enough for a query to wait for one.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::{
    Fault,
    file::{self, DocumentId},
    index::{Index, PORTION, Source},
    map::Map,
    pieces::exactly,
    vocabulary::{self, LISTS},
};
use crate::{
    BodyHash,
    outcome::Stop,
    rows::{cached, signed, unsigned},
};

/// The interval between scans for deleted messages. Searches never return deleted messages, even
/// while the index still has them.
const DAY: Duration = Duration::from_secs(24 * 3600);
/// The terms of deleted messages are removed from the file after this time, or when they make up a
/// tenth of all messages. This requires rewriting the whole index.
const WEEK: Duration = Duration::from_secs(7 * 24 * 3600);
/// The number of documents that one task checks.
const DOCUMENTS: u32 = 4096;
/// The number of pages that one task rewrites.
const PAGES: i32 = 256;

/// The metadata keys for the time of the last scan for deleted messages, the mailbox's modseq at
/// that time, the number of deleted messages that await a rewrite, and the time since which they
/// have waited.
const LOOKED: &str = "looked";
const MODSEQ: &str = "modseq";
const REMOVED: &str = "removed";
const SINCE: &str = "since";

/// The next task of an indexing job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Chore {
    /// Starts the job and looks for new messages.
    Begin,
    Read,
    /// Removes the documents of deleted messages, starting after this document.
    Forget(DocumentId),
    /// Rewrites the index without the terms of deleted messages.
    Rewrite,
    /// Removes the words of deleted messages from this vocabulary list.
    Sift(u32),
    /// The job is complete. `again` is set if work remains for a later job.
    Done {
        again: bool,
    },
}

impl Index {
    /// Runs one task and returns the next.
    pub(super) fn work(
        &mut self,
        source: &Source<'_>,
        chore: Chore,
        now: Timestamp,
    ) -> Result<Chore, Fault> {
        match chore {
            Chore::Begin => {
                self.try_again();
                Ok(Chore::Read)
            }
            Chore::Read => self.read_on(source, now),
            Chore::Forget(after) => self.forget(source, after, now),
            Chore::Rewrite => {
                let before = self.db.total_changes();
                self.db.execute("INSERT INTO words (words, rank) VALUES ('merge', ?)", [-PAGES])?;
                // FTS5 signals that there was nothing to merge by making fewer than two changes.
                Ok(if self.db.total_changes() - before < 2 { Chore::Sift(0) } else { chore })
            }
            Chore::Sift(list) if list < LISTS => {
                let all = self.db.unchecked_transaction()?;
                vocabulary::merge(&all, list, |word| {
                    cached(&all, "SELECT 1 FROM words WHERE words MATCH ?")?.exists([exactly(word)])
                })?;
                all.commit()?;
                Ok(Chore::Sift(list + 1))
            }
            Chore::Sift(_) => {
                file::set_note(&self.db, REMOVED, 0)?;
                self.done(source)
            }
            Chore::Done { .. } => Ok(chore),
        }
    }

    fn read_on(&mut self, source: &Source<'_>, now: Timestamp) -> Result<Chore, Fault> {
        let folders = source.folders()?;
        self.map.keep(&folders);
        self.list(source, &folders, false)?;
        let is_last = self.map.unread.is_empty();
        self.read(source, usize::MAX, PORTION)?;
        let (all, mut merged) = (self.db.unchecked_transaction()?, 0);
        for list in 0..LISTS {
            if merged < LISTS / 8 && vocabulary::has_grown(&all, list)? {
                vocabulary::merge(&all, list, |_| Ok(true))?;
                merged += 1;
            }
        }
        all.commit()?;
        if !is_last || merged > 0 {
            return Ok(Chore::Read);
        }
        if self.map.is_read() {
            self.map.save(&self.db)?;
        }
        if self.has_changed(source)? && self.is_older(LOOKED, DAY, now)? {
            // Record the modseq now, so that the next scan finds messages that are deleted during
            // this one.
            file::set_note(&self.db, MODSEQ, -signed(source.mailbox.modseq))?;
            return Ok(Chore::Forget(0));
        }
        self.rewrite_if_due(source, now)
    }

    fn forget(
        &mut self,
        source: &Source<'_>,
        after: DocumentId,
        now: Timestamp,
    ) -> Result<Chore, Fault> {
        let sql = "SELECT id, hash FROM documents WHERE id > ? ORDER BY id LIMIT ?";
        let some: Vec<(DocumentId, [u8; 32])> = cached(&self.db, sql)?
            .query_map([after, DOCUMENTS], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?;
        let Some(&(last, _)) = some.last() else {
            // The stored modseq is negative until the scan completes.
            file::set_note(&self.db, MODSEQ, file::note(&self.db, MODSEQ)?.abs())?;
            file::set_note(&self.db, LOOKED, signed(now.0))?;
            return self.rewrite_if_due(source, now);
        };
        let (all, mut gone) = (self.db.unchecked_transaction()?, 0);
        for (id, hash) in some {
            if !holds(source, BodyHash(hash))? {
                cached(&all, "DELETE FROM documents WHERE id = ?")?.execute([id])?;
                cached(&all, "DELETE FROM words WHERE rowid = ?")?.execute([id])?;
                gone += 1;
            }
        }
        if gone > 0 {
            let waiting = file::note(&all, REMOVED)?;
            if waiting == 0 {
                file::set_note(&all, SINCE, signed(now.0))?;
            }
            file::set_note(&all, REMOVED, waiting + gone)?;
            // The ids of the removed documents may be reused.
            (self.map, self.last) = (Map::default(), None);
        }
        all.commit()?;
        Ok(Chore::Forget(last))
    }

    fn rewrite_if_due(&self, source: &Source<'_>, now: Timestamp) -> Result<Chore, Fault> {
        let removed = file::note(&self.db, REMOVED)?;
        let are_many = unsigned(removed) * 10 >= source.mailbox.usage.items;
        if removed > 0 && (are_many || self.is_older(SINCE, WEEK, now)?) {
            return Ok(Chore::Rewrite);
        }
        self.done(source)
    }

    fn done(&self, source: &Source<'_>) -> Result<Chore, Fault> {
        let waits = self.has_changed(source)? || file::note(&self.db, REMOVED)? > 0;
        Ok(Chore::Done { again: waits || !self.map.is_read() })
    }

    fn has_changed(&self, source: &Source<'_>) -> rusqlite::Result<bool> {
        Ok(file::note(&self.db, MODSEQ)? != signed(source.mailbox.modseq))
    }

    /// Returns whether the stored time is at least `than` away from now. This also covers a clock
    /// that was set back.
    fn is_older(&self, note: &str, than: Duration, now: Timestamp) -> rusqlite::Result<bool> {
        let then = Timestamp(unsigned(file::note(&self.db, note)?));
        Ok(now.since(then).max(then.since(now)) >= than)
    }
}

fn holds(source: &Source<'_>, hash: BodyHash) -> Result<bool, Stop> {
    let sql = "SELECT 1 FROM bodies b JOIN mailbox_bodies m ON m.body = b.id
               WHERE b.hash = ? AND m.mailbox = ?";
    Ok(cached(source.db, sql)?.exists(params![&hash.0, source.mailbox.row])?)
}
