//! Copies the email metadata and the email change log during a move.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;

use super::{
    ExportRequest, ExportResponse, MoveChunk, SyncPosition,
    context::MoveInterruption,
    copy::{MailboxCopier, is_full_chunk},
};
use crate::{BodyHash, ChangeCursor, EmailsState, Folder, FolderId};

/// The email data that the target has received.
#[derive(Default)]
pub(super) struct EmailCopyState {
    folders: BTreeMap<FolderId, SyncPosition>,
    events: Option<ChangeCursor>,
    state: EmailsState,
    uploads: BTreeSet<(BodyHash, Timestamp)>,
}

impl MailboxCopier<'_> {
    /// Finds out which emails an earlier driver has copied, so that they are skipped. The mailbox
    /// may already be frozen, and copying them again would keep it read-only for longer.
    pub(super) async fn resume_emails(&mut self) -> Result<(), MoveInterruption> {
        let (store, mailbox) = self.side(true);
        let last = self.context.export(store, ExportRequest::LastEmails { mailbox }).await?;
        let ExportResponse::LastEmails(last) = last else {
            return Err(MoveInterruption::StatusChanged);
        };
        self.emails.folders = last.into_iter().collect();
        Ok(())
    }

    /// Copies the emails that the folder had at the start of the round, whose items have already
    /// been copied.
    pub(super) async fn copy_emails(&mut self, folder: &Folder) -> Result<(), MoveInterruption> {
        let (mailbox, upto, folder) = (self.context.source, folder.highest_modseq, folder.id);
        while self.has_emails {
            let after = self.emails.folders.get(&folder).copied().unwrap_or_default();
            let request = ExportRequest::Emails { mailbox, folder, after, upto };
            let Some(ExportResponse::Emails(emails)) = self.export_from_source(request).await?
            else {
                break;
            };
            let Some(last) = emails.last() else { break };
            let (until, full) =
                (SyncPosition { modseq: last.modseq, uid: last.uid }, is_full_chunk(emails.len()));
            self.import(MoveChunk::Emails { folder, emails }).await?;
            self.emails.folders.insert(folder, until);
            if !full {
                break;
            }
        }
        Ok(())
    }

    /// Reads the email state from the target or the source.
    pub(super) async fn emails_state(&self, target: bool) -> Result<EmailsState, MoveInterruption> {
        let (store, mailbox) = self.side(target);
        match self.context.export(store, ExportRequest::EmailsState { mailbox }).await? {
            ExportResponse::EmailsState(state) => Ok(state),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }

    /// Copies the change log, the counters and the uploads.
    pub(super) async fn copy_emails_state(
        &mut self,
        mut state: EmailsState,
    ) -> Result<(), MoveInterruption> {
        for upload in std::mem::take(&mut state.uploads) {
            if self.emails.uploads.contains(&upload) {
                continue;
            }
            // An upload that has expired in the meantime is skipped.
            for (_, message) in self.context.bodies(vec![upload.0]).await? {
                let Some(message) = message else { continue };
                self.import(MoveChunk::Upload { body: upload.0, at: upload.1, message }).await?;
            }
            self.emails.uploads.insert(upload);
        }
        if state == self.emails.state {
            return Ok(());
        }
        loop {
            let (mailbox, after) = (self.context.source, self.emails.events.unwrap_or(0.into()));
            let request = ExportRequest::EmailEvents { mailbox, after };
            let Some(ExportResponse::EmailEvents(events)) =
                self.export_from_source(request).await?
            else {
                break;
            };
            let Some(last) = events.last().copied() else { break };
            let full = is_full_chunk(events.len());
            self.import(MoveChunk::EmailEvents(events)).await?;
            self.emails.events = Some(ChangeCursor { modseq: last.modseq, within: Some(last.id) });
            if !full {
                break;
            }
        }
        self.import(MoveChunk::EmailsState(state.clone())).await?;
        self.emails.state = state;
        Ok(())
    }

    /// Returns whether the source and the target report the same states.
    pub(super) async fn emails_are_equal(&self) -> Result<bool, MoveInterruption> {
        if !self.has_emails {
            return Ok(true);
        }
        let both =
            futures_util::future::try_join(self.emails_state(false), self.emails_state(true));
        let (source, target) = both.await?;
        Ok((source.counters, source.folders) == (target.counters, target.folders))
    }
}
