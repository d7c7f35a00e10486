//! Creates, updates and destroys emails by id.

use std::collections::BTreeMap;

use super::super::{ApplyContext, OperationError, items::check_uid_space};
use crate::{
    CreatedEmail, EditError, EditResult, Email, EmailEdit, EmailId, EmailLocation, EmailRights,
    EmailSummary, FlagChange, Flags, FolderId, ModSeq, NewEmail, Refusal, UidSet,
    command::NewBody,
    flags,
    rows::{FolderRow, ItemRow, MailboxRow, email::EmailRow},
};

/// A validated edit.
struct EditPlan {
    source: FolderRow,
    item: ItemRow,
    /// The new flags, if they differ from the current ones.
    flags: Option<(u8, Option<String>)>,
    /// The target folder, if it differs from the current one.
    target: Option<FolderRow>,
}

/// The folders that the edits of one request have changed.
#[derive(Default)]
struct EditedFolders {
    touched: BTreeMap<FolderId, FolderRow>,
    /// The names of the folders into which emails were moved.
    targets: BTreeMap<FolderId, String>,
}

impl ApplyContext<'_> {
    pub(super) fn edit_emails(
        &mut self,
        mut mailbox: MailboxRow,
        edits: &[(EmailId, EmailEdit)],
        if_in_state: Option<ModSeq>,
        rights: &EmailRights,
    ) -> Result<EditResult, OperationError> {
        if edits.len() > Email::MAX_PER_REQUEST {
            return Err(
                Refusal::Limit(format!("{} emails in one change", Email::MAX_PER_REQUEST)).into()
            );
        }
        let old_state = self.check_state(&mailbox, if_in_state)?;
        mailbox.modseq += 1;
        let (mut outcomes, mut folders) = (Vec::new(), EditedFolders::default());
        for (id, edit) in edits {
            outcomes.push(match self.plan_edit(&mailbox, *id, edit, rights)? {
                Ok(plan) => Ok(self.apply_edit(&mut mailbox, edit, plan, &mut folders)?),
                Err(reason) => Err(reason),
            });
        }
        let EditedFolders { touched, targets } = folders;
        if !touched.is_empty() {
            mailbox.save(self.db)?;
        }
        touched.values().for_each(|folder| self.notify_folder_changed(&mailbox, folder));
        Ok(EditResult { old_state, outcomes, targets: targets.into_iter().collect() })
    }

    /// Applies a validated edit. Returns the email's location, or `None` if it was destroyed.
    fn apply_edit(
        &mut self,
        mailbox: &mut MailboxRow,
        edit: &EmailEdit,
        plan: EditPlan,
        folders: &mut EditedFolders,
    ) -> Result<Option<EmailLocation>, OperationError> {
        let EditPlan { mut source, mut item, flags, target } = plan;
        let (from, flags_changed) = (source.folder.id, flags.is_some());
        let mut location = EmailLocation { from, folder: from, uid: item.uid, flags_changed };
        let is_destroyed = matches!(edit, EmailEdit::Destroy);
        let leaves = is_destroyed || target.is_some();
        if let Some(flags) = flags {
            self.update_flags(mailbox, &mut source, &mut item, flags)?;
        }
        if let Some(target) = &target {
            (location.folder, location.uid) = (target.folder.id, target.folder.uid_next);
            self.on_item_moved(mailbox, (from, item.uid), (location.folder, location.uid))?;
            // Keep the body referenced during the move. `add_item` takes over this reference.
            self.add_references(item.body, 1)?;
        }
        if leaves {
            self.record_removal(&source, std::slice::from_ref(&item), target.as_ref())?;
            self.remove_item(mailbox, &mut source, &item)?;
            self.add_tombstones(mailbox, &mut source, &UidSet::from_uids([item.uid]))?;
        }
        if let Some(mut target) = target {
            self.add_item(mailbox, &mut target, item)?;
            target.save(self.db)?;
            folders.targets.insert(location.folder, target.folder.name.clone());
            folders.touched.insert(location.folder, target);
        }
        if leaves || flags_changed {
            source.save(self.db)?;
            folders.touched.insert(from, source);
        }
        Ok((!is_destroyed).then_some(location))
    }

    fn check_state(
        &self,
        mailbox: &MailboxRow,
        if_in_state: Option<ModSeq>,
    ) -> Result<ModSeq, OperationError> {
        let state = self.email_counters(mailbox.row)?.state;
        match if_in_state {
            Some(wanted) if wanted != state => Err(Refusal::PreconditionFailed.into()),
            _ => Ok(state),
        }
    }

    fn visible_folder(
        &self,
        mailbox: &MailboxRow,
        id: FolderId,
        rights: &EmailRights,
    ) -> Result<Option<FolderRow>, OperationError> {
        let is_visible = |row: &FolderRow| {
            row.folder.is_present() && row.folder.purpose.is_mail() && rights.read.contains(id)
        };
        Ok(FolderRow::by_id(self.db, mailbox, id)?.filter(is_visible))
    }

    fn plan_edit(
        &self,
        mailbox: &MailboxRow,
        id: EmailId,
        edit: &EmailEdit,
        rights: &EmailRights,
    ) -> Result<Result<EditPlan, EditError>, OperationError> {
        let email = EmailRow::by_id(self.db, mailbox.row, id)?;
        let Some(email) = email.filter(|email| email.visible_folder().is_some()) else {
            return Ok(Err(EditError::NotFound));
        };
        let Some(source) = self.visible_folder(mailbox, email.folder, rights)? else {
            return Ok(Err(EditError::NotFound));
        };
        let Some(item) = self.item(&source, email.item.uid)? else {
            return Ok(Err(EditError::NotFound));
        };
        let from = email.folder;
        let EmailEdit::Update { flags, to } = edit else {
            let plan = EditPlan { source, item, flags: None, target: None };
            return Ok(rights.remove.contains(from).then_some(plan).ok_or(EditError::Forbidden));
        };
        let mut target = None;
        if let Some(to) = to.filter(|to| *to != from) {
            target = match self.visible_folder(mailbox, to, rights)? {
                None => return Ok(Err(EditError::NoSuchFolder)),
                Some(_) if !rights.remove.contains(from) || !rights.add.contains(to) => {
                    return Ok(Err(EditError::Forbidden));
                }
                Some(full) if check_uid_space(&full, 1).is_err() => {
                    return Ok(Err(EditError::UidsExhausted));
                }
                found => found,
            };
        }
        let Some((system, keywords)) = changed_flags(&item, flags) else {
            return Ok(Err(EditError::InvalidKeywords));
        };
        let bits = system ^ item.flags;
        let (seen, others) =
            (bits & Flags::SEEN != 0, bits & !Flags::SEEN != 0 || keywords != item.keywords);
        if (seen && !rights.set_seen.contains(from)) || (others && !rights.set_flags.contains(from))
        {
            return Ok(Err(EditError::Forbidden));
        }
        Ok(Ok(EditPlan {
            source,
            item,
            flags: (seen || others).then_some((system, keywords)),
            target,
        }))
    }

    pub(super) fn create_email(
        &mut self,
        mut mailbox: MailboxRow,
        new: &NewEmail,
        if_in_state: Option<ModSeq>,
        summary: &EmailSummary,
        body: &NewBody,
    ) -> Result<CreatedEmail, OperationError> {
        self.check_state(&mailbox, if_in_state)?;
        let folder = self.visible_folder(&mailbox, new.folder, &EmailRights::default())?;
        let mut folder = folder.ok_or(Refusal::NoSuchFolder)?;
        self.check_quota(&mailbox, body.size.into(), 1)?;
        check_uid_space(&folder, 1)?;
        let (system, keywords) = flags::validate(&new.flags)?;
        mailbox.modseq += 1;
        self.track_folders(&mailbox)?;
        let old_state = self.email_counters(mailbox.row)?.state;
        let mut item = ItemRow {
            uid: 0,
            modseq: 0,
            flags: system & !Flags::DELETED,
            size: body.size,
            received: new.received,
            sent: body.sent,
            body: self.insert_body(body, 1)?,
            keywords,
        };
        let uid = self.add_item(&mut mailbox, &mut folder, item.clone())?;
        item.uid = uid;
        let EmailRow { id, thread, .. } = self.assign_id(&mailbox, &folder, item, summary)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(CreatedEmail { old_state, id, thread, uid, body: body.hash, size: body.size })
    }
}

/// Returns the stored form of the flags after the changes, or `None` if the result is invalid.
fn changed_flags(item: &ItemRow, changes: &[(FlagChange, Flags)]) -> Option<(u8, Option<String>)> {
    let mut now = item.flags();
    for (change, by) in changes {
        // Overlong keyword lists are rejected early, to bound the time that each change takes.
        if by.keywords.len().max(now.keywords.len()) > 2 * Flags::MAX_KEYWORDS {
            return None;
        }
        now = flags::change(&now, *change, by);
    }
    now.system &= !Flags::DELETED;
    flags::validate(&now).ok()
}
