//! Purges recoverable items in batches, on request or when they expire.

use super::super::{ApplyContext, OperationError, OperationResult, sweep::BATCH_SIZE};
use crate::{
    AuditAction, DeletedItemRetention, RecoverableFilter, RecoverableResponse, RecoverableScope,
    RecoveryResult, Response, Uid, UidSet,
    rows::{
        FolderRow, MailboxRow,
        recovery_folder::{RecoveryFolder, UidStamp},
    },
};

impl ApplyContext<'_> {
    pub(super) fn purge_recoverable(
        &self,
        mut mailbox: MailboxRow,
        filter: &RecoverableFilter,
        retention: DeletedItemRetention,
    ) -> OperationResult {
        let mut result =
            RecoveryResult { is_on_hold: retention.on_hold, ..RecoveryResult::default() };
        let mut budget = BATCH_SIZE;
        mailbox.modseq += 1;
        for mut recovery_folder in RecoveryFolder::all(self.db, &mailbox)? {
            if retention.on_hold || budget == 0 {
                break;
            }
            let uids = recovery_folder.selected_uids(self.db, RecoverableScope::All, filter)?;
            let erased =
                self.purge_uids(&mut mailbox, &mut recovery_folder.row, &uids, &mut budget)?;
            if erased > 0 {
                self.audit_bulk(
                    &mailbox,
                    AuditAction::Purged,
                    (recovery_folder.origin.title, None),
                    erased,
                )?;
            }
            result.items += erased;
        }
        if result.items > 0 {
            mailbox.save(self.db)?;
        }
        Ok(Response::Recoverable(RecoverableResponse::Processed(RecoveryResult {
            more: budget == 0,
            ..result
        })))
    }

    pub(super) fn expire(
        &self,
        mut mailbox: MailboxRow,
        retention: DeletedItemRetention,
    ) -> OperationResult {
        let mut budget = BATCH_SIZE - self.expire_audit_log(&mailbox, BATCH_SIZE)?;
        let Some(cutoff) = retention.expiry_cutoff(self.at) else {
            return Ok(Response::More(budget == 0));
        };
        mailbox.modseq += 1;
        for mut recovery_folder in
            FolderRow::all(self.db, &mailbox)?.into_iter().filter(FolderRow::is_recovery_folder)
        {
            let id = recovery_folder.folder.id;
            if budget == 0 || UidStamp::first(self.db, id)?.is_some_and(|first| first.at > cutoff) {
                continue;
            }
            let unexpired = UidStamp::all(self.db, id)?.into_iter().find(|stamp| stamp.at > cutoff);
            let last = unexpired.map_or(Uid::MAX, |unexpired| unexpired.uid.saturating_sub(1));
            let old = UidSet(vec![(1, last)]);
            self.purge_uids(&mut mailbox, &mut recovery_folder, &old, &mut budget)?;
            if budget > 0 && last < Uid::MAX {
                UidStamp::delete_range(self.db, id, (0, last))?;
                // Raise the modseq so that a mailbox move copies the folder's properties again.
                recovery_folder.folder.highest_modseq = mailbox.modseq;
                recovery_folder.save(self.db)?;
            }
        }
        mailbox.save(self.db)?;
        Ok(Response::More(budget == 0))
    }

    /// Applies [`crate::RecoverableChange::ResetFutureStamps`]. Items expire in the order of their
    /// UIDs, so a stamp from the future would also keep all later items of its folder.
    pub(super) fn reset_future_stamps(&self, mut mailbox: MailboxRow) -> OperationResult {
        self.reset_future_days()?;
        mailbox.modseq += 1;
        for mut row in FolderRow::all(self.db, &mailbox)? {
            let mut stamps = UidStamp::all(self.db, row.folder.id)?;
            stamps.retain(|stamp| stamp.at > self.at);
            if row.is_recovery_folder() && !stamps.is_empty() {
                // Raise the modseq so that a mailbox move copies the folder's properties again.
                row.folder.highest_modseq = mailbox.modseq;
                row.save(self.db)?;
            }
            for stamp in stamps {
                UidStamp { at: self.at, ..stamp }.save(self.db, row.folder.id)?;
            }
        }
        mailbox.save(self.db)?;
        Ok(Response::Done)
    }

    /// Purges up to `budget` items, reduces `budget` accordingly and returns the number of purged
    /// items. Purging a whole recovery folder counts as one item against the budget, because the
    /// folder is only discarded here and the sweep erases its items later.
    fn purge_uids(
        &self,
        mailbox: &mut MailboxRow,
        recovery_folder: &mut FolderRow,
        uids: &UidSet,
        budget: &mut usize,
    ) -> Result<u64, OperationError> {
        if uids.0 == [(1, Uid::MAX)] {
            self.discard_folder(mailbox, recovery_folder)?;
            *budget -= 1;
            return Ok(recovery_folder.folder.exists.into());
        }
        let items = self.first_items_in(recovery_folder, uids, *budget)?;
        self.remove_recoverable(mailbox, recovery_folder, &items)?;
        *budget -= items.len();
        Ok(items.len() as u64)
    }
}
