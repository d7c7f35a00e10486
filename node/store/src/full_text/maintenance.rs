//! Background maintenance of an index, in tasks that are short enough for a query to wait for one.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::{
    IndexError,
    database::{self, DocumentId},
    document_map::DocumentMap,
    headers,
    index::{BATCH_BYTES, MailboxIndex, StoreSnapshot},
    substring::exact_expression,
    vocabulary::{self, LIST_COUNT},
};
use crate::{
    BodyHash,
    error::OperationError,
    rows::{cached, signed, unsigned},
};

/// The interval between scans for deleted messages. Searches never return deleted messages, even
/// while the index still has them.
const PRUNE_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The terms of deleted messages are removed from the file after this time, or when they make up a
/// tenth of all messages. This requires rewriting the whole index.
const MAX_REWRITE_DELAY: Duration = Duration::from_secs(7 * 24 * 3600);
/// The number of documents that one task checks.
const PRUNE_BATCH_SIZE: u32 = 4096;
/// The number of pages that one task rewrites.
const MERGE_PAGES: i32 = 256;

/// The metadata keys for the time of the last scan for deleted messages, the mailbox's modseq at
/// that time, the number of deleted messages that await a rewrite, and the time since which they
/// have waited.
const LAST_PRUNE_KEY: &str = "looked";
const MODSEQ_KEY: &str = "modseq";
const REMOVED_COUNT_KEY: &str = "removed";
const REMOVED_SINCE_KEY: &str = "since";

/// The next task of an indexing job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexTask {
    /// Starts the job and looks for new messages.
    Begin,
    IndexMessages,
    /// Removes the documents of deleted messages, starting after this document.
    Prune(DocumentId),
    /// Rewrites the index without the terms of deleted messages.
    Rewrite,
    /// Removes the words of deleted messages from this vocabulary list.
    PruneVocabulary(u32),
    /// The job is complete. `again` is set if work remains for a later job.
    Done {
        again: bool,
    },
}

impl MailboxIndex {
    /// Runs one task and returns the next.
    pub(super) fn run_task(
        &mut self,
        source: &StoreSnapshot<'_>,
        task: IndexTask,
        now: Timestamp,
    ) -> Result<IndexTask, IndexError> {
        match task {
            IndexTask::Begin => {
                self.retry_failed();
                Ok(IndexTask::IndexMessages)
            }
            IndexTask::IndexMessages => self.index_batch(source, now),
            IndexTask::Prune(after) => self.prune(source, after, now),
            IndexTask::Rewrite => {
                let before = self.db.total_changes();
                self.db.execute(
                    "INSERT INTO words (words, rank) VALUES ('merge', ?)",
                    [-MERGE_PAGES],
                )?;
                // FTS5 signals that there was nothing to merge by making fewer than two changes.
                Ok(if self.db.total_changes() - before < 2 {
                    IndexTask::PruneVocabulary(0)
                } else {
                    task
                })
            }
            IndexTask::PruneVocabulary(list) if list < LIST_COUNT => {
                let all = self.db.unchecked_transaction()?;
                vocabulary::merge(&all, list, |word| {
                    cached(&all, "SELECT 1 FROM words WHERE words MATCH ?")?
                        .exists([exact_expression(word)])
                })?;
                all.commit()?;
                Ok(IndexTask::PruneVocabulary(list + 1))
            }
            IndexTask::PruneVocabulary(_) => {
                database::set_metadata(&self.db, REMOVED_COUNT_KEY, 0)?;
                self.done(source)
            }
            IndexTask::Done { .. } => Ok(task),
        }
    }

    fn index_batch(
        &mut self,
        source: &StoreSnapshot<'_>,
        now: Timestamp,
    ) -> Result<IndexTask, IndexError> {
        let folders = source.folders()?;
        self.map.retain_folders(&folders);
        self.list_items(source, &folders, false)?;
        self.index_pending(source, usize::MAX, BATCH_BYTES)?;
        let (all, mut merged) = (self.db.unchecked_transaction()?, 0);
        for list in 0..LIST_COUNT {
            if merged < LIST_COUNT / 8 && vocabulary::needs_merge(&all, list)? {
                vocabulary::merge(&all, list, |_| Ok(true))?;
                merged += 1;
            }
        }
        all.commit()?;
        // Mail that arrived during this batch is left to a later job, so that a mailbox with
        // continuous delivery neither keeps its turn nor is indexed in small batches.
        if !self.map.pending.is_empty() || merged == LIST_COUNT / 8 {
            return Ok(IndexTask::IndexMessages);
        }
        if self.map.is_fully_indexed() {
            self.map.save(&self.db)?;
        }
        if self.has_changed(source)? && self.is_older(LAST_PRUNE_KEY, PRUNE_INTERVAL, now)? {
            // Record the modseq now, so that the next scan finds messages that are deleted during
            // this one.
            database::set_metadata(&self.db, MODSEQ_KEY, -signed(source.mailbox.modseq))?;
            return Ok(IndexTask::Prune(0));
        }
        self.rewrite_if_due(source, now)
    }

    fn prune(
        &mut self,
        source: &StoreSnapshot<'_>,
        after: DocumentId,
        now: Timestamp,
    ) -> Result<IndexTask, IndexError> {
        let sql = "SELECT id, hash FROM documents WHERE id > ? ORDER BY id LIMIT ?";
        let batch: Vec<(DocumentId, [u8; 32])> = cached(&self.db, sql)?
            .query_map([after, PRUNE_BATCH_SIZE], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?;
        let Some(&(last, _)) = batch.last() else {
            // The stored modseq is negative until the scan completes.
            database::set_metadata(
                &self.db,
                MODSEQ_KEY,
                database::metadata(&self.db, MODSEQ_KEY)?.abs(),
            )?;
            database::set_metadata(&self.db, LAST_PRUNE_KEY, signed(now.0))?;
            return self.rewrite_if_due(source, now);
        };
        let (all, mut removed) = (self.db.unchecked_transaction()?, Vec::new());
        for (id, hash) in batch {
            if !mailbox_has_body(source, BodyHash(hash))? {
                cached(&all, "DELETE FROM documents WHERE id = ?")?.execute([id])?;
                cached(&all, "DELETE FROM words WHERE rowid = ?")?.execute([id])?;
                removed.push(id);
            }
        }
        if !removed.is_empty() {
            headers::remove(&all, &removed)?;
            let pending = database::metadata(&all, REMOVED_COUNT_KEY)?;
            if pending == 0 {
                database::set_metadata(&all, REMOVED_SINCE_KEY, signed(now.0))?;
            }
            database::set_metadata(&all, REMOVED_COUNT_KEY, pending + removed.len() as i64)?;
            // The ids of the removed documents may be reused, so the cached data that refers to
            // document ids is discarded.
            (self.map, self.last_substring_query) = (DocumentMap::default(), None);
        }
        all.commit()?;
        Ok(IndexTask::Prune(last))
    }

    fn rewrite_if_due(
        &self,
        source: &StoreSnapshot<'_>,
        now: Timestamp,
    ) -> Result<IndexTask, IndexError> {
        let removed = database::metadata(&self.db, REMOVED_COUNT_KEY)?;
        let are_many = unsigned(removed) * 10 >= source.mailbox.usage.items;
        if removed > 0 && (are_many || self.is_older(REMOVED_SINCE_KEY, MAX_REWRITE_DELAY, now)?) {
            return Ok(IndexTask::Rewrite);
        }
        self.done(source)
    }

    fn done(&self, source: &StoreSnapshot<'_>) -> Result<IndexTask, IndexError> {
        let is_pending =
            self.has_changed(source)? || database::metadata(&self.db, REMOVED_COUNT_KEY)? > 0;
        Ok(IndexTask::Done { again: is_pending || !self.map.is_fully_indexed() })
    }

    fn has_changed(&self, source: &StoreSnapshot<'_>) -> rusqlite::Result<bool> {
        Ok(database::metadata(&self.db, MODSEQ_KEY)? != signed(source.mailbox.modseq))
    }

    /// Returns whether the time stored under `key` differs from `now` by at least `than`. The
    /// difference counts in either direction, in case the clock was set back.
    fn is_older(&self, key: &str, than: Duration, now: Timestamp) -> rusqlite::Result<bool> {
        let then = Timestamp(unsigned(database::metadata(&self.db, key)?));
        Ok(now.since(then).max(then.since(now)) >= than)
    }
}

fn mailbox_has_body(source: &StoreSnapshot<'_>, hash: BodyHash) -> Result<bool, OperationError> {
    let sql = "SELECT 1 FROM bodies b JOIN mailbox_bodies m ON m.body = b.id
               WHERE b.hash = ? AND m.mailbox = ?";
    Ok(cached(source.db, sql)?.exists(params![&hash.0, source.mailbox.row])?)
}
