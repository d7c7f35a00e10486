//! What clients store beyond the item model, as documents of the directory under the mailbox's owner.
//!
//! Every node holds the directory in memory, so each [`Pool`] of a mailbox has a size limit.

use std::sync::Arc;

use posthouse_directory::{AccountId, Actor, Change, Document, DocumentSpace, ShareAccess};
use posthouse_items::MailFolder;
use posthouse_store::Uid;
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
    owner: AccountId,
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

    /// Reads the document from this node's replica. An unreadable one counts as missing.
    pub(crate) fn get<T: Document<Key = Vec<u8>>>(&self, session: &Session) -> Option<T> {
        session.service.directory.get(self.bytes.clone()).ok().flatten()
    }

    /// Returns the keys and texts of the other documents in the pool.
    pub(crate) fn others(&self, session: &Session) -> Vec<(Vec<u8>, Arc<str>)> {
        let mut all =
            session.service.directory.documents(DocumentSpace::ClientData, &self.prefix());
        all.retain(|(key, _)| *key != self.bytes);
        all
    }

    /// Returns by how many bytes the pool would exceed its capacity with this document.
    pub(crate) fn excess(&self, others: &[(Vec<u8>, Arc<str>)], size: usize) -> usize {
        let used: usize = others.iter().map(|(_, text)| text.len() + OVERHEAD).sum();
        (used + size + OVERHEAD).saturating_sub(self.pool.capacity())
    }

    /// Returns the changes that store a document, and that drop the least recently written ones if
    /// the pool is full. They then free an eighth of it, so that most writes decode no other document.
    pub(crate) fn put_evicting<T: Document<Key = Vec<u8>>>(
        &self,
        session: &Session,
        document: &T,
    ) -> Vec<Change> {
        #[derive(Deserialize)]
        struct Age {
            written: u64,
        }
        let mut changes = vec![Change::put(self.bytes.clone(), document)];
        let mut others = self.others(session);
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
        changes
    }
}

pub(crate) fn stored_size(document: &impl Serialize) -> usize {
    serde_json::to_string(document).map_or(0, |text| text.len())
}

pub(crate) async fn write(session: &Session, changes: Vec<Change>) -> Result<()> {
    let actor = Actor::Account(session.account().id);
    Ok(session.service.directory.change(actor, Change::All(changes)).await?)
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
pub(crate) fn current_uid(session: &Session, folder: &MailFolder, mut uid: Uid) -> Uid {
    while let Some(next) = replacement_key(folder, uid).get::<Replacement>(session)
        && next.uid > uid
    {
        uid = next.uid;
    }
    uid
}

/// Records that a draft has a new id.
pub(crate) async fn record_replacement(
    session: &Session,
    folder: &MailFolder,
    old: Uid,
    new: Uid,
) -> Result<()> {
    if current_uid(session, folder, old) == new {
        return Ok(());
    }
    let replacement = Replacement { written: session.service.env.clock.now().0, uid: new };
    write(session, replacement_key(folder, old).put_evicting(session, &replacement)).await
}
