//! Creates, renames and deletes folders.

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    Event, FolderChange, FolderId, FolderUse, MailboxId, Refusal, Response, Uid, UidSet,
    folder_names::{self, INBOX, NameLimits},
    rows::{FolderRow, MailboxRow, cached, purpose_number, signed},
};

/// The maximum number of folders per mailbox.
const MAX_FOLDERS: i64 = 10_000;
/// The maximum number of deleted folders per mailbox whose subscription and special use are
/// preserved.
const MAX_PLACEHOLDERS: i64 = 1_000;

impl ApplyContext<'_> {
    /// Applies [`crate::Request::ChangeFolder`].
    pub(super) fn change_folder(
        &mut self,
        mailbox: MailboxId,
        change: FolderChange,
    ) -> OperationResult {
        match change {
            FolderChange::Create { name, purpose } => {
                self.create_folder(mailbox, &name, purpose, NameLimits::CURRENT)
            }
            FolderChange::Rename { from, to } => {
                self.rename_folder(mailbox, &from, &to, NameLimits::CURRENT)
            }
            FolderChange::Discard { name } => {
                self.remove_folder(mailbox, &name, |step, mailbox, folder| {
                    step.soft_delete_folder(mailbox, folder)?;
                    step.add_placeholder(mailbox, folder)
                })
            }
        }
    }

    pub(super) fn create_folder(
        &mut self,
        mailbox: MailboxId,
        name: &str,
        purpose: FolderUse,
        limits: NameLimits,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let name = limits.validate(name)?;
        if FolderRow::by_name(self.db, &mailbox, &name)?.is_some() {
            return Err(Refusal::FolderExists.into());
        }
        self.check_folder_limit(&mailbox)?;
        mailbox.modseq += 1;
        self.add_parents(&mut mailbox, &name)?;
        // There is only one INBOX, and object folders are created by their own request.
        let is_plain = purpose == FolderUse::Inbox || !purpose.is_mail();
        let purpose = if is_plain { FolderUse::None } else { purpose };
        self.add_folder(&mut mailbox, &name, purpose, false)?;
        mailbox.save(self.db)?;
        self.events.push(Event::Folders { mailbox: mailbox.id });
        Ok(Response::Folder(self.folder_named(&mailbox, &name)?.folder))
    }

    pub(super) fn check_folder_limit(&self, mailbox: &MailboxRow) -> Result<(), OperationError> {
        let sql =
            "SELECT count(*) FROM folders WHERE mailbox = ? AND uid_validity > 0 AND purpose <> 11";
        let folders: i64 = cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?;
        if folders >= MAX_FOLDERS {
            return Err(Refusal::Limit(format!("{MAX_FOLDERS} folders in a mailbox")).into());
        }
        Ok(())
    }

    fn add_parents(&self, mailbox: &mut MailboxRow, name: &str) -> Result<(), OperationError> {
        for parent in folder_names::parents(name) {
            if FolderRow::by_name(self.db, mailbox, parent)?.is_none() {
                self.add_folder(mailbox, parent, FolderUse::None, false)?;
            }
        }
        Ok(())
    }

    /// Adds a folder that does not exist yet. The caller must save the mailbox.
    pub(super) fn add_folder(
        &self,
        mailbox: &mut MailboxRow,
        name: &str,
        purpose: FolderUse,
        subscribed: bool,
    ) -> Result<FolderId, OperationError> {
        let (was_subscribed, previous_use) = self.take_placeholder(mailbox, name)?;
        let purpose = if purpose == FolderUse::None { previous_use } else { purpose };
        let subscribed = subscribed || was_subscribed;
        let id =
            self.insert_folder(mailbox, name, purpose, subscribed, mailbox.next_uid_validity)?;
        mailbox.next_uid_validity += 1;
        Ok(id)
    }

    fn insert_folder(
        &self,
        mailbox: &MailboxRow,
        name: &str,
        purpose: FolderUse,
        subscribed: bool,
        uid_validity: u32,
    ) -> Result<FolderId, OperationError> {
        let id = self.next_counter("folder")?;
        cached(
            self.db,
            "INSERT INTO folders (id, mailbox, name, purpose, subscribed, uid_validity, modseq)
             VALUES (?, ?, ?, ?, ?, ?, ?)",
        )?
        .execute(params![
            signed(id),
            mailbox.row,
            name,
            purpose_number(purpose),
            subscribed,
            uid_validity,
            signed(mailbox.modseq)
        ])?;
        Ok(FolderId(id))
    }

    /// Preserves the subscription and special use of a deleted folder in a placeholder. Its
    /// UIDVALIDITY is 0, so it is never treated as a folder.
    fn add_placeholder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
    ) -> Result<(), OperationError> {
        let folder = &folder.folder;
        if !folder.subscribed && folder.purpose == FolderUse::None {
            return Ok(());
        }
        self.insert_folder(mailbox, &folder.name, folder.purpose, folder.subscribed, 0)?;
        // Only the newest placeholders are kept.
        let sql = "DELETE FROM folders WHERE id IN (SELECT id FROM folders
            WHERE mailbox = ? AND uid_validity = 0 ORDER BY id DESC LIMIT -1 OFFSET ?)";
        cached(self.db, sql)?.execute([mailbox.row, MAX_PLACEHOLDERS])?;
        Ok(())
    }

    /// Removes the placeholder with this name and returns its subscription and special use for the
    /// new folder. The special use is dropped if another folder now has it.
    fn take_placeholder(
        &self,
        mailbox: &MailboxRow,
        name: &str,
    ) -> Result<(bool, FolderUse), OperationError> {
        let Some(placeholder) = FolderRow::placeholder(self.db, mailbox, name)? else {
            return Ok((false, FolderUse::None));
        };
        cached(self.db, "DELETE FROM folders WHERE id = ?")?.execute([row(&placeholder)])?;
        let purpose = placeholder.folder.purpose;
        let sql = "SELECT 1 FROM folders WHERE mailbox = ? AND purpose = ? AND uid_validity > 0";
        let is_taken =
            cached(self.db, sql)?.exists(params![mailbox.row, purpose_number(purpose)])?;
        Ok((placeholder.folder.subscribed, if is_taken { FolderUse::None } else { purpose }))
    }

    pub(super) fn rename_folder(
        &mut self,
        mailbox: MailboxId,
        from: &str,
        to: &str,
        limits: NameLimits,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let source = self.folder_named(&mailbox, from)?;
        let to = limits.validate(to)?;
        if FolderRow::by_name(self.db, &mailbox, &to)?.is_some() {
            return Err(Refusal::FolderExists.into());
        }
        self.check_folder_limit(&mailbox)?;
        if source.folder.name == INBOX {
            return self.rename_inbox(mailbox, source, &to);
        }
        let old = source.folder.name;
        if descendant_suffix(&to, &old).is_some() {
            return Err(Refusal::BadName.into());
        }
        let mut renamed = Vec::new();
        for folder in FolderRow::all(self.db, &mailbox)? {
            let name = &folder.folder.name;
            let rest = if *name == old { Some("") } else { descendant_suffix(name, &old) };
            if let Some(rest) = rest.filter(|_| folder.folder.is_present()) {
                let name = limits.validate(&format!("{to}{rest}"))?;
                renamed.push((folder.folder, name));
            }
        }
        mailbox.modseq += 1;
        self.add_parents(&mut mailbox, &to)?;
        for (folder, name) in renamed {
            let (subscribed, previous_use) = self.take_placeholder(&mailbox, &name)?;
            let purpose = match folder.purpose {
                FolderUse::None => previous_use,
                own => own,
            };
            cached(
                self.db,
                "UPDATE folders SET name = ?, purpose = ?, subscribed = ? WHERE id = ?",
            )?
            .execute(params![
                name,
                purpose_number(purpose),
                subscribed || folder.subscribed,
                signed(folder.id.0)
            ])?;
        }
        mailbox.save(self.db)?;
        self.events.push(Event::Folders { mailbox: mailbox.id });
        Ok(Response::Done)
    }

    /// Renames INBOX: the folder stays and its items move (RFC 9051 §6.3.6). They keep their UIDs
    /// under a new UIDVALIDITY.
    fn rename_inbox(
        &mut self,
        mut mailbox: MailboxRow,
        inbox: FolderRow,
        to: &str,
    ) -> OperationResult {
        if descendant_suffix(to, INBOX).is_some()
            && folder_names::parents(to).any(|parent| parent != INBOX)
        {
            return Err(Refusal::BadName.into());
        }
        mailbox.modseq += 1;
        self.add_parents(&mut mailbox, to)?;
        let id = self.add_folder(&mut mailbox, to, FolderUse::None, false)?;
        let mut target = self.folder(&mailbox, id)?;
        let moved_uids = self.uids(&inbox)?;
        cached(self.db, "UPDATE items SET folder = ?, modseq = ? WHERE folder = ?")?.execute([
            signed(id.0),
            signed(mailbox.modseq),
            row(&inbox),
        ])?;
        self.on_all_items_moved(&mailbox, &inbox, &target)?;
        let mut emptied = inbox;
        let (from, into) = (&mut emptied.folder, &mut target.folder);
        into.uid_next = from.uid_next;
        std::mem::swap(&mut into.exists, &mut from.exists);
        std::mem::swap(&mut into.unseen, &mut from.unseen);
        std::mem::swap(&mut into.deleted, &mut from.deleted);
        std::mem::swap(&mut into.size, &mut from.size);
        if !moved_uids.is_empty() {
            self.add_tombstones(&mailbox, &mut emptied, &moved_uids)?;
        }
        target.save(self.db)?;
        emptied.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &emptied);
        self.events.push(Event::Folders { mailbox: mailbox.id });
        Ok(Response::Done)
    }

    /// Deletes a folder. `erase` decides what happens to its items.
    pub(super) fn remove_folder(
        &mut self,
        mailbox: MailboxId,
        name: &str,
        erase: impl FnOnce(&Self, &MailboxRow, &FolderRow) -> Result<(), OperationError>,
    ) -> OperationResult {
        let mailbox = self.mailbox(mailbox)?;
        let folder = self.folder_named(&mailbox, name)?;
        self.remove_folder_row(mailbox, &folder, erase)
    }

    pub(super) fn remove_folder_row(
        &mut self,
        mut mailbox: MailboxRow,
        folder: &FolderRow,
        erase: impl FnOnce(&Self, &MailboxRow, &FolderRow) -> Result<(), OperationError>,
    ) -> OperationResult {
        let name = &folder.folder.name;
        let has_children = || -> Result<bool, OperationError> {
            let all = FolderRow::all(self.db, &mailbox)?;
            let mut present =
                all.iter().map(|other| &other.folder).filter(|other| other.is_present());
            Ok(present.any(|other| descendant_suffix(&other.name, name).is_some()))
        };
        if name == INBOX || has_children()? {
            return Err(Refusal::FolderInUse.into());
        }
        let (bytes, items) = (folder.folder.size, u64::from(folder.folder.exists));
        mailbox.usage.bytes = mailbox.usage.bytes.saturating_sub(bytes);
        mailbox.usage.items = mailbox.usage.items.saturating_sub(items);
        mailbox.modseq += 1;
        self.log_folder(&mailbox, folder, None)?;
        erase(self, &mailbox, folder)?;
        mailbox.save(self.db)?;
        self.events.push(Event::Folders { mailbox: mailbox.id });
        Ok(Response::Done)
    }

    /// Erases a folder with all its contents. The caller must update the quota usage.
    pub(super) fn erase_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
    ) -> Result<(), OperationError> {
        self.erase_emails(folder, Uid::MAX)?;
        self.drop_folder_versions(mailbox.row, row(folder))?;
        let mut statement = self.db.prepare_cached("SELECT body FROM items WHERE folder = ?")?;
        let bodies: Vec<i64> =
            statement.query_map([row(folder)], |row| row.get(0))?.collect::<Result<_, _>>()?;
        for body in bodies {
            self.unlink_body(mailbox.row, body)?;
        }
        for sql in [
            "DELETE FROM items WHERE folder = ?",
            "DELETE FROM tombstones WHERE folder = ?",
            "DELETE FROM edited_drafts WHERE folder = ?",
            "DELETE FROM objects WHERE folder = ?",
            "DELETE FROM properties WHERE folder = ?",
            "DELETE FROM folders WHERE id = ?",
        ] {
            cached(self.db, sql)?.execute([row(folder)])?;
        }
        Ok(())
    }

    pub(super) fn subscribe(
        &mut self,
        mailbox: MailboxId,
        name: &str,
        subscribed: bool,
    ) -> OperationResult {
        let mailbox = self.mailbox(mailbox)?;
        let folder = match self.folder_named(&mailbox, name) {
            Err(OperationError::Refused(Refusal::NoSuchFolder)) => {
                // A subscription can outlive its folder until the client unsubscribes.
                let name = folder_names::normalise(name).unwrap_or_default();
                FolderRow::placeholder(self.db, &mailbox, &name)?.ok_or(Refusal::NoSuchFolder)?
            }
            found => found?,
        };
        let placeholder = &folder.folder;
        if !subscribed && !placeholder.is_present() && placeholder.purpose == FolderUse::None {
            // The placeholder has nothing left to preserve.
            cached(self.db, "DELETE FROM folders WHERE id = ?")?.execute([row(&folder)])?;
        } else {
            cached(self.db, "UPDATE folders SET subscribed = ? WHERE id = ?")?
                .execute(params![subscribed, row(&folder)])?;
        }
        self.events.push(Event::Folders { mailbox: mailbox.id });
        Ok(Response::Done)
    }

    fn uids(&self, folder: &FolderRow) -> Result<UidSet, OperationError> {
        let mut uids = UidSet::default();
        let mut statement = cached(self.db, "SELECT uid FROM items WHERE folder = ? ORDER BY uid")?;
        let mut rows = statement.query([row(folder)])?;
        while let Some(row) = rows.next()? {
            uids.push(row.get(0)?);
        }
        Ok(uids)
    }
}

/// Returns the rest of `name` after `above`, including the `/`, if `name` is a descendant of
/// `above`.
fn descendant_suffix<'a>(name: &'a str, above: &str) -> Option<&'a str> {
    name.strip_prefix(above).filter(|rest| rest.starts_with('/'))
}
