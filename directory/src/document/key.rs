//! The encodings of document keys.

use uuid::Uuid;

use crate::{AccountId, DomainId, SourceId, StoreId};

/// The key of a [`crate::Document`]. An encoding must never change, because stored documents are
/// found by it.
pub trait DocumentKey: Sized {
    fn encode(self) -> Vec<u8>;

    /// Decodes a key. Returns `None` if the bytes are the key of another document type in the same
    /// space.
    fn decode(bytes: &[u8]) -> Option<Self>;
}

impl DocumentKey for Uuid {
    fn encode(self) -> Vec<u8> {
        self.as_bytes().to_vec()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_slice(bytes).ok()
    }
}

macro_rules! id_keys {
    ($($id:ident),*) => {$(
        impl DocumentKey for $id {
            fn encode(self) -> Vec<u8> {
                self.0.encode()
            }

            fn decode(bytes: &[u8]) -> Option<Self> {
                Uuid::decode(bytes).map(Self)
            }
        }
    )*};
}

id_keys!(AccountId, DomainId, SourceId);

/// A domain, or `None` for the global document, which is stored under the nil UUID.
impl DocumentKey for Option<DomainId> {
    fn encode(self) -> Vec<u8> {
        self.map_or(Uuid::nil(), |domain| domain.0).encode()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Uuid::decode(bytes).map(|id| (!id.is_nil()).then_some(DomainId(id)))
    }
}

/// The id of an owner, followed by the id of one of its records.
impl DocumentKey for (Uuid, Uuid) {
    fn encode(self) -> Vec<u8> {
        [self.0.into_bytes(), self.1.into_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (owner, id) = bytes.split_at_checked(16)?;
        Uuid::decode(owner).zip(Uuid::decode(id))
    }
}

impl DocumentKey for StoreId {
    fn encode(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(|bytes| Self(u64::from_be_bytes(bytes)))
    }
}

impl DocumentKey for String {
    fn encode(self) -> Vec<u8> {
        self.into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_utf8(bytes.to_vec()).ok()
    }
}

/// A raw key, whose encoding is left to the module that defines the document.
impl DocumentKey for Vec<u8> {
    fn encode(self) -> Vec<u8> {
        self
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(bytes.to_vec())
    }
}
