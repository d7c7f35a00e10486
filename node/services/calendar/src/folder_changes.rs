//! Creates, changes and deletes calendars, task lists, notebooks and address books.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId, Actor, Change, ShareAccess, new_id};
use posthouse_store::{DEFAULT_OBJECT_FOLDERS, FolderUse, MailboxId, ObjectFolder, Property};

use crate::{CalendarError, CalendarService, CollectionView, NotifyScope, property};

/// The originator of a change to a folder.
pub struct FolderActor {
    /// The account whose rights apply.
    pub account: Arc<Account>,
    /// The administrator who acts as this account, if any.
    pub administrator: Option<Actor>,
}

impl FolderActor {
    pub fn user(account: &Arc<Account>) -> Self {
        Self { account: account.clone(), administrator: None }
    }
}

/// A folder to create.
pub struct NewFolder {
    pub purpose: FolderUse,
    /// The last segment of the folder's URL.
    pub slug: String,
    pub properties: Vec<Property>,
}

impl NewFolder {
    /// Generates the slug. It is not derived from the name, because clients keep using the URL
    /// after the folder is renamed.
    pub fn new(purpose: FolderUse, properties: Vec<Property>) -> Self {
        Self { purpose, slug: new_id().to_string(), properties }
    }
}

impl CalendarService {
    /// Creates a folder with its initial shares, which only the owner of the mailbox may do.
    pub async fn add_folder(
        &self,
        actor: &FolderActor,
        owner: AccountId,
        new: NewFolder,
    ) -> Result<ObjectFolder, CalendarError> {
        if actor.account.id != owner {
            return Err(CalendarError::AccessDenied(ShareAccess::Own));
        }
        let store = self.stores.mailbox(MailboxId(owner.0));
        // A default folder is not created once another one of its kind exists.
        let is_default = DEFAULT_OBJECT_FOLDERS.iter().any(|(_, slug, _)| *slug == new.slug);
        if !is_default && !actor.account.is_public() {
            store.object_folders_with_defaults(None).await?;
        }
        let folder = store.create_object_folder(new.purpose, &new.slug, new.properties).await?;
        let shares = self.directory.initial_shares(&actor.account, None, folder.id.0);
        self.change_directory(actor, shares).await?;
        Ok(folder)
    }

    /// Sets or removes properties of a folder, and decides the `viewer` of each. The values of a
    /// user who does not manage the folder apply only to that user.
    pub async fn update_folder(
        &self,
        view: &CollectionView,
        mut properties: Vec<Property>,
    ) -> Result<(), CalendarError> {
        if properties.is_empty() {
            return Ok(());
        }
        properties.extend(property::stale_time_zone(&properties));
        for one in &mut properties {
            let is_personal = view
                .access
                .is_some_and(|access| access < ShareAccess::Own || property::is_per_user(one));
            one.viewer = is_personal.then_some(MailboxId(view.viewer));
        }
        Ok(self.stores.mailbox(view.mailbox()).set_properties(view.folder.id, properties).await?)
    }

    /// Deletes a folder with its shares and its publication, and cancels or declines the meetings
    /// in it. A folder of another account is only removed from the viewer's home.
    ///
    /// Returns the number of meetings for which no message could be sent, which is 0 unless an
    /// administrator acts.
    pub async fn delete_folder(
        self: &Arc<Self>,
        actor: &FolderActor,
        view: &CollectionView,
        notify: NotifyScope,
    ) -> Result<usize, CalendarError> {
        if view.access.is_some() {
            return self.unmount(&actor.account, view).await.map(|()| 0);
        }
        // Without a quorum, the folder would be gone although the request fails.
        if !self.directory.unshare(view.owner, view.folder.id.0).is_empty() {
            self.directory.catch_up().await?;
        }
        let unsent = self.cancel_meetings(actor, view, notify).await?;
        self.stores.mailbox(view.mailbox()).remove_object_folder(view.folder.id).await?;
        self.change_directory(actor, self.directory.unshare(view.owner, view.folder.id.0)).await?;
        Ok(unsent)
    }

    async fn change_directory(
        &self,
        actor: &FolderActor,
        changes: Vec<Change>,
    ) -> Result<(), CalendarError> {
        if changes.is_empty() {
            return Ok(());
        }
        let actor = actor.administrator.clone().unwrap_or(Actor::Account(actor.account.id));
        Ok(self.directory.change(actor, Change::All(changes)).await?)
    }
}
