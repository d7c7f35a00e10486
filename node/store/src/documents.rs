//! Documents: the settings and client state of one mailbox, as texts that the store does not
//! interpret. See `docs/decisions/0050-documents-in-the-mailbox.md`.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{MailboxId, ModSeq};

/// A document as it is stored, moved and backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentRow {
    pub space: String,
    pub key: Vec<u8>,
    /// `None` is a tombstone, which only a row with `has_predecessor` leaves.
    pub value: Option<String>,
    /// The modseq of the last write, which no other document of the mailbox has.
    pub version: ModSeq,
    pub written: Timestamp,
    /// The time after which a write may purge the document.
    pub expires: Option<Timestamp>,
    /// Whether the directory has had a document with this key, which the row must keep hiding.
    pub has_predecessor: bool,
}

impl DocumentRow {
    /// The size that a document counts in addition to its value, which bounds their number.
    pub const OVERHEAD: u64 = 256;
    /// The maximum length of a key, in bytes.
    pub const MAX_KEY_LEN: usize = 256;
    /// The maximum length of a value, in bytes.
    pub const MAX_VALUE_LEN: usize = 256 << 10;
}

/// Selects documents of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DocumentKeys {
    Exact(Vec<u8>),
    Prefix(Vec<u8>),
}

/// The reads of [`crate::Request::Documents`]. Each returns a [`DocumentPage`] in key order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum DocumentQuery {
    InMailbox {
        mailbox: MailboxId,
        space: String,
        keys: DocumentKeys,
        /// The exclusive start key.
        after: Vec<u8>,
    },
    /// Reads a space of all mailboxes that a store serves. It is addressed to that store.
    InStore {
        space: String,
        /// The exclusive start key.
        after: Vec<u8>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentPage {
    pub rows: Vec<DocumentRow>,
    /// More rows may follow the last one.
    pub more: bool,
}

/// The writes of [`crate::Request::ChangeDocuments`]. Each is atomic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum DocumentChange {
    Edit {
        edits: Vec<DocumentEdit>,
        /// The documents of the edited spaces that expired before this time are purged first.
        purge_before: Option<Timestamp>,
        /// Whether the change causes a [`crate::Event::Documents`].
        notify: bool,
    },
    /// Takes over documents of the directory, as keys and values, regardless of any capacity. A key
    /// that the store already has keeps its value or tombstone, which is newer.
    Adopt { space: String, documents: Vec<(Vec<u8>, String)>, read_at: Timestamp },
    /// Erases all documents of these spaces.
    Clear { spaces: Vec<String> },
}

impl DocumentChange {
    /// Returns whether the change causes a [`crate::Event::Documents`].
    pub(crate) fn notifies(&self) -> bool {
        !matches!(self, Self::Edit { notify: false, .. })
    }
}

/// Writes or removes one document.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DocumentEdit {
    pub space: String,
    pub key: Vec<u8>,
    /// `None` removes the document.
    pub value: Option<String>,
    pub expires: Option<Timestamp>,
    /// The version that the document must have, or 0 if it must not exist. Otherwise the change is
    /// refused with [`crate::Refusal::PreconditionFailed`].
    pub if_version: Option<ModSeq>,
    /// See [`DocumentRow::has_predecessor`].
    pub has_predecessor: bool,
    /// The size in bytes beyond which the space must not grow in this mailbox. Otherwise the change
    /// is refused with [`crate::Refusal::DocumentsFull`].
    pub capacity: u64,
}
