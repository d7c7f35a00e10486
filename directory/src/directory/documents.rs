//! Reads documents and reports those that cannot be decoded.

use std::sync::Arc;

use crate::{Directory, Document, DocumentKey, DocumentSpace, UnreadableDocument};

impl Directory {
    /// Returns the document of type `T` that has this key, or `None` if there is none. An
    /// unreadable document is logged and added to [`Self::unreadable_documents`].
    pub fn get<T: Document>(&self, key: T::Key) -> Result<Option<T>, UnreadableDocument> {
        self.read(|index| index.get(key))
    }

    /// Returns whether a document exists, even if it is unreadable.
    pub fn contains<T: Document>(&self, key: T::Key) -> bool {
        self.document(T::SPACE, &key.encode()).is_some()
    }

    /// Returns whether the mail that the server generates must wait for the queue to apply the mail
    /// flow rules and journaling to it.
    pub fn screens_generated_mail(&self) -> bool {
        let is_used = |space| self.document(space, uuid::Uuid::nil().as_bytes()).is_some();
        is_used(DocumentSpace::MailRules) || is_used(DocumentSpace::Journaling)
    }

    /// Returns all readable documents of type `T`, in key order.
    pub fn get_all<T: Document>(&self) -> Vec<(T::Key, T)> {
        self.get_prefixed(&[])
    }

    /// Works like [`Self::get_all`] for the documents whose encoded keys start with `prefix`.
    pub fn get_prefixed<T: Document>(&self, prefix: &[u8]) -> Vec<(T::Key, T)> {
        let all = self.scan::<T>(prefix).into_iter();
        all.filter_map(|(key, document)| Some((key, document.ok()?))).collect()
    }

    /// Works like [`Self::get_prefixed`], but includes the unreadable documents.
    pub fn scan<T: Document>(&self, prefix: &[u8]) -> Vec<(T::Key, Result<T, UnreadableDocument>)> {
        let decode = |(key, text): (Vec<u8>, Arc<str>)| {
            let typed_key = T::Key::decode(&key)?;
            let document = serde_json::from_str(&text);
            Some((
                typed_key,
                document.map_err(|error| self.report_unreadable(T::SPACE, &key, &text, &error)),
            ))
        };
        self.documents(T::SPACE, prefix).into_iter().filter_map(decode).collect()
    }

    /// Reports a text from [`Self::document`] that the caller has failed to decode.
    pub fn report_unreadable(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &Arc<str>,
        error: &serde_json::Error,
    ) -> UnreadableDocument {
        self.inner.live.unreadable.report(space, key, text, error)
    }

    /// Returns the documents that this node has failed to decode since it started, unless they have
    /// been replaced or removed.
    pub fn unreadable_documents(&self) -> Vec<UnreadableDocument> {
        self.read(|index| {
            self.inner.live.unreadable.current(|space, key| index.document(space, key))
        })
    }

    /// Returns the JSON text of a document.
    pub fn document(&self, space: DocumentSpace, key: &[u8]) -> Option<Arc<str>> {
        self.read(|index| index.document(space, key))
    }

    /// Returns the documents in `space` whose keys start with `prefix`, in key order.
    pub fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(Vec<u8>, Arc<str>)> {
        self.read(|index| index.documents(space, prefix))
    }
}
