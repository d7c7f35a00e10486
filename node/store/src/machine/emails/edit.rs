//! Creates, updates and destroys emails by id.

use std::collections::BTreeMap;

use super::super::{Step, Stop, items::check_uids};
use crate::{
    Created, Edit, Edited, Email, EmailId, FlagChange, Flags, FolderId, Gist, May, ModSeq,
    NewEmail, Refusal, UidSet, Unedited, Whereabouts,
    command::NewBody,
    flags,
    rows::{FolderRow, ItemRow, MailboxRow, email::EmailRow},
};

/// A validated edit.
struct Plan {
    source: FolderRow,
    item: ItemRow,
    /// The new flags, if they differ from the current ones.
    flags: Option<(u8, Option<String>)>,
    /// The target folder, if it differs from the current one.
    target: Option<FolderRow>,
}

impl Step<'_> {
    pub(super) fn edit_emails(
        &mut self,
        mut mailbox: MailboxRow,
        edits: &[(EmailId, Edit)],
        only_in: Option<ModSeq>,
        may: &May,
    ) -> Result<Edited, Stop> {
        if edits.len() > Email::MAX {
            return Err(Refusal::Limit(format!("{} emails in one change", Email::MAX)).into());
        }
        let old_state = self.check_state(&mailbox, only_in)?;
        mailbox.modseq += 1;
        let (mut outcomes, mut touched, mut targets) =
            (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (id, edit) in edits {
            let Plan { mut source, mut item, flags, target } =
                match self.plan(&mailbox, *id, edit, may)? {
                    Ok(plan) => plan,
                    Err(why) => {
                        outcomes.push(Err(why));
                        continue;
                    }
                };
            let (from, flagged) = (source.folder.id, flags.is_some());
            let mut now = Whereabouts { from, folder: from, uid: item.uid, flagged };
            let is_destroyed = matches!(edit, Edit::Destroy);
            let leaves = is_destroyed || target.is_some();
            if let Some(flags) = flags {
                self.reflag(&mailbox, &mut source, &mut item, flags)?;
            }
            if let Some(target) = &target {
                (now.folder, now.uid) = (target.folder.id, target.folder.uid_next);
                self.email_moves(&mailbox, (from, item.uid), (now.folder, now.uid))?;
                // Keep the body referenced during the move. `add_item` takes over this reference.
                self.add_references(item.body, 1)?;
            }
            if leaves {
                self.leaving(&source, std::slice::from_ref(&item), target.as_ref())?;
                self.remove_item(&mut mailbox, &mut source, &item)?;
                self.bury(&mailbox, &mut source, &UidSet::from_uids([item.uid]))?;
            }
            if let Some(mut target) = target {
                self.add_item(&mut mailbox, &mut target, item)?;
                target.save(self.db)?;
                targets.insert(now.folder, target.folder.name.clone());
                touched.insert(now.folder, target);
            }
            if leaves || flagged {
                source.save(self.db)?;
                touched.insert(from, source);
            }
            outcomes.push(Ok((!is_destroyed).then_some(now)));
        }
        if !touched.is_empty() {
            mailbox.save(self.db)?;
        }
        touched.values().for_each(|folder| self.changed(&mailbox, folder));
        Ok(Edited { old_state, outcomes, targets: targets.into_iter().collect() })
    }

    fn check_state(&self, mailbox: &MailboxRow, only_in: Option<ModSeq>) -> Result<ModSeq, Stop> {
        let state = self.numbers(mailbox.row)?.state;
        match only_in {
            Some(wanted) if wanted != state => Err(Refusal::Changed.into()),
            _ => Ok(state),
        }
    }

    fn seen_folder(
        &self,
        mailbox: &MailboxRow,
        id: FolderId,
        may: &May,
    ) -> Result<Option<FolderRow>, Stop> {
        let is_seen = |row: &FolderRow| {
            row.folder.is_there() && row.folder.purpose.is_mail() && may.see.has(id)
        };
        Ok(FolderRow::by_id(self.db, mailbox, id)?.filter(is_seen))
    }

    fn plan(
        &self,
        mailbox: &MailboxRow,
        id: EmailId,
        edit: &Edit,
        may: &May,
    ) -> Result<Result<Plan, Unedited>, Stop> {
        let email = EmailRow::by_id(self.db, mailbox.row, id)?;
        let Some(email) = email.filter(|email| email.shown_in().is_some()) else {
            return Ok(Err(Unedited::NotFound));
        };
        let Some(source) = self.seen_folder(mailbox, email.folder, may)? else {
            return Ok(Err(Unedited::NotFound));
        };
        let Some(item) = self.item(&source, email.item.uid)? else {
            return Ok(Err(Unedited::NotFound));
        };
        let from = email.folder;
        let Edit::Update { flags, to } = edit else {
            let plan = Plan { source, item, flags: None, target: None };
            return Ok(may.remove.has(from).then_some(plan).ok_or(Unedited::Forbidden));
        };
        let mut target = None;
        if let Some(to) = to.filter(|to| *to != from) {
            target = match self.seen_folder(mailbox, to, may)? {
                None => return Ok(Err(Unedited::NoSuchFolder)),
                Some(_) if !may.remove.has(from) || !may.add.has(to) => {
                    return Ok(Err(Unedited::Forbidden));
                }
                Some(full) if check_uids(&full, 1).is_err() => return Ok(Err(Unedited::Full)),
                found => found,
            };
        }
        let Some((system, keywords)) = changed_flags(&item, flags) else {
            return Ok(Err(Unedited::Keywords));
        };
        let bits = system ^ item.flags;
        let (seen, others) =
            (bits & Flags::SEEN != 0, bits & !Flags::SEEN != 0 || keywords != item.keywords);
        if (seen && !may.mark_seen.has(from)) || (others && !may.flag.has(from)) {
            return Ok(Err(Unedited::Forbidden));
        }
        Ok(Ok(Plan { source, item, flags: (seen || others).then_some((system, keywords)), target }))
    }

    pub(super) fn create_email(
        &mut self,
        mut mailbox: MailboxRow,
        new: &NewEmail,
        only_in: Option<ModSeq>,
        gist: &Gist,
        body: &NewBody,
    ) -> Result<Created, Stop> {
        self.check_state(&mailbox, only_in)?;
        let folder = self.seen_folder(&mailbox, new.folder, &May::default())?;
        let mut folder = folder.ok_or(Refusal::NoSuchFolder)?;
        self.check_quota(&mailbox, body.size.into(), 1)?;
        check_uids(&folder, 1)?;
        let (system, keywords) = flags::check(&new.flags)?;
        mailbox.modseq += 1;
        self.note_folders(&mailbox)?;
        let old_state = self.numbers(mailbox.row)?.state;
        let mut item = ItemRow {
            uid: 0,
            modseq: 0,
            flags: system & !Flags::DELETED,
            size: body.size,
            received: new.received,
            sent: body.sent,
            body: self.take_body(body, 1)?,
            keywords,
        };
        let uid = self.add_item(&mut mailbox, &mut folder, item.clone())?;
        item.uid = uid;
        let EmailRow { id, thread, .. } = self.number_item(&mailbox, &folder, item, gist)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.changed(&mailbox, &folder);
        Ok(Created { old_state, id, thread, uid, body: body.hash, size: body.size })
    }
}

/// Returns the stored form of the flags after the changes, or `None` if the result is invalid.
fn changed_flags(item: &ItemRow, changes: &[(FlagChange, Flags)]) -> Option<(u8, Option<String>)> {
    let mut now = item.flags();
    for (change, by) in changes {
        // Bound the time that each change takes.
        if by.keywords.len().max(now.keywords.len()) > 2 * Flags::MAX_KEYWORDS {
            return None;
        }
        now = flags::change(&now, *change, by);
    }
    now.system &= !Flags::DELETED;
    flags::check(&now).ok()
}
