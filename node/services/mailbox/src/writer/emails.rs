//! Creates and edits messages by their email id. Only the store knows the folder of such a message
//! at the time of the change, so it enforces the [`FolderRights`] of the writer's view.

use futures_util::future::BoxFuture;
use posthouse_store::{
    CreatedEmail, EditResult, Email, EmailEdit, EmailId, Emails, ModSeq, NewEmail, StoreError,
    WithState,
};

use super::MailboxWriter;
use crate::{FolderRights, MailboxBackend, activity_log, error::Result};

impl MailboxWriter<'_> {
    pub fn add_email<'a>(
        &'a self,
        rights: &'a FolderRights,
        new: NewEmail,
        if_in_state: Option<ModSeq>,
    ) -> BoxFuture<'a, Result<WithState<CreatedEmail>>> {
        Box::pin(async move {
            rights.check_writable(new.folder)?;
            self.view.check_draft(&new.message, &new.flags)?;
            let emails = self.emails(rights)?;
            Ok(emails.create(new, if_in_state).await?)
        })
    }

    /// Flags, moves and deletes emails in one transaction. Each edit has its own outcome.
    pub fn edit_emails<'a>(
        &'a self,
        rights: &'a FolderRights,
        edits: &'a [(EmailId, EmailEdit)],
        if_in_state: Option<ModSeq>,
    ) -> BoxFuture<'a, Result<WithState<EditResult>>> {
        Box::pin(async move {
            let emails = self.emails(rights)?;
            let mut logged: Vec<Email> = Vec::new();
            if activity_log::is_enabled(&self.view.owner) {
                let ids = edits.iter().map(|(id, _)| *id).collect();
                logged = emails.get(ids, true).await?.value;
                logged.retain(|email| rights.is_logged(email.folder));
                self.withhold_private_subjects(&mut logged).await;
            }
            let edited = emails.edit(edits.to_vec(), if_in_state, rights.email_rights()).await?;
            for entry in activity_log::entries_for_edits(&logged, edits, &edited.value) {
                self.record(entry).await;
            }
            Ok(edited)
        })
    }

    pub(super) fn emails(&self, rights: &FolderRights) -> Result<Emails> {
        let MailboxBackend::Node { stores, .. } = self.backend else {
            return Err(StoreError::Unreachable("the store has no email ids".into()).into());
        };
        Ok(self.view.emails(stores, rights.read_scope().clone()))
    }
}
