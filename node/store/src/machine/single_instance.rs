//! Single-instance storage: each message body is stored once and has a reference count.

use rusqlite::{OptionalExtension, params};

use super::{ApplyContext, OperationError};
use crate::{command::NewBody, rows::cached};

impl ApplyContext<'_> {
    /// Inserts a body from a command unless it exists, adds `references` to its count, and returns
    /// its row id.
    pub(super) fn insert_body(
        &self,
        body: &NewBody,
        references: usize,
    ) -> Result<i64, OperationError> {
        let known: Option<i64> = cached(self.db, "SELECT id FROM bodies WHERE hash = ?")?
            .query_row([&body.hash.0], |row| row.get(0))
            .optional()?;
        if let Some(row) = known {
            self.add_references(row, references)?;
            return Ok(row);
        }
        cached(self.db, "INSERT INTO bodies (hash, size, refs, inline) VALUES (?, ?, ?, ?)")?
            .execute(params![&body.hash.0, body.size, references as i64, body.inline.is_some()])?;
        let row = self.db.last_insert_rowid();
        cached(self.db, "INSERT INTO structures (body, bytes) VALUES (?, ?)")?
            .execute(params![row, &body.structure[..]])?;
        if let Some(bytes) = &body.inline {
            cached(self.db, "INSERT INTO small_bodies (body, bytes) VALUES (?, ?)")?
                .execute(params![row, &bytes[..]])?;
        }
        Ok(row)
    }

    pub(super) fn add_references(
        &self,
        body: i64,
        references: usize,
    ) -> Result<(), OperationError> {
        cached(self.db, "UPDATE bodies SET refs = refs + ? WHERE id = ?")?
            .execute([references as i64, body])?;
        Ok(())
    }

    /// Records that one more item of the mailbox references the body.
    pub(super) fn link_body(&self, mailbox: i64, body: i64) -> Result<(), OperationError> {
        cached(
            self.db,
            "INSERT INTO mailbox_bodies (body, mailbox, refs) VALUES (?, ?, 1)
             ON CONFLICT (body, mailbox) DO UPDATE SET refs = refs + 1",
        )?
        .execute([body, mailbox])?;
        Ok(())
    }

    /// Returns the number of items in the mailbox that reference the body.
    pub(super) fn mailbox_references(
        &self,
        mailbox: i64,
        body: i64,
    ) -> Result<i64, OperationError> {
        let sql = "SELECT refs FROM mailbox_bodies WHERE body = ? AND mailbox = ?";
        let count =
            cached(self.db, sql)?.query_row([body, mailbox], |row| row.get(0)).optional()?;
        Ok(count.unwrap_or(0))
    }

    /// Releases the reference that one item of the mailbox has to the body.
    pub(super) fn unlink_body(&self, mailbox: i64, body: i64) -> Result<(), OperationError> {
        let remaining: Option<i64> = cached(
            self.db,
            "UPDATE mailbox_bodies SET refs = refs - 1 WHERE body = ? AND mailbox = ?
             RETURNING refs",
        )?
        .query_row([body, mailbox], |row| row.get(0))
        .optional()?;
        if remaining.is_some_and(|remaining| remaining <= 0) {
            cached(self.db, "DELETE FROM mailbox_bodies WHERE body = ? AND mailbox = ?")?
                .execute([body, mailbox])?;
        }
        self.drop_reference(body)
    }

    /// Releases one reference, and deletes the body with the last one.
    pub(super) fn drop_reference(&self, body: i64) -> Result<(), OperationError> {
        let remaining: Option<i64> =
            cached(self.db, "UPDATE bodies SET refs = refs - 1 WHERE id = ? RETURNING refs")?
                .query_row([body], |row| row.get(0))
                .optional()?;
        if remaining.is_some_and(|remaining| remaining <= 0) {
            for sql in [
                "DELETE FROM bodies WHERE id = ?",
                "DELETE FROM structures WHERE body = ?",
                "DELETE FROM small_bodies WHERE body = ?",
            ] {
                cached(self.db, sql)?.execute([body])?;
            }
        }
        Ok(())
    }
}
