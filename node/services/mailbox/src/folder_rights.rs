//! A viewer's rights to all folders of a mailbox, in the form in which the store enforces them.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{Share, ShareAccess};
use posthouse_store::{EmailRights, Folder, FolderId, FolderScope, Refusal, Stores};

use crate::{MailboxError, MailboxView, activity_log, error::require};

/// The access to each folder, by folder id.
pub struct FolderRights {
    /// The visible folders. `None` means unrestricted access.
    folders: Option<BTreeMap<FolderId, ShareAccess>>,
    read_scope: FolderScope,
    /// The folders that the activity log covers.
    logged: BTreeSet<FolderId>,
}

impl FolderRights {
    /// Computes the rights. A user's own mailbox needs no request to the store.
    pub async fn load(view: &MailboxView, stores: &Stores) -> Result<Self, MailboxError> {
        if view.is_own() && !activity_log::is_enabled(&view.owner) {
            return Ok(Self {
                folders: None,
                read_scope: FolderScope::All,
                logged: BTreeSet::new(),
            });
        }
        let mut all = view.stores(stores).mailbox(view.mailbox()).folders().await?;
        all.retain(Folder::is_present);
        Ok(Self::from_folders(view, &all))
    }

    pub(crate) fn from_folders(view: &MailboxView, all: &[Folder]) -> Self {
        let folders: BTreeMap<_, _> =
            all.iter().filter_map(|one| Some((one.id, view.folder_access(one)?))).collect();
        let hides_log = activity_log::is_enabled(&view.owner) && !view.sees_private();
        let reads_all = !view.owner.is_public()
            && !hides_log
            && view.granted_access(FolderId(Share::ALL)).is_some();
        let read_scope = match reads_all {
            true => FolderScope::All,
            false => FolderScope::Only(folders.keys().copied().collect()),
        };
        let logged = all.iter().filter(|one| activity_log::covers(&view.owner, one));
        Self { folders: Some(folders), read_scope, logged: logged.map(|one| one.id).collect() }
    }

    /// Returns the viewer's access to a folder, or `None` if the folder is hidden.
    pub fn access(&self, folder: FolderId) -> Option<ShareAccess> {
        self.folders.as_ref().map_or(Some(ShareAccess::Own), |all| all.get(&folder).copied())
    }

    /// Checks that the viewer may add messages to a folder.
    pub fn check_writable(&self, folder: FolderId) -> Result<(), MailboxError> {
        require(self.access(folder).ok_or(Refusal::NoSuchFolder)? >= ShareAccess::Write)
    }

    pub(crate) fn is_logged(&self, folder: FolderId) -> bool {
        self.logged.contains(&folder)
    }

    /// Returns the folders whose messages the viewer may read.
    pub fn read_scope(&self) -> &FolderScope {
        &self.read_scope
    }

    /// Returns the rights that the store must enforce when the viewer edits messages.
    pub(crate) fn email_rights(&self) -> EmailRights {
        let Some(folders) = &self.folders else { return EmailRights::default() };
        let writable = folders.iter().filter(|(_, access)| **access >= ShareAccess::Write);
        let writable = FolderScope::Only(writable.map(|(id, _)| *id).collect());
        EmailRights {
            read: self.read_scope.clone(),
            set_seen: writable.clone(),
            set_flags: writable.clone(),
            add: writable.clone(),
            remove: writable,
        }
    }
}
