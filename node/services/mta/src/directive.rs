//! Work that the queue does with a spooled message, other than delivering it.
//!
//! A directive is stored as a spool recipient, so it is written by the same command as the message
//! and is scheduled, cancelled and retried with it. Only this file knows that encoding.

use posthouse_store::RelayRecipient;
use serde::{Deserialize, Serialize};

use crate::spool_flags::FLAG_DIRECTIVE;

/// Directives are stored as JSON, so their names must not change.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Directive {
    /// Spools the message for these addresses, with the null sender.
    Copy(Vec<String>),
    /// Moves the message to the quarantine, from where it can be released to `recipients`.
    Hold { rule: String, recipients: Vec<RelayRecipient> },
    /// Spools a journal report for `to`, with these recipient lines.
    Journal { to: String, recipients: Vec<String> },
    /// Spools the message, which is a journal report, for a new journal address.
    Readdress(String),
}

impl Directive {
    /// Returns the directive that `recipient` stores, or `None` if it is an address.
    pub(crate) fn decode(recipient: &RelayRecipient) -> Option<serde_json::Result<Self>> {
        recipient.original.as_deref().filter(|_| is_persistent(recipient)).map(serde_json::from_str)
    }

    /// The name in queue listings. It is not an address, so no recipient can have it.
    const fn label(&self) -> &'static str {
        match self {
            Self::Copy(_) => "(copy)",
            Self::Hold { .. } => "(quarantine)",
            Self::Journal { .. } | Self::Readdress(_) => "(journal)",
        }
    }
}

impl From<Directive> for RelayRecipient {
    fn from(directive: Directive) -> Self {
        let original = Some(serde_json::to_string(&directive).unwrap_or_default());
        Self { address: directive.label().to_owned(), original, notify: FLAG_DIRECTIVE }
    }
}

/// Returns the spool recipient for a journal report, which is a real address.
pub fn journal_recipient(address: String) -> RelayRecipient {
    RelayRecipient { address, original: None, notify: FLAG_DIRECTIVE }
}

/// Returns whether this is the recipient of a journal report.
pub fn is_journal_report(recipient: &RelayRecipient) -> bool {
    is_persistent(recipient) && recipient.original.is_none()
}

/// Returns whether the recipient stays in the queue until it succeeds.
pub(crate) fn is_persistent(recipient: &RelayRecipient) -> bool {
    recipient.notify & FLAG_DIRECTIVE != 0
}
