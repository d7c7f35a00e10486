//! Mailboxes of users who were removed.
//!
//! Each has two documents of [`Space::KeptMailbox`]: what is known of it, and the number of its store, which only the state machine
//! changes. [`Directory::store_of`] knows that store, so a kept mailbox is read and moved like any other.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Change, Directory, DomainId, Rights, Space, StoreId};

/// What is known of the mailbox of a removed user. Of one that an older program left behind that is next to nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptMailbox {
    /// The name that the user had, without the domain.
    pub name: String,
    /// The full name.
    pub display_name: String,
    /// The domain.
    pub domain: Option<DomainId>,
    /// All addresses, in small letters; the one that was shown first.
    pub addresses: Vec<String>,
    /// The rights that the user had: an administrator with fewer does not open the mailbox.
    pub rights: Rights,
    /// When the user was removed.
    pub removed: Option<Timestamp>,
    /// Of a mailbox that was found in a store: the address that its messages suggest.
    pub guess: String,
}

/// Key of the document with the number of the store.
pub(crate) fn store_key(id: AccountId) -> Vec<u8> {
    [id.0.as_bytes().as_slice(), b"store"].concat()
}

impl KeptMailbox {
    /// Agreed level from which on there are any.
    pub const LEVEL: u32 = 12;

    fn put(&self, id: AccountId) -> Change {
        let (space, key) = (Space::KeptMailbox, id.0.as_bytes().to_vec());
        Change::PutDocument { space, key, value: serde_json::to_string(self).ok() }
    }

    /// The change that removes a user and keeps the mailbox.
    pub fn remove_user(&self, id: AccountId) -> Change {
        Change::All(vec![self.put(id), Change::RemoveAccount(id)])
    }

    /// The change that notes a mailbox without an owner that was found in a store.
    pub fn found(&self, id: AccountId, store: StoreId) -> Change {
        let (space, value) = (Space::KeptMailbox, Some(store.0.to_string()));
        Change::All(vec![self.put(id), Change::PutDocument { space, key: store_key(id), value }])
    }

    /// The change that forgets one: it is erased, or somebody has it. A user who is made with its id before, in the same step, has it.
    pub fn forget(id: AccountId) -> Change {
        Change::PutDocument {
            space: Space::KeptMailbox,
            key: id.0.as_bytes().to_vec(),
            value: None,
        }
    }

    /// What people call it; never empty.
    pub fn shown(&self, id: AccountId) -> String {
        let known =
            self.addresses.first().into_iter().chain([&self.guess]).find(|one| !one.is_empty());
        known.cloned().unwrap_or_else(|| id.0.to_string())
    }
}

impl Directory {
    /// The kept mailbox with this id, which is that of the account that it had.
    pub fn kept_mailbox(&self, id: AccountId) -> Option<KeptMailbox> {
        serde_json::from_str(&self.document(Space::KeptMailbox, id.0.as_bytes())?).ok()
    }

    /// All kept mailboxes, by id.
    pub fn kept_mailboxes(&self) -> Vec<(AccountId, KeptMailbox)> {
        let read = |(key, text): (Vec<u8>, std::sync::Arc<str>)| {
            Some((AccountId(Uuid::from_slice(&key).ok()?), serde_json::from_str(&text).ok()?))
        };
        self.documents(Space::KeptMailbox, &[]).into_iter().filter_map(read).collect()
    }

    pub(crate) fn store_of_kept(&self, id: AccountId) -> Option<StoreId> {
        self.document(Space::KeptMailbox, &store_key(id))?.parse().ok().map(StoreId)
    }
}
