//! Uploads: blobs that a mailbox keeps for one day without an item.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, params};

use super::super::{Step, Stop, sweep::PORTION};
use crate::{
    EmailChange,
    command::NewBody,
    rows::{cached, signed, unsigned},
};

const KEPT: u64 = 24 * 3600 * 1000;

/// Returns whether there are expired uploads for [`crate::Request::Sweep`] to erase.
pub(crate) fn has_old_uploads(db: &Connection, now: Timestamp) -> rusqlite::Result<bool> {
    cached(db, "SELECT 1 FROM uploads WHERE at < ?")?.exists([signed(now.0.saturating_sub(KEPT))])
}

impl Step<'_> {
    /// Stores an upload. If the limits are exceeded, the oldest uploads are removed
    /// (RFC 8620 §6.1).
    pub(super) fn upload(&self, mailbox: i64, new: &NewBody, at: Timestamp) -> Result<(), Stop> {
        let body = self.take_body(new, 1)?;
        self.hold(mailbox, body)?;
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
            if count > EmailChange::MAX_UPLOADS || bytes > EmailChange::MAX_UPLOADED {
                self.drop_upload(mailbox, other)?;
            }
        }
        cached(self.db, "INSERT INTO uploads (mailbox, body, at) VALUES (?, ?, ?)")?
            .execute(params![mailbox, body, signed(at.0)])?;
        Ok(())
    }

    fn drop_upload(&self, mailbox: i64, body: i64) -> Result<(), Stop> {
        let sql = "DELETE FROM uploads WHERE mailbox = ? AND body = ?";
        match cached(self.db, sql)?.execute([mailbox, body])? {
            0 => Ok(()),
            _ => self.let_go(mailbox, body),
        }
    }

    pub(super) fn drop_uploads(&self, mailbox: i64) -> Result<(), Stop> {
        self.drop_found("SELECT mailbox, body FROM uploads WHERE mailbox = ?", mailbox)
    }

    /// Removes a batch of expired uploads.
    pub(in crate::machine) fn drop_old_uploads(&self) -> Result<(), Stop> {
        let sql = format!(
            "SELECT mailbox, body FROM uploads WHERE at < ? ORDER BY at, mailbox, body LIMIT {PORTION}"
        );
        self.drop_found(&sql, signed(self.at.0.saturating_sub(KEPT)))
    }

    fn drop_found(&self, sql: &str, value: i64) -> Result<(), Stop> {
        let found: Vec<(i64, i64)> = cached(self.db, sql)?
            .query_map([value], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?;
        found.into_iter().try_for_each(|(mailbox, body)| self.drop_upload(mailbox, body))
    }
}
