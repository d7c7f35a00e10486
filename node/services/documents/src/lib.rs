//! The documents that only one mailbox needs: rules, signatures, preferences, sender lists and the
//! state of clients. They live in the mailbox's store, so using them needs no quorum of the
//! directory. See `docs/decisions/0050-documents-in-the-mailbox.md`.
//!
//! Earlier releases kept these documents in the directory, and a cluster below
//! [`DOCUMENTS_LEVEL`] still does. A read therefore combines both places, and the store wins.
#![forbid(unsafe_code)]

mod audit;
mod migration;
mod read;
mod spaces;
mod write;

use posthouse_directory::{AccountId, ChangeError, Directory};
use posthouse_store::{CallError, CallResult, MailboxId, Refusal, StoreError, Stores};

pub use audit::{PendingAudit, forward_pending_audit};
pub use migration::migrate;
pub use posthouse_store::DOCUMENTS_LEVEL;
pub use read::{DocumentSet, StoredDocument};
pub use spaces::is_mailbox_space;
pub use write::ConditionalWrite;

/// Reads and writes the documents of one account, whose keys all start with its id. It checks no
/// rights.
#[derive(Clone, Copy)]
pub struct MailboxDocuments<'a> {
    directory: &'a Directory,
    stores: &'a Stores,
    owner: AccountId,
}

impl<'a> MailboxDocuments<'a> {
    pub fn new(directory: &'a Directory, stores: &'a Stores, owner: AccountId) -> Self {
        Self { directory, stores, owner }
    }

    pub fn owner(self) -> AccountId {
        self.owner
    }

    fn mailbox(self) -> MailboxId {
        MailboxId(self.owner.0)
    }

    /// Returns whether writes go to the store. Otherwise they go to the directory.
    pub fn is_in_store(self) -> bool {
        self.stores.level() >= DOCUMENTS_LEVEL && self.directory.store_of(self.owner).is_some()
    }

    /// Returns whether the account was removed, so that only its mailbox can still have documents.
    fn is_orphaned(self) -> bool {
        self.stores.level() >= DOCUMENTS_LEVEL && self.directory.account(self.owner).is_none()
    }

    /// Returns whether the documents are known to be writable, and reads to be recent.
    pub fn is_available(self) -> bool {
        self.is_in_store() || self.directory.has_quorum()
    }

    /// Makes later reads see every write that any node has acknowledged. Reads from a store always do.
    pub async fn catch_up(self) -> CallResult<()> {
        match self.is_in_store() {
            true => Ok(()),
            false => self.directory.catch_up().await.map_err(directory_error),
        }
    }
}

/// Reports a failure of the directory like one of the store, so that callers handle only one kind.
fn directory_error(error: ChangeError) -> CallError {
    match error {
        ChangeError::Refused(reason) => Refusal::Limit(reason.to_string()).into(),
        ChangeError::NoQuorum(_) => StoreError::Unreachable(error.to_string()).into(),
        ChangeError::Unavailable(_) | ChangeError::Storage(_) | ChangeError::DiskFull => {
            StoreError::Unavailable(error.to_string()).into()
        }
    }
}
