//! Mail that is held in the quarantine. Times are in milliseconds since the Unix epoch.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The check that caused a message to be held.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HoldReasonKind {
    /// The spam score reached the reject score.
    Spam,
    /// The message failed a DMARC policy.
    Dmarc,
    /// The message failed SPF.
    Spf,
    /// An administrator's mail rule matched.
    Rule,
    /// An attachment rule matched.
    Attachment,
    /// A virus scanner found a threat.
    Virus,
    /// A post awaits a moderator of its mailing list.
    Moderation,
    /// No virus scanner responded. The message is released when one has found it clean.
    Unscanned,
}

/// The copy of a held message for one recipient.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct HeldMessageView {
    /// The ID of the copy.
    pub id: String,
    /// The ID of the message in message tracking.
    pub tracking_id: String,
    /// The address to which the message is delivered when it is released.
    pub recipient: String,
    /// The name and address in the From field, which the sender may have forged.
    pub sender: String,
    /// The subject.
    pub subject: String,
    /// The size in bytes.
    pub size: u32,
    /// When the message was received.
    pub received: u64,
    /// When the message is deleted, unless it still awaits a virus scan.
    pub expires: u64,
    /// The check that caused the message to be held.
    pub reason: HoldReasonKind,
    /// The spam score, or the name of the domain, rule, attachment or virus.
    pub detail: String,
    /// Whether the recipient may preview, release and delete the message.
    pub self_service: bool,
}

/// Held messages, newest first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct HeldMessageList {
    /// The newest matching messages.
    pub items: Vec<HeldMessageView>,
    /// The number of matching messages.
    pub total: usize,
    /// Whether messages may be missing because a store did not respond.
    pub incomplete: bool,
}

/// A held message as plain text.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct HeldMessagePreview {
    /// The held copy.
    pub message: HeldMessageView,
    /// The beginning of the text. HTML is converted to text.
    pub text: String,
    /// The file names of the attachments.
    pub attachments: Vec<String>,
}

/// The options of a release by an administrator.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseInput {
    /// Releases the message without a new virus scan, for a false positive of the scanner. This
    /// requires full administrative rights.
    #[serde(default)]
    pub skip_virus_scan: bool,
}

/// The result of sending the digests.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DigestResult {
    /// The number of digests that were delivered.
    pub sent: usize,
    /// The number of mailboxes whose digest could not be delivered. The log has the reasons.
    pub failed: usize,
    /// Whether mailboxes may have been skipped because a store did not respond.
    pub incomplete: bool,
}
