//! Transfers the mailbox of a deleted user to another mailbox in the same store, in batches.
//!
//! At any time each message is in exactly one of the two mailboxes, and its body stays in place, so
//! an interruption neither loses nor duplicates anything. INBOX is transferred last, so that the
//! mailbox accepts mail until it is deleted.

use rusqlite::params;

use super::{
    ApplyContext, OperationError, OperationResult, items::check_uid_space,
    mailboxes::TRANSFERRED_UID_VALIDITY, objects, row,
};
use crate::{
    Folder, FolderId, FolderUse, MailboxId, Property, Refusal, Response, UidSet,
    folder_names::{self, INBOX, NameLimits},
    read,
    rows::{FolderRow, MailboxRow, cached, signed},
};

/// The number of items that one command transfers, which bounds the delay for other requests.
pub(crate) const BATCH_SIZE: usize = 500;
/// The length to which a folder name is truncated if it does not fit below the target folder.
const TRUNCATED_NAME_BYTES: usize = 100;

impl ApplyContext<'_> {
    /// Applies [`crate::Request::TransferMailbox`].
    pub(super) fn transfer_mailbox(
        &mut self,
        from: MailboxId,
        to: MailboxId,
        under: &str,
    ) -> OperationResult {
        let mut source = self.mailbox(from)?;
        let mut target_mailbox = self.mailbox(to)?;
        // The target folder must be at the top level, to leave room for the names below it.
        let is_valid = |name: &String| from != to && name != INBOX && !name.contains('/');
        let under = NameLimits::LEGACY.validate(under).ok().filter(is_valid);
        let under = under.ok_or(Refusal::BadName)?;
        source.modseq += 1;
        target_mailbox.modseq += 1;
        if self.transfer_audit_log(&source, &target_mailbox, &under)? {
            return Ok(Response::More(true));
        }
        let mut budget = BATCH_SIZE;
        let mut folders = FolderRow::all(self.db, &source)?;
        folders.retain(|folder| folder.folder.is_present());
        folders.sort_by_key(|folder| folder.folder.name == INBOX);
        for folder in folders {
            let moved =
                self.transfer_items(&mut source, &mut target_mailbox, folder, &under, budget)?;
            // Each folder counts as one extra item, so that empty folders also use up the budget.
            budget = budget.saturating_sub(moved + 1);
            if budget == 0 {
                break;
            }
        }
        target_mailbox.save(self.db)?;
        self.events.push(crate::Event::Folders { mailbox: to });
        if budget == 0 {
            source.save(self.db)?;
            self.events.push(crate::Event::Folders { mailbox: from });
            return Ok(Response::More(true));
        }
        // Mail that is still in transit must not re-create the mailbox, where no user would find
        // it.
        source.next_uid_validity = TRANSFERRED_UID_VALIDITY;
        for folder in FolderRow::all(self.db, &source)? {
            self.erase_folder(&source, &folder)?;
        }
        self.erase_mailbox_metadata(source.row)?;
        cached(self.db, "DELETE FROM mailboxes WHERE id = ?")?.execute([source.row])?;
        self.on_mailbox_removed(&source)?;
        Ok(Response::More(false))
    }

    /// Transfers up to `budget` items of a folder, and erases the folder once it is empty. INBOX
    /// stays until its mailbox is deleted.
    fn transfer_items(
        &mut self,
        source: &mut MailboxRow,
        target_mailbox: &mut MailboxRow,
        mut folder: FolderRow,
        under: &str,
        budget: usize,
    ) -> Result<usize, OperationError> {
        let mut target = self.target_folder(target_mailbox, &folder, under)?;
        let items = self.first_items(&folder, budget)?;
        check_uid_space(&target, items.len())?;
        for item in &items {
            // Keep the body referenced during the move. `add_item` takes over this reference.
            self.add_references(item.body, 1)?;
            self.remove_item(source, &mut folder, item)?;
        }
        let moved = items.len();
        if moved > 0 {
            let moved_uids = UidSet::from_uids(items.iter().map(|item| item.uid));
            self.add_tombstones(source, &mut folder, &moved_uids)?;
            folder.save(self.db)?;
            for item in items {
                let before = item.uid;
                if target.is_recovery_folder() {
                    // Preserve the UID, because the deletion time is looked up by UID.
                    target.folder.uid_next = target.folder.uid_next.max(before);
                }
                let uid = self.add_item(target_mailbox, &mut target, item)?;
                if target.folder.purpose == FolderUse::Quarantine {
                    self.transfer_hold_record((&folder, before), (&target, uid))?;
                }
                let sql = "UPDATE OR REPLACE objects SET folder = ?, uid = ?, born = ?3, modseq = ?3, schedule = ?3,
                     made_by = NULL, changed_by = NULL
                     WHERE folder = ?4 AND uid = ?5";
                cached(self.db, sql)?.execute(params![
                    row(&target),
                    uid,
                    signed(target_mailbox.modseq),
                    row(&folder),
                    before
                ])?;
            }
            target.save(self.db)?;
            self.notify_folder_changed(source, &folder);
            self.notify_folder_changed(target_mailbox, &target);
        }
        if moved < budget && folder.folder.name != INBOX {
            self.erase_folder(source, &folder)?;
        }
        Ok(moved)
    }

    /// Returns the target for a calendar or an address book. It has the same kind, and its display
    /// name shows the former owner.
    fn target_object_folder(
        &self,
        target_mailbox: &mut MailboxRow,
        (id, purpose): (FolderId, FolderUse),
        under: &str,
    ) -> Result<FolderRow, OperationError> {
        let name = objects::folder_name(purpose, &crate::transferred_slug(id.0))?;
        if let Some(known) = FolderRow::by_name(self.db, target_mailbox, &name)? {
            return Ok(known);
        }
        let created = self.add_folder(target_mailbox, &name, purpose, false)?;
        let mut properties = read::properties(self.db, id)?;
        properties.retain(|one| one.viewer.is_none());
        for one in properties.iter_mut().filter(|one| one.name == Property::NAME) {
            one.value = one.value.take().map(|name| format!("{name} ({under})"));
        }
        self.set_properties(created, &properties)?;
        self.any_folder(target_mailbox, created)
    }

    /// Returns the folder in the transfer target that receives the items of this one. The special
    /// use is not copied, because the target has its own Drafts and other special folders.
    fn target_folder(
        &self,
        target_mailbox: &mut MailboxRow,
        folder: &FolderRow,
        under: &str,
    ) -> Result<FolderRow, OperationError> {
        let Folder { id, name, purpose, .. } = &folder.folder;
        if folder.is_recovery_folder() {
            return self.target_recovery_folder(target_mailbox, folder, under);
        }
        if *purpose == FolderUse::Quarantine {
            return self.quarantine_folder(target_mailbox);
        }
        if !purpose.is_mail() {
            return self.target_object_folder(target_mailbox, (*id, *purpose), under);
        }
        let name = target_folder_name(under, name, *id);
        for parent in folder_names::parents(&name) {
            if FolderRow::by_name(self.db, target_mailbox, parent)?.is_none() {
                self.add_folder(target_mailbox, parent, FolderUse::None, true)?;
            }
        }
        if FolderRow::by_name(self.db, target_mailbox, &name)?.is_none() {
            self.add_folder(target_mailbox, &name, FolderUse::None, folder.folder.subscribed)?;
        }
        self.folder_named(target_mailbox, &name)
    }
}

/// Returns the name that a mail folder has in the transfer target.
pub(super) fn target_folder_name(under: &str, name: &str, id: FolderId) -> String {
    NameLimits::LEGACY.validate(&format!("{under}/{name}")).unwrap_or_else(|_| {
        let last = name.rsplit('/').next().unwrap_or_default();
        let short = last.get(..last.floor_char_boundary(TRUNCATED_NAME_BYTES)).unwrap_or_default();
        format!("{under}/{short} ({})", id.0)
    })
}
