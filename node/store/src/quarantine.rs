//! The quarantine of a mailbox: messages that were accepted but not delivered. They are items of a
//! hidden folder that is exempt from the quota. See `docs/decisions/0032-quarantine.md`.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, DeliveryId, Envelope, MailboxId, Message, MessageSummary, RelayRecipient, Uid,
};

/// The reason why a message is held. Records are stored, so new variants must be appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldReason {
    /// The spam score, in tenths of a point, reached the reject score.
    SpamScore(i32),
    /// The message failed the DMARC policy of this domain.
    DmarcPolicy(String),
    /// The message failed the SPF check of this domain.
    Spf(String),
    /// The administrator's mail rule with this name matched.
    MailRule(String),
    /// The attachment with this name matched an attachment rule.
    Attachment(String),
    /// A virus scanner found this threat.
    Virus(String),
    /// The post awaits a moderator of the mailing list with this id.
    Moderation(uuid::Uuid),
    /// No virus scanner has responded. The previous release cannot read this reason.
    NotScanned,
}

/// The destination of a held message when it is released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldTarget {
    /// The mailbox that holds the message. `notify` is as in [`RelayRecipient::notify`].
    Mailbox { delivered_to: Option<String>, notify: u8 },
    /// An address without a local mailbox. The mailbox only stores the message, and its owner
    /// never sees it.
    Remote(RelayRecipient),
    /// All recipients of an outbound or internal message, which are released together. The mailbox
    /// only stores the message.
    Recipients(Vec<RelayRecipient>),
}

/// Everything besides the message that is needed to explain and to release one held copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldRecord {
    /// The delivery id under which the copy is released, so that a repeated release has no effect.
    pub release: DeliveryId,
    pub reason: HoldReason,
    pub envelope: Envelope,
    pub target: HoldTarget,
}

/// One held copy of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldMessage {
    pub mailbox: MailboxId,
    pub uid: Uid,
    pub received: Timestamp,
    pub size: u32,
    pub body: BodyHash,
    /// Whether a digest has listed the message.
    pub is_announced: bool,
    pub summary: MessageSummary,
    pub record: HoldRecord,
}

impl HeldMessage {
    /// The maximum number of held messages per mailbox. A mailbox move copies all their records
    /// with one command, which this limit keeps small enough.
    pub const MAX_PER_MAILBOX: u64 = 2000;
    /// The maximum total size of the held messages per mailbox, which no quota limits.
    pub const MAX_BYTES_PER_MAILBOX: u64 = 1 << 30;
}

/// The operations of [`crate::Request::Quarantine`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QuarantineQuery {
    /// Lists the mailboxes of a store that have held messages. Returns
    /// [`crate::Response::QuarantineMailboxes`].
    Mailboxes,
    /// Lists the held messages of a mailbox, oldest first, or only the one with this UID. Returns
    /// [`crate::Response::HeldMessages`].
    Messages { mailbox: MailboxId, uid: Option<Uid> },
}

/// The operations of [`crate::Request::ChangeQuarantine`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QuarantineChange {
    /// Holds one copy of the message for each record, once per `delivery` and mailbox. If the
    /// quarantine of a mailbox is full, the whole request is refused with
    /// [`crate::Refusal::OverQuota`].
    Hold { delivery: DeliveryId, copies: Vec<(MailboxId, HoldRecord)>, message: Message },
    /// Erases held messages. Returns [`crate::Response::Expunged`] with the UIDs that existed.
    Remove { mailbox: MailboxId, uids: Vec<Uid> },
    /// Records that a digest has listed these messages.
    MarkAnnounced { mailbox: MailboxId, uids: Vec<Uid> },
}

impl QuarantineChange {
    pub(crate) fn mailboxes(&self) -> Vec<MailboxId> {
        match self {
            Self::Hold { copies, .. } => copies.iter().map(|(mailbox, _)| *mailbox).collect(),
            Self::Remove { mailbox, .. } | Self::MarkAnnounced { mailbox, .. } => vec![*mailbox],
        }
    }
}
