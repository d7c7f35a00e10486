//! Folder shares. They are stored in the directory rather than in the folder's store, so that any
//! node can immediately list what is shared with a user, wherever the folders are.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Account, AccountId, AccountKind, Change, Document, DocumentSpace, DomainId};

/// The access that a share grants to another user's folder, ordered from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ShareAccess {
    /// Free/busy access to a calendar. It grants nothing on other folder types.
    Busy,
    /// Read access. Private events appear only as busy time.
    Read,
    /// Read access, and the right to change the folder's contents.
    Write,
    /// Write access, and the right to share and rename the folder.
    Own,
}

impl Document for ShareAccess {
    const SPACE: DocumentSpace = DocumentSpace::Share;
    type Key = Vec<u8>;
}

/// A grant of access to one folder for a user or group. Each grant is a separate document, so
/// concurrent changes do not overwrite each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    pub owner: AccountId,
    /// The folder's id in the store, or [`Share::ALL`].
    pub folder: u64,
    /// A user, a group, [`Share::domain`] or [`Share::EVERYBODY`].
    pub grantee: AccountId,
    pub access: ShareAccess,
}

/// A grantee with the new access to a folder. `None` revokes the share.
pub type ShareChange = (AccountId, Option<ShareAccess>);

impl Share {
    /// The maximum number of grantees of one folder.
    pub const MAX: usize = 500;
    /// The folder id that stands for all folders of a mailbox. Real folder ids start at 1.
    pub const ALL: u64 = 0;
    /// The grantee that stands for the users of all domains.
    pub const EVERYBODY: AccountId = AccountId(Uuid::nil());

    /// Returns the grantee that stands for the users of a domain.
    pub const fn domain(domain: DomainId) -> AccountId {
        AccountId(domain.0)
    }

    /// Returns the change that grants access to a folder, or revokes it for `None`.
    pub fn set(
        owner: AccountId,
        folder: u64,
        grantee: AccountId,
        access: Option<ShareAccess>,
    ) -> Change {
        Change::put_or_remove(key(owner, folder, grantee), access.as_ref())
    }

    /// Returns the change that sets whether `viewer` subscribes to a shared folder. With `None`,
    /// the folder is subscribed unless it belongs to a room or only the default calendar permission
    /// opens it. Those are subscribed to as [`Share::ALL`].
    pub fn subscribe(
        viewer: AccountId,
        owner: AccountId,
        folder: u64,
        subscribed: Option<bool>,
    ) -> Change {
        let value = subscribed.map(|subscribed| subscribed.to_string());
        Change::PutDocument {
            space: DocumentSpace::Subscription,
            key: key(viewer, folder, owner),
            value,
        }
    }
}

/// Returns the key prefix of the documents about a folder. The key starts with the account `first`,
/// so the documents are removed together with that account.
pub(crate) fn key_prefix(first: AccountId, folder: u64) -> Vec<u8> {
    [first.0.as_bytes().as_slice(), &folder.to_be_bytes()].concat()
}

pub(crate) fn key(first: AccountId, folder: u64, second: AccountId) -> Vec<u8> {
    [&key_prefix(first, folder), second.0.as_bytes().as_slice()].concat()
}

/// Splits a key into the parts of [`key_prefix`] and the rest.
pub(crate) fn parse_prefix(key: &[u8]) -> Option<(AccountId, u64, &[u8])> {
    let (first, rest) = key.split_first_chunk::<16>()?;
    let (folder, rest) = rest.split_first_chunk::<8>()?;
    Some((AccountId(Uuid::from_bytes(*first)), u64::from_be_bytes(*folder), rest))
}

pub(crate) fn parse_key(key: &[u8]) -> Option<(AccountId, u64, AccountId)> {
    let (first, folder, second) = parse_prefix(key)?;
    Some((first, folder, AccountId(Uuid::from_slice(second).ok()?)))
}

/// A user's access to another mailbox: through shares, as a member of a shared mailbox, or as a
/// manager or booker of a room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailboxAccess {
    pub owner: AccountId,
    pub(crate) folders: BTreeMap<u64, ShareAccess>,
    pub(crate) unsubscribed: BTreeSet<u64>,
    pub(crate) sees_private: bool,
    pub(crate) reads_default_calendar: bool,
}

impl MailboxAccess {
    /// Returns the strongest access to a folder. For [`Share::ALL`], it returns the access that
    /// applies to all folders.
    pub fn access(&self, folder: u64) -> Option<ShareAccess> {
        self.folders.get(&folder).max(self.folders.get(&Share::ALL)).copied()
    }

    /// Returns whether the default calendar permission lets the user read the owner's default
    /// calendar. [`Self::access`] does not include this, because only the store knows that folder.
    pub fn reads_default_calendar(&self) -> bool {
        self.reads_default_calendar
    }

    /// See [`crate::Directory::sees_private_items`].
    pub fn sees_private(&self) -> bool {
        self.sees_private
    }

    /// Returns whether the user sees the private events, tasks, notes and contacts in a folder of
    /// `owner` to which the user has `access`. Where no person owns a folder, its managers do.
    pub fn reveals_private(&self, owner: &Account, access: ShareAccess) -> bool {
        let is_impersonal = owner.is_shared_mailbox()
            || owner.is_public()
            || matches!(owner.kind, AccountKind::Resource(_));
        (access >= ShareAccess::Read && self.sees_private)
            || (access == ShareAccess::Own && is_impersonal)
    }

    pub fn is_subscribed(&self, folder: u64) -> bool {
        !self.unsubscribed.contains(&folder)
    }

    /// Returns whether the folder is shared individually rather than through [`Share::ALL`].
    pub fn has_explicit_share(&self, folder: u64) -> bool {
        self.folders.contains_key(&folder)
    }

    pub(crate) fn grant(&mut self, folder: u64, access: ShareAccess) {
        let known = self.folders.entry(folder).or_insert(access);
        *known = access.max(*known);
    }
}
