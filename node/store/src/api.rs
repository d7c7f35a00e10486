//! The data types of the mailbox API, which requests and responses refer to.

use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::RelayRecipient;

pub(crate) const DAY_MILLIS: u64 = 24 * 3600 * 1000;

/// Identifies a mailbox, which holds all folders of one owner. It is the id of the owning account,
/// so it survives renames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MailboxId(pub Uuid);

/// Identifies a folder within a mailbox. A store never reuses a folder id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FolderId(pub u64);

/// Identifies a spool entry. Ids are unique in the cluster, because each store allocates them from
/// a different base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SpoolId(pub u64);

impl SpoolId {
    const BITS: u32 = 32;

    /// Returns the base from which a store allocates its spool ids. The store's first entry has the
    /// next id.
    pub fn base(store: GroupId) -> Self {
        Self(store.0.saturating_sub(1) << Self::BITS)
    }

    /// Returns the store whose spool holds this entry.
    pub fn store(self) -> GroupId {
        GroupId((self.0 >> Self::BITS) + 1)
    }
}

/// The BLAKE3 hash of a message body, which identifies the body.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BodyHash(pub [u8; 32]);

impl std::fmt::Debug for BodyHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

/// An idempotency key that the caller chooses at random. A write that is retried with the same id,
/// for example after a lost response, takes effect once and returns the original response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestId(pub u128);

/// Identifies one message in transit to its recipients. The node that accepts the message chooses
/// the id at random. A mailbox receives the message once, however often and by whichever route it
/// arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DeliveryId(pub u128);

impl DeliveryId {
    /// Returns the id that identifies the message in the log, in message tracking and in its
    /// Received field.
    pub fn log_id(self) -> String {
        format!("{:016x}", self.0 >> 64)
    }
}

/// The unique identifier of an item in a folder (RFC 9051 §2.3.1.1). UIDs ascend and are never
/// reused.
pub type Uid = u32;

/// A modification sequence (RFC 7162). It ascends within a mailbox and is shared by all of its
/// folders.
pub type ModSeq = u64;

/// A set of UIDs or sequence numbers, as ascending inclusive ranges that neither overlap nor
/// adjoin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UidSet(pub Vec<(Uid, Uid)>);

/// The limits of one mailbox. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The maximum total size of the items in bytes.
    pub bytes: Option<u64>,
    /// The maximum number of items.
    pub items: Option<u64>,
}

/// The quota usage of a mailbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The total size of the items in bytes.
    pub bytes: u64,
    pub items: u64,
}

/// The special use of a folder (RFC 6154). A new mailbox has one folder for each mail use except
/// `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FolderUse {
    /// An ordinary folder.
    #[default]
    None,
    /// INBOX.
    Inbox,
    /// \Drafts
    Drafts,
    /// \Sent
    Sent,
    /// \Trash
    Trash,
    /// \Junk
    Junk,
    /// \Archive
    Archive,
    /// A calendar of events.
    Calendar,
    /// A task list.
    Tasks,
    /// An address book of contacts and contact groups.
    Contacts,
    /// A notebook.
    Notes,
    /// A hidden folder of recoverable items. Only [`crate::ExportRequest`] returns such folders.
    Recovery,
    /// The hidden folder of held messages. Only [`crate::ExportRequest`] returns it.
    Quarantine,
}

/// A folder with its counters, which answer SELECT, STATUS and LIST without reading any item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folder {
    pub id: FolderId,
    /// The full name in Unicode, with `/` as the hierarchy separator. `INBOX` is always in upper
    /// case.
    pub name: String,
    /// The special use.
    pub purpose: FolderUse,
    /// Whether the folder is subscribed in IMAP.
    pub subscribed: bool,
    /// The UIDVALIDITY, taken from a counter of the mailbox. It is 0 for a deleted folder; see
    /// [`Folder::is_present`].
    pub uid_validity: u32,
    /// The lower bound for the UID of the next item (UIDNEXT).
    pub uid_next: Uid,
    /// The highest modseq of any change in the folder.
    pub highest_modseq: ModSeq,
    /// The number of items.
    pub exists: u32,
    /// The number of items without \Seen.
    pub unseen: u32,
    /// The number of items with \Deleted.
    pub deleted: u32,
    /// The total size of the items in bytes.
    pub size: u64,
}

impl Folder {
    /// Returns whether the folder exists. Otherwise this is a placeholder for a deleted folder,
    /// which preserves its subscription (RFC 9051 §6.3.7) and special use. Only
    /// [`crate::Request::Folders`] returns placeholders.
    pub fn is_present(&self) -> bool {
        self.uid_validity > 0
    }
}

/// The flags of an item: system flags as bits and keywords by name. Keywords are compared
/// case-insensitively and keep the case in which they were first set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flags {
    /// A bit mask of `Flags::SEEN` and the other system flag constants.
    pub system: u8,
    /// The keywords, sorted.
    pub keywords: Vec<String>,
}

impl Flags {
    /// \Seen
    pub const SEEN: u8 = 1;
    /// \Answered
    pub const ANSWERED: u8 = 2;
    /// \Flagged
    pub const FLAGGED: u8 = 4;
    /// \Deleted
    pub const DELETED: u8 = 8;
    /// \Draft
    pub const DRAFT: u8 = 16;
    /// The maximum number of keywords on one item.
    pub const MAX_KEYWORDS: usize = 64;
    /// The maximum length of a keyword.
    pub const MAX_KEYWORD_BYTES: usize = 128;
}

/// How [`Request::SetFlags`] changes flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlagChange {
    Replace,
    Add,
    Remove,
}

/// Selects the optional data that [`Request::Items`] returns. The message itself is read with
/// [`Request::Body`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemParts {
    /// Whether to fill in [`Item::structure`].
    pub structure: bool,
}

/// One item of a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    pub uid: Uid,
    /// The modseq of the last change.
    pub modseq: ModSeq,
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// Size in bytes (RFC822.SIZE).
    pub size: u32,
    pub body: BodyHash,
    /// The envelope and body structure as a postcard-encoded [`MessageStructure`], if requested. It
    /// is computed when the message is stored.
    pub structure: Option<Bytes>,
}

/// A recipient whose mailbox is in this store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalRecipient {
    /// The mailbox whose INBOX receives the message.
    pub mailbox: MailboxId,
    /// The envelope address for which the message was accepted. It is used in the spool entry of a
    /// later forward and in message tracking.
    pub address: String,
}

/// The folder into which a message is delivered. If the folder does not exist, the message is
/// delivered to INBOX.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryFolder {
    /// The first folder with this special use.
    SpecialUse(FolderUse),
    Folder(FolderId),
}

/// One copy of a message to be delivered into a folder of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderDelivery {
    pub recipient: LocalRecipient,
    pub destination: DeliveryFolder,
    /// The initial flags.
    pub flags: Flags,
}

impl FolderDelivery {
    pub fn without_flags(recipient: LocalRecipient, folder: FolderUse) -> Self {
        Self { recipient, destination: DeliveryFolder::SpecialUse(folder), flags: Flags::default() }
    }
}

/// The envelope of a spooled message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The MAIL FROM address, which is empty for the null sender.
    pub sender: String,
    /// The DSN parameter ENVID.
    pub envelope_id: Option<String>,
    /// The DSN parameter RET=FULL: a failure DSN includes the whole message.
    pub return_full: bool,
    /// BODY=8BITMIME was given.
    pub eight_bit: bool,
    /// The message requires SMTPUTF8.
    pub utf8: bool,
}

/// The delivery state of one recipient of a spooled message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolRecipient {
    pub recipient: RelayRecipient,
    /// The number of delivery attempts so far.
    pub attempts: u32,
    /// The last temporary failure, as text for the administrator and for DSNs.
    pub last_error: Option<String>,
    /// A delay DSN has been sent.
    pub delay_reported: bool,
}

/// A spooled message that has pending recipients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpoolEntry {
    pub id: SpoolId,
    /// The time at which the message was accepted.
    pub accepted: Timestamp,
    /// The earliest time of the next delivery attempt.
    pub due: Timestamp,
    pub envelope: Envelope,
    /// The recipients for whom delivery has neither succeeded nor failed permanently.
    pub recipients: Vec<SpoolRecipient>,
    pub body: BodyHash,
    /// The size of the message in bytes.
    pub size: u32,
    /// The delivery id under which the message is passed to other stores, if it was accepted with
    /// one.
    pub delivery: Option<DeliveryId>,
}

impl SpoolEntry {
    /// The maximum time by which an entry is deferred. An entry that is due later than this was
    /// deferred by a node whose clock differs from ours.
    pub const MAX_RETRY_DELAY: Duration = Duration::from_secs(5 * 3600);

    /// Returns whether delivery may be attempted now. An entry that has never been deferred is
    /// always due, regardless of the clock of the node that accepted it. An entry whose due time is
    /// more than [`Self::MAX_RETRY_DELAY`] ahead indicates clock skew, but is still not reported as
    /// due, because another node may be sending it.
    pub fn is_due(&self, now: Timestamp) -> bool {
        self.due <= now || self.due == self.accepted
    }
}

/// The outcome of a delivery attempt for one spooled recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpoolOutcome {
    /// The next hop accepted the message or delivery failed permanently. The recipient is removed
    /// from the spool.
    Done,
    /// Delivery failed temporarily and will be retried.
    Deferred {
        /// The response of the next hop.
        error: String,
        /// A delay DSN is sent with this update.
        delay_reported: bool,
    },
}

/// A message that is stored with a request. Messages of up to [`crate::Store::INLINE_BODY`] bytes
/// are embedded in the Raft command, and larger ones are first staged in the body log. The
/// difference is invisible to the caller.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message(pub Bytes);

impl Message {
    pub(crate) const MAX_INLINE_SIZE: usize = 16 * 1024;
    /// The size above which [`crate::Request::Header`] avoids reading the whole message.
    pub const SEPARATE_HEADER_SIZE: usize = 64 * 1024;
    pub(crate) const MAX_SIZE: usize = 256 << 20;
}

impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Message({} bytes)", self.0.len())
    }
}

/// A tree of search criteria, bounded by [`Query::MAX_DEPTH`] and [`Query::MAX_NODES`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    All,
    And(Vec<Query>),
    Or(Vec<Query>),
    Not(Box<Query>),
    /// The UID is in this set.
    Uids(UidSet),
    /// The item has all of these system flags.
    System(u8),
    /// The item has this keyword.
    Keyword(String),
    /// The size in bytes is greater than this.
    Larger(u32),
    /// The size in bytes is less than this.
    Smaller(u32),
    /// The INTERNALDATE (UTC day) is at or after this time.
    ReceivedSince(Timestamp),
    /// The INTERNALDATE is before this time.
    ReceivedBefore(Timestamp),
    /// The Date header, in the sender's local time, is at or after this time.
    SentSince(Timestamp),
    /// The Date header, in the sender's local time, is before this time.
    SentBefore(Timestamp),
    /// The item was changed at or after this modseq.
    ModSeq(ModSeq),
    /// The header field with this lower-case name contains the text, ignoring case. An empty text
    /// matches if the field exists.
    Header(String, String),
    /// The decoded body contains this text, ignoring case.
    Body(String),
    /// The header or the body contains this text, ignoring case.
    Text(String),
}

impl Query {
    /// The maximum nesting depth.
    pub const MAX_DEPTH: usize = 100;
    /// The maximum number of criteria in one query.
    pub const MAX_NODES: usize = 8192;
}

impl MailboxId {
    const MIGRATION_STATE_PREFIX: &[u8] = b"moving";

    /// Returns the id of an ownerless mailbox in which a migration from another server records what
    /// it has imported.
    pub fn migration_state(key: &[u8]) -> Self {
        let mut bytes = [0; 16];
        let hash = blake3::hash(key);
        bytes.iter_mut().zip(Self::MIGRATION_STATE_PREFIX.iter().chain(hash.as_bytes())).for_each(
            |(to, from)| {
                *to = *from;
            },
        );
        Self(uuid::Uuid::from_bytes(bytes))
    }

    /// Returns whether this id identifies a migration state mailbox.
    pub fn is_migration_state(self) -> bool {
        self.0.as_bytes().starts_with(Self::MIGRATION_STATE_PREFIX)
    }
}
