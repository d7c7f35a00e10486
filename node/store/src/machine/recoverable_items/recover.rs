//! Recovers deleted items in batches. A recovered item stops being recoverable, so a repeated
//! request has no further effect.

use rusqlite::{OptionalExtension, params};

use super::super::{
    ApplyContext, OperationError, OperationResult, items::check_uid_space, objects::folder_name,
    row, sweep::BATCH_SIZE,
};
use crate::{
    AuditAction, Event, Flags, FolderUse, ObjectId, ObjectRow, RecoverableFilter,
    RecoverableResponse, RecoverableScope, RecoveryResult, Response, UidSet,
    folder_names::{self, NameLimits},
    read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached, object,
        recovery_folder::{self, INTERNAL_VIEWER, RecoveryFolder, RecoveryKind},
    },
};

/// The state of one batch of a recovery.
struct RecoveryBatch<'a> {
    mailbox: MailboxRow,
    filter: &'a RecoverableFilter,
    to: Option<&'a str>,
    budget: usize,
    result: RecoveryResult,
}

impl ApplyContext<'_> {
    pub(super) fn recover(
        &mut self,
        mailbox: MailboxRow,
        filter: &RecoverableFilter,
        to: Option<&str>,
    ) -> OperationResult {
        let mut batch = RecoveryBatch {
            mailbox,
            filter,
            to,
            budget: BATCH_SIZE,
            result: RecoveryResult::default(),
        };
        // The savepoint makes the batch atomic, because one folder may be refused after others have
        // already been written.
        self.db.execute_batch("SAVEPOINT recover")?;
        let event_count = self.events.len();
        if let Err(error) = self.recover_batch(&mut batch) {
            self.db.execute_batch("ROLLBACK TO recover; RELEASE recover")?;
            self.events.truncate(event_count);
            return Err(error);
        }
        self.db.execute_batch("RELEASE recover")?;
        Ok(Response::Recoverable(RecoverableResponse::Processed(batch.result)))
    }

    fn recover_batch(&mut self, batch: &mut RecoveryBatch<'_>) -> Result<(), OperationError> {
        batch.mailbox.modseq += 1;
        let mut recovery_folders = RecoveryFolder::all(self.db, &batch.mailbox)?;
        // Messages keep their order. Among objects with the same UID, the most recently deleted one
        // is recovered.
        recovery_folders.sort_by_key(|recovery_folder| {
            match recovery_folder.label.purpose.is_mail() {
                true => (false, recovery_folder.last_deletion.0),
                false => (
                    recovery_folder.label.kind == RecoveryKind::Replaced,
                    u64::MAX - recovery_folder.last_deletion.0,
                ),
            }
        });
        for recovery_folder in recovery_folders {
            let uids =
                recovery_folder.selected_uids(self.db, RecoverableScope::Ordinary, batch.filter)?;
            match recovery_folder.label.purpose.is_mail() {
                true => self.recover_messages(batch, recovery_folder, &uids)?,
                false => self.recover_objects(batch, recovery_folder, &uids)?,
            }
            if batch.budget == 0 || batch.result.is_over_quota {
                batch.result.more = !batch.result.is_over_quota;
                break;
            }
        }
        if batch.result.items > 0 {
            batch.mailbox.save(self.db)?;
        }
        Ok(())
    }

    fn recover_messages(
        &mut self,
        batch: &mut RecoveryBatch<'_>,
        mut recovery_folder: RecoveryFolder,
        uids: &UidSet,
    ) -> Result<(), OperationError> {
        let mut items = self.first_items_in(&recovery_folder.row, uids, batch.budget)?;
        let (mut bytes, mut count) = (0, 0);
        items.retain(|item| {
            (bytes, count) = (bytes + u64::from(item.size), count + 1);
            batch.result.is_over_quota = batch.mailbox.would_exceed_quota(bytes, count);
            !batch.result.is_over_quota
        });
        if items.is_empty() {
            return Ok(());
        }
        let mut target = self.mail_target(batch, &recovery_folder)?;
        check_uid_space(&target, items.len())?;
        for item in &items {
            self.add_references(item.body, 1)?;
            let item = ItemRow { flags: item.flags & !Flags::DELETED, ..item.clone() };
            self.add_item(&mut batch.mailbox, &mut target, item)?;
        }
        let folders = (recovery_folder.origin.name.as_str(), Some(target.folder.name.as_str()));
        self.audit_messages(&batch.mailbox, AuditAction::Recovered, folders, &items)?;
        self.finish_recovery(batch, &mut recovery_folder, &target, &items)
    }

    fn finish_recovery(
        &mut self,
        batch: &mut RecoveryBatch<'_>,
        recovery_folder: &mut RecoveryFolder,
        target: &FolderRow,
        items: &[ItemRow],
    ) -> Result<(), OperationError> {
        self.remove_recoverable(&mut batch.mailbox, &mut recovery_folder.row, items)?;
        target.save(self.db)?;
        self.notify_folder_changed(&batch.mailbox, target);
        let folder = &target.folder;
        batch.result.add_folder(recovery_folder::title(
            self.db,
            folder.id,
            folder.purpose,
            &folder.name,
        )?);
        batch.result.items += items.len() as u64;
        batch.budget = batch.budget.saturating_sub(items.len());
        Ok(())
    }

    /// Returns the destination for the messages of a recovery folder, and creates it if necessary.
    fn mail_target(
        &mut self,
        batch: &mut RecoveryBatch<'_>,
        recovery_folder: &RecoveryFolder,
    ) -> Result<FolderRow, OperationError> {
        let from = &recovery_folder.origin.name;
        let name = match batch.to {
            // Preserve the folder hierarchy below the destination.
            Some(to) => {
                let below = batch.filter.folder.as_ref().and_then(|above| from.strip_prefix(above));
                NameLimits::CURRENT.validate(&format!("{to}{}", below.unwrap_or_default()))?
            }
            None => NameLimits::CURRENT.validate(from)?,
        };
        if let Some(existing) = FolderRow::by_name(self.db, &batch.mailbox, &name)? {
            return Ok(existing);
        }
        self.check_folder_limit(&batch.mailbox)?;
        for name in folder_names::parents(&name).chain([name.as_str()]) {
            if FolderRow::by_name(self.db, &batch.mailbox, name)?.is_none() {
                self.add_folder(&mut batch.mailbox, name, FolderUse::None, true)?;
            }
        }
        self.events.push(Event::Folders { mailbox: batch.mailbox.id });
        self.folder_named(&batch.mailbox, &name)
    }

    /// Recovers objects. No scheduling messages are sent, so attendees keep the state that they
    /// last received.
    fn recover_objects(
        &mut self,
        batch: &mut RecoveryBatch<'_>,
        mut recovery_folder: RecoveryFolder,
        uids: &UidSet,
    ) -> Result<(), OperationError> {
        // All selected items are loaded. Objects with a UID conflict stay in the recovery folder,
        // so the budget does not bound the number of items that must be examined.
        let items = self.first_items_in(&recovery_folder.row, uids, usize::MAX)?;
        let (mut target, mut recovered) = (None, Vec::new());
        for item in items.into_iter().rev() {
            let Some(mut object) = self.deleted_object(&recovery_folder, &item)? else { continue };
            batch.result.is_over_quota = batch.mailbox.would_exceed_quota(item.size.into(), 1);
            if batch.result.is_over_quota || recovered.len() >= batch.budget {
                break;
            }
            let target = match &mut target {
                Some(known) => known,
                None => target.insert(self.object_target(batch, &recovery_folder)?),
            };
            match self.body_by_uid(target, &object.facts.ident)? {
                Some(same) if same == item.body => {}
                Some(_) => {
                    batch.result.conflicts += 1;
                    continue;
                }
                None => {
                    check_uid_space(target, 1)?;
                    object.id = ObjectId(self.next_counter("object")?);
                    object.name = self.unused_name(target, &object)?;
                    let now = batch.mailbox.modseq;
                    (object.created, object.modseq, object.schedule) = (now, now, now);
                    (object.created_by, object.changed_by) = (None, None);
                    self.add_references(item.body, 1)?;
                    object.uid = self.add_item(&mut batch.mailbox, target, item.clone())?;
                    object::put(self.db, target.folder.id, &object)?;
                }
            }
            recovered.push(item);
        }
        match target.filter(|_| !recovered.is_empty()) {
            Some(target) => self.finish_recovery(batch, &mut recovery_folder, &target, &recovered),
            None => Ok(()),
        }
    }

    /// Loads a deleted object with its original name and UID.
    fn deleted_object(
        &self,
        recovery_folder: &RecoveryFolder,
        item: &ItemRow,
    ) -> Result<Option<ObjectRow>, OperationError> {
        let columns = object::COLUMNS;
        let sql =
            format!("SELECT {columns} FROM objects o WHERE folder = ? AND uid = ? AND uid > 0");
        let key = params![row(&recovery_folder.row), item.uid];
        let mut found = cached(self.db, &sql)?.query_row(key, object::read).optional()?;
        if let Some(object) =
            found.as_mut().filter(|_| recovery_folder.label.kind != RecoveryKind::Folder)
        {
            for text in [&mut object.name, &mut object.facts.ident] {
                *text = text.split_once(' ').map_or(text.as_str(), |(_, own)| own).to_owned();
            }
        }
        Ok(found)
    }

    /// Returns the body of the object with this UID.
    fn body_by_uid(&self, folder: &FolderRow, ident: &str) -> Result<Option<i64>, OperationError> {
        let sql =
            "SELECT i.body FROM objects o JOIN items i ON i.folder = o.folder AND i.uid = o.uid
                   WHERE o.folder = ? AND o.ident = ? AND o.uid > 0";
        let key = params![row(folder), ident];
        Ok(cached(self.db, sql)?.query_row(key, |row| row.get(0)).optional()?)
    }

    /// Returns the object's original name, or a generated one if that name is now taken.
    fn unused_name(
        &self,
        folder: &FolderRow,
        object: &ObjectRow,
    ) -> Result<String, OperationError> {
        let sql = "SELECT 1 FROM objects WHERE folder = ? AND name = ? AND uid > 0";
        let extension = if folder.folder.purpose == FolderUse::Contacts { "vcf" } else { "ics" };
        let (mut name, mut id) = (object.name.clone(), object.id.0);
        while cached(self.db, sql)?.exists(params![row(folder), name])? {
            name = format!("recovered-{id}.{extension}");
            id = self.next_counter("object")?;
        }
        Ok(name)
    }

    /// Returns the destination for the objects of a recovery folder, and creates it if necessary.
    fn object_target(
        &mut self,
        batch: &mut RecoveryBatch<'_>,
        recovery_folder: &RecoveryFolder,
    ) -> Result<FolderRow, OperationError> {
        let purpose = recovery_folder.label.purpose;
        if let Some(to) = batch.to {
            for other in FolderRow::all(self.db, &batch.mailbox)? {
                let crate::Folder { id, name, .. } = &other.folder;
                if other.folder.purpose == purpose
                    && (name == to || recovery_folder::title(self.db, *id, purpose, name)? == to)
                {
                    return Ok(other);
                }
            }
        }
        let mut slug =
            recovery_folder.origin.name.rsplit('/').next().unwrap_or_default().to_owned();
        let name = loop {
            let name = folder_name(purpose, &slug)?;
            match FolderRow::by_name(self.db, &batch.mailbox, &name)? {
                Some(existing) if existing.folder.purpose == purpose => return Ok(existing),
                // The name is taken by a folder of another kind, such as a task list in place of a
                // calendar, so a generated name is tried next.
                Some(existing) => slug = format!("recovered-{}", existing.folder.id.0),
                None => break name,
            }
        };
        self.check_folder_limit(&batch.mailbox)?;
        let id = self.add_folder(&mut batch.mailbox, &name, purpose, false)?;
        let mut properties = read::properties(self.db, recovery_folder.properties_folder)?;
        properties
            .retain(|one| one.viewer.is_none_or(|viewer| *viewer.0.as_bytes() != INTERNAL_VIEWER));
        self.set_properties(id, &properties)?;
        self.events.push(Event::Folders { mailbox: batch.mailbox.id });
        self.any_folder(&batch.mailbox, id)
    }
}
