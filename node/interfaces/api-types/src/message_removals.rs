//! The removal of delivered messages from all mailboxes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Messages from message tracking.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageSelectionInput {
    /// The IDs that message tracking shows, at most 100.
    pub messages: Vec<String>,
}

/// A request to remove messages from all mailboxes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageRemovalInput {
    /// The IDs that message tracking shows, at most 100.
    pub messages: Vec<String>,
    /// Addresses, domains or networks to add to the global block list.
    #[serde(default)]
    pub block: Vec<String>,
}

/// A message that is removed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RemovedMessageView {
    /// The ID in message tracking.
    pub id: String,
    /// The envelope sender.
    pub from: String,
    /// The subject.
    pub subject: String,
}

/// A copy of a message in a mailbox.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MessageCopyView {
    /// The address of the mailbox.
    pub mailbox: String,
    /// The folder, or null if the copy is in the quarantine.
    pub folder: Option<String>,
    /// Whether the copy is marked as read.
    pub read: bool,
    /// Whether the copy is marked as answered.
    pub answered: bool,
    /// Whether a legal hold covers the mailbox, so that a removed copy is never purged.
    pub on_hold: bool,
    /// Whether the mailbox keeps recoverable items, without which a removal cannot be undone.
    pub recoverable: bool,
}

/// The copies that a removal would find.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MessageRemovalPreview {
    /// The selected messages.
    pub messages: Vec<RemovedMessageView>,
    /// The copies, sorted by mailbox.
    pub copies: Vec<MessageCopyView>,
    /// The number of mailboxes that could not be searched. A removal processes them later.
    pub unsearched_mailboxes: usize,
    /// The external `From` addresses of the copies, as suggestions for the block list.
    pub senders: Vec<String>,
}

/// The state of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MessageRemovalState {
    Removing,
    Removed,
    Restoring,
    Restored,
}

/// A removal of messages from all mailboxes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MessageRemovalView {
    /// The ID of the removal.
    pub id: Uuid,
    /// The messages.
    pub messages: Vec<RemovedMessageView>,
    /// The entries that the removal added to the global block list.
    pub blocked: Vec<String>,
    /// The administrator who requested the removal.
    pub by: String,
    /// The time of the request, in milliseconds since the Unix epoch.
    pub requested: u64,
    /// The state.
    pub state: MessageRemovalState,
    /// The number of copies that have been removed.
    pub removed: u64,
    /// The number of copies that have been put back.
    pub restored: u64,
    /// The number of mailboxes that are known to be unprocessed.
    pub remaining_mailboxes: u64,
    /// What the removal is waiting for, such as an unreachable store. It continues automatically.
    pub waiting_for: Vec<String>,
}

impl MessageRemovalView {
    /// Returns whether everything that is possible at the moment has been done.
    pub fn is_idle(&self) -> bool {
        matches!(self.state, MessageRemovalState::Removed | MessageRemovalState::Restored)
            || !self.waiting_for.is_empty()
    }
}
