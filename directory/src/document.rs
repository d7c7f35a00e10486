//! Documents: small replicated JSON values that describe accounts, sources and policies, and
//! persist until they are removed.
//!
//! Accounts and sources are encoded as structures with a fixed layout. All other data is stored in
//! documents, because JSON can gain fields without a new command type. A new record needs a type,
//! an implementation of [`Document`] and a row in the table of [`DocumentSpace`].

mod key;
mod space;
mod unreadable;

use serde::{Serialize, de::DeserializeOwned};

pub use key::DocumentKey;
pub use space::DocumentSpace;
pub use unreadable::UnreadableDocument;
pub(crate) use unreadable::UnreadableDocuments;

/// A record that the directory stores as JSON. It is read with [`crate::Directory::get`] and
/// [`crate::Directory::get_all`], and written with [`crate::Change::put`] and
/// [`crate::Change::remove`].
pub trait Document: Serialize + DeserializeOwned {
    const SPACE: DocumentSpace;
    type Key: DocumentKey;
}
