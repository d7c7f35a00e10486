//! Keeps the blobs of an index table decompressed between searches. Clients search one folder after
//! another, and decompression would take most of the time of each search.

use std::ops::ControlFlow;

use rusqlite::{Connection, Result};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::compression::decompress;
use crate::rows::cached;

/// The limit for one table, so that a large mailbox leaves room for others.
const MAX_TABLE_BYTES: usize = 8 << 20;
/// The bytes that all caches of the process share.
static BUDGET: Semaphore = Semaphore::const_new(32 << 20);

/// The first blobs of one table. It must always be used with the same connection, which must be the
/// only one that writes.
#[derive(Default)]
pub(super) struct BlobCache {
    /// The connection's count of changed rows when the blobs were read.
    changes: u64,
    blobs: Vec<(Vec<u8>, SemaphorePermit<'static>)>,
    bytes: usize,
    /// The row id of the last cached blob, or 0.
    last_row: i64,
}

impl BlobCache {
    /// Passes each blob to `visit` until that breaks. `sql` must select the row id and the blob of
    /// the rows after the id that is its parameter, in ascending order.
    pub(super) fn scan(
        &mut self,
        db: &Connection,
        sql: &str,
        mut visit: impl FnMut(&[u8]) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        if self.changes != db.total_changes() {
            *self = Self { changes: db.total_changes(), ..Self::default() };
        }
        for (blob, _) in &self.blobs {
            if visit(blob)?.is_break() {
                return Ok(());
            }
        }
        let mut statement = cached(db, sql)?;
        let mut rows = statement.query([self.last_row])?;
        let mut has_room = true;
        while let Some(row) = rows.next()? {
            let blob = decompress(row.get_ref(1)?.as_blob()?)?;
            if visit(&blob)?.is_break() {
                break;
            }
            has_room = has_room && self.try_keep(row.get(0)?, blob);
        }
        Ok(())
    }

    fn try_keep(&mut self, row: i64, blob: Vec<u8>) -> bool {
        if self.bytes + blob.len() > MAX_TABLE_BYTES {
            return false;
        }
        let Ok(permit) = BUDGET.try_acquire_many(blob.len() as u32) else { return false };
        self.bytes += blob.len();
        self.last_row = row;
        self.blobs.push((blob, permit));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::{super::compression::compress, *};

    #[test]
    fn scan_visits_every_current_blob_once_and_keeps_only_what_fits() {
        let db = Connection::open_in_memory().unwrap();
        db.execute_batch("CREATE TABLE blobs (data BLOB)").unwrap();
        let insert = |byte: u8, size: usize| {
            let blob = compress(&vec![byte; size]).unwrap();
            db.execute("INSERT INTO blobs VALUES (?)", [blob]).unwrap();
        };
        let mut cache = BlobCache::default();
        let mut scan = |stop_at: u8| {
            let mut visited = Vec::new();
            let sql = "SELECT rowid, data FROM blobs WHERE rowid > ? ORDER BY rowid";
            let visit = |blob: &[u8]| {
                visited.push(blob[0]);
                Ok(if blob[0] == stop_at {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                })
            };
            cache.scan(&db, sql, visit).unwrap();
            (visited, cache.blobs.len())
        };
        for (byte, size) in [(1, 10), (2, 10), (3, MAX_TABLE_BYTES), (4, 10)] {
            insert(byte, size);
        }
        assert_eq!(scan(2), (vec![1, 2], 1));
        assert_eq!(scan(0), (vec![1, 2, 3, 4], 2));
        assert_eq!(scan(0), (vec![1, 2, 3, 4], 2));
        assert_eq!(scan(1), (vec![1], 2));
        // The new row reuses the id of a cached one.
        db.execute("DELETE FROM blobs WHERE rowid > 1", []).unwrap();
        insert(5, 10);
        assert_eq!(scan(0), (vec![1, 5], 2));
    }
}
