//! Access to other users' folders, and sharing of a user's own folders.

use std::sync::Arc;

use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, MailboxAccess, Publication, Share,
    ShareAccess,
};
use posthouse_groupware::sharing::Excerpt;
use posthouse_mailbox::shared_store;
use posthouse_store::{
    CallError, FolderUse, MailboxId, ObjectFolder, Property, Quota, Refusal, Stores,
};

use crate::{
    CalendarError, CalendarService, CollectionView, SHARED_PREFIX, granted_access,
    view::is_open_by_default,
};

pub(crate) fn is_resource(account: &Account) -> bool {
    matches!(account.kind, AccountKind::Resource(_))
}

/// Returns whether the account is a shared mailbox or a resource. Nobody signs in to such an
/// account, so its default folders must be created when another user accesses it.
fn has_no_login(account: &Account) -> bool {
    account.is_shared_mailbox() || is_resource(account)
}

/// Creates the mailbox of an account that has never received mail or a booking.
pub(crate) async fn create_mailbox(
    stores: &Stores,
    directory: &Directory,
    mailbox: MailboxId,
) -> Result<(), CalendarError> {
    let limits = directory.account(AccountId(mailbox.0)).map(|owner| directory.quota(&owner));
    let (bytes, items) = limits.unwrap_or_default();
    Ok(stores.mailbox(mailbox).create(Quota { bytes, items }).await?)
}

impl CalendarService {
    /// Returns all folders of another account, whether or not the viewer has access to them.
    pub async fn shared_folders(
        &self,
        owner: &Account,
        viewer: &Arc<Account>,
    ) -> Result<Vec<ObjectFolder>, CalendarError> {
        let stores = shared_store(&self.stores, MailboxId(owner.id.0));
        let store = stores.mailbox(MailboxId(owner.id.0));
        let by = Some(MailboxId(viewer.id.0));
        if !has_no_login(owner) {
            return match store.object_folders(by).await {
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Vec::new()),
                found => Ok(found?),
            };
        }
        match store.object_folders_with_defaults(by).await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {
                create_mailbox(&self.stores, &self.directory, store.id()).await?;
                Ok(store.object_folders_with_defaults(by).await?)
            }
            found => Ok(found?),
        }
    }

    /// Returns the viewer's view of another account's folder, or `None` if the viewer has no
    /// access.
    pub fn mount_view(
        &self,
        viewer: &Arc<Account>,
        (owner, opened): (&Account, &MailboxAccess),
        folder: &ObjectFolder,
        all: &[ObjectFolder],
    ) -> Option<CollectionView> {
        let access = granted_access(opened, folder)?;
        let only_calendars = access == ShareAccess::Busy
            || is_resource(owner) && !opened.has_explicit_share(folder.id.0);
        if only_calendars && folder.purpose != FolderUse::Calendar {
            return None;
        }
        let own = CollectionView::for_owner(owner.id, folder, all);
        let mut view = self.shared_view(own, access);
        // Those who may book a room need to know whom to ask for it.
        if is_resource(owner) && self.directory.may_book(viewer.id, owner.id) {
            view.excerpt = Excerpt::Organizer;
        }
        Some(CollectionView {
            viewer: viewer.id.0,
            may_send: self.directory.acts_for(viewer.id, owner.id),
            sees_private: opened.reveals_private(owner, access),
            has_private_permission: access >= ShareAccess::Read && opened.sees_private(),
            ..view
        })
    }

    /// Converts the owner's view of a calendar into that of the readers of its public link.
    pub fn published_view(&self, own: CollectionView, publication: &Publication) -> CollectionView {
        let excerpt = match (publication.busy_only, publication.descriptions) {
            (true, _) => Excerpt::Times,
            (false, false) => Excerpt::Titles,
            (false, true) => Excerpt::Descriptions,
        };
        CollectionView { excerpt, ..self.shared_view(own, ShareAccess::Busy) }
    }

    /// Converts the owner's view of a folder into that of another user with `access`.
    pub fn shared_view(&self, own: CollectionView, access: ShareAccess) -> CollectionView {
        let slug = format!("{SHARED_PREFIX}{}", own.folder.id.0);
        let mut view = CollectionView {
            slug,
            access: Some(access),
            may_send: false,
            sees_private: false,
            has_private_permission: false,
            ..own
        };
        if access == ShareAccess::Busy {
            let cluster = self.directory.cluster_id().unwrap_or_default().to_be_bytes();
            let secret = [&cluster[..], &view.folder.id.0.to_be_bytes()].concat();
            view.masking_key = Some(blake3::derive_key("posthouse names of busy times", &secret));
            view.owner_addresses = self.addresses(view.owner);
            let is_disclosed = |one: &Property| !one.name.ends_with("description");
            view.folder.properties.retain(|one| one.viewer.is_some() || is_disclosed(one));
        }
        view
    }

    /// Removes another account's folder from the viewer's home. Shares that also apply to other
    /// users are kept.
    pub(crate) async fn unmount(
        &self,
        viewer: &Arc<Account>,
        view: &CollectionView,
    ) -> Result<(), CalendarError> {
        let (me, owner, folder) = (viewer.id, view.owner, view.folder.id.0);
        let change = |change: Change| self.directory.change(Actor::Account(me), change);
        let opened =
            || self.directory.mailbox_access(me, owner).filter(|one| one.access(folder).is_some());
        if self.directory.folder_shares(owner, folder).iter().any(|share| share.grantee == me) {
            change(Share::set(owner, folder, me, None)).await?;
        }
        let is_room = opened().is_some_and(|one| one.access(Share::ALL) == Some(ShareAccess::Busy))
            && self.directory.may_book(me, owner);
        let access = self.directory.mailbox_access(me, owner);
        if is_room || access.is_some_and(|one| is_open_by_default(&one, &view.folder)) {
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
        view: &CollectionView,
        rights: &[(AccountId, Option<ShareAccess>)],
    ) -> Result<(), CalendarError> {
        view.check_access(ShareAccess::Own)?;
        let changes = self.directory.share_changes(view.owner, view.folder.id.0, rights);
        let changes = changes.ok_or(CalendarError::LimitExceeded)?;
        Ok(self.directory.change(Actor::Account(viewer.id), Change::All(changes)).await?)
    }

    /// Shows or hides another account's folder in the viewer's clients. The viewer's own folders
    /// are always shown.
    pub async fn set_subscribed(
        &self,
        view: &CollectionView,
        is_subscribed: bool,
    ) -> Result<(), CalendarError> {
        let viewer = AccountId(view.viewer);
        let opened = view.access.and_then(|_| self.directory.mailbox_access(viewer, view.owner));
        let Some(opened) = opened else { return Ok(()) };
        // A shared folder is subscribed by default, so only the deviation is stored.
        let setting = (!is_subscribed).then_some(false);
        let mut changes = vec![Share::subscribe(viewer, view.owner, view.folder.id.0, setting)];
        let needs_listing =
            !opened.is_subscribed(Share::ALL) || is_open_by_default(&opened, &view.folder);
        if is_subscribed && needs_listing {
            changes.push(Share::subscribe(viewer, view.owner, Share::ALL, Some(true)));
        }
        Ok(self.directory.change(Actor::Account(viewer), Change::All(changes)).await?)
    }
}
