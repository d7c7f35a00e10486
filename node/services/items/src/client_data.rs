//! What clients store beyond the item model, as documents of the mailbox. The caller checks the
//! rights.

mod properties;

use std::sync::Arc;

use posthouse_directory::{AccountId, Actor, Change, Document, DocumentSpace};
use posthouse_store::DocumentKeys;
use serde::{Serialize, de::DeserializeOwned};

pub use self::properties::{ItemName, Properties, Values};
use crate::{ItemSession, Result};

/// A kind of document. The value is a byte of the stored key, so it must not change.
#[derive(Clone, Copy)]
pub enum Pool {
    ItemProperties = 1,
    FolderProperties = 2,
    Replacements = 3,
    Configurations = 4,
}

/// The key of a document.
pub struct Key {
    pub owner: AccountId,
    pool: Pool,
    pub bytes: Vec<u8>,
}

impl Key {
    pub fn new(owner: AccountId, pool: Pool, name: &impl Serialize) -> Self {
        let name = postcard::to_vec(name).unwrap_or_default();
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

    /// Returns the change that stores a document.
    pub fn put<T: Document<Key = Vec<u8>>>(&self, document: &T) -> Change {
        Change::put(self.bytes.clone(), document)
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
