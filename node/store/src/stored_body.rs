//! Loads a message body from the database or the body log, and verifies its checksum.

use bytes::Bytes;

use crate::{BodyHash, StoreError, bodylog::BodyLog, compression};

/// A body as the database stores it.
#[derive(Clone)]
pub(crate) enum StoredBody {
    /// The body is inline and has not been verified yet.
    Inline(BodyHash, Bytes),
    /// The body is in the body log, and has this size before compression.
    Logged(BodyHash, u32),
}

impl StoredBody {
    /// Reads the columns `bodies.hash`, `bodies.size` and `small_bodies.bytes`, of which the first
    /// has the index `first`.
    pub(crate) fn from_row(row: &rusqlite::Row<'_>, first: usize) -> rusqlite::Result<Self> {
        let (hash, size) = (BodyHash(row.get(first)?), row.get(first + 1)?);
        Ok(match row.get_ref(first + 2)?.as_blob_or_null()? {
            Some(stored) => Self::Inline(hash, compression::decode_inline(stored, size)),
            None => Self::Logged(hash, size),
        })
    }

    /// Returns the unverified bytes of an inline body.
    pub(crate) fn into_inline(self) -> Option<Bytes> {
        match self {
            Self::Inline(_, bytes) => Some(bytes),
            Self::Logged(..) => None,
        }
    }

    /// Returns whether the body is in the body log and larger than `limit` bytes.
    pub(crate) fn exceeds(&self, limit: u32) -> bool {
        matches!(self, Self::Logged(_, size) if *size > limit)
    }

    pub(crate) fn hash(&self) -> BodyHash {
        match self {
            Self::Inline(hash, _) | Self::Logged(hash, _) => *hash,
        }
    }
}

/// Returns the bytes of a body after verifying its hash. This function blocks.
pub(crate) fn load_body(bodies: &BodyLog, stored: StoredBody) -> Result<Bytes, StoreError> {
    match stored {
        StoredBody::Logged(hash, _) => Ok(bodies.get(hash)?),
        StoredBody::Inline(hash, bytes) => match matches_hash(hash, &bytes) {
            true => Ok(bytes),
            // If the inline copy is corrupt, the body log may hold a repaired copy from another
            // replica.
            false => bodies
                .get(hash)
                .map_err(|_| StoreError::Damaged(format!("body {hash:?} does not match its hash"))),
        },
    }
}

/// Like [`load_body`], but the result may end after the header.
pub(crate) fn load_header(bodies: &BodyLog, stored: StoredBody) -> Result<Bytes, StoreError> {
    match stored {
        StoredBody::Logged(hash, _) => Ok(bodies.header(hash)?),
        inline => load_body(bodies, inline),
    }
}

pub(crate) fn matches_hash(hash: BodyHash, bytes: &[u8]) -> bool {
    blake3::hash(bytes).as_bytes() == &hash.0
}
