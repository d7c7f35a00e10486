//! Creates, moves and deletes folders, and updates the shares, subscriptions and mail rules that
//! refer to them.

use futures_util::future::BoxFuture;
use posthouse_directory::{Change, ShareAccess, ShareChange};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{follow_folder_rename, user_scripts};
use posthouse_store::{CallError, Folder, FolderId, FolderUse, Refusal};

use super::MailboxWriter;
use crate::{
    MailboxBackend, MailboxError, ShareInheritance,
    activity_log::ActivityLogAction,
    ancestors,
    error::{Result, require},
    is_descendant, snooze,
};

/// The maximum number of ancestors that are looked up. The store refuses names with more levels.
const MAX_ANCESTORS: usize = 64;

/// The effect of creating or deleting a folder on the owner's subscriptions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Subscriptions {
    /// The owner subscribes to the folders that the owner creates, and a deleted folder loses its
    /// subscription.
    #[default]
    Automatic,
    /// The client manages subscriptions, which outlive their folders (RFC 9051 §6.3.7).
    Manual,
}

/// The optional properties of a folder to be created.
#[derive(Debug, Default)]
pub struct NewFolder {
    /// The special use. It is ignored unless [`crate::MailboxView::may_assign_special_use`] holds.
    pub purpose: FolderUse,
    pub subscriptions: Subscriptions,
    /// Changes to the shares that the folder inherits.
    pub shares: Vec<ShareChange>,
}

/// A folder that has been created.
#[derive(Debug)]
pub struct CreatedFolder {
    pub folder: Folder,
    /// The reason why the new folders did not receive their shares. It has been logged.
    pub sharing_error: Option<MailboxError>,
}

/// The position of a new name in the hierarchy.
struct Placement<'a> {
    /// The nearest existing ancestor, other than the root of the public folders.
    parent: Option<FolderId>,
    /// The ancestors that the store will create, nearest first.
    missing: Vec<&'a str>,
}

impl MailboxWriter<'_> {
    /// Creates a folder and its missing ancestors, which all inherit if the nearest existing
    /// ancestor is shared. The writer's view does not know these shares.
    pub fn add_folder<'a>(
        &'a self,
        name: &'a str,
        new: NewFolder,
    ) -> BoxFuture<'a, Result<CreatedFolder>> {
        Box::pin(async move {
            let is_snooze_folder = name == snooze::FOLDER && new.shares.is_empty();
            let placement = match is_snooze_folder && self.view.may_create_snooze_folder() {
                true => Placement { parent: None, missing: Vec::new() },
                false => self.place(name).await?,
            };
            let may_assign = self.view.may_assign_special_use();
            let purpose = if may_assign { new.purpose } else { FolderUse::None };
            let folder = self.client().create_folder(name, purpose).await?;
            let shared = self.share_new_folders(&placement, Some(folder.id), &new.shares).await;
            // Other users subscribe to a shared folder by default.
            if new.subscriptions == Subscriptions::Automatic && self.view.is_own() {
                let mut created = placement.missing;
                created.push(name);
                for name in created {
                    let subscribed = self.client().subscribe(name, true).await;
                    self.log_failure(subscribed.map_err(MailboxError::from));
                }
            }
            Ok(CreatedFolder { folder, sharing_error: self.log_failure(shared) })
        })
    }

    /// Gives a folder other than the INBOX a new full name. Its subfolders move with it. If it
    /// inherits, it then follows its new parent. Returns a [`CreatedFolder::sharing_error`].
    pub fn move_folder<'a>(
        &'a self,
        id: FolderId,
        to: &'a str,
    ) -> BoxFuture<'a, Result<Option<MailboxError>>> {
        Box::pin(async move {
            let (folder, descendants) = self.subtree(id).await?;
            // Snoozed messages return only from the folder of that name.
            if folder.purpose == FolderUse::Inbox
                || folder.name == snooze::FOLDER && folder.exists > 0
            {
                return Err(MailboxError::Protected);
            }
            if is_descendant(to, &folder.name) {
                return Err(MailboxError::InvalidParent);
            }
            require(self.view.may_rename(&folder, &descendants))?;
            let placement = self.place(to).await?;
            if ancestors(to).next() != ancestors(&folder.name).next() {
                self.leave_parent(id).await?;
            }
            let renamed = self.rename(&folder.name, to, &placement).await;
            // After any other error the store may still move the folder.
            if matches!(renamed, Ok(_) | Err(MailboxError::Refused(_))) {
                let error = self.log_failure(self.follow_parents().await);
                return Ok(renamed?.or(error));
            }
            renamed
        })
    }

    /// Moves all messages of the INBOX to a new folder, which is the meaning of `RENAME INBOX`
    /// (RFC 9051 §6.3.6). The new folder has no shares, so only the owner may do this. The result is
    /// that of [`Self::move_folder`].
    pub fn move_inbox_content<'a>(
        &'a self,
        to: &'a str,
    ) -> BoxFuture<'a, Result<Option<MailboxError>>> {
        Box::pin(async move {
            require(self.view.is_own())?;
            self.rename("INBOX", to, &self.place(to).await?).await
        })
    }

    /// Deletes a folder other than the INBOX, with its messages. A folder that has subfolders is
    /// refused with [`Refusal::FolderInUse`].
    pub fn delete_folder(
        &self,
        id: FolderId,
        subscriptions: Subscriptions,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (folder, _) = self.subtree(id).await?;
            self.view.check_deletable(&folder)?;
            self.check_nothing_hidden(std::slice::from_ref(&folder)).await?;
            self.discard_folder(&folder, subscriptions).await
        })
    }

    /// Deletes a folder with its descendants. Nothing is deleted if they include a default folder.
    pub fn delete_tree(&self, id: FolderId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (folder, mut all) = self.subtree(id).await?;
            all.push(folder);
            self.delete_all(all).await
        })
    }

    /// Like [`Self::delete_tree`], but keeps the folder itself.
    pub fn delete_subfolders(&self, id: FolderId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (_, descendants) = self.subtree(id).await?;
            self.delete_all(descendants).await
        })
    }

    /// Reads a visible folder and its descendants, including the hidden ones. The store addresses
    /// folders by name, and the name that the caller knows may be outdated.
    async fn subtree(&self, id: FolderId) -> Result<(Folder, Vec<Folder>)> {
        let mut all = self.client().folders().await?;
        let folder = all.iter().find(|one| one.id == id).cloned().ok_or(Refusal::NoSuchFolder)?;
        self.check_access(&folder, ShareAccess::Read)?;
        all.retain(|one| one.is_present() && is_descendant(&one.name, &folder.name));
        Ok((folder, all))
    }

    /// Checks that the user may create a folder with this name.
    async fn place<'a>(&self, name: &'a str) -> Result<Placement<'a>> {
        let view = self.view;
        require(view.has_mail() && view.exposes(name) && !view.is_activity_log_folder(name))?;
        let names: Vec<&str> = ancestors(name).take(MAX_ANCESTORS).collect();
        let mut missing = Vec::new();
        let mut parent = None;
        for ancestor in names {
            match self.client().folder(ancestor).await {
                Err(CallError::Refused(Refusal::NoSuchFolder)) => missing.push(ancestor),
                found => {
                    parent = Some(found?);
                    break;
                }
            }
        }
        require(view.may_create_in(parent.as_ref()))?;
        missing.retain(|name| view.exposes(name));
        let parent = parent.filter(|parent| view.exposes(&parent.name)).map(|parent| parent.id);
        Ok(Placement { parent, missing })
    }

    /// Shares the new ancestors of `placement` and the folder `created`, to which `requested` applies.
    async fn share_new_folders(
        &self,
        placement: &Placement<'_>,
        created: Option<FolderId>,
        requested: &[ShareChange],
    ) -> Result<()> {
        let Some(directory) = self.backend.directory() else { return Ok(()) };
        let owner = &self.view.owner;
        let mut new = Vec::new();
        for name in placement.missing.iter().rev() {
            new.push(self.client().folder(name).await?.id);
        }
        let mut parent = placement.parent;
        let mut is_shared = false;
        for id in new.into_iter().chain(created) {
            let mut changes = directory.initial_shares(owner, parent.map(|id| id.0), id.0);
            is_shared |= !changes.is_empty();
            if created == Some(id) {
                changes.extend(self.share_changes(id, requested)?);
            }
            self.change_directory(changes).await?;
            parent = Some(id);
        }
        // Another client may have moved a new folder already.
        if is_shared { self.follow_parents().await } else { Ok(()) }
    }

    /// Ends the shares that a folder inherits. This precedes a move, so that no failure can leave
    /// them on a folder that is elsewhere.
    async fn leave_parent(&self, id: FolderId) -> Result<()> {
        let Some(directory) = self.backend.directory() else { return Ok(()) };
        let change = directory.parent_change(self.view.owner.id, id.0, None);
        self.change_directory(Vec::from_iter(change)).await
    }

    async fn follow_parents(&self) -> Result<()> {
        let Some(directory) = self.backend.directory() else { return Ok(()) };
        let (client, actor) = (self.client(), self.actor.clone());
        ShareInheritance { directory, client, view: self.view, actor }.follow_parents().await
    }

    async fn rename(
        &self,
        from: &str,
        to: &str,
        placement: &Placement<'_>,
    ) -> Result<Option<MailboxError>> {
        self.client().rename_folder(from, to).await?;
        self.record(ActivityLogAction::FolderRenamed { from, to }.entry()).await;
        self.log_failure(self.update_rules(from, to).await);
        Ok(self.log_failure(self.share_new_folders(placement, None, &[]).await))
    }

    /// Makes the owner's rules follow a renamed folder.
    async fn update_rules(&self, from: &str, to: &str) -> Result<()> {
        let MailboxBackend::Node { directory, stores } = self.backend else { return Ok(()) };
        let documents = MailboxDocuments::new(directory, stores, self.view.owner.id);
        let changes =
            follow_folder_rename(documents.owner(), user_scripts(documents).await?, from, to);
        if !changes.is_empty() {
            documents.change(self.actor.clone(), Change::All(changes)).await?;
        }
        Ok(())
    }

    async fn delete_all(&self, mut folders: Vec<Folder>) -> Result<()> {
        for folder in &folders {
            self.view.check_deletable(folder)?;
            if matches!(folder.purpose, FolderUse::Drafts | FolderUse::Sent | FolderUse::Trash) {
                return Err(MailboxError::Protected);
            }
        }
        self.check_nothing_hidden(&folders).await?;
        // In descending order of names, each folder precedes its parent.
        folders.sort_by(|one, other| other.name.cmp(&one.name));
        for folder in &folders {
            self.discard_folder(folder, Subscriptions::Automatic).await?;
        }
        Ok(())
    }

    /// Checks that deleting these folders would delete no message that is hidden from the user.
    async fn check_nothing_hidden(&self, folders: &[Folder]) -> Result<()> {
        let mut visible = folders.to_vec();
        self.view.recount(self.client(), &mut visible).await?;
        require(folders.iter().zip(&visible).all(|(all, visible)| all.exists == visible.exists))
    }

    async fn discard_folder(&self, folder: &Folder, subscriptions: Subscriptions) -> Result<()> {
        self.client().remove_folder(&folder.name).await?;
        self.record(ActivityLogAction::FolderDeleted(&folder.name).entry()).await;
        if subscriptions == Subscriptions::Automatic && folder.subscribed {
            self.log_failure(self.set_owner_subscription(&folder.name, false).await);
        }
        // Folder ids are never reused, so a share that remains after a failure grants nothing.
        if let Some(directory) = self.backend.directory() {
            let shares = directory.unshare(self.view.owner.id, folder.id.0);
            self.log_failure(self.change_directory(shares).await);
        }
        Ok(())
    }

    /// Logs and returns the error of a step that follows a change of folders. The operation still
    /// succeeds, because a client could not repeat it.
    pub(crate) fn log_failure(&self, result: Result<()>) -> Option<MailboxError> {
        let error = result.err()?;
        tracing::warn!(target: "warning", user = %self.view.owner.name, %error,
            "cannot update the shares, subscription or mail rules of a folder");
        Some(error)
    }
}
