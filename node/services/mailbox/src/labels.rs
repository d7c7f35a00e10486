//! The names and colours of a mailbox's labels, which all users of its Inbox share. They are the
//! property `labels` of the owner's preferences, so a manager and a delegate see the same ones.

use posthouse_directory::{Share, ShareAccess};
use posthouse_store::{FolderId, FolderUse, Stores};

use crate::{MailboxError, MailboxView};

impl MailboxView {
    /// Returns the viewer's access to the labels, which is that to the Inbox.
    pub async fn label_access(&self, stores: &Stores) -> Result<Option<ShareAccess>, MailboxError> {
        if self.owner.user().is_none() || self.owner.is_public() {
            return Ok(None);
        }
        if self.granted_access(FolderId(Share::ALL)) == Some(ShareAccess::Own) {
            return Ok(Some(ShareAccess::Own));
        }
        let folders = self.stores(stores).mailbox(self.mailbox()).folders().await?;
        let inbox = folders.iter().find(|folder| folder.purpose == FolderUse::Inbox);
        Ok(inbox.and_then(|inbox| self.folder_access(inbox)))
    }
}
