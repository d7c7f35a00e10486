//! Archives the messages again whose records were lost. They get new records, because the hash
//! chain of their volume has continued without them.

use posthouse_store::{ArchiveRecord, BodyHash, MailboxId, Message, RecordContent, Uid, UidSet};

use super::{DivergedReport, Restore, Result};
use crate::{BackupError, restore::live::unexpected_response};

impl Restore<'_> {
    pub(super) async fn archive_volume(
        &self,
        volume: MailboxId,
        report: &mut DivergedReport,
    ) -> Result<()> {
        for link in self.lost_records(volume).await?.into_iter().rev() {
            let outcome = self.archive_again(volume, link).await;
            report.note("the archive", outcome);
        }
        Ok(())
    }

    /// Returns the hashes of the records after the last one that the cluster has, newest first.
    async fn lost_records(&self, volume: MailboxId) -> Result<Vec<BodyHash>> {
        let volumes = self.stores.volumes().await.map_err(BackupError::unavailable)?;
        let store = volumes.iter().find(|one| one.id == volume).map_or(self.store, |one| one.store);
        let mut lost = Vec::new();
        let mut numbers = UidSet(vec![(1, Uid::MAX)]);
        while !numbers.is_empty() {
            let (rows, rest) =
                self.source().archive_rows(volume, numbers, false, None, u32::MAX).await?;
            for row in rows {
                if self.has_body(store, row.link).await? {
                    return Ok(lost);
                }
                lost.push(row.link);
            }
            numbers = rest;
        }
        Ok(lost)
    }

    async fn archive_again(&self, mailbox: MailboxId, link: BodyHash) -> Result<()> {
        let volume = self.source().mailbox(mailbox);
        let record = volume.body(link).await?;
        let record = ArchiveRecord::decode(&record).ok_or_else(unexpected_response)?;
        let RecordContent::Mail { body, envelope, .. } = record.content else { return Ok(()) };
        let message = Message(volume.body(body).await?);
        Ok(self.destination().archive_message(*envelope, message).await?)
    }
}
