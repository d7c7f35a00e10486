//! Mail rules and recoverable items without their content, as the help desk sees them. No field may
//! hold text from a message, an event, a contact, a rule's name or conditions, or a reply.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{OriginalFolderView, RecoverableFolderView};

/// What a mail rule does with a message.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", tag = "do")]
pub enum RuleActionSummary {
    /// Moves it to a folder.
    Move { folder: String },
    /// Copies it to a folder.
    Copy { folder: String },
    /// Marks it as read.
    Read,
    /// Flags it.
    Flag,
    /// Forwards a copy.
    Forward { to: String },
    /// Moves it to the Trash folder.
    Delete,
}

/// A mail rule without its name and the text of its conditions.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RuleSummary {
    /// Whether the rule is evaluated.
    pub enabled: bool,
    /// The number of conditions. A rule without any matches every message.
    pub conditions: usize,
    /// What the rule does.
    pub actions: Vec<RuleActionSummary>,
}

/// A user's mail rules and out-of-office reply, without their text.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserRulesSummary {
    /// The rules in their order; empty if a hand-written script is active.
    pub rules: Vec<RuleSummary>,
    /// Whether a hand-written Sieve script is active.
    pub has_custom_script: bool,
    /// The addresses to which the rules or the script forward mail.
    pub forwards: Vec<String>,
    /// Whether the out-of-office reply is turned on.
    pub away_enabled: bool,
    /// The start of the reply in RFC 3339 format; empty if there is none.
    pub away_starts_at: String,
    /// The exclusive end of the reply in RFC 3339 format; empty if there is none.
    pub away_ends_at: String,
}

/// A recoverable item without its subject and sender. Times are in milliseconds since the Unix
/// epoch.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableItemSummary {
    /// The ID of the item.
    pub id: String,
    /// The folder from which the item was deleted.
    pub folder: OriginalFolderView,
    /// When the message was received, or the object was last stored.
    pub received: u64,
    /// The size in bytes.
    pub size: u32,
    /// When the item was deleted.
    pub deleted: u64,
    /// The actor who deleted the item: an address, or the name of an automatic task.
    pub deleted_by: String,
}

/// The recoverable items of a mailbox, without their content.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableItemsSummary {
    /// The totals of each folder.
    pub folders: Vec<RecoverableFolderView>,
    /// The 100 items that were deleted last.
    pub latest: Vec<RecoverableItemSummary>,
    /// The retention period in days; 0 if deleted items are not kept.
    pub days: u32,
}
