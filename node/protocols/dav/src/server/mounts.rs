//! Mounts other accounts' folders in the viewer's home: those of other users, shared mailboxes and
//! resources, and public folders.

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_directory::{Account, AccountId, MailboxAccess, Share};
use posthouse_store::{MailboxId, ObjectFolder};

use super::{DavContext, error::DavError, view::CollectionView, viewer::Viewer};

/// The maximum number of mailboxes that one request queries concurrently.
pub(super) const MAX_CONCURRENT_MAILBOXES: usize = 16;
/// The maximum number of cached pairs of owner and viewer.
const MAX_CACHED_LISTS: usize = 10_000;

/// The last known folders of other accounts, by owner and viewer.
pub(super) type SharedFolderCache =
    Mutex<Cache<(AccountId, AccountId), Vec<ObjectFolder>, MAX_CACHED_LISTS>>;

impl DavContext {
    /// Returns all shared folders to which the viewer is subscribed. Clients delete collections that
    /// are missing from a listing, so this fails if the folders of any account are unknown.
    pub(super) async fn mounts(&self, viewer: &Viewer) -> Result<Vec<CollectionView>, DavError> {
        let views_of = |opened: MailboxAccess| async move {
            let mut views = self.shared_views(viewer, &opened).await?;
            views.retain(|view| opened.is_subscribed(view.folder.id.0));
            Ok::<_, DavError>(views)
        };
        let mut opened = self.directory.shared_with(viewer.account.id);
        opened.retain(|one| one.is_subscribed(Share::ALL));
        stream::iter(opened).map(views_of).buffered(MAX_CONCURRENT_MAILBOXES).try_concat().await
    }

    /// Returns the folders of one account to which the viewer has access.
    pub(super) async fn shared_views(
        &self,
        viewer: &Viewer,
        opened: &MailboxAccess,
    ) -> Result<Vec<CollectionView>, DavError> {
        let Some(owner) = self.directory.account(opened.owner) else { return Ok(Vec::new()) };
        let folders = match self.load_shared_folders(&owner, viewer).await {
            Ok(folders) => folders,
            Err(error @ DavError::Transient(_)) => {
                self.last_known_folders(&owner, viewer).await.ok_or(error)?
            }
            Err(_) => self.last_known_folders(&owner, viewer).await.unwrap_or_default(),
        };
        let mounted = |folder| self.mount_view(&viewer.account, (&owner, opened), folder, &folders);
        Ok(folders.iter().filter_map(mounted).collect())
    }

    /// Prefers the viewer's last listing to the node's cache, which lacks the names and colours that
    /// the viewer has chosen.
    async fn last_known_folders(
        &self,
        owner: &Account,
        viewer: &Viewer,
    ) -> Option<Vec<ObjectFolder>> {
        let listed = self.shared.folder_cache.lock().get(&(owner.id, viewer.account.id)).cloned();
        let Some(cache) = &self.shared.node_cache else { return listed };
        let Some(mut cached) = cache.get(MailboxId(owner.id.0)).await else { return listed };
        let mut all = listed.unwrap_or_default();
        cached.objects.retain(|folder| all.iter().all(|known| known.id != folder.id));
        all.append(&mut cached.objects);
        Some(all)
    }

    async fn load_shared_folders(
        &self,
        owner: &Account,
        viewer: &Viewer,
    ) -> Result<Vec<ObjectFolder>, DavError> {
        let folders = self.service.shared_folders(owner, &viewer.account).await?;
        self.shared.folder_cache.lock().insert((owner.id, viewer.account.id), folders.clone());
        Ok(folders)
    }

    /// Returns a shared folder by its ID, whether or not the viewer is subscribed to it.
    pub(super) async fn mount(
        &self,
        viewer: &Viewer,
        folder_id: u64,
    ) -> Result<Option<CollectionView>, DavError> {
        let mut all = self.directory.shared_with(viewer.account.id);
        all.retain(|opened| opened.access(folder_id).is_some() || opened.reads_default_calendar());
        // A folder ID does not identify its owner, so each candidate's mailbox is queried. Owners
        // who have explicitly shared this ID, or for whom it is cached, are tried first.
        all.sort_by_cached_key(|opened| {
            let cache = self.shared.folder_cache.lock();
            let mut cached = cache.get(&(opened.owner, viewer.account.id)).into_iter().flatten();
            !opened.has_explicit_share(folder_id) && !cached.any(|one| one.id.0 == folder_id)
        });
        let mut outcome = Ok(None);
        for opened in all {
            let Some(owner) = self.directory.account(opened.owner) else { continue };
            match self.load_shared_folders(&owner, viewer).await {
                Ok(folders) => {
                    if let Some(folder) = folders.iter().find(|folder| folder.id.0 == folder_id) {
                        return Ok(self.mount_view(
                            &viewer.account,
                            (&owner, &opened),
                            folder,
                            &folders,
                        ));
                    }
                }
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}
