//! Documents that exist but cannot be decoded, and this node's record of them.

use std::{collections::BTreeMap, sync::Arc};

use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use uuid::Uuid;

use super::space::DocumentSpace;

/// A stored document that cannot be decoded. It never includes the content of the document, which
/// can hold secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stored document {:?} with the key {} is unreadable", .space.label(), self.printable_key())]
pub struct UnreadableDocument {
    pub space: DocumentSpace,
    pub key: Vec<u8>,
}

impl UnreadableDocument {
    /// The advice for administrators.
    pub const REMEDY: &'static str = "Save the setting again, or remove it.";

    /// Returns the key as a name, as a UUID, or else in hexadecimal.
    fn printable_key(&self) -> String {
        match (self.space, Uuid::from_slice(&self.key)) {
            (DocumentSpace::Networks | DocumentSpace::Times, _) => {
                format!("{:?}", String::from_utf8_lossy(&self.key))
            }
            (_, Ok(id)) => id.to_string(),
            (_, Err(_)) => HEXLOWER.encode(&self.key),
        }
    }
}

/// The documents that this node has failed to decode, each with the text that failed. The types of
/// many documents belong to other crates, so a document is recorded when it is first read.
#[derive(Default)]
pub(crate) struct UnreadableDocuments(Mutex<BTreeMap<DocumentId, Arc<str>>>);

type DocumentId = (DocumentSpace, Vec<u8>);

impl UnreadableDocuments {
    /// Records a failure, and logs it unless the same text has failed before.
    pub(crate) fn report(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &Arc<str>,
        error: &serde_json::Error,
    ) -> UnreadableDocument {
        let document = UnreadableDocument { space, key: key.to_vec() };
        let previous = self.0.lock().insert((space, key.to_vec()), text.clone());
        if previous.as_ref() != Some(text) {
            // The message of the error can quote values, so only its category and position appear.
            tracing::error!(
                target: "error", space = space.key(), key = %document.printable_key(),
                category = ?error.classify(), line = error.line(), column = error.column(),
                "a stored document is unreadable"
            );
        }
        document
    }

    /// Returns the recorded documents that have not been replaced or removed. `stored` returns the
    /// current text of a document.
    pub(crate) fn current(
        &self,
        stored: impl Fn(DocumentSpace, &[u8]) -> Option<Arc<str>>,
    ) -> Vec<UnreadableDocument> {
        let mut all = self.0.lock();
        all.retain(|(space, key), text| stored(*space, key).as_ref() == Some(&*text));
        all.keys().cloned().map(|(space, key)| UnreadableDocument { space, key }).collect()
    }
}
