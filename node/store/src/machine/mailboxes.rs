//! Creates and deletes mailboxes.

use rusqlite::{OptionalExtension, params};

use super::{ApplyContext, OperationError, OperationResult, moves::has_inactive_copy};
use crate::{
    Event, MailboxId, Quota, Refusal, Response,
    default_folders::DEFAULT_MAIL_FOLDERS,
    rows::{MailboxRow, cached, moves::missing_mailbox_refusal, signed, unsigned},
};

/// A sentinel that is stored as the next UIDVALIDITY of a mailbox whose contents were transferred
/// to another user. It prevents the mailbox from being created again.
pub(super) const TRANSFERRED_UID_VALIDITY: u32 = u32::MAX;

impl ApplyContext<'_> {
    /// Applies [`crate::Request::BeginMailbox`].
    pub(super) fn begin_mailbox(&mut self, id: MailboxId, quota: Quota) -> OperationResult {
        if has_inactive_copy(self.db, id)? {
            // No new mailbox is created while an inactive copy from a move exists, because that
            // copy may be the only one left.
            return Err(Refusal::Moving(id).into());
        }
        self.create_mailbox(id, quota, self.uid_validity_from_clock())
    }

    /// Returns a UIDVALIDITY that no earlier mailbox of the same owner has used in any store
    /// (RFC 9051 §2.3.1.1).
    pub(super) fn uid_validity_from_clock(&self) -> u32 {
        u32::try_from(self.at.0 / 1000).unwrap_or(u32::MAX / 2).max(1)
    }

    /// Creates a mailbox, or updates the quota of an existing one. The UIDVALIDITY values of a new
    /// mailbox start at `validity` or above.
    pub(super) fn create_mailbox(
        &mut self,
        id: MailboxId,
        quota: Quota,
        validity: u32,
    ) -> OperationResult {
        let (bytes, items) = (quota.bytes.map(signed), quota.items.map(signed));
        if let Some(mailbox) = MailboxRow::load(self.db, id)? {
            if mailbox.frozen {
                return Err(Refusal::Moving(id).into());
            }
            cached(self.db, "UPDATE mailboxes SET quota_bytes = ?, quota_items = ? WHERE id = ?")?
                .execute(params![bytes, items, mailbox.row])?;
            return Ok(Response::Done);
        }
        match missing_mailbox_refusal(self.db, id)? {
            Refusal::NoSuchMailbox(_) => {}
            refusal => return Err(refusal.into()),
        }
        if self.is_transferred(id)? {
            return Err(Refusal::NoSuchMailbox(id).into());
        }
        let (next_uid_validity, modseq) = self.take_removed_counters(id)?.unwrap_or((1, 0));
        let next_uid_validity = next_uid_validity.max(validity);
        cached(
            self.db,
            "INSERT INTO mailboxes (uuid, quota_bytes, quota_items, modseq, next_validity)
             VALUES (?, ?, ?, ?, ?)",
        )?
        .execute(params![
            id.0.as_bytes(),
            bytes,
            items,
            signed(modseq),
            next_uid_validity
        ])?;
        let mut mailbox = MailboxRow {
            row: self.db.last_insert_rowid(),
            id,
            quota,
            usage: Default::default(),
            modseq: modseq + 1,
            next_uid_validity,
            frozen: false,
        };
        for (name, purpose) in DEFAULT_MAIL_FOLDERS {
            self.add_folder(&mut mailbox, name, purpose, true)?;
        }
        mailbox.save(self.db)?;
        self.events.push(Event::Folders { mailbox: id });
        Ok(Response::Done)
    }

    fn is_transferred(&self, id: MailboxId) -> Result<bool, OperationError> {
        let sql = "SELECT 1 FROM removed_mailboxes WHERE uuid = ? AND next_validity = ?";
        Ok(cached(self.db, sql)?.exists(params![id.0.as_bytes(), TRANSFERRED_UID_VALIDITY])?)
    }

    /// Removes and returns the next UIDVALIDITY and the modseq of a deleted mailbox with this id,
    /// so that a UIDVALIDITY is never reused.
    pub(super) fn take_removed_counters(
        &self,
        id: MailboxId,
    ) -> Result<Option<(u32, u64)>, OperationError> {
        Ok(cached(
            self.db,
            "DELETE FROM removed_mailboxes WHERE uuid = ? RETURNING next_validity, modseq",
        )?
        .query_row([id.0.as_bytes()], |row| Ok((row.get(0)?, unsigned(row.get(1)?))))
        .optional()?)
    }

    /// Completes the deletion of a mailbox: aborts its move, saves its counters and emits an event.
    pub(super) fn on_mailbox_removed(&mut self, mailbox: &MailboxRow) -> OperationResult {
        let id = mailbox.id;
        self.abort_move_of_removed(id)?;
        cached(
            self.db,
            "INSERT INTO removed_mailboxes (uuid, next_validity, modseq) VALUES (?, ?, ?)",
        )?
        .execute(params![
            id.0.as_bytes(),
            mailbox.next_uid_validity,
            signed(mailbox.modseq)
        ])?;
        self.events.push(Event::Folders { mailbox: id });
        Ok(Response::Done)
    }
}
