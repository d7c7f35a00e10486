//! Moves a mailbox to another store while it is in use.
//!
//! This module defines the requests to the two stores ([`MoveStep`], [`ExportRequest`]) and the
//! [`MoveDriver`] that issues them. `docs/decisions/0012-moving-mailboxes.md` explains why each
//! step is safe to repeat.

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    BodyHash, ChangeCursor, DeliveryId, EmailEvent, EmailsState, Flags, Folder, FolderId,
    MailboxId, Message, ModSeq, MovedEmail, ObjectRow, Property, Quota, RequestId, Uid, UidSet,
    Usage,
};

mod audit_log;
mod context;
mod copy;
mod documents;
mod driver;
mod emails;
mod lost_store;
mod progress;
mod rate_limit;
mod reclaim;
mod registry;
mod runner;

pub use driver::{MoveDriver, MoveError, MoveOutcome};
pub use progress::{MovePhase, MoveProgress};
pub use rate_limit::MoveRateLimit;
pub use reclaim::MailboxReclaimer;
pub use registry::{
    MoveRegistry, MoveRequest, MoveStatus, MoveTransition, MoveTransport, TransitionError,
};
pub use runner::{LedStores, MoveRunner, MoveRunnerOptions};

/// Identifies a move. The id is random and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MoveId(pub u128);

impl MoveId {
    /// Returns the id under which the mailbox is stored while it is being imported and after it has
    /// been detached. Requests for the mailbox's own id cannot see it.
    pub fn hidden(self) -> MailboxId {
        MailboxId(Uuid::from_u128(self.0))
    }
}

/// A step of a move, which modifies one of the two stores. Every step is idempotent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MoveStep {
    /// On the source: starts the move. The mailbox remains fully usable. Returns
    /// [`crate::Response::Departure`].
    BeginExport {
        mailbox: MailboxId,
        id: MoveId,
        /// The target store.
        to: GroupId,
    },
    /// On the source: makes the mailbox read-only. The step has no effect while the changes after
    /// `since` exceed the limits, so that the final round is short. Returns
    /// [`crate::Response::Departure`].
    Freeze {
        id: MoveId,
        /// All changes up to this modseq have been copied.
        since: ModSeq,
        /// The maximum number of items changed after `since`.
        items: u64,
        /// The maximum total size of these items.
        bytes: u64,
    },
    /// On the source: ends the move without a switch and keeps the mailbox in use. It has no effect
    /// after [`MoveStep::Detach`].
    Abort { id: MoveId },
    /// On the source: records that an aborted move has left nothing in the target store.
    Close { id: MoveId },
    /// On the source: records that the mailbox is in the target store, and stops serving it.
    Detach { id: MoveId },
    /// On the source, after [`MoveStep::Detach`]: erases a batch of the old copy. Returns
    /// [`crate::Response::More`].
    Erase { id: MoveId },
    /// On the target: creates the mailbox, which stays hidden until it is activated.
    BeginImport {
        mailbox: MailboxId,
        id: MoveId,
        /// The source store.
        from: GroupId,
    },
    /// On the target: imports chunks atomically. A step that does not directly follow the last one
    /// is refused with [`crate::Refusal::OutOfSequence`].
    Import {
        id: MoveId,
        /// The sequence number of the step, starting at 1.
        step: u64,
        /// The chunks, which are applied in order.
        chunks: Vec<MoveChunk>,
    },
    /// On the target: erases a batch of the imported data. It is refused after
    /// [`MoveStep::Activate`]. Returns [`crate::Response::More`].
    Drop { id: MoveId },
    /// On the target: starts serving the mailbox.
    Activate { id: MoveId },

    /// On either store, when the other is permanently lost and the directory assigns the mailbox to
    /// this one: activates the remaining data as the mailbox, with new UIDVALIDITY values. It has
    /// no effect if no data remains or the mailbox already exists.
    Salvage {
        mailbox: MailboxId,
        /// The lost store.
        lost: GroupId,
    },
}

impl MoveStep {
    /// The maximum number of items that one [`MoveStep::Erase`] or [`MoveStep::Drop`] removes.
    pub const ERASE_BATCH_SIZE: usize = 2000;
    /// The maximum number of items, tombstones, folders or responses in one [`MoveChunk`].
    pub const CHUNK_SIZE: usize = 500;
    /// The maximum number of deliveries in one [`MoveChunk`].
    pub const DELIVERIES_CHUNK_SIZE: usize = 10_000;
}

/// A chunk of mailbox data that is copied to the target store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MoveChunk {
    /// The mailbox-wide state.
    Mailbox(MailboxState),
    /// New or changed folders.
    Folders(Vec<FolderState>),
    DeletedFolders(Vec<FolderId>),
    /// New or changed items of a folder, ordered by (modseq, UID).
    Items {
        folder: FolderId,
        items: Vec<MovedItem>,
        /// All items up to this position have been copied.
        until: SyncPosition,
        /// The bodies that the target may lack, in any order.
        messages: Vec<Message>,
    },
    /// Tombstones of a folder, in order. The target removes their items.
    Tombstones {
        folder: FolderId,
        /// The modseq of each expunge, with its first and last UID.
        ranges: Vec<(ModSeq, Uid, Uid)>,
        /// All tombstones up to this position have been copied.
        until: SyncPosition,
    },
    /// Removes all items except these. It is used when the source has pruned tombstones that the
    /// target has not seen.
    Retain {
        folder: FolderId,
        /// All UIDs in the source folder.
        uids: UidSet,
        /// Tombstones up to this modseq need not be requested again.
        horizon: ModSeq,
    },
    /// The source's cached responses to requests for this mailbox.
    Responses {
        /// The request ids with their encoded responses, in order.
        responses: Vec<(RequestId, Bytes)>,
        /// All entries up to this number in the source's cache have been copied.
        until: u64,
    },
    /// The deliveries to this mailbox that must not take effect again.
    Deliveries {
        deliveries: Vec<DeliveryId>,
    },

    /// New, changed and deleted objects of a folder, ordered by (modseq, id). Their items have
    /// already been copied.
    Objects {
        folder: FolderId,
        objects: Vec<ObjectRow>,
    },
    /// The complete set of a folder's properties.
    Properties {
        folder: FolderId,
        properties: Vec<Property>,
    },

    /// Emails that are new or were moved into a folder. Their items have already been copied.
    Emails {
        folder: FolderId,
        emails: Vec<MovedEmail>,
    },
    /// Entries of the email change log.
    EmailEvents(Vec<EmailEvent>),
    /// The mailbox-wide email state, without uploads.
    EmailsState(EmailsState),
    Upload {
        body: BodyHash,
        /// The time of the upload.
        at: Timestamp,
        message: Message,
    },

    /// Audit log rows in ascending order.
    AuditLog(Vec<crate::AuditLogRow>),

    /// New and changed records of edited drafts.
    EditedDrafts {
        folder: FolderId,
        drafts: Vec<crate::EditedDraft>,
    },

    /// New and changed documents.
    Documents(Vec<crate::DocumentRow>),
    /// Removes all documents except those with these versions.
    RetainDocuments(Vec<ModSeq>),
}

/// A position in the order of (modseq, UID).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct SyncPosition {
    pub modseq: ModSeq,
    pub uid: Uid,
}

/// The mailbox-wide state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxState {
    pub quota: Quota,
    pub usage: Usage,
    /// The highest modseq of any change in the mailbox.
    pub modseq: ModSeq,
    /// The UIDVALIDITY of the next folder.
    pub next_validity: u32,
}

/// A folder with its store-internal state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderState {
    pub folder: Folder,
    /// Tombstones up to this modseq have been pruned.
    pub horizon: ModSeq,
    pub tombstones: u64,
}

/// An item with all the data that is needed to reproduce it in another store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedItem {
    pub uid: Uid,
    /// The modseq of the last change.
    pub modseq: ModSeq,
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// The Date header in seconds since the Unix epoch.
    pub sent: Option<i64>,
    /// Size in bytes.
    pub size: u32,
    pub body: BodyHash,
}

/// The read requests of a move.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ExportRequest {
    /// Lists the unfinished outgoing moves. Returns [`ExportResponse::Departures`].
    Departures,
    /// Reads the progress of an incoming move. Returns [`ExportResponse::Arrival`].
    Arrival { id: MoveId },
    /// Reads the state and the folders of a mailbox. Returns [`ExportResponse::Mailbox`].
    Mailbox { mailbox: MailboxId },
    /// Reads a chunk of a folder's items. Returns [`ExportResponse::Items`].
    Items {
        mailbox: MailboxId,
        folder: FolderId,
        /// The exclusive start position.
        after: SyncPosition,
    },
    /// Reads a chunk of a folder's tombstones. Returns [`ExportResponse::Tombstones`].
    Tombstones {
        mailbox: MailboxId,
        folder: FolderId,
        /// The exclusive start position. Its UID is the first UID of a range.
        after: SyncPosition,
    },
    /// Finds out which of these bodies the store lacks. Returns [`ExportResponse::MissingBodies`].
    MissingBodies { bodies: Vec<BodyHash> },
    /// Reads a chunk of the cached responses. Returns [`ExportResponse::Responses`].
    Responses {
        mailbox: MailboxId,
        /// The exclusive start number.
        after: u64,
    },
    /// Reads a chunk of the recorded deliveries. Returns [`ExportResponse::Deliveries`].
    Deliveries {
        mailbox: MailboxId,
        /// The exclusive start id.
        after: DeliveryId,
    },
    /// Computes a digest of the contents of each folder. Returns [`ExportResponse::Digests`].
    Digests { mailbox: MailboxId, folders: Vec<FolderId> },

    /// Lists the unfinished incoming moves. Returns [`ExportResponse::Arrivals`].
    Arrivals,

    /// Reads a chunk of a folder's objects. Returns [`ExportResponse::Objects`].
    Objects {
        mailbox: MailboxId,
        folder: FolderId,
        /// The exclusive start position, as modseq and object id.
        after: (ModSeq, u64),
    },
    /// Reads all properties of a folder. Returns [`ExportResponse::Properties`].
    Properties { mailbox: MailboxId, folder: FolderId },

    /// Reads a chunk of a folder's emails. Returns [`ExportResponse::Emails`].
    Emails {
        mailbox: MailboxId,
        folder: FolderId,
        /// The exclusive start position.
        after: SyncPosition,
        /// Emails that entered the folder after this modseq are omitted.
        upto: ModSeq,
    },
    /// Reads a chunk of the email change log. Returns [`ExportResponse::EmailEvents`].
    EmailEvents {
        mailbox: MailboxId,
        /// The exclusive start position.
        after: ChangeCursor,
    },
    /// Reads the mailbox-wide email state. Returns [`ExportResponse::EmailsState`].
    EmailsState { mailbox: MailboxId },
    /// Reads the position of the last email in each folder that has one. Returns
    /// [`ExportResponse::LastEmails`].
    LastEmails { mailbox: MailboxId },

    /// Lists a chunk of the mailboxes that are active in this store. Returns
    /// [`ExportResponse::Mailboxes`].
    Mailboxes {
        /// The exclusive start id.
        after: MailboxId,
    },
    /// Reads a chunk of the audit log. Returns [`ExportResponse::AuditLog`].
    AuditLog {
        mailbox: MailboxId,
        /// The exclusive start number.
        after: u64,
    },

    /// Reads a chunk of the edited drafts whose latest UID is above `after`. Returns
    /// [`ExportResponse::EditedDrafts`].
    EditedDrafts { mailbox: MailboxId, folder: FolderId, after: Uid },

    /// Reads a page of the documents whose versions are above `after`. Returns
    /// [`ExportResponse::Documents`].
    Documents { mailbox: MailboxId, after: ModSeq },
    /// Lists the versions of all documents. Returns [`ExportResponse::DocumentVersions`].
    DocumentVersions { mailbox: MailboxId },
}

/// The response to an [`ExportRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExportResponse {
    /// The unfinished outgoing moves.
    Departures(Vec<Departure>),
    /// The progress of an incoming move.
    Arrival(Arrival),
    /// The state and the folders of a mailbox.
    Mailbox {
        state: MailboxState,
        /// The folders, sorted by name.
        folders: Vec<FolderState>,
    },
    /// Items ordered by (modseq, UID). An empty list marks the end.
    Items(Vec<MovedItem>),
    Tombstones {
        /// The modseq, first UID and last UID of each tombstone, in order.
        ranges: Vec<(ModSeq, Uid, Uid)>,
        /// Tombstones up to this modseq have been pruned.
        horizon: ModSeq,
    },
    /// The bodies that this store lacks.
    MissingBodies(Vec<BodyHash>),
    /// Cached responses.
    Responses {
        /// The request ids with their encoded responses, in order.
        responses: Vec<(RequestId, Bytes)>,
        /// The list is complete up to this number.
        until: u64,
        /// More responses follow.
        more: bool,
    },
    /// Delivery ids in ascending order. An empty list marks the end.
    Deliveries(Vec<DeliveryId>),
    /// The state and digest of each requested folder that exists, in request order.
    Digests(Vec<(FolderState, [u8; 32])>),
    /// The unfinished incoming moves, each with its mailbox and source store.
    Arrivals(Vec<(MoveId, MailboxId, GroupId)>),
    /// Objects, including deleted ones, ordered by (modseq, id).
    Objects(Vec<ObjectRow>),
    /// All properties of a folder.
    Properties(Vec<Property>),
    /// Emails ordered by (modseq, UID).
    Emails(Vec<MovedEmail>),
    /// Change log entries in order.
    EmailEvents(Vec<EmailEvent>),
    /// The mailbox-wide email state.
    EmailsState(EmailsState),
    /// The folders with the positions of their last emails.
    LastEmails(Vec<(FolderId, SyncPosition)>),
    /// Mailbox ids in ascending order. An empty list marks the end.
    Mailboxes(Vec<MailboxId>),
    /// A chunk of the audit log.
    AuditLog {
        /// The rows in ascending order. An empty list marks the end.
        rows: Vec<crate::AuditLogRow>,
        /// The number of the last row in the whole log.
        last: u64,
    },
    /// Edited drafts ordered by their latest UID.
    EditedDrafts(Vec<crate::EditedDraft>),
    /// Documents ordered by their version.
    Documents(crate::DocumentPage),
    /// Versions in ascending order.
    DocumentVersions(Vec<ModSeq>),
}

/// The state of a move in its source store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DepartureState {
    /// The mailbox is being copied while it is in use.
    Copying,
    /// The mailbox is read-only.
    Frozen,
    /// The move was aborted. The target store may still hold a partial copy.
    Aborted,
    /// The mailbox is in the target store, and the old copy has not been fully erased.
    Detached,
    /// The mailbox is in the target store, and the old copy has been erased.
    Erased,
    /// The move was aborted and has been cleaned up.
    Closed,
    /// The mailbox was in the target store and has since returned.
    Returned,
}

impl DepartureState {
    /// Returns whether the move has steps left.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Copying | Self::Frozen | Self::Aborted | Self::Detached)
    }
}

/// An outgoing move, as recorded in its source store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub id: MoveId,
    pub mailbox: MailboxId,
    /// The target store.
    pub to: GroupId,
    pub state: DepartureState,
}

/// The state of a move in its target store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArrivalState {
    /// The mailbox is being copied.
    Importing,
    /// The imported data is being erased.
    Dropping,
    /// The imported data has been erased.
    Dropped,
    /// The mailbox is served by this store.
    Active,
}

/// The progress of an incoming move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    pub state: ArrivalState,
    /// The sequence number of the last import step.
    pub step: u64,
    /// The source's cached responses have been imported up to this number.
    pub responses: u64,
    /// The folders, each with the positions up to which its items and its tombstones have been
    /// imported.
    pub folders: Vec<(FolderId, SyncPosition, SyncPosition)>,
}
