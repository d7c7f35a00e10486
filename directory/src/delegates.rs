//! Delegates, who send mail, invitations and replies on behalf of another account. The delegates of
//! a shared mailbox are its members, who can also open it.

use serde::Deserialize;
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

/// The content of a delegation's document. Older releases ignore it.
#[derive(Deserialize)]
struct Permissions {
    #[serde(default)]
    private_items: bool,
}

impl Delegate {
    /// The maximum number of delegates, users and groups combined, of one account.
    pub const MAX: usize = 500;

    /// Returns the change that grants or revokes the delegation. Requires [`crate::Share::LEVEL`].
    /// The delegate does not see private items afterwards.
    pub fn set(self, granted: bool) -> Change {
        if granted { self.grant(false) } else { self.put(None) }
    }

    /// Returns the change that grants the delegation, with or without the permission to see the
    /// private items in the folders that are shared with the delegate.
    pub fn grant(self, sees_private: bool) -> Change {
        self.put(Some(if sees_private { r#"{"private_items":true}"# } else { "{}" }))
    }

    /// Returns whether the document of a delegation permits access to private items. An unreadable
    /// document does not.
    pub fn permits_private_items(document: &str) -> bool {
        serde_json::from_str::<Permissions>(document).is_ok_and(|found| found.private_items)
    }

    fn put(self, document: Option<&str>) -> Change {
        let key = [self.owner.0.as_bytes().as_slice(), self.delegate.0.as_bytes()].concat();
        Change::PutDocument {
            space: DocumentSpace::Delegate,
            key,
            value: document.map(str::to_owned),
        }
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let (owner, delegate) = key.split_first_chunk::<16>()?;
        let (owner, delegate) = (Uuid::from_bytes(*owner), Uuid::from_slice(delegate).ok()?);
        Some(Self { owner: AccountId(owner), delegate: AccountId(delegate) })
    }
}
