//! Hides private messages from a viewer who may not see them. Code that acts for a user reads and
//! writes messages only through store clients that are restricted as this module decides.

use posthouse_directory::{AccountId, Directory, MailboxAccess};
use posthouse_mime::privacy::is_private;
use posthouse_store::{
    CallResult, Emails, Flags, Folder, FolderScope, MailboxClient, MailboxId, Message, Stores,
};

use crate::{MailboxError, MailboxView, error::require};

/// Distinguishes the two values of [`MailboxView::sync_validity`]. Some clients treat the highest
/// bit as a sign.
const VALIDITY_MASK: u32 = 1 << 30;

/// Returns whether the private messages of a mailbox are hidden from a user, for callers that have
/// no view of it.
pub fn hides_private_mail(directory: &Directory, user: AccountId, mailbox: MailboxId) -> bool {
    let owner = AccountId(mailbox.0);
    user != owner
        && MailboxView::shared(directory, user, owner).is_none_or(|view| !view.sees_private())
}

impl MailboxView {
    /// Returns whether the viewer may see private messages. The members of a shared mailbox do, and
    /// nothing in a public folder is private.
    pub fn sees_private(&self) -> bool {
        self.shared_access.as_ref().is_none_or(MailboxAccess::sees_private)
            || self.owner.is_public()
            || (self.owner.is_shared_mailbox() && self.has_full_access())
    }

    /// Restricts a client of this mailbox to the messages that the viewer may see. The caller must
    /// still check the access to each folder.
    pub(crate) fn restrict<'a>(&self, client: MailboxClient<'a>) -> MailboxClient<'a> {
        client.hiding_private(!self.sees_private())
    }

    /// Returns a client for the emails that the viewer may see in the given folders.
    pub fn emails(&self, stores: &Stores, scope: FolderScope) -> Emails {
        stores.emails(self.mailbox(), scope).hiding_private(!self.sees_private())
    }

    /// Updates the visible ones among `folders` so that they count only the messages that the viewer
    /// may see.
    pub async fn recount(
        &self,
        client: MailboxClient<'_>,
        folders: &mut [Folder],
    ) -> CallResult<()> {
        if self.sees_private() {
            return Ok(());
        }
        let is_affected =
            |folder: &Folder| folder.exists > 0 && self.folder_access(folder).is_some();
        let ids: Vec<_> = folders.iter().filter(|one| is_affected(one)).map(|one| one.id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let counted = client.folders_without_private(ids).await?;
        for folder in folders.iter_mut().filter(|one| is_affected(one)) {
            if let Some(current) = counted.iter().find(|one| one.id == folder.id) {
                folder.clone_from(current);
            }
        }
        Ok(())
    }

    /// Refuses a private draft from a viewer who could neither open nor send it afterwards.
    pub(crate) fn check_draft(&self, message: &Message, flags: &Flags) -> Result<(), MailboxError> {
        require(self.sees_private() || flags.system & Flags::DRAFT == 0 || !is_private(&message.0))
    }

    /// Returns whether the viewer sees a person's private messages, or does not see those of a
    /// shared mailbox. Sync states must depend on this, so that clients start again when it changes.
    pub fn has_privacy_exception(&self) -> bool {
        let is_usual = self.sees_private() == self.owner.is_shared_mailbox();
        !self.is_own() && !self.owner.is_public() && !is_usual
    }

    /// Returns the UIDVALIDITY under which the viewer's clients cache a folder.
    pub fn sync_validity(&self, stored: u32) -> u32 {
        if self.has_privacy_exception() { (stored ^ VALIDITY_MASK).max(1) } else { stored }
    }
}
