//! Tracks when items arrived in their folder. UIDs ascend, so it is enough to record a stamp, which
//! is the folder's UIDNEXT with the current time, once a day. Deliveries incur no extra cost.

use super::super::{ApplyContext, OperationError};
use crate::{
    FolderId, Uid, folder_names, read,
    rows::{MailboxRow, recovery_folder::UidStamp},
};

/// The maximum number of stamps per folder. At the limit, every second old stamp is dropped, and
/// its items are attributed to the next stamp.
const MAX_STAMPS: usize = 800;

impl ApplyContext<'_> {
    /// Resets the arrival times after a folder was renamed to a different parent, such as Trash,
    /// because its items have only just arrived there.
    pub(super) fn reset_arrival_times(
        &self,
        mailbox: &MailboxRow,
        from: &str,
        to: &str,
    ) -> Result<(), OperationError> {
        let to = folder_names::normalise(to).unwrap_or_default();
        if folder_names::parents(from).next_back() == folder_names::parents(&to).next_back() {
            return Ok(());
        }
        for folder in read::mail_folders(self.db, mailbox)? {
            if folder.name == to || folder_names::parents(&folder.name).any(|above| above == to) {
                UidStamp::delete_range(self.db, folder.id, (0, Uid::MAX))?;
            }
        }
        Ok(())
    }

    pub(super) fn record_arrivals(
        &self,
        mailbox: &MailboxRow,
        only: &[FolderId],
    ) -> Result<(), OperationError> {
        for folder in read::mail_folders(self.db, mailbox)? {
            if folder.exists == 0 || !(only.is_empty() || only.contains(&folder.id)) {
                continue;
            }
            let stamps = UidStamp::all(self.db, folder.id)?;
            let last = stamps.last();
            if last.is_some_and(|last| last.uid >= folder.uid_next) {
                continue;
            }
            // A clock that is behind must not make items look older.
            let at = last.map_or(self.at, |last| last.at.max(self.at));
            UidStamp { uid: folder.uid_next, at, by: String::new() }.save(self.db, folder.id)?;
            if stamps.len() >= MAX_STAMPS {
                for old in stamps.iter().take(MAX_STAMPS / 2).step_by(2) {
                    UidStamp::delete_range(self.db, folder.id, (old.uid, old.uid))?;
                }
            }
        }
        Ok(())
    }
}
