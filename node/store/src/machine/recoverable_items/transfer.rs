//! Transfers the recoverable items and the audit log of a mailbox. Folder names are rewritten to
//! the names that the folders have in the transfer target.

use super::super::{
    ApplyContext, OperationError, objects::folder_name, transfer::target_folder_name,
};
use crate::{
    FolderUse, Property,
    audit_log::AuditBatch,
    read,
    rows::{
        FolderRow, MailboxRow,
        recovery_folder::{ROOT, RecoveryLabel},
    },
};

impl ApplyContext<'_> {
    /// Returns the recovery folder in the transfer target that receives the items of this one under
    /// the same UIDs.
    pub(in crate::machine) fn target_recovery_folder(
        &self,
        target_mailbox: &mut MailboxRow,
        recovery_folder: &FolderRow,
        under: &str,
    ) -> Result<FolderRow, OperationError> {
        let id = recovery_folder.folder.id;
        let name = format!("{ROOT}{}", crate::transferred_slug(id.0));
        let created = match FolderRow::by_name(self.db, target_mailbox, &name)? {
            Some(known) => known.folder.id,
            None => self.add_folder(target_mailbox, &name, FolderUse::Recovery, false)?,
        };
        // The properties are copied for every batch, because more items may have been deleted since
        // the last one.
        let mut properties = read::properties(self.db, id)?;
        for one in properties.iter_mut().filter(|one| one.name == Property::NAME) {
            one.value = one.value.take().map(|name| format!("{name} ({under})"));
        }
        self.set_properties(created, &properties)?;
        let mut label = RecoveryLabel::load(self.db, id)?;
        label.name = match label.purpose.is_mail() {
            true => target_folder_name(under, &label.name, label.from),
            false => folder_name(label.purpose, &crate::transferred_slug(label.from.0))
                .unwrap_or_default(),
        };
        label.save(self.db, created)?;
        self.any_folder(target_mailbox, created)
    }

    /// Transfers one batch of the audit log and returns whether there was anything to transfer.
    pub(in crate::machine) fn transfer_audit_log(
        &self,
        source: &MailboxRow,
        target_mailbox: &MailboxRow,
        under: &str,
    ) -> Result<bool, OperationError> {
        let rows = read::audit_log::rows(self.db, source, 0)?;
        for row in &rows {
            if let Ok(mut batch) = postcard::from_bytes::<AuditBatch>(&row.bytes) {
                batch.from = format!("{under}/{}", batch.from);
                batch.to = batch.to.map(|to| format!("{under}/{to}"));
                self.append_audit_batch(target_mailbox, row.at, &batch)?;
            }
        }
        let Some(last) = rows.last() else { return Ok(false) };
        self.truncate_audit_log(source, last.number)?;
        Ok(true)
    }
}
