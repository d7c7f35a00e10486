//! Mounts other accounts' folders in the viewer's home: those of other users, shared mailboxes and
//! resources, and public folders.

use std::collections::HashMap;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use posthouse_directory::{Account, AccountId, Opened, Share};
use posthouse_store::ObjectFolder;

use super::{Context, fault::Fault, place::Place, viewer::Viewer};

/// The maximum number of mailboxes that one request queries concurrently.
pub(super) const AT_ONCE: usize = 16;

/// The last known folders of other accounts, by owner and viewer.
#[derive(Default)]
pub(super) struct Seen(Mutex<HashMap<(AccountId, AccountId), Vec<ObjectFolder>>>);

impl Seen {
    /// The maximum number of cached pairs of owner and viewer.
    const MAX: usize = 10_000;

    fn keep(&self, who: (AccountId, AccountId), folders: &[ObjectFolder]) {
        let mut all = self.0.lock();
        if all.len() >= Self::MAX {
            all.clear();
        }
        all.insert(who, folders.to_vec());
    }

    fn last(&self, who: (AccountId, AccountId)) -> Vec<ObjectFolder> {
        self.0.lock().get(&who).cloned().unwrap_or_default()
    }

    fn has(&self, who: (AccountId, AccountId), folder: u64) -> bool {
        self.0.lock().get(&who).is_some_and(|all| all.iter().any(|one| one.id.0 == folder))
    }
}

impl Context {
    /// Returns all shared folders to which the viewer is subscribed.
    pub(super) async fn mounts(&self, viewer: &Viewer) -> Vec<Place> {
        let of = |opened: Opened| async move {
            let Some(owner) = self.directory.account(opened.owner) else { return Vec::new() };
            let folders = match self.folders_of(&owner, viewer).await {
                Ok(folders) => folders,
                // The cached folders are used because clients delete collections that are missing
                // from a listing.
                Err(_) => self.shared.seen.last((owner.id, viewer.account.id)),
            };
            let is_wanted = |folder: &&ObjectFolder| {
                opened.is_subscribed(folder.id.0) && opened.is_subscribed(Share::ALL)
            };
            let mounted =
                |folder| self.mounted(&viewer.account, (&owner, &opened), folder, &folders);
            folders.iter().filter(is_wanted).filter_map(mounted).collect()
        };
        let opened = self.directory.shared_with(viewer.account.id);
        stream::iter(opened).map(of).buffered(AT_ONCE).concat().await
    }

    async fn folders_of(
        &self,
        owner: &Account,
        viewer: &Viewer,
    ) -> Result<Vec<ObjectFolder>, Fault> {
        let folders = self.planner.folders_of(owner, &viewer.account).await?;
        self.shared.seen.keep((owner.id, viewer.account.id), &folders);
        Ok(folders)
    }

    /// Returns a shared folder by its ID, whether or not the viewer is subscribed to it.
    pub(super) async fn mount(&self, viewer: &Viewer, number: u64) -> Result<Option<Place>, Fault> {
        let mut all = self.directory.shared_with(viewer.account.id);
        all.retain(|opened| opened.access(number).is_some());
        // The ID does not identify the owner, so the most likely owners are tried first.
        all.sort_by_cached_key(|opened| {
            !opened.names(number)
                && !self.shared.seen.has((opened.owner, viewer.account.id), number)
        });
        let mut outcome = Ok(None);
        for opened in all {
            let Some(owner) = self.directory.account(opened.owner) else { continue };
            match self.folders_of(&owner, viewer).await {
                Ok(folders) => {
                    if let Some(folder) = folders.iter().find(|folder| folder.id.0 == number) {
                        return Ok(self.mounted(
                            &viewer.account,
                            (&owner, &opened),
                            folder,
                            &folders,
                        ));
                    }
                }
                Err(fault) => outcome = Err(fault),
            }
        }
        outcome
    }
}
