//! What clients store beyond the item model, as documents of the mailbox.
//!
//! A cluster that has not reached the level of those keeps them in the directory. Every node holds
//! that in memory, so each [`Pool`] then has a small size limit.

use std::sync::Arc;

use posthouse_directory::{AccountId, Actor, Change, Document, DocumentSpace, ShareAccess};
use posthouse_items::MailFolder;
use posthouse_store::{DocumentKeys, Uid};
use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, Result},
    ids::FolderKey,
    lookup::Folder,
    session::Session,
};

/// The memory that a document needs in addition to its text. It also bounds their number.
const OVERHEAD: usize = 256;

/// A kind of document. The value is a byte of the stored key, so it must not change.
#[derive(Clone, Copy)]
pub(crate) enum Pool {
    ItemProperties = 1,
    FolderProperties = 2,
    Replacements = 3,
    Configurations = 4,
}

impl Pool {
    const fn capacity(self) -> usize {
        match self {
            Self::ItemProperties | Self::Configurations => 1 << 20,
            Self::FolderProperties => 256 << 10,
            Self::Replacements => 128 << 10,
        }
    }
}

/// The key of a document.
pub(crate) struct Key {
    pub(crate) owner: AccountId,
    pool: Pool,
    pub(crate) bytes: Vec<u8>,
}

impl Key {
    pub(crate) fn new(owner: AccountId, pool: Pool, name: &impl Serialize) -> Self {
        let name = postcard::to_allocvec(name).unwrap_or_default();
        Self { owner, pool, bytes: [&owner.0.as_bytes()[..], &[pool as u8], &name].concat() }
    }

    fn prefix(&self) -> Vec<u8> {
        Self::new(self.owner, self.pool, &()).bytes
    }

    /// Returns the folder of a document in the same pool, whose name must begin with it.
    pub(crate) fn folder_of(&self, other: &[u8]) -> Option<FolderKey> {
        Some(postcard::take_from_bytes(other.strip_prefix(&*self.prefix())?).ok()?.0)
    }

    /// Reads the document. An unreadable one counts as missing.
    pub(crate) async fn get<T: Document<Key = Vec<u8>>>(
        &self,
        session: &Session,
    ) -> Result<Option<T>> {
        Ok(session.documents(self.owner).get(self.bytes.clone()).await?)
    }

    /// Returns the keys and texts of the other documents in the pool.
    pub(crate) async fn others(&self, session: &Session) -> Result<Vec<(Vec<u8>, Arc<str>)>> {
        let keys = DocumentKeys::Prefix(self.prefix());
        let all = session.documents(self.owner).select(DocumentSpace::ClientData, keys).await?;
        let others = all.iter().filter(|(key, _)| **key != self.bytes);
        Ok(others.map(|(key, stored)| (key.clone(), stored.text.clone())).collect())
    }

    /// Returns by how many bytes the pool would exceed its capacity with this document.
    pub(crate) fn excess(&self, others: &[(Vec<u8>, Arc<str>)], size: usize) -> usize {
        let used: usize = others.iter().map(|(_, text)| text.len() + OVERHEAD).sum();
        (used + size + OVERHEAD).saturating_sub(self.pool.capacity())
    }

    /// Returns the changes that store a document. In the directory, they also drop the least recently
    /// written ones if the pool is full. They then free an eighth of it, so that most writes decode no
    /// other document.
    pub(crate) async fn put<T: Document<Key = Vec<u8>>>(
        &self,
        session: &Session,
        document: &T,
    ) -> Result<Vec<Change>> {
        #[derive(Deserialize)]
        struct Age {
            written: u64,
        }
        let mut changes = vec![Change::put(self.bytes.clone(), document)];
        if session.documents(self.owner).is_in_store() {
            return Ok(changes);
        }
        let mut others = self.others(session).await?;
        let excess = self.excess(&others, stored_size(document));
        if excess > 0 {
            let written = |text: &str| serde_json::from_str(text).map_or(0, |age: Age| age.written);
            others.sort_by_cached_key(|(_, text)| written(text));
            let mut freed = 0;
            for (key, text) in others {
                if freed >= excess + self.pool.capacity() / 8 {
                    break;
                }
                freed += text.len() + OVERHEAD;
                changes.push(Change::remove::<T>(key));
            }
        }
        Ok(changes)
    }
}

pub(crate) fn stored_size(document: &impl Serialize) -> usize {
    serde_json::to_string(document).map_or(0, |text| text.len())
}

pub(crate) async fn write(session: &Session, owner: AccountId, changes: Vec<Change>) -> Result<()> {
    let actor = Actor::Account(session.account().id);
    Ok(session.documents(owner).change(actor, Change::All(changes)).await?)
}

/// Checks the right to read or write what is stored on a folder. A virtual folder cannot be shared,
/// so it needs full access to its mailbox.
pub(crate) fn check_access(folder: &Folder, needed: ShareAccess) -> Result<()> {
    let is_allowed = match folder {
        Folder::Mail(one) => one.access >= needed,
        Folder::Objects(one) => one.view.allows(needed),
        Folder::Virtual(view, _) => view.has_full_access(),
    };
    is_allowed.then_some(()).ok_or(Error::DENIED)
}

/// The new id of a draft that was edited below [`posthouse_store::EditedDraft::LEVEL`].
#[derive(Serialize, Deserialize)]
pub struct Replacement {
    /// The time in milliseconds since the Unix epoch.
    written: u64,
    uid: Uid,
}

impl Document for Replacement {
    const SPACE: DocumentSpace = DocumentSpace::ClientData;
    type Key = Vec<u8>;
}

fn replacement_key(folder: &MailFolder, uid: Uid) -> Key {
    let name = (folder.folder.id, folder.folder.uid_validity, uid);
    Key::new(folder.view.owner.id, Pool::Replacements, &name)
}

/// Returns the UID in the current id of a draft that has a [`Replacement`], or else `uid`.
pub(crate) async fn current_uid(
    session: &Session,
    folder: &MailFolder,
    mut uid: Uid,
) -> Result<Uid> {
    while let Some(next) = replacement_key(folder, uid).get::<Replacement>(session).await?
        && next.uid > uid
    {
        uid = next.uid;
    }
    Ok(uid)
}

/// Records that a draft has a new id.
pub(crate) async fn record_replacement(
    session: &Session,
    folder: &MailFolder,
    old: Uid,
    new: Uid,
) -> Result<()> {
    if current_uid(session, folder, old).await? == new {
        return Ok(());
    }
    let replacement = Replacement { written: session.service.env.clock.now().0, uid: new };
    let key = replacement_key(folder, old);
    write(session, key.owner, key.put(session, &replacement).await?).await
}
