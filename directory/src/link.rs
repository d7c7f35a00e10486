//! The records that let an account outlive its directory entry.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, AccountOrigin, Directory, Document, DocumentSpace, SourceId};

/// Merges two accounts that stand for the same person or group.
///
/// `keep` gains the addresses and memberships of `twin`, and what was granted to it. `twin` is
/// removed. If it is a user, the same atomic change must first store its
/// [`crate::RetainedMailbox`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountMerge {
    pub keep: AccountId,
    /// An account of the same kind, or a contact.
    pub twin: AccountId,
    /// Whether `keep` is linked to the directory entry of `twin`. The entry that is left over
    /// becomes a [`FormerEntry`].
    pub takes_entry: bool,
}

/// The account into which a removed account was merged. Only the state machine writes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergedAccount {
    pub into: AccountId,
}

impl Document for MergedAccount {
    const SPACE: DocumentSpace = DocumentSpace::MergedAccount;
    type Key = AccountId;
}

/// A directory entry from which an account was unlinked. A sync creates no account for the entry,
/// and the groups that list it contain the account instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerEntry {
    pub source: SourceId,
    pub key: Vec<u8>,
    pub dn: String,
}

impl Document for FormerEntry {
    const SPACE: DocumentSpace = DocumentSpace::FormerEntry;
    /// See [`FormerEntry::document_key`].
    type Key = (Uuid, Uuid);
}

impl FormerEntry {
    pub(crate) fn of(origin: &AccountOrigin) -> Option<Self> {
        let AccountOrigin::Mapped { source, key, dn } = origin.clone() else { return None };
        Some(Self { source, key, dn })
    }

    /// Returns the key under which `account` records the entry that has this source key.
    pub fn document_key(account: AccountId, key: &[u8]) -> (Uuid, Uuid) {
        let hash = blake3::hash(key).as_bytes().first_chunk().copied().unwrap_or_default();
        (account.0, Uuid::from_bytes(hash))
    }
}

impl Directory {
    /// Returns all former entries, each with its account.
    pub fn former_entries(&self) -> Vec<(AccountId, FormerEntry)> {
        let all = self.get_all::<FormerEntry>().into_iter();
        all.map(|((account, _), entry)| (AccountId(account), entry)).collect()
    }

    /// Returns the mapped accounts whose source has been removed.
    pub fn disconnected_accounts(&self) -> Vec<crate::AccountEntry> {
        self.read(|index| index.disconnected_accounts())
    }

    /// Returns the accounts that a conflict has left without a name of their own.
    pub fn accounts_with_placeholder_name(&self) -> Vec<crate::AccountEntry> {
        self.read(|index| index.accounts_with_placeholder_name())
    }

    /// Returns the account into which `account` was merged, or else `account` itself.
    pub fn successor_of(&self, account: AccountId) -> AccountId {
        self.read(|index| index.successor_of(account))
    }
}
