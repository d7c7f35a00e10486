//! Uploads: blobs that a mailbox keeps for one day without an item.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, params};

use super::super::{ApplyContext, OperationError, sweep::BATCH_SIZE};
use crate::{
    EmailChange,
    command::NewBody,
    rows::{cached, signed, unsigned},
};

const RETENTION_MILLIS: u64 = EmailChange::UPLOAD_RETENTION.as_millis() as u64;

/// Returns whether there are expired uploads for [`crate::Request::Sweep`] to erase.
pub(crate) fn has_expired_uploads(db: &Connection, now: Timestamp) -> rusqlite::Result<bool> {
    cached(db, "SELECT 1 FROM uploads WHERE at < ?")?
        .exists([signed(now.0.saturating_sub(RETENTION_MILLIS))])
}

impl ApplyContext<'_> {
    /// Stores an upload. If the limits are exceeded, the oldest uploads are removed
    /// (RFC 8620 §6.1).
    pub(super) fn upload(
        &self,
        mailbox: i64,
        new: &NewBody,
        at: Timestamp,
    ) -> Result<(), OperationError> {
        let body = self.insert_body(new, 1)?;
        self.link_body(mailbox, body)?;
        // A repeated upload of the same blob is stored once and restarts its retention period.
        self.drop_upload(mailbox, body)?;
        let sql = "SELECT u.body, b.size FROM uploads u JOIN bodies b ON b.id = u.body
                   WHERE u.mailbox = ? ORDER BY u.at DESC, b.hash";
        let others: Vec<(i64, i64)> = cached(self.db, sql)?
            .query_map([mailbox], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?;
        let mut bytes = u64::from(new.size);
        for (count, (other, size)) in (2..).zip(others) {
            bytes += unsigned(size);
            if count > EmailChange::MAX_UPLOADS || bytes > EmailChange::MAX_UPLOAD_BYTES {
                self.drop_upload(mailbox, other)?;
            }
        }
        cached(self.db, "INSERT INTO uploads (mailbox, body, at) VALUES (?, ?, ?)")?
            .execute(params![mailbox, body, signed(at.0)])?;
        Ok(())
    }

    fn drop_upload(&self, mailbox: i64, body: i64) -> Result<(), OperationError> {
        let sql = "DELETE FROM uploads WHERE mailbox = ? AND body = ?";
        match cached(self.db, sql)?.execute([mailbox, body])? {
            0 => Ok(()),
            _ => self.unlink_body(mailbox, body),
        }
    }

    pub(super) fn drop_uploads(&self, mailbox: i64) -> Result<(), OperationError> {
        self.drop_selected_uploads("SELECT mailbox, body FROM uploads WHERE mailbox = ?", mailbox)
    }

    /// Removes a batch of expired uploads.
    pub(in crate::machine) fn drop_expired_uploads(&self) -> Result<(), OperationError> {
        let sql = format!(
            "SELECT mailbox, body FROM uploads WHERE at < ? ORDER BY at, mailbox, body LIMIT {BATCH_SIZE}"
        );
        self.drop_selected_uploads(&sql, signed(self.at.0.saturating_sub(RETENTION_MILLIS)))
    }

    fn drop_selected_uploads(&self, sql: &str, value: i64) -> Result<(), OperationError> {
        let found: Vec<(i64, i64)> = cached(self.db, sql)?
            .query_map([value], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?;
        found.into_iter().try_for_each(|(mailbox, body)| self.drop_upload(mailbox, body))
    }
}
