//! Work that the queue does with a spooled message, other than delivering it.
//!
//! A directive is stored as a spool recipient, so it is written by the same command as the message
//! and is scheduled, retried and backed up with it.

use serde::{Deserialize, Serialize};

use crate::{
    CallError, CallResult, MailboxId, RecipientKind, RelayRecipient, SpoolEntry, SpoolOutcome,
    StoreClient, StoreError,
};

/// Directives are stored as JSON, so their names must not change.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Directive {
    /// Spools the message for these addresses, with the null sender.
    Copy(Vec<String>),
    /// Moves the message to the quarantine, from where it can be released to `recipients`.
    Hold { rule: String, recipients: Vec<RelayRecipient> },
    /// Spools a journal report for `to`, with these recipient lines.
    Journal { to: String, recipients: Vec<String> },
    /// Spools the message, which is a journal report, for a new journal address.
    Readdress(String),
    /// Applies the mail flow rules and journaling to a message that the server has generated, and
    /// spools it for the recipients that remain.
    Screen { origin: MailOrigin, recipients: Vec<RelayRecipient> },
    /// Returns the message to `author`, or else to the postmaster.
    Reject { author: Option<MailboxId>, recipients: Vec<RejectedRecipient> },
}

/// A recipient that a mail flow rule has rejected.
#[derive(Debug, Serialize, Deserialize)]
pub struct RejectedRecipient {
    pub address: String,
    /// The name of the rule.
    pub rule: String,
}

/// Why, and for whom, the server sends a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MailOrigin {
    pub kind: MailOriginKind,
    /// The local account on whose behalf the message is sent.
    pub author: Option<MailboxId>,
    /// The address that has received the message and passes it on.
    pub via: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MailOriginKind {
    /// A scheduling message from a calendar or a room.
    Scheduling,
    AutomaticReply,
    /// A Sieve script or a service address of a mailing list passes a message on.
    Forward,
    /// Inbound mail leaves again through an alias, a group or the forward of a leaver.
    InboundForward,
    /// A mailing list distributes a post of a local sender.
    LocalPost,
    /// A mailing list distributes a post of an external sender.
    ExternalPost,
}

/// Returns the addresses for which a spool recipient stands.
pub fn addresses(recipient: &RelayRecipient) -> Vec<String> {
    match recipient.kind() {
        RecipientKind::Directive(Ok(
            Directive::Screen { recipients, .. } | Directive::Hold { recipients, .. },
        )) => recipients.iter().flat_map(addresses).collect(),
        RecipientKind::Directive(_) => Vec::new(),
        _ => vec![recipient.address.clone()],
    }
}

fn is_pending_journal(recipient: &RelayRecipient) -> bool {
    matches!(recipient.kind(), RecipientKind::Directive(Ok(Directive::Journal { .. })))
}

impl StoreClient<'_> {
    /// Ends the delivery of an entry. Some of its recipients may already have the message, so an
    /// entry that is still to be journaled stays for that purpose, unless its message is damaged.
    pub async fn cancel_spooled(self, entry: &SpoolEntry) -> CallResult<()> {
        let recipients = entry.recipients.iter().map(|state| &state.recipient);
        let (journal, others): (Vec<_>, Vec<_>) = recipients.partition(|to| is_pending_journal(to));
        if journal.is_empty() {
            return self.remove_spooled(entry.id).await;
        }
        if let Err(CallError::Failed(StoreError::Damaged(_))) = self.spool_body(entry.id).await {
            return self.remove_spooled(entry.id).await;
        }
        let outcomes = others.iter().map(|to| (to.address.clone(), SpoolOutcome::Done)).collect();
        self.update_spooled(entry.id, outcomes, entry.accepted, None).await
    }
}
