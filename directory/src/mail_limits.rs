//! Per-user limits on sending and receiving that are stricter than the global ones.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Document, DocumentSpace};

/// The limits of a user, or those that a group imposes on its members. They are stored as a
/// separate document so that the wire format of accounts does not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MailLimits {
    /// Whether the user may exchange mail only with users of the same domain.
    pub own_domain_only: bool,
    /// The maximum size of a message that the user may send, in bytes. `None` selects the limit of
    /// the domain. It does not apply to groups.
    pub message_bytes: Option<u64>,
}

impl Document for MailLimits {
    const SPACE: DocumentSpace = DocumentSpace::MailLimits;
    type Key = AccountId;
}

impl MailLimits {
    /// The limits that are shown in place of unreadable ones, so that saving a form does not lift a
    /// restriction by accident.
    pub const OWN_DOMAIN_ONLY: Self = Self { own_domain_only: true, message_bytes: None };

    /// Returns the change that sets the limits of a user or group.
    pub fn set(&self, account: AccountId) -> Change {
        Change::put_unless_default(account, self)
    }
}

/// Indicates whose limits blocked delivery to a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MailLimitViolations {
    /// The sender's limits blocked a target.
    pub sender: bool,
    /// A recipient's limits blocked the message.
    pub recipient: bool,
}

impl MailLimitViolations {
    /// Returns whether any target was blocked.
    pub const fn any(self) -> bool {
        self.sender || self.recipient
    }
}
