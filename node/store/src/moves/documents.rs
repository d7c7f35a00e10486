//! Copies the documents of a mailbox during a move.

use super::{
    ExportRequest, ExportResponse, MoveChunk, context::MoveInterruption, copy::MailboxCopier,
};
use crate::ModSeq;

/// The documents that the target has received.
#[derive(Default)]
pub(super) struct DocumentCopyState {
    /// The modseq of the mailbox at the start of the last round.
    seen: Option<ModSeq>,
    /// The highest version that this driver has copied.
    position: ModSeq,
    /// The versions that the target has.
    versions: Vec<ModSeq>,
}

impl MailboxCopier<'_> {
    /// Returns the versions of the documents in the target or the source.
    async fn document_versions(&self, target: bool) -> Result<Vec<ModSeq>, MoveInterruption> {
        let (store, mailbox) = self.side(target);
        match self.context.export(store, ExportRequest::DocumentVersions { mailbox }).await? {
            ExportResponse::DocumentVersions(versions) => Ok(versions),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }

    /// Resumes after the documents that an earlier driver copied.
    pub(super) async fn resume_documents(&mut self) -> Result<(), MoveInterruption> {
        self.documents.versions = self.document_versions(true).await?;
        self.documents.position = self.documents.versions.last().copied().unwrap_or(0);
        Ok(())
    }

    /// Copies the changes up to `modseq`, and removes the documents that the source no longer has.
    pub(super) async fn copy_documents(&mut self, modseq: ModSeq) -> Result<(), MoveInterruption> {
        if self.documents.seen == Some(modseq) {
            return Ok(());
        }
        let wanted = self.document_versions(false).await?;
        while wanted.last().is_some_and(|last| *last > self.documents.position) {
            let mailbox = self.context.source;
            let request = ExportRequest::Documents { mailbox, after: self.documents.position };
            let Some(ExportResponse::Documents(page)) = self.export_from_source(request).await?
            else {
                return Err(MoveInterruption::StatusChanged);
            };
            let versions: Vec<_> = page.rows.iter().map(|row| row.version).collect();
            let Some(last) = versions.last().copied() else { break };
            self.import(MoveChunk::Documents(page.rows)).await?;
            self.documents.versions.extend(versions);
            self.documents.position = last;
        }
        if !self.source_erasing {
            self.remove_deleted_documents(&wanted, modseq).await?;
        }
        self.documents.seen = Some(modseq);
        Ok(())
    }

    /// A document that was written after `modseq` may be missing from `wanted` because it is newer
    /// than that list, so it stays until the next round.
    async fn remove_deleted_documents(
        &mut self,
        wanted: &[ModSeq],
        modseq: ModSeq,
    ) -> Result<(), MoveInterruption> {
        let copied = &self.documents.versions;
        let is_kept = |version: &ModSeq| wanted.binary_search(version).is_ok() || *version > modseq;
        let kept: Vec<_> = copied.iter().copied().filter(is_kept).collect();
        if kept.len() < copied.len() {
            self.import(MoveChunk::RetainDocuments(kept.clone())).await?;
            self.documents.versions = kept;
        }
        Ok(())
    }

    pub(super) async fn documents_are_equal(&self) -> Result<bool, MoveInterruption> {
        let (in_source, in_target) = futures_util::future::try_join(
            self.document_versions(false),
            self.document_versions(true),
        )
        .await?;
        Ok(in_source == in_target)
    }
}
