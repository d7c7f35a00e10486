//! Withholds recoverable items from the users of their mailbox.

use super::super::{ApplyContext, OperationResult};
use crate::{
    RecoverableItemId, Response, UidSet,
    rows::{MailboxRow, recovery_folder::RecoveryFolder},
};

impl ApplyContext<'_> {
    /// Applies [`crate::RecoverableChange::SetRestricted`].
    pub(super) fn set_restricted(
        &self,
        mut mailbox: MailboxRow,
        items: &[RecoverableItemId],
        is_restricted: bool,
    ) -> OperationResult {
        mailbox.modseq += 1;
        for mut recovery_folder in RecoveryFolder::all(self.db, &mailbox)? {
            let (named, old) = (recovery_folder.uids_among(items), &recovery_folder.restricted);
            let new = match is_restricted {
                true => UidSet::from_ranges(old.0.iter().chain(&named.0).copied()),
                false => old.minus(&named),
            };
            if new != *old {
                recovery_folder.restricted = new;
                recovery_folder.save_restricted(self.db)?;
                // Raise the modseq so that a mailbox move copies the folder's properties again.
                recovery_folder.row.folder.highest_modseq = mailbox.modseq;
                recovery_folder.row.save(self.db)?;
            }
        }
        mailbox.save(self.db)?;
        Ok(Response::Done)
    }
}
