//! Access to other users' folders, and sharing of a user's own folders.

use std::sync::Arc;

use posthouse_directory::{Access, Account, AccountId, Actor, Change, Kind, Opened, Share};
use posthouse_store::{
    FolderUse, MailboxId, ObjectChange, ObjectFolder, Property, Quota, Refusal, Request, Response,
};

use crate::{Fault, Place, Planner, SHARED};

pub(crate) fn is_room(account: &Account) -> bool {
    matches!(account.kind, Kind::Resource(_))
}

/// Returns whether the account is a shared mailbox or a resource. No login ever creates the default
/// folders of such an account.
fn is_unmanned(account: &Account) -> bool {
    account.is_shared_mailbox() || is_room(account)
}

impl Planner {
    /// Returns all folders of another account, whether or not the viewer has access to them.
    pub async fn folders_of(
        &self,
        owner: &Account,
        viewer: &Arc<Account>,
    ) -> Result<Vec<ObjectFolder>, Fault> {
        let (mailbox, by) = (MailboxId(owner.id.0), Some(MailboxId(viewer.id.0)));
        let folders = if is_unmanned(owner) {
            match self.stores.object_folders(mailbox, by).await? {
                Err(Refusal::NoSuchMailbox(_)) => {
                    let (bytes, items) = self.directory.quota(owner);
                    let quota = Quota { bytes, items };
                    self.ask(Request::CreateMailbox { mailbox, quota }).await?;
                    self.stores.object_folders(mailbox, by).await??
                }
                found => found?,
            }
        } else {
            match self.stores.request(Request::ObjectFolders { mailbox, viewer: by }).await? {
                Response::ObjectFolders(folders) => folders,
                Response::Refused(Refusal::NoSuchMailbox(_)) => Vec::new(),
                other => return Err(Fault::Later(format!("{other:?}"))),
            }
        };
        Ok(folders)
    }

    /// Returns the viewer's view of another account's folder, or `None` if the viewer has no
    /// access.
    pub fn mounted(
        &self,
        viewer: &Arc<Account>,
        (owner, opened): (&Account, &Opened),
        folder: &ObjectFolder,
        all: &[ObjectFolder],
    ) -> Option<Place> {
        let access = opened.access(folder.id.0)?;
        let only_calendars = access == Access::Busy || is_room(owner) && !opened.names(folder.id.0);
        if only_calendars && folder.purpose != FolderUse::Calendar {
            return None;
        }
        Some(Place {
            viewer: viewer.id.0,
            may_send: self.directory.acts_for(viewer.id, owner.id),
            // These accounts have no personal owner who could manage their private events.
            sees_all: access == Access::Own && (is_unmanned(owner) || owner.is_public()),
            ..self.foreign(Place::own(owner.id, folder, all), access)
        })
    }

    /// Converts the owner's view of a folder into that of another user with `access`.
    pub fn foreign(&self, own: Place, access: Access) -> Place {
        let slug = format!("{SHARED}{}", own.folder.id.0);
        let mut place =
            Place { slug, access: Some(access), may_send: false, sees_all: false, ..own };
        if access == Access::Busy {
            let cluster = self.directory.cluster_id().unwrap_or_default().to_be_bytes();
            let secret = [&cluster[..], &place.folder.id.0.to_be_bytes()].concat();
            place.veil = Some(blake3::derive_key("posthouse names of busy times", &secret));
            place.addresses = self.addresses(place.owner);
            let is_told = |one: &Property| !one.name.ends_with("description");
            place.folder.properties.retain(|one| one.viewer.is_some() || is_told(one));
        }
        place
    }

    /// Removes another account's folder from the viewer's home. Shares that also apply to other
    /// users are kept.
    pub async fn unmount(&self, viewer: &Arc<Account>, place: &Place) -> Result<(), Fault> {
        let (me, owner, folder) = (viewer.id, place.owner, place.folder.id.0);
        let change = |change: Change| self.directory.change(Actor::Account(me), change);
        let opened = || self.directory.opened(me, owner).filter(|one| one.access(folder).is_some());
        if self.directory.share(owner, folder).iter().any(|share| share.who == me) {
            change(Share::set(owner, folder, me, None)).await?;
        }
        if opened().is_some_and(|one| one.access(Share::ALL) == Some(Access::Read))
            && self.directory.may_book(me, owner)
        {
            change(Share::subscribe(me, owner, Share::ALL, None)).await?;
        }
        if opened().is_some() {
            change(Share::subscribe(me, owner, folder, Some(false))).await?;
        }
        Ok(())
    }

    /// Grants or revokes access to a folder.
    pub async fn share(
        &self,
        viewer: &Arc<Account>,
        place: &Place,
        rights: &[(AccountId, Option<Access>)],
    ) -> Result<(), Fault> {
        let (owner, folder) = (place.owner, place.folder.id.0);
        let before: Vec<AccountId> =
            self.directory.share(owner, folder).into_iter().map(|share| share.who).collect();
        let (mut known, mut changes) = (before.clone(), Vec::new());
        for &(id, access) in rights {
            known.retain(|other| *other != id);
            known.extend(access.map(|_| id));
            changes.push(Share::set(owner, folder, id, access));
            // A newly invited user sees the folder again, even after unsubscribing from it earlier.
            if access.is_some() && !before.contains(&id) && self.directory.account(id).is_some() {
                changes.push(Share::subscribe(id, owner, folder, None));
            }
        }
        if known.len() > Share::MAX || changes.len() > 2 * Share::MAX {
            return Err(Fault::TooMuch);
        }
        Ok(self.directory.change(Actor::Account(viewer.id), Change::All(changes)).await?)
    }

    /// Deletes a folder. A folder of another account is only removed from the viewer's home.
    pub async fn discard(&self, viewer: &Arc<Account>, place: &Place) -> Result<(), Fault> {
        let (owner, folder) = (place.owner, place.folder.id);
        if place.access.is_some() {
            return self.unmount(viewer, place).await;
        }
        let change = ObjectChange::Discard { folder };
        self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
        let changes = self.directory.unshare(owner, folder.0);
        if !changes.is_empty() {
            let actor = Actor::Account(viewer.id);
            self.directory.change(actor, Change::All(changes)).await?;
        }
        Ok(())
    }
}
