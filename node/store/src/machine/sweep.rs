//! Folders that were removed, and are erased in portions: one command for hundreds of thousands of items would hold up everybody else
//! in the store.
//!
//! A discarded folder belongs to the negative number of its mailbox. So nobody finds it, and it is still known whose references to
//! bodies its items hold.

use rusqlite::{Connection, params};

use super::{Outcome, Step, Stop, row};
use crate::{
    MailboxId, Response,
    rows::{FolderRow, MailboxRow, cached},
};

/// Items that one command erases: others wait for no more than that.
pub(crate) const PORTION: usize = 500;

impl Step<'_> {
    /// Takes a folder away; its items go later. Usage is the caller's business.
    pub(super) fn discard_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
    ) -> Result<(), Stop> {
        // several may have had the same name
        cached(
            self.db,
            "UPDATE folders SET mailbox = -mailbox, name = id WHERE id = ? AND mailbox = ?",
        )?
        .execute([row(folder), mailbox.row])?;
        Ok(())
    }

    /// [`crate::Request::DiscardMailbox`].
    pub(super) fn discard_mailbox(&mut self, id: MailboxId) -> Outcome {
        let mailbox = self.mailbox(id)?;
        for folder in FolderRow::all(self.db, &mailbox)? {
            self.discard_folder(&mailbox, &folder)?;
        }
        // its number must not be given to another one before its folders are erased
        cached(
            self.db,
            "UPDATE mailboxes SET uuid = ?, used_bytes = 0, used_items = 0 WHERE id = ?",
        )?
        .execute(params![discarded(mailbox.row), mailbox.row])?;
        self.mailbox_is_gone(&mailbox)
    }

    /// [`crate::Request::Sweep`].
    pub(super) fn sweep(&mut self) -> Outcome {
        self.drop_old_uploads()?;
        let mut room = PORTION;
        while room > 0 {
            let Some((owner, mut folder)) = FolderRow::discarded(self.db)? else {
                return Ok(Response::More(false));
            };
            let items = self.first_items(&folder, room)?;
            self.erase_emails(&folder, items.last().map_or(0, |item| item.uid))?;
            for item in &items {
                cached(self.db, "DELETE FROM items WHERE folder = ? AND uid = ?")?
                    .execute(params![row(&folder), item.uid])?;
                self.let_go(owner, item.body)?;
                folder.discount(item);
            }
            if items.len() == room {
                folder.save(self.db)?;
                break;
            }
            room -= items.len() + 1;
            self.erase_discarded(owner, &folder)?;
        }
        Ok(Response::More(is_swept(self.db).map(|swept| !swept)?))
    }

    /// Erases a folder without items, and its mailbox with the last one.
    fn erase_discarded(&self, owner: i64, folder: &FolderRow) -> Result<(), Stop> {
        for sql in [
            "DELETE FROM tombstones WHERE folder = ?",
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
        .execute(params![owner, discarded(owner)])?;
        if erased > 0 {
            self.forget_emails(owner)?;
        }
        Ok(())
    }
}

/// Name of a mailbox that was discarded: no account has such an id.
fn discarded(mailbox: i64) -> [u8; 16] {
    (u128::MAX << 64 | u128::from(mailbox.unsigned_abs())).to_be_bytes()
}

/// Whether nothing is left of what was discarded.
pub(crate) fn is_swept(db: &Connection) -> rusqlite::Result<bool> {
    Ok(!cached(db, "SELECT 1 FROM folders WHERE mailbox < 0 LIMIT 1")?.exists([])?)
}
