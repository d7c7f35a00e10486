//! Tracks when items arrived in their folder. UIDs ascend, so it is enough to record each folder's
//! UIDNEXT once a day, and deliveries incur no extra cost.

use super::super::{Step, Stop, names};
use crate::{
    FolderId, Uid, read,
    rows::{MailboxRow, sack::Stamp},
};

/// The maximum number of stamps per folder. At the limit, every second old stamp is dropped, and
/// its items are attributed to the next stamp.
const NOTES: usize = 800;

impl Step<'_> {
    /// Resets the arrival times after a folder was renamed to a different parent, such as Trash,
    /// because its items have only just arrived there.
    pub(super) fn forget_entries(
        &self,
        mailbox: &MailboxRow,
        from: &str,
        to: &str,
    ) -> Result<(), Stop> {
        let to = names::normal(to).unwrap_or_default();
        if names::parents(from).next_back() == names::parents(&to).next_back() {
            return Ok(());
        }
        for folder in read::mail_folders(self.db, mailbox)? {
            if folder.name == to || names::parents(&folder.name).any(|above| above == to) {
                Stamp::forget(self.db, folder.id, (0, Uid::MAX))?;
            }
        }
        Ok(())
    }

    pub(super) fn note_entries(&self, mailbox: &MailboxRow, only: &[FolderId]) -> Result<(), Stop> {
        for folder in read::mail_folders(self.db, mailbox)? {
            if folder.exists == 0 || !(only.is_empty() || only.contains(&folder.id)) {
                continue;
            }
            let notes = Stamp::all(self.db, folder.id)?;
            let last = notes.last();
            if last.is_some_and(|last| last.uid >= folder.uid_next) {
                continue;
            }
            // A clock that is behind must not make items look older.
            let at = last.map_or(self.at, |last| last.at.max(self.at));
            Stamp { uid: folder.uid_next, at, by: String::new() }.save(self.db, folder.id)?;
            if notes.len() >= NOTES {
                for old in notes.iter().take(NOTES / 2).step_by(2) {
                    Stamp::forget(self.db, folder.id, (old.uid, old.uid))?;
                }
            }
        }
        Ok(())
    }
}
