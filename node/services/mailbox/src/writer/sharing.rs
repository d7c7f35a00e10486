//! Changes the shares of folders and the subscriptions to them.

use futures_util::future::BoxFuture;
use posthouse_directory::{Change, ShareAccess, ShareChange};
use posthouse_store::{CallError, Folder, FolderId, Refusal};

use super::MailboxWriter;
use crate::{MailboxError, error::Result};

impl MailboxWriter<'_> {
    /// Grants and revokes access to a folder that the user manages.
    pub fn change_shares<'a>(
        &'a self,
        folder: &'a Folder,
        changes: &'a [ShareChange],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_access(folder, ShareAccess::Own)?;
            self.change_directory(self.share_changes(folder.id, changes)?).await
        })
    }

    /// Sets the user's subscription to a folder. Unsubscribing from a missing folder succeeds.
    pub fn set_subscription<'a>(
        &'a self,
        name: &'a str,
        subscribed: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if self.view.is_own() {
                return self.set_owner_subscription(name, subscribed).await;
            }
            match self.client().folder(name).await {
                Ok(folder) if self.view.folder_access(&folder).is_some() => {
                    let change = self.view.subscription_change(folder.id, subscribed);
                    self.change_directory(Vec::from_iter(change)).await
                }
                Ok(_) | Err(CallError::Refused(Refusal::NoSuchFolder)) if !subscribed => Ok(()),
                Ok(_) => Err(Refusal::NoSuchFolder.into()),
                Err(error) => Err(error.into()),
            }
        })
    }

    pub(super) async fn set_owner_subscription(&self, name: &str, subscribed: bool) -> Result<()> {
        match self.client().subscribe(name, subscribed).await {
            Err(CallError::Refused(Refusal::NoSuchFolder)) if !subscribed => Ok(()),
            result => Ok(result?),
        }
    }

    pub(super) fn share_changes(&self, id: FolderId, all: &[ShareChange]) -> Result<Vec<Change>> {
        let Some(directory) = self.backend.directory() else { return Ok(Vec::new()) };
        directory.share_changes(self.view.owner.id, id.0, all).ok_or(MailboxError::TooManyShares)
    }

    /// Applies changes. Without any, it does not wait for the directory's quorum.
    pub(super) async fn change_directory(&self, changes: Vec<Change>) -> Result<()> {
        if let Some(directory) = self.backend.directory()
            && !changes.is_empty()
        {
            directory.change(self.actor.clone(), Change::All(changes)).await?;
        }
        Ok(())
    }
}
