//! Reads documents from the store, and from the directory as far as they have not been migrated.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::BoxFuture;
use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Directory, Document, DocumentKey, DocumentSpace, UnreadableDocument,
};
use posthouse_store::{
    CallError, CallResult, DOCUMENTS_LEVEL, DocumentKeys, DocumentRow, MailboxId, ModSeq, Refusal,
    Stores,
};

use crate::MailboxDocuments;

#[derive(Clone)]
pub struct StoredDocument {
    /// The JSON text, in which references to accounts are up to date.
    pub text: Arc<str>,
    /// The version in the store, or 0 for a document in the directory.
    pub version: ModSeq,
}

/// Documents of one space as they were at one time.
#[derive(Clone)]
pub struct DocumentSet {
    directory: Directory,
    space: DocumentSpace,
    documents: BTreeMap<Vec<u8>, StoredDocument>,
}

/// Returns the account whose id starts a key.
pub(crate) fn owner_of(key: &[u8]) -> Option<AccountId> {
    AccountId::decode(key.get(..16)?)
}

impl DocumentSet {
    /// The directory must be read before the store. In the other order, a document that is migrated
    /// between the two reads would be in neither result.
    fn from_directory(directory: &Directory, space: DocumentSpace, keys: &DocumentKeys) -> Self {
        let texts = match keys {
            DocumentKeys::Exact(key) => {
                Vec::from_iter(directory.document(space, key).map(|text| (key.clone(), text)))
            }
            DocumentKeys::Prefix(prefix) => directory.documents(space, prefix),
        };
        let documents =
            texts.into_iter().map(|(key, text)| (key, StoredDocument { text, version: 0 }));
        Self { directory: directory.clone(), space, documents: documents.collect() }
    }

    fn overlay(&mut self, rows: &[DocumentRow]) {
        for row in rows {
            let Some(text) = &row.value else {
                self.documents.remove(&row.key);
                continue;
            };
            let updated = self.directory.updated_document(self.space, text, row.written);
            let text = Arc::from(updated.as_deref().unwrap_or(text));
            self.documents.insert(row.key.clone(), StoredDocument { text, version: row.version });
        }
    }

    /// Reads a space of all mailboxes in a store.
    pub fn of_store<'a>(
        directory: &'a Directory,
        stores: &'a Stores,
        store: GroupId,
        space: DocumentSpace,
    ) -> BoxFuture<'a, CallResult<Self>> {
        Box::pin(async move {
            let mut set = Self::from_directory(directory, space, &DocumentKeys::Prefix(Vec::new()));
            let is_here = |owner: AccountId| stores.store_of(MailboxId(owner.0)) == store;
            set.documents.retain(|key, _| owner_of(key).is_some_and(is_here));
            if stores.level() >= DOCUMENTS_LEVEL {
                set.overlay(&stores.in_store(store).documents(space.key()).await?);
            }
            Ok(set)
        })
    }

    pub fn is_empty(&self) -> bool {
        self.documents.is_empty()
    }

    /// Iterates over the keys and documents in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&Vec<u8>, &StoredDocument)> {
        self.documents.iter()
    }

    fn decode<T: Document>(&self, key: &[u8], text: &Arc<str>) -> Result<T, UnreadableDocument> {
        serde_json::from_str(text)
            .map_err(|error| self.directory.report_unreadable(self.space, key, text, &error))
    }

    pub fn get<T: Document>(&self, key: T::Key) -> Result<Option<T>, UnreadableDocument> {
        let key = key.encode();
        self.documents.get(&key).map(|stored| self.decode(&key, &stored.text)).transpose()
    }

    /// Returns the readable documents of type `T` in key order.
    pub fn get_all<T: Document>(&self) -> Vec<(T::Key, T)> {
        let decode = |(key, stored): (&Vec<u8>, &StoredDocument)| {
            Some((T::Key::decode(key)?, self.decode(key, &stored.text).ok()?))
        };
        self.iter().filter_map(decode).collect()
    }
}

/// A mailbox that has not been created yet has no documents.
fn or_none<T: Default>(rows: CallResult<T>) -> CallResult<T> {
    match rows {
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(T::default()),
        rows => rows,
    }
}

impl<'a> MailboxDocuments<'a> {
    fn all_keys(self) -> DocumentKeys {
        DocumentKeys::Prefix(self.owner.encode())
    }

    /// Reads the selected documents of a space.
    pub fn select(
        self,
        space: DocumentSpace,
        keys: DocumentKeys,
    ) -> BoxFuture<'a, CallResult<DocumentSet>> {
        Box::pin(async move {
            let mut set = DocumentSet::from_directory(self.directory, space, &keys);
            if self.is_in_store() {
                let client = self.stores.mailbox(self.mailbox());
                set.overlay(&or_none(client.documents(space.key(), &keys).await)?);
            }
            Ok(set)
        })
    }

    /// Reads all documents of a space.
    pub fn load(self, space: DocumentSpace) -> BoxFuture<'a, CallResult<DocumentSet>> {
        self.select(space, self.all_keys())
    }

    /// Like [`Self::load`], for a space of settings that every delivery reads. A write through
    /// another node may become visible a moment after its acknowledgement.
    pub fn load_cached(self, space: DocumentSpace) -> BoxFuture<'a, CallResult<DocumentSet>> {
        Box::pin(async move {
            let mut set = DocumentSet::from_directory(self.directory, space, &self.all_keys());
            // Otherwise the cache could still be empty when the migration has emptied the directory.
            if !set.is_empty() {
                return self.load(space).await;
            }
            if self.is_in_store() {
                set.overlay(&or_none(
                    self.stores.cached_documents(self.mailbox(), space.key()).await,
                )?);
            }
            Ok(set)
        })
    }

    /// Reads one document. An unreadable one is logged and counts as missing.
    pub async fn get<T: Document>(self, key: T::Key) -> CallResult<Option<T>> {
        let set = self.select(T::SPACE, DocumentKeys::Exact(key.encode())).await?;
        Ok(set.get_all::<T>().pop().map(|(_, document)| document))
    }
}
