//! Keeps the recent versions of objects, against which concurrent edits are merged.
//!
//! The versions of an object have no gaps: once it has one, every change adds another, and only the
//! oldest are removed.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, params};

use super::{ApplyContext, OperationError, sweep::BATCH_SIZE};
use crate::{
    ObjectRow,
    rows::{ItemRow, cached, signed},
};

/// The time for which a version is kept after it has been replaced.
const RETENTION_MILLIS: u64 = 30 * 24 * 3600 * 1000;
/// The maximum number of versions in a mailbox.
pub(crate) const MAX_VERSIONS: i64 = 1000;
/// The maximum total size of the versions in a mailbox, which do not count towards its quota.
const MAX_BYTES: i64 = 64 << 20;

/// Returns whether there are expired versions for [`crate::Request::Sweep`] to erase.
pub(crate) fn has_expired_versions(db: &Connection, now: Timestamp) -> rusqlite::Result<bool> {
    cached(db, "SELECT 1 FROM object_versions WHERE replaced < ?")?
        .exists([signed(now.0.saturating_sub(RETENTION_MILLIS))])
}

impl ApplyContext<'_> {
    /// Keeps a version that is about to be replaced, if that is requested or if the object already
    /// has earlier versions.
    pub(super) fn keep_version(
        &self,
        mailbox: i64,
        object: &ObjectRow,
        item: &ItemRow,
        is_requested: bool,
    ) -> Result<(), OperationError> {
        let id = signed(object.id.0);
        let sql = "SELECT 1 FROM object_versions WHERE mailbox = ? AND object = ?";
        if !is_requested && !cached(self.db, sql)?.exists([mailbox, id])? {
            return Ok(());
        }
        let sql = "INSERT OR IGNORE INTO object_versions
            (mailbox, object, modseq, schedule, flags, changed_by, stored, replaced, size, body)
            VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
        let inserted = cached(self.db, sql)?.execute(params![
            mailbox,
            id,
            signed(object.modseq),
            signed(object.schedule),
            object.facts.flags,
            object.changed_by.map(|device| device.0.cast_signed()),
            signed(item.received.0),
            signed(self.at.0),
            item.size,
            item.body
        ])?;
        self.add_references(item.body, inserted)?;
        let sql = "SELECT 1 FROM (SELECT count(*) AS versions, sum(size) AS bytes
            FROM object_versions WHERE mailbox = ?) WHERE versions > ? OR bytes > ?";
        let oldest = "mailbox = ? ORDER BY replaced, modseq, object LIMIT 1";
        while cached(self.db, sql)?.exists([mailbox, MAX_VERSIONS, MAX_BYTES])? {
            self.drop_selected_versions(oldest, &[mailbox])?;
        }
        Ok(())
    }

    pub(super) fn drop_object_versions(
        &self,
        mailbox: i64,
        object: &ObjectRow,
    ) -> Result<(), OperationError> {
        self.drop_selected_versions("mailbox = ? AND object = ?", &[mailbox, signed(object.id.0)])
    }

    pub(super) fn drop_folder_versions(
        &self,
        mailbox: i64,
        folder: i64,
    ) -> Result<(), OperationError> {
        let condition = "mailbox = ? AND object IN (SELECT id FROM objects WHERE folder = ?)";
        self.drop_selected_versions(condition, &[mailbox, folder])
    }

    pub(super) fn drop_mailbox_versions(&self, mailbox: i64) -> Result<(), OperationError> {
        self.drop_selected_versions("mailbox = ?", &[mailbox])
    }

    /// Removes a batch of expired versions.
    pub(super) fn drop_expired_versions(&self) -> Result<(), OperationError> {
        let condition = "replaced < ? ORDER BY replaced, mailbox, object, modseq LIMIT ?";
        let limit = signed(self.at.0.saturating_sub(RETENTION_MILLIS));
        self.drop_selected_versions(condition, &[limit, BATCH_SIZE as i64])
    }

    /// Removes the selected versions and all that precede them.
    fn drop_selected_versions(
        &self,
        condition: &str,
        values: &[i64],
    ) -> Result<(), OperationError> {
        let sql = format!("SELECT mailbox, object, modseq FROM object_versions WHERE {condition}");
        let keys: Vec<[i64; 3]> = cached(self.db, &sql)?
            .query_map(rusqlite::params_from_iter(values), |row| {
                Ok([row.get(0)?, row.get(1)?, row.get(2)?])
            })?
            .collect::<Result<_, _>>()?;
        let sql = "DELETE FROM object_versions WHERE mailbox = ? AND object = ? AND modseq <= ?
            RETURNING body";
        for key in keys {
            let bodies: Vec<i64> = cached(self.db, sql)?
                .query_map(key, |row| row.get(0))?
                .collect::<Result<_, _>>()?;
            bodies.into_iter().try_for_each(|body| self.drop_reference(body))?;
        }
        Ok(())
    }
}
