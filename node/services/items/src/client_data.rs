//! What clients store beyond the item model, as documents of the mailbox. The caller checks the
//! rights.
//!
//! A cluster that has not reached the level of those keeps them in the directory. Every node holds
//! that in memory, so each [`Pool`] then has a small size limit.

mod properties;

use std::sync::Arc;

use posthouse_directory::{AccountId, Actor, Change, Document, DocumentSpace};
use posthouse_store::DocumentKeys;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

pub use self::properties::{ItemName, Properties, Values};
use crate::{ItemSession, Result};

/// The memory that a document needs in addition to its text. It also bounds their number.
const OVERHEAD: usize = 256;

/// A kind of document. The value is a byte of the stored key, so it must not change.
#[derive(Clone, Copy)]
pub enum Pool {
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
pub struct Key {
    pub owner: AccountId,
    pool: Pool,
    pub bytes: Vec<u8>,
}

impl Key {
    pub fn new(owner: AccountId, pool: Pool, name: &impl Serialize) -> Self {
        let name = postcard::to_allocvec(name).unwrap_or_default();
        Self { owner, pool, bytes: [&owner.0.as_bytes()[..], &[pool as u8], &name].concat() }
    }

    fn prefix(&self) -> Vec<u8> {
        Self::new(self.owner, self.pool, &()).bytes
    }

    /// Returns the folder of a document in the same pool, whose name must begin with it.
    pub fn folder_of<F: DeserializeOwned>(&self, other: &[u8]) -> Option<F> {
        Some(postcard::take_from_bytes(other.strip_prefix(&*self.prefix())?).ok()?.0)
    }

    /// Reads the document. An unreadable one counts as missing.
    pub async fn get<T: Document<Key = Vec<u8>>>(
        &self,
        session: &ItemSession,
    ) -> Result<Option<T>> {
        Ok(session.documents(self.owner).get(self.bytes.clone()).await?)
    }

    /// Returns the keys and texts of the other documents in the pool.
    pub async fn others(&self, session: &ItemSession) -> Result<Vec<(Vec<u8>, Arc<str>)>> {
        let keys = DocumentKeys::Prefix(self.prefix());
        let all = session.documents(self.owner).select(DocumentSpace::ClientData, keys).await?;
        let others = all.iter().filter(|(key, _)| **key != self.bytes);
        Ok(others.map(|(key, stored)| (key.clone(), stored.text.clone())).collect())
    }

    /// Returns by how many bytes the pool would exceed its capacity with this document.
    pub fn excess(&self, others: &[(Vec<u8>, Arc<str>)], size: usize) -> usize {
        let used: usize = others.iter().map(|(_, text)| text.len() + OVERHEAD).sum();
        (used + size + OVERHEAD).saturating_sub(self.pool.capacity())
    }

    /// Returns the changes that store a document. In the directory, they also drop the least recently
    /// written ones if the pool is full. They then free an eighth of it, so that most writes decode no
    /// other document.
    pub async fn put<T: Document<Key = Vec<u8>>>(
        &self,
        session: &ItemSession,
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

/// Returns the length of a document as it is stored.
pub fn stored_size(document: &impl Serialize) -> usize {
    serde_json::to_string(document).map_or(0, |text| text.len())
}

/// Applies changes to the documents of one mailbox atomically.
pub async fn write(session: &ItemSession, owner: AccountId, changes: Vec<Change>) -> Result<()> {
    let actor = Actor::Account(session.account().id);
    Ok(session.documents(owner).change(actor, Change::All(changes)).await?)
}
