//! Delegates as Outlook's Delegate Access presents them: a delegation together with the shares of
//! the owner's default folders.

use posthouse_directory::{AccountId, Directory, MeetingDelivery, Share, ShareAccess};
use posthouse_store::{CallError, FolderUse, MailboxId, Stores};

use crate::{AccessError, AccessUpdate};

const OBJECT_FOLDERS: [FolderUse; 4] =
    [FolderUse::Calendar, FolderUse::Tasks, FolderUse::Contacts, FolderUse::Notes];

/// A change of one delegate. Whatever it omits stays as it is.
#[derive(Clone, Debug, Default)]
pub struct DelegateChange {
    /// The access to default folders, where `None` revokes it.
    pub folders: Vec<(FolderUse, Option<ShareAccess>)>,
    pub sees_private: Option<bool>,
    pub meeting_delivery: Option<MeetingDelivery>,
}

/// The default folders of one mailbox. Like an [`AccessUpdate`], it acts with the owner's rights.
pub struct DelegateAccess<'a> {
    directory: &'a Directory,
    owner: AccountId,
    folders: Vec<(FolderUse, u64)>,
}

impl<'a> DelegateAccess<'a> {
    pub async fn load(
        directory: &'a Directory,
        stores: &Stores,
        owner: AccountId,
    ) -> Result<Self, CallError> {
        let mailbox = MailboxId(owner.0);
        let inbox = stores.mailbox(mailbox).folder("INBOX").await?;
        let all = stores.mailbox(mailbox).object_folders_with_defaults(Some(mailbox)).await?;
        let defaults = OBJECT_FOLDERS.into_iter().filter_map(|purpose| {
            let candidates = all.iter().filter(|folder| folder.purpose == purpose);
            Some((purpose, candidates.min_by_key(|folder| !folder.is_initial())?.id.0))
        });
        let folders = defaults.chain([(FolderUse::Inbox, inbox.id.0)]).collect();
        Ok(Self { directory, owner, folders })
    }

    /// Returns the access that exactly this user or group has to a default folder.
    pub fn access(&self, delegate: AccountId, purpose: FolderUse) -> Option<ShareAccess> {
        let own = self.folder(purpose).and_then(|folder| self.share(delegate, folder, purpose));
        own.max(self.share(delegate, Share::ALL, purpose))
    }

    /// Returns the update that adds or changes a delegate.
    pub fn grant(
        &self,
        delegate: AccountId,
        change: &DelegateChange,
    ) -> Result<AccessUpdate<'a>, AccessError> {
        let mut update = AccessUpdate::new(self.directory, self.owner, delegate);
        update.add_delegate_with(change.sees_private, change.meeting_delivery)?;
        for &(purpose, access) in &change.folders {
            if access < self.share(delegate, Share::ALL, purpose) {
                return Err(AccessError::WholeMailbox);
            }
            if let Some(folder) = self.folder(purpose)
                && access != self.access(delegate, purpose)
            {
                update.share(folder, access)?;
            }
        }
        Ok(update)
    }

    /// Returns the update that ends a delegation and its shares of the default folders.
    pub fn revoke(&self, delegate: AccountId) -> Result<AccessUpdate<'a>, AccessError> {
        let mut update = AccessUpdate::new(self.directory, self.owner, delegate);
        update.remove_delegate()?;
        for &(_, folder) in &self.folders {
            update.share(folder, None)?;
        }
        Ok(update)
    }

    fn folder(&self, purpose: FolderUse) -> Option<u64> {
        self.folders.iter().find(|(known, _)| *known == purpose).map(|(_, id)| *id)
    }

    /// Free/busy access grants nothing on folders other than calendars.
    fn share(&self, delegate: AccountId, folder: u64, purpose: FolderUse) -> Option<ShareAccess> {
        let shares = self.directory.folder_shares(self.owner, folder);
        let access = shares.iter().find(|share| share.grantee == delegate)?.access;
        (access > ShareAccess::Busy || purpose == FolderUse::Calendar).then_some(access)
    }
}
