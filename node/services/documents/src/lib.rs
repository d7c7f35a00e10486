//! The documents that only one mailbox needs: rules, signatures, preferences, sender lists and the
//! state of clients. They live in the mailbox's store, so using them needs no quorum of the
//! directory. See `docs/decisions/0050-documents-in-the-mailbox.md`.
//!
//! An owner without a mailbox, such as a domain or a group, has its documents in the directory.
#![forbid(unsafe_code)]

mod audit;
mod guard;
mod migration;
mod read;
mod receipts;
mod spaces;
mod write;

use posthouse_directory::{AccountId, ChangeError, Directory};
use posthouse_store::{CallError, MailboxId, Refusal, StoreError, Stores};

pub use audit::{PendingAudit, forward_pending_audit};
pub use guard::unless_overtaken;
pub use migration::migrate;
pub use read::{DocumentSet, StoredDocument};
pub use receipts::RequestReceipt;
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

    fn has_mailbox(self) -> bool {
        self.directory.store_of(self.owner).is_some()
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
