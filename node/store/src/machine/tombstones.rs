//! Records expunged UIDs as tombstones, from which clients learn what has vanished since a modseq
//! (RFC 7162).

use rusqlite::params;

use super::{ApplyContext, OperationError, row};
use crate::{
    UidSet,
    rows::{FolderRow, MailboxRow, cached, signed},
};

/// The maximum number of tombstones per folder. Beyond it, the older half is pruned.
const MAX_TOMBSTONES: u64 = 20_000;

impl ApplyContext<'_> {
    /// Records expunged UIDs at the mailbox's current modseq. The caller must save the folder.
    pub(super) fn add_tombstones(
        &self,
        mailbox: &MailboxRow,
        folder: &mut FolderRow,
        expunged: &UidSet,
    ) -> Result<(), OperationError> {
        let modseq = mailbox.modseq;
        folder.folder.highest_modseq = modseq;
        for (first, last) in &expunged.0 {
            cached(
                self.db,
                "INSERT INTO tombstones (folder, modseq, first, last) VALUES (?, ?, ?, ?)",
            )?
            .execute(params![row(folder), signed(modseq), first, last])?;
        }
        folder.tombstones += expunged.0.len() as u64;
        if folder.tombstones > MAX_TOMBSTONES {
            self.prune_tombstones(folder)?;
        }
        Ok(())
    }

    fn prune_tombstones(&self, folder: &mut FolderRow) -> Result<(), OperationError> {
        let horizon: i64 = cached(
            self.db,
            "SELECT modseq FROM tombstones WHERE folder = ? ORDER BY modseq, first LIMIT 1 OFFSET ?",
        )?
        .query_row([row(folder), signed(folder.tombstones / 2)], |row| row.get(0))?;
        self.prune_edited_drafts(folder, horizon)?;
        let pruned = cached(self.db, "DELETE FROM tombstones WHERE folder = ? AND modseq <= ?")?
            .execute([row(folder), horizon])?;
        cached(self.db, "DELETE FROM objects WHERE folder = ? AND modseq <= ? AND uid = 0")?
            .execute([row(folder), horizon])?;
        folder.tombstones = folder.tombstones.saturating_sub(pruned as u64);
        folder.horizon = crate::rows::unsigned(horizon);
        Ok(())
    }
}
