//! The notifications that subscribers receive.

use crate::{AccountId, DocumentSpace};

/// A notification that is sent after a change has been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryUpdate {
    /// An account was created, changed or removed.
    Account(AccountId),
    /// A domain, source, node, store or setting was changed.
    Configuration,
    /// An ephemeral entry in this namespace changed.
    Ephemeral(String),
    /// A mailbox move was requested or changed state.
    Moves,
    /// Documents in this space changed.
    Document(DocumentSpace),
}
