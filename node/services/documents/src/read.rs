//! Reads documents.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::future::BoxFuture;
use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, Directory, Document, DocumentKey, DocumentSpace, UnreadableDocument,
};
use posthouse_store::{CallError, CallResult, DocumentKeys, DocumentRow, ModSeq, Refusal, Stores};

use crate::{MailboxDocuments, guard, migration};

#[derive(Clone)]
pub struct StoredDocument {
    /// The JSON text, in which references to accounts are up to date.
    pub text: Arc<str>,
    /// The version in the store, or 0 if the owner has no mailbox.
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
    pub(crate) fn from_directory(
        directory: &Directory,
        space: DocumentSpace,
        keys: &DocumentKeys,
    ) -> Self {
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

    fn from_rows(directory: &Directory, space: DocumentSpace, rows: &[DocumentRow]) -> Self {
        let decode = |row: &DocumentRow| {
            let text = row.value.as_deref()?;
            let updated = directory.updated_document(space, text, row.written);
            let text = Arc::from(updated.as_deref().unwrap_or(text));
            Some((row.key.clone(), StoredDocument { text, version: row.version }))
        };
        let documents = rows.iter().filter_map(decode).collect();
        Self { directory: directory.clone(), space, documents }
    }

    /// Reads a space of all mailboxes in a store.
    pub fn of_store<'a>(
        directory: &'a Directory,
        stores: &'a Stores,
        store: GroupId,
        space: DocumentSpace,
    ) -> BoxFuture<'a, CallResult<Self>> {
        Box::pin(async move {
            migration::prepare_store(directory, stores, store, space).await?;
            let rows = stores.in_store(store).documents(space.key()).await?;
            Ok(Self::from_rows(directory, space, &rows))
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
pub(crate) fn or_none<T: Default>(rows: CallResult<T>) -> CallResult<T> {
    match rows {
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(T::default()),
        rows => rows,
    }
}

impl<'a> MailboxDocuments<'a> {
    pub(crate) fn all_keys(self) -> DocumentKeys {
        DocumentKeys::Prefix(self.owner.encode())
    }

    /// Returns the rows of the store, including tombstones.
    pub(crate) async fn rows(
        self,
        space: DocumentSpace,
        keys: &DocumentKeys,
    ) -> CallResult<Vec<DocumentRow>> {
        or_none(self.stores.mailbox(self.mailbox()).documents(space.key(), keys).await)
    }

    /// Reads the selected documents of a space.
    pub fn select(
        self,
        space: DocumentSpace,
        keys: DocumentKeys,
    ) -> BoxFuture<'a, CallResult<DocumentSet>> {
        Box::pin(async move {
            if !self.has_mailbox() {
                return Ok(DocumentSet::from_directory(self.directory, space, &keys));
            }
            self.prepare_read(space, &keys).await?;
            let rows = self.rows(space, &keys).await?;
            guard::record(space.key(), &keys, &rows);
            Ok(DocumentSet::from_rows(self.directory, space, &rows))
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
            // The cache could otherwise still be empty when the migration has emptied the directory.
            if !self.has_mailbox() || !self.is_migrated(space) {
                return self.load(space).await;
            }
            let rows = or_none(self.stores.cached_documents(self.mailbox(), space.key()).await)?;
            Ok(DocumentSet::from_rows(self.directory, space, &rows))
        })
    }

    /// Returns the time zone that the owner has chosen.
    pub async fn chosen_time_zone(self) -> CallResult<Option<jiff::tz::TimeZone>> {
        let stored = self.load_cached(DocumentSpace::Preferences).await?;
        let preferences = stored.get::<posthouse_directory::Preferences>(self.owner).ok().flatten();
        Ok(preferences.and_then(|preferences| preferences.time_zone()))
    }

    /// Returns the owner's time zone, which is that of the server unless the owner has chosen one.
    pub async fn time_zone(self) -> CallResult<jiff::tz::TimeZone> {
        Ok(self.chosen_time_zone().await?.unwrap_or_else(jiff::tz::TimeZone::system))
    }

    /// Reads one document. An unreadable one is logged and counts as missing.
    pub async fn get<T: Document>(self, key: T::Key) -> CallResult<Option<T>> {
        let set = self.select(T::SPACE, DocumentKeys::Exact(key.encode())).await?;
        Ok(set.get_all::<T>().pop().map(|(_, document)| document))
    }
}
