//! Folders of others in one's own home: those of colleagues, shared mailboxes and rooms, and public ones.

use std::collections::HashMap;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use posthouse_directory::{Account, AccountId, Opened, Share};
use posthouse_store::ObjectFolder;

use super::{Context, fault::Fault, place::Place, viewer::Viewer};

/// Mailboxes that one request asks at the same time.
pub(super) const AT_ONCE: usize = 16;

/// Folders of others as they were last seen.
#[derive(Default)]
pub(super) struct Seen(Mutex<HashMap<(AccountId, AccountId), Vec<ObjectFolder>>>);

impl Seen {
    /// Most pairs of people that are remembered.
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
    /// All folders of others that somebody wants to see.
    pub(super) async fn mounts(&self, viewer: &Viewer) -> Vec<Place> {
        let of = |opened: Opened| async move {
            let Some(owner) = self.directory.account(opened.owner) else { return Vec::new() };
            let folders = match self.folders_of(&owner, viewer).await {
                Ok(folders) => folders,
                // programs throw away what is missing from a list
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

    /// One of them by its number, wanted or not.
    pub(super) async fn mount(&self, viewer: &Viewer, number: u64) -> Result<Option<Place>, Fault> {
        let mut all = self.directory.shared_with(viewer.account.id);
        all.retain(|opened| opened.access(number).is_some());
        // the number does not say whose it is: the likely ones first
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
