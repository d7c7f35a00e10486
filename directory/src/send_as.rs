//! The Send As permission of groups.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Document, DocumentSpace};

/// Defines who may send with a group's address. It is stored as a separate document so that the
/// wire format of accounts does not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SendAs {
    /// Whether the group's direct and nested members may send as the group.
    pub members: bool,
}

impl Document for SendAs {
    const SPACE: DocumentSpace = DocumentSpace::SendAs;
    type Key = AccountId;
}

impl SendAs {
    /// Returns the change that grants or revokes the permission.
    pub fn set(self, group: AccountId) -> Change {
        Change::put_unless_default(group, &self)
    }
}
