//! Copies the audit log and the arrival times of items during a move. Recoverable items need no
//! special handling, because they are stored in folders.

use super::{
    ExportRequest, ExportResponse, MoveChunk, context::MoveInterruption, copy::MailboxCopier,
};
use crate::Folder;

impl MailboxCopier<'_> {
    /// Resumes after the rows that an earlier driver copied.
    pub(super) async fn resume_audit_log(&mut self) -> Result<(), MoveInterruption> {
        let (store, mailbox) = self.side(true);
        let exported = self
            .context
            .export(store, ExportRequest::AuditLog { mailbox, after: u64::MAX })
            .await?;
        let ExportResponse::AuditLog { last, .. } = exported else {
            return Err(MoveInterruption::StatusChanged);
        };
        self.audit_log_position = last;
        Ok(())
    }

    /// Copies the audit log up to the end that it had at the first request, so that a constantly
    /// changing mailbox cannot stall the driver.
    pub(super) async fn copy_audit_log(&mut self) -> Result<(), MoveInterruption> {
        let mut end = None;
        while end.is_none_or(|end| self.audit_log_position < end) {
            let request = ExportRequest::AuditLog {
                mailbox: self.context.source,
                after: self.audit_log_position,
            };
            let Some(ExportResponse::AuditLog { rows, last }) =
                self.export_from_source(request).await?
            else {
                break;
            };
            let Some(until) = rows.last().map(|row| row.number) else { break };
            self.import(MoveChunk::AuditLog(rows)).await?;
            (self.audit_log_position, end) = (until, end.or(Some(last)));
        }
        Ok(())
    }

    /// Copies the arrival times of a folder's items. This is skipped while the mailbox is frozen,
    /// because a missing arrival time only makes items appear to have arrived later.
    pub(super) async fn copy_arrival_times(
        &mut self,
        folder: &Folder,
    ) -> Result<(), MoveInterruption> {
        if self.frozen || folder.exists == 0 {
            return Ok(());
        }
        let (mailbox, folder) = (self.context.source, folder.id);
        match self.export_from_source(ExportRequest::Properties { mailbox, folder }).await? {
            Some(ExportResponse::Properties(properties)) if !properties.is_empty() => {
                self.import(MoveChunk::Properties { folder, properties }).await
            }
            _ => Ok(()),
        }
    }
}
