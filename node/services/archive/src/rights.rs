//! The right to search the archive, which no other right implies.

use posthouse_directory::{AccountId, Actor, Change, Directory, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Archive, Result};

/// One user's right to search the archive. It is removed with the account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchRight {
    /// The domains whose mail may be searched, or `None` for all domains.
    pub domains: Option<Vec<Uuid>>,
}

impl Document for SearchRight {
    const SPACE: DocumentSpace = DocumentSpace::ArchiveRight;
    type Key = AccountId;
}

impl SearchRight {
    /// Returns an account's right, if it has one. An unreadable right grants nothing.
    pub fn for_account(directory: &Directory, account: AccountId) -> Option<Self> {
        directory.get(account).ok().flatten()
    }

    /// Returns all accounts that have the right.
    pub fn all(directory: &Directory) -> Vec<(AccountId, Self)> {
        directory.get_all()
    }

    /// Returns the change that grants the right, or revokes it for `None`.
    pub fn set(account: AccountId, right: Option<&Self>) -> Change {
        Change::put_or_remove(account, right)
    }
}

/// Access to the archive for an authorised account, and the only way to read archived mail. Every
/// operation is written to the audit log before it returns results.
#[derive(Clone)]
pub struct ArchiveSearcher {
    pub(crate) archive: Archive,
    pub(crate) right: SearchRight,
    pub(crate) account: AccountId,
    actor: Actor,
}

impl Archive {
    /// Returns a searcher that uses the account's search right, or `None` if the account lacks that
    /// right. `actor` is the requester: the account itself, or the command line acting on its
    /// behalf.
    pub fn searcher(&self, actor: Actor, account: AccountId) -> Option<ArchiveSearcher> {
        let right = SearchRight::for_account(&self.directory, account)?;
        Some(ArchiveSearcher { archive: self.clone(), right, account, actor })
    }
}

impl ArchiveSearcher {
    /// Returns the address of the account whose right is being used.
    pub(crate) fn name(&self) -> String {
        let directory = &self.archive.directory;
        let address = directory.account(self.account).and_then(|one| directory.address_of(&one));
        address.unwrap_or_else(|| self.account.0.to_string())
    }

    /// Writes an audit log entry. The entry is durable on a quorum when the call returns.
    pub(crate) async fn audit(&self, mut text: String) -> Result<()> {
        if self.actor != Actor::Account(self.account) {
            text += &format!(" (using the permission of {})", self.name());
        }
        Ok(self.archive.directory.change(self.actor.clone(), Change::Audit(text)).await?)
    }
}
