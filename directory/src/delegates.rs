//! Delegates, who send mail, invitations and replies on behalf of another account. The delegates of
//! a shared mailbox are its members, who can also open it.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Change, DocumentSpace};

/// A user, or a group whose members may act on behalf of another account. As with shares, each
/// delegation is a separate document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delegate {
    /// The account on whose behalf the delegate acts.
    pub owner: AccountId,
    pub delegate: AccountId,
}

/// Who receives the owner's scheduling messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MeetingDelivery {
    /// The delegate receives a copy.
    #[default]
    Both,
    /// The delegate receives a copy, and the owner does not need to see the message.
    DelegateOnly,
    /// The delegate receives no copy.
    OwnerOnly,
}

impl MeetingDelivery {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The content of a delegation's document. Older releases ignore the fields that they do not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DelegateOptions {
    /// Whether the delegate sees the private items in the folders that are shared with them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub private_items: bool,
    #[serde(skip_serializing_if = "MeetingDelivery::is_default")]
    pub meeting_delivery: MeetingDelivery,
}

impl DelegateOptions {
    /// Reads the document of a delegation. An unreadable one has the default options.
    pub fn from_document(document: &str) -> Self {
        serde_json::from_str(document).unwrap_or_default()
    }
}

impl Delegate {
    /// The maximum number of delegates, users and groups combined, of one account.
    pub const MAX: usize = 500;

    /// Returns the change that grants or revokes the delegation.
    /// The delegate does not see private items afterwards.
    pub fn set(self, granted: bool) -> Change {
        if granted { self.grant(false) } else { self.put(None) }
    }

    /// Returns the change that grants the delegation, with or without the permission to see the
    /// private items in the folders that are shared with the delegate.
    pub fn grant(self, sees_private: bool) -> Change {
        self.grant_with(DelegateOptions { private_items: sees_private, ..Default::default() })
    }

    /// Returns the change that grants the delegation with these options.
    pub fn grant_with(self, options: DelegateOptions) -> Change {
        self.put(Some(serde_json::json!(options).to_string()))
    }

    /// Returns whether the document of a delegation permits access to private items. An unreadable
    /// document does not.
    pub fn permits_private_items(document: &str) -> bool {
        DelegateOptions::from_document(document).private_items
    }

    fn put(self, value: Option<String>) -> Change {
        Change::PutDocument { space: DocumentSpace::Delegate, key: self.key(), value }
    }

    pub(crate) fn key(self) -> Vec<u8> {
        [self.owner.0.as_bytes().as_slice(), self.delegate.0.as_bytes()].concat()
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let (owner, delegate) = key.split_first_chunk::<16>()?;
        let (owner, delegate) = (Uuid::from_bytes(*owner), Uuid::from_slice(delegate).ok()?);
        Some(Self { owner: AccountId(owner), delegate: AccountId(delegate) })
    }
}
