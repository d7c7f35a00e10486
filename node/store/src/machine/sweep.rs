//! Erases deleted folders in batches. A single command for hundreds of thousands of items would
//! block all other requests to the store.
//!
//! A discarded folder is assigned to the negated row id of its mailbox. This hides the folder while
//! preserving which mailbox its body references belong to.

use rusqlite::{Connection, params};

use super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    MailboxId, Response,
    rows::{FolderRow, MailboxRow, cached},
};

/// The number of items that one command erases, which bounds the delay for other requests.
pub(crate) const BATCH_SIZE: usize = 500;

impl ApplyContext<'_> {
    /// Hides a folder, whose items are erased later. The caller must update the quota usage.
    pub(super) fn discard_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
    ) -> Result<(), OperationError> {
        // The id replaces the name, because several discarded folders may have had the same name.
        cached(
            self.db,
            "UPDATE folders SET mailbox = -mailbox, name = id WHERE id = ? AND mailbox = ?",
        )?
        .execute([row(folder), mailbox.row])?;
        Ok(())
    }

    /// Applies [`crate::Request::DiscardMailbox`].
    pub(super) fn discard_mailbox(&mut self, id: MailboxId) -> OperationResult {
        let mailbox = self.mailbox(id)?;
        for folder in FolderRow::all(self.db, &mailbox)? {
            self.discard_folder(&mailbox, &folder)?;
        }
        // Keep the row, so that its id is not reused before the folders are erased.
        cached(
            self.db,
            "UPDATE mailboxes SET uuid = ?, used_bytes = 0, used_items = 0 WHERE id = ?",
        )?
        .execute(params![discarded_id(mailbox.row), mailbox.row])?;
        self.on_mailbox_removed(&mailbox)
    }

    /// Applies [`crate::Request::Sweep`].
    pub(super) fn sweep(&mut self) -> OperationResult {
        self.drop_expired_uploads()?;
        self.drop_expired_versions()?;
        let mut budget = BATCH_SIZE;
        while budget > 0 {
            let Some((owner, mut folder)) = FolderRow::next_discarded(self.db)? else {
                return Ok(Response::More(false));
            };
            let items = self.first_items(&folder, budget)?;
            self.erase_emails(&folder, items.last().map_or(0, |item| item.uid))?;
            for item in &items {
                cached(self.db, "DELETE FROM items WHERE folder = ? AND uid = ?")?
                    .execute(params![row(&folder), item.uid])?;
                self.unlink_body(owner, item.body)?;
                folder.subtract_from_counters(item);
            }
            if items.len() == budget {
                folder.save(self.db)?;
                break;
            }
            budget -= items.len() + 1;
            self.erase_discarded(owner, &folder)?;
        }
        Ok(Response::More(is_swept(self.db).map(|swept| !swept)?))
    }

    /// Erases an empty discarded folder, and its discarded mailbox if this was the last folder.
    fn erase_discarded(&self, owner: i64, folder: &FolderRow) -> Result<(), OperationError> {
        self.drop_folder_versions(owner, row(folder))?;
        for sql in [
            "DELETE FROM tombstones WHERE folder = ?",
            "DELETE FROM edited_drafts WHERE folder = ?",
            "DELETE FROM objects WHERE folder = ?",
            "DELETE FROM properties WHERE folder = ?",
            "DELETE FROM folders WHERE id = ?",
        ] {
            cached(self.db, sql)?.execute([row(folder)])?;
        }
        let erased = cached(
            self.db,
            "DELETE FROM mailboxes WHERE id = ?1 AND uuid = ?2
             AND NOT EXISTS (SELECT 1 FROM folders WHERE mailbox = -?1)",
        )?
        .execute(params![owner, discarded_id(owner)])?;
        if erased > 0 {
            self.erase_mailbox_metadata(owner)?;
        }
        Ok(())
    }
}

/// Returns the id of a discarded mailbox. No account has such an id.
fn discarded_id(mailbox: i64) -> [u8; 16] {
    (u128::MAX << 64 | u128::from(mailbox.unsigned_abs())).to_be_bytes()
}

/// Returns whether all discarded folders have been erased.
pub(crate) fn is_swept(db: &Connection) -> rusqlite::Result<bool> {
    Ok(!cached(db, "SELECT 1 FROM folders WHERE mailbox < 0 LIMIT 1")?.exists([])?)
}
