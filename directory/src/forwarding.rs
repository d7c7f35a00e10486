//! The forwarding that an administrator has set for a user.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Document, DocumentSpace};

/// Forwards the mail for all addresses of a user, who cannot change it. It takes precedence over
/// the forwarding of the user's directory entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forwarding {
    /// Full addresses. The local ones follow their accounts.
    pub to: Vec<String>,
    /// Whether the user's own mailbox also receives a copy.
    #[serde(default)]
    pub copy: bool,
}

impl Document for Forwarding {
    const SPACE: DocumentSpace = DocumentSpace::Forwarding;
    type Key = AccountId;
}
