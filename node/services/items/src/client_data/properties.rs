//! The MAPI properties of an item or a folder that the item model does not hold.

use std::collections::BTreeMap;

use posthouse_directory::{Document, DocumentSpace};
use posthouse_store::FolderId;
use serde::{Deserialize, Serialize};

/// The values of properties by their keys, such as `0x0037 String` or `Common 0x8503 Boolean`.
pub type Values = BTreeMap<String, Vec<String>>;

/// The stored properties of one item or folder.
#[derive(Serialize, Deserialize)]
pub struct Properties {
    /// The time in milliseconds since the Unix epoch.
    pub written: u64,
    pub values: Values,
}

impl Properties {
    /// The maximum [stored size](super::stored_size) of the values.
    pub const MAX_BYTES: usize = 32 << 10;
}

impl Document for Properties {
    const SPACE: DocumentSpace = DocumentSpace::ClientData;
    type Key = Vec<u8>;
}

/// What identifies an item in its mailbox. New variants go last.
#[derive(Serialize, Deserialize)]
pub enum ItemName {
    /// The hash of a message, which a move by any protocol keeps.
    Message([u8; 32]),
    /// The folder, the hash of an object's UID, and the original start of an occurrence. Without the
    /// folder, a delegate could read the properties of a private event through one with its UID.
    Object(FolderId, [u8; 32], Option<i64>),
}
