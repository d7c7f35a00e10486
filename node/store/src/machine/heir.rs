//! Transfers the mailbox of a deleted user to another mailbox in the same store, in batches.
//!
//! At any time each message is in exactly one of the two mailboxes, and its body stays in place, so
//! an interruption neither loses nor duplicates anything. INBOX is transferred last, so that the
//! mailbox accepts mail until it is deleted.

use rusqlite::params;

use super::{
    Outcome, Step, Stop,
    items::check_uids,
    mailboxes::NEVER,
    names::{self, Bounds, INBOX},
    objects, row,
};
use crate::{
    Folder, FolderId, FolderUse, MailboxId, Property, Refusal, Response, UidSet, read,
    rows::{FolderRow, MailboxRow, cached, signed},
};

/// The number of items that one command transfers, which bounds the delay for other requests.
pub(crate) const PORTION: usize = 500;
/// The length to which a folder name is truncated if it does not fit below the target folder.
const SHORT_NAME: usize = 100;

impl Step<'_> {
    /// Applies [`crate::Request::TransferMailbox`].
    pub(super) fn hand_over(&mut self, from: MailboxId, to: MailboxId, under: &str) -> Outcome {
        let mut source = self.mailbox(from)?;
        let mut heir = self.mailbox(to)?;
        // The target folder must be at the top level, to leave room for the names below it.
        let is_fit = |name: &String| from != to && name != INBOX && !name.contains('/');
        let under = Bounds::OLD.check(under).ok().filter(is_fit);
        let under = under.ok_or(Refusal::BadName)?;
        source.modseq += 1;
        heir.modseq += 1;
        if self.hand_over_trail(&source, &heir, &under)? {
            return Ok(Response::More(true));
        }
        let mut room = PORTION;
        let mut folders = FolderRow::all(self.db, &source)?;
        folders.retain(|folder| folder.folder.is_there());
        folders.sort_by_key(|folder| folder.folder.name == INBOX);
        for folder in folders {
            let moved = self.hand_over_items(&mut source, &mut heir, folder, &under, room)?;
            // An empty folder also costs one unit.
            room = room.saturating_sub(moved + 1);
            if room == 0 {
                break;
            }
        }
        heir.save(self.db)?;
        self.events.push(crate::Event::Folders { mailbox: to });
        if room == 0 {
            source.save(self.db)?;
            self.events.push(crate::Event::Folders { mailbox: from });
            return Ok(Response::More(true));
        }
        // Mail that is still in transit must not re-create the mailbox, where no user would find
        // it.
        source.next_validity = NEVER;
        for folder in FolderRow::all(self.db, &source)? {
            self.erase_folder(&source, &folder)?;
        }
        self.forget_emails(source.row)?;
        cached(self.db, "DELETE FROM mailboxes WHERE id = ?")?.execute([source.row])?;
        self.mailbox_is_gone(&source)?;
        Ok(Response::More(false))
    }

    /// Transfers up to `budget` items of a folder, and erases the folder once it is empty. INBOX
    /// stays until its mailbox is deleted.
    fn hand_over_items(
        &mut self,
        source: &mut MailboxRow,
        heir: &mut MailboxRow,
        mut folder: FolderRow,
        under: &str,
        room: usize,
    ) -> Result<usize, Stop> {
        let mut target = self.heirs_folder(heir, &folder, under)?;
        let items = self.first_items(&folder, room)?;
        check_uids(&target, items.len())?;
        for item in &items {
            // Keep the body referenced during the move. `add_item` takes over this reference.
            self.add_references(item.body, 1)?;
            self.remove_item(source, &mut folder, item)?;
        }
        let moved = items.len();
        if moved > 0 {
            let gone = UidSet::from_uids(items.iter().map(|item| item.uid));
            self.bury(source, &mut folder, &gone)?;
            folder.save(self.db)?;
            for item in items {
                let before = item.uid;
                if target.is_sack() {
                    // Preserve the UID, because the deletion time is looked up by UID.
                    target.folder.uid_next = target.folder.uid_next.max(before);
                }
                let uid = self.add_item(heir, &mut target, item)?;
                let sql = "UPDATE OR REPLACE objects SET folder = ?, uid = ?, born = ?3, modseq = ?3, schedule = ?3,
                     made_by = NULL, changed_by = NULL
                     WHERE folder = ?4 AND uid = ?5";
                cached(self.db, sql)?.execute(params![
                    row(&target),
                    uid,
                    signed(heir.modseq),
                    row(&folder),
                    before
                ])?;
            }
            target.save(self.db)?;
            self.changed(source, &folder);
            self.changed(heir, &target);
        }
        if moved < room && folder.folder.name != INBOX {
            self.erase_folder(source, &folder)?;
        }
        Ok(moved)
    }

    /// Returns the target for a calendar or an address book. It has the same kind, and its display
    /// name shows the former owner.
    fn heirs_objects(
        &self,
        heir: &mut MailboxRow,
        (id, purpose): (FolderId, FolderUse),
        under: &str,
    ) -> Result<FolderRow, Stop> {
        let name = objects::folder_name(purpose, &crate::inherited(id.0))?;
        if let Some(known) = FolderRow::by_name(self.db, heir, &name)? {
            return Ok(known);
        }
        let made = self.add_folder(heir, &name, purpose, false)?;
        let mut properties = read::properties(self.db, id)?;
        properties.retain(|one| one.viewer.is_none());
        for one in properties.iter_mut().filter(|one| one.name == Property::NAME) {
            one.value = one.value.take().map(|name| format!("{name} ({under})"));
        }
        self.set_properties(made, &properties)?;
        self.any_folder(heir, made)
    }

    /// Returns the folder in the transfer target that receives the items of this one. The special
    /// use is not copied, because the target has its own Drafts and other special folders.
    fn heirs_folder(
        &self,
        heir: &mut MailboxRow,
        folder: &FolderRow,
        under: &str,
    ) -> Result<FolderRow, Stop> {
        let Folder { id, name, purpose, .. } = &folder.folder;
        if folder.is_sack() {
            return self.heirs_sack(heir, folder, under);
        }
        if !purpose.is_mail() {
            return self.heirs_objects(heir, (*id, *purpose), under);
        }
        let name = heirs_name(under, name, *id);
        for parent in names::parents(&name) {
            if FolderRow::by_name(self.db, heir, parent)?.is_none() {
                self.add_folder(heir, parent, FolderUse::None, true)?;
            }
        }
        if FolderRow::by_name(self.db, heir, &name)?.is_none() {
            self.add_folder(heir, &name, FolderUse::None, folder.folder.subscribed)?;
        }
        self.folder_named(heir, &name)
    }
}

/// Returns the name that a mail folder has in the transfer target.
pub(super) fn heirs_name(under: &str, name: &str, id: FolderId) -> String {
    Bounds::OLD.check(&format!("{under}/{name}")).unwrap_or_else(|_| {
        let last = name.rsplit('/').next().unwrap_or_default();
        let end = (0..=SHORT_NAME.min(last.len())).rev().find(|at| last.is_char_boundary(*at));
        let short = last.get(..end.unwrap_or(0)).unwrap_or_default();
        format!("{under}/{short} ({})", id.0)
    })
}
