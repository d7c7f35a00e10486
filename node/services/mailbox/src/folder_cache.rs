//! This node's copy of the folder lists of all mailboxes that others can open.
//!
//! Clients delete a folder that is missing from a listing, so protocols list the folders of an
//! unreachable store from this copy. It is kept on disk because a node can restart while its site
//! is cut off. It holds no rights: those are in the directory, and apply as usual.

use std::{
    collections::{BTreeSet, HashSet},
    fs, io,
    path::{Path, PathBuf},
};

use posthouse_cluster::Environment;
use posthouse_directory::{AccountFilter, AccountState, Directory, ShareAccess};
use posthouse_store::{CallError, CallResult, Folder, MailboxId, ObjectFolder, Refusal, Stores};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::shared_store;

/// All folders of a mailbox, as they were when one of them was last created, renamed or deleted.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderList {
    pub mail: Vec<Folder>,
    pub objects: Vec<ObjectFolder>,
}

impl FolderList {
    /// Reads the list from the store. It is empty if the mailbox has not been created yet.
    pub async fn fetch(stores: &Stores, mailbox: MailboxId) -> CallResult<Self> {
        let stores = shared_store(stores, mailbox);
        let client = stores.mailbox(mailbox);
        match client.folders().await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Self::default()),
            mail => Ok(Self { mail: mail?, objects: client.object_folders(None).await? }),
        }
    }
}

/// A directory with one file for each mailbox. Cheap to clone.
#[derive(Clone)]
pub struct FolderCache {
    env: Environment,
    path: PathBuf,
}

impl FolderCache {
    pub fn new(env: Environment, path: PathBuf) -> Self {
        Self { env, path }
    }

    /// Returns the mailboxes that the cache must hold.
    pub fn shared_mailboxes(directory: &Directory) -> BTreeSet<MailboxId> {
        // The key of a share begins with the id of its owner.
        let shares = directory.get_all::<ShareAccess>().into_iter();
        let owners = shares.filter_map(|(key, _)| key.first_chunk().copied());
        let mut all: BTreeSet<_> = owners.map(|id| MailboxId(Uuid::from_bytes(id))).collect();
        all.extend(directory.rooms().into_iter().map(|room| MailboxId(room.0)));
        let state = Some(AccountState::SharedMailbox);
        let mut filter = AccountFilter { state, limit: usize::MAX, ..Default::default() };
        loop {
            let (page, total) = directory.list(&filter);
            all.extend(page.iter().map(|account| MailboxId(account.id.0)));
            filter.offset += page.len();
            if filter.offset >= total {
                return all;
            }
        }
    }

    /// Returns `None` if the list is missing or unreadable.
    pub async fn get(&self, mailbox: MailboxId) -> Option<FolderList> {
        let file = self.path.join(file_name(mailbox));
        let bytes = self.env.blocking(move || fs::read(file)).await.ok()?.ok()?;
        postcard::from_bytes(&bytes).ok()
    }

    /// Replaces a list. The file is not synced, because the list is fetched again after a restart.
    pub async fn put(&self, mailbox: MailboxId, list: &FolderList) -> io::Result<()> {
        let bytes = postcard::to_vec(list).map_err(io::Error::other)?;
        self.in_directory(move |path| {
            let file = path.join(file_name(mailbox));
            if fs::read(&file).is_ok_and(|old| old == bytes) {
                return Ok(());
            }
            let new = file.with_extension("new");
            fs::write(&new, bytes)?;
            fs::rename(new, file)
        })
        .await
    }

    /// Removes the lists of all other mailboxes.
    pub async fn retain(&self, mailboxes: &BTreeSet<MailboxId>) -> io::Result<()> {
        let kept: HashSet<_> = mailboxes.iter().copied().map(file_name).collect();
        self.in_directory(move |path| {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                if !entry.file_name().to_str().is_some_and(|name| kept.contains(name)) {
                    fs::remove_file(entry.path())?;
                }
            }
            Ok(())
        })
        .await
    }

    async fn in_directory(
        &self,
        work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let path = self.path.clone();
        let work = move || fs::create_dir_all(&path).and_then(|()| work(&path));
        self.env.blocking(work).await.map_err(io::Error::other)?
    }
}

fn file_name(mailbox: MailboxId) -> String {
    mailbox.0.to_string()
}
