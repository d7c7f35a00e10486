//! Replaces drafts, and records which UIDs are versions of the same draft.

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    EditedDraft, FolderId, MailboxId, NewItem, Refusal, Uid, UidSet,
    command::NewBody,
    read,
    rows::{FolderRow, cached, signed},
};

/// The maximum number of UID ranges in [`EditedDraft::intermediate`].
const MAX_RANGES: usize = 128;

impl ApplyContext<'_> {
    /// Applies [`crate::Request::ReplaceDraft`].
    pub(super) fn replace_draft(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        uid: Uid,
        draft: NewItem,
        bodies: &[NewBody],
    ) -> OperationResult {
        let before = self.folder(&self.mailbox(mailbox)?, folder)?;
        let old = self.select(&before, &UidSet::from_uids([uid]))?.pop();
        let old = old.ok_or(Refusal::PreconditionFailed)?;
        let appended = self.append(mailbox, &before.folder.name, vec![draft], bodies)?;
        let latest = before.folder.uid_next;
        let edited = self.mailbox(mailbox)?.modseq;
        let record = match read::drafts::by_latest(self.db, &before, uid)? {
            Some(mut earlier) => {
                earlier.intermediate.push(uid);
                if earlier.intermediate.0.len() > MAX_RANGES {
                    earlier.intermediate.0.remove(0);
                }
                EditedDraft { latest, edited, ..earlier }
            }
            None => EditedDraft {
                first: uid,
                intermediate: UidSet::default(),
                latest,
                created: old.received,
                edited,
            },
        };
        self.put_edited_draft(&before, &record)?;
        self.remove(mailbox, folder, |_, _| Ok(vec![old]))?;
        Ok(appended)
    }

    /// Stores a record, in place of the one with the same first version.
    pub(super) fn put_edited_draft(
        &self,
        folder: &FolderRow,
        draft: &EditedDraft,
    ) -> Result<(), OperationError> {
        let sql = "INSERT OR REPLACE INTO edited_drafts
                   (folder, latest, first, intermediate, created, edited) VALUES (?, ?, ?, ?, ?, ?)";
        cached(self.db, sql)?.execute(params![
            row(folder),
            draft.latest,
            draft.first,
            postcard::to_vec(&draft.intermediate)?,
            signed(draft.created.0),
            signed(draft.edited)
        ])?;
        Ok(())
    }

    /// Deletes the records of drafts whose last tombstone is about to be pruned. A client that has
    /// missed that tombstone is told of every missing UID, which includes the first version.
    pub(super) fn prune_edited_drafts(
        &self,
        folder: &FolderRow,
        horizon: i64,
    ) -> Result<(), OperationError> {
        let sql = "DELETE FROM edited_drafts WHERE folder = ?1 AND latest IN (
                   SELECT d.latest FROM tombstones t CROSS JOIN edited_drafts d
                   WHERE t.folder = ?1 AND t.modseq <= ?2
                   AND d.folder = ?1 AND d.latest BETWEEN t.first AND t.last)";
        cached(self.db, sql)?.execute([row(folder), horizon])?;
        Ok(())
    }
}
