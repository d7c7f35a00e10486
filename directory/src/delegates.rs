//! Delegates, who send mail, invitations and replies on behalf of another account. The delegates of
//! a shared mailbox are its members, who can also open it.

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

impl Delegate {
    /// The maximum number of delegates, users and groups combined, of one account.
    pub const MAX: usize = 500;

    /// Returns the change that grants or revokes the delegation. Requires [`crate::Share::LEVEL`].
    pub fn set(self, granted: bool) -> Change {
        let key = [self.owner.0.as_bytes().as_slice(), self.delegate.0.as_bytes()].concat();
        Change::PutDocument {
            space: DocumentSpace::Delegate,
            key,
            value: granted.then(|| "{}".to_owned()),
        }
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let (owner, delegate) = key.split_first_chunk::<16>()?;
        let (owner, delegate) = (Uuid::from_bytes(*owner), Uuid::from_slice(delegate).ok()?);
        Some(Self { owner: AccountId(owner), delegate: AccountId(delegate) })
    }
}
