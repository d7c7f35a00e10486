//! The recipients of spooled messages, and their stored form.
//!
//! A recipient is stored as an address and the DSN parameters ORCPT and NOTIFY. Its kind is encoded
//! in the spare bits of NOTIFY and in the place of ORCPT. Only this file knows that encoding, and
//! the state machine never decodes it. See `docs/decisions/0053-directives-in-the-spool.md`.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::{MailboxId, directive::Directive};

/// The SUCCESS bit of NOTIFY (RFC 3461 §4.1). A value without bits means NEVER.
pub const NOTIFY_SUCCESS: u8 = 1;
pub const NOTIFY_FAILURE: u8 = 2;
pub const NOTIFY_DELAY: u8 = 4;
const NOTIFY_ALL: u8 = NOTIFY_SUCCESS | NOTIFY_FAILURE | NOTIFY_DELAY;

/// A directive, with its JSON as the original recipient, or else a journal report.
const PERSISTENT: u8 = 0x08;
/// Set with [`MAILBOX`]. The original recipient is the account id.
const SENT_COPY: u8 = 0x10;
const BY_ID: u8 = 0x20;
const POLICY_APPLIED: u8 = 0x40;
const MAILBOX: u8 = 0x80;

/// The type of an ORCPT value that is an ordinary address.
const RFC822: &str = "rfc822;";

/// A recipient for whom a message is spooled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayRecipient {
    /// The envelope address or a label, which is unique within a spool entry.
    pub address: String,
    original: Option<String>,
    notify: u8,
}

/// What the queue does for a [`RelayRecipient`].
#[derive(Debug)]
pub enum RecipientKind<'a> {
    /// It resolves the address, and delivers the message to local mailboxes or to another server.
    Address,
    /// It delivers to a user's mailbox. Aliases were expanded at acceptance.
    Mailbox(QueuedMailbox<'a>),
    /// It saves a copy in the Sent folder of this mailbox, which is `None` if its id is unreadable.
    SentCopy(Option<MailboxId>),
    /// It sends the message, which is a journal report, to the current journal address.
    JournalReport,
    Directive(serde_json::Result<Directive>),
}

/// How a mailbox was chosen at acceptance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueuedMailbox<'a> {
    /// The address for the `Delivered-To` field.
    pub delivered_to: Option<&'a str>,
    /// Whether the leaver policy and forwards have already been applied.
    pub policy_applied: bool,
    /// Whether the local part of the address is the account id.
    pub by_id: bool,
}

impl RelayRecipient {
    /// Returns a [`RecipientKind::Address`] with the DSN parameters ORCPT (RFC 3461 §4.2) and
    /// NOTIFY. No value of them results in another kind.
    pub fn new(address: String, original: Option<String>, notify: u8) -> Self {
        Self { address, original, notify: notify & NOTIFY_ALL }
    }

    pub fn mailbox(address: String, mailbox: QueuedMailbox<'_>, notify: u8) -> Self {
        let original = mailbox.delivered_to.map(|to| format!("{RFC822}{to}"));
        let policy_applied = if mailbox.policy_applied { POLICY_APPLIED } else { 0 };
        let by_id = if mailbox.by_id { BY_ID } else { 0 };
        Self { address, original, notify: (notify & NOTIFY_ALL) | MAILBOX | policy_applied | by_id }
    }

    pub fn sent_copy(address: String, mailbox: MailboxId) -> Self {
        Self { address, original: Some(mailbox.0.to_string()), notify: MAILBOX | SENT_COPY }
    }

    pub fn journal_report(address: String) -> Self {
        Self { address, original: None, notify: PERSISTENT }
    }

    pub fn kind(&self) -> RecipientKind<'_> {
        match self.original.as_deref() {
            Some(json) if self.has(PERSISTENT) => {
                RecipientKind::Directive(serde_json::from_str(json))
            }
            None if self.has(PERSISTENT) => RecipientKind::JournalReport,
            id if self.has(SENT_COPY) => {
                RecipientKind::SentCopy(id.and_then(|id| id.parse().ok()).map(MailboxId))
            }
            _ if self.has(MAILBOX) => RecipientKind::Mailbox(QueuedMailbox {
                delivered_to: self.original_address(),
                policy_applied: self.has(POLICY_APPLIED),
                by_id: self.has(BY_ID),
            }),
            _ => RecipientKind::Address,
        }
    }

    /// Returns the bits of NOTIFY.
    pub fn notify(&self) -> u8 {
        self.notify & NOTIFY_ALL
    }

    /// Returns the value of ORCPT, with its type.
    pub fn original(&self) -> Option<&str> {
        self.original.as_deref().filter(|_| !self.has(PERSISTENT | SENT_COPY))
    }

    /// Returns the value of ORCPT if it is an ordinary address.
    pub fn original_address(&self) -> Option<&str> {
        self.original()?.strip_prefix(RFC822)
    }

    /// Returns whether local delivery was chosen at acceptance, which includes a Sent copy.
    pub fn is_mailbox(&self) -> bool {
        self.has(MAILBOX)
    }

    /// Returns whether this is a directive or a journal report. They stay in the queue until they
    /// succeed.
    pub fn is_persistent(&self) -> bool {
        self.has(PERSISTENT)
    }

    fn has(&self, flags: u8) -> bool {
        self.notify & flags != 0
    }
}

impl From<Directive> for RelayRecipient {
    fn from(directive: Directive) -> Self {
        // A label is not an address, so no other recipient can have it.
        let label = match directive {
            Directive::Copy(_) => "(copy)",
            Directive::Hold { .. } => "(quarantine)",
            Directive::Journal { .. } | Directive::Readdress(_) => "(journal)",
            Directive::Screen { .. } => "(rules)",
            Directive::Reject { .. } => "(rejected)",
        };
        let original = Some(serde_json::to_string(&directive).unwrap_or_default());
        Self { address: label.to_owned(), original, notify: PERSISTENT }
    }
}
