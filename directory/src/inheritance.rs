//! The inheritance of shares by mail folders. See `docs/decisions/0047-one-writer-for-mail.md`.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Document, DocumentSpace, ShareAccess};

/// States that a mail folder has the shares of its parent. A share of the folder's own replaces the
/// inherited one of that grantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inheritance {
    /// The id of the parent. It is `None` at the top level, and while the folder is being moved.
    pub(crate) parent: Option<u64>,
    /// The only grantees who inherit. A folder that was closed to somebody must not open to the
    /// next grantee of its parent.
    pub(crate) only: Option<Vec<InheritanceLimit>>,
}

/// The highest access that a grantee inherits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InheritanceLimit {
    pub(crate) grantee: AccountId,
    pub(crate) access: ShareAccess,
}

impl Document for Inheritance {
    const SPACE: DocumentSpace = DocumentSpace::Inheritance;
    type Key = Vec<u8>;
}

impl Inheritance {
    /// Returns what a grantee inherits who has `access` to the parent.
    pub(crate) fn pass(&self, grantee: AccountId, access: ShareAccess) -> Option<ShareAccess> {
        let Some(limits) = &self.only else { return Some(access) };
        limits.iter().find(|limit| limit.grantee == grantee).map(|limit| limit.access.min(access))
    }
}

/// Marks a mailbox whose subfolders may hold the copies of shares that earlier releases made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedShares {}

impl Document for CopiedShares {
    const SPACE: DocumentSpace = DocumentSpace::CopiedShares;
    type Key = AccountId;
}
