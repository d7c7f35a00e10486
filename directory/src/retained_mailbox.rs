//! Retained mailboxes, which are the mailboxes of removed users.
//!
//! Each has two documents in [`DocumentSpace::RetainedMailbox`]: its metadata, and the id of its
//! store, which only the state machine changes. [`Directory::store_of`] returns that store, so a
//! retained mailbox is read and moved like any other.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    AccountId, Change, Directory, Document, DocumentSpace, DomainId, Person, Rights, StoreId,
    UnreadableDocument,
};

/// The metadata of a removed user's mailbox. Most fields are empty if an older release removed the
/// user and left the mailbox behind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RetainedMailbox {
    /// The user's former name, without the domain.
    pub name: String,
    pub display_name: String,
    pub domain: Option<DomainId>,
    /// All former addresses in lower case, with the primary address first.
    pub addresses: Vec<String>,
    /// The user's former rights. An administrator with fewer rights cannot open the mailbox.
    pub rights: Rights,
    /// The time at which the user was removed.
    pub removed: Option<Timestamp>,
    /// For an orphaned mailbox found in a store, the address inferred from its messages.
    pub guess: String,
    /// The addresses as the account stored them, from which the user can be restored.
    pub assigned_addresses: Vec<String>,
    /// The local groups of which the user was a direct member.
    pub groups: Vec<AccountId>,
    #[serde(with = "NamedPerson")]
    pub person: Person,
    /// Whether the account was a shared mailbox, as which it is then restored.
    pub is_shared_mailbox: bool,
}

/// Encodes a [`Person`] with named fields. Its own encoding borrows its texts, which fails for JSON
/// strings with escapes.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Person")]
struct NamedPerson {
    given_name: String,
    surname: String,
    title: String,
    department: String,
    company: String,
    office: String,
    phone: String,
    mobile: String,
    fax: String,
    home_phone: String,
    postal_address: String,
    #[serde(skip)]
    photo: Option<Vec<u8>>,
    #[serde(skip)]
    details: Box<crate::PersonDetails>,
}

impl Document for RetainedMailbox {
    const SPACE: DocumentSpace = DocumentSpace::RetainedMailbox;
    type Key = AccountId;
}

/// Returns the key of the document that holds the store id.
pub(crate) fn store_key(id: AccountId) -> Vec<u8> {
    [id.0.as_bytes().as_slice(), b"store"].concat()
}

impl RetainedMailbox {
    /// Returns the change that removes a user and retains the mailbox.
    pub fn remove_user(&self, id: AccountId) -> Change {
        Change::All(vec![Change::put(id, self), Change::RemoveAccount(id)])
    }

    /// Returns the change that registers an orphaned mailbox found in `store`.
    pub fn register_orphan(&self, id: AccountId, store: StoreId) -> Change {
        let (space, value) = (DocumentSpace::RetainedMailbox, Some(store.0.to_string()));
        Change::All(vec![
            Change::put(id, self),
            Change::PutDocument { space, key: store_key(id), value },
        ])
    }

    /// Returns the change that drops the record of a retained mailbox after it has been erased or
    /// reassigned. If a user with the same id is created earlier in the same atomic change, that
    /// user gets the mailbox.
    pub fn release(id: AccountId) -> Change {
        Change::remove::<Self>(id)
    }

    /// Returns a name for display, which is never empty.
    pub fn label(&self, id: AccountId) -> String {
        let known =
            self.addresses.first().into_iter().chain([&self.guess]).find(|one| !one.is_empty());
        known.cloned().unwrap_or_else(|| id.0.to_string())
    }
}

impl Directory {
    /// Finds a retained mailbox by the id of its former account.
    pub fn retained_mailbox(
        &self,
        id: AccountId,
    ) -> Result<Option<RetainedMailbox>, UnreadableDocument> {
        self.get(id)
    }

    /// Returns the retained mailboxes whose records are readable, sorted by id.
    pub fn retained_mailboxes(&self) -> Vec<(AccountId, RetainedMailbox)> {
        self.get_all()
    }

    pub(crate) fn retained_mailbox_store(&self, id: AccountId) -> Option<StoreId> {
        self.document(DocumentSpace::RetainedMailbox, &store_key(id))?.parse().ok().map(StoreId)
    }
}
