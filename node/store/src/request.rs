//! The requests that a store accepts.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, DeliveryId, EmailChange, EmailRequest, Envelope, ExportRequest, FlagChange, Flags,
    FolderDelivery, FolderId, FolderScope, FolderUse, ItemParts, LocalRecipient, MailboxId,
    Message, ModSeq, MoveStep, ObjectChange, ObjectSelector, Query, Quota, RelayRecipient,
    RequestId, SortKey, SpoolId, SpoolOutcome, ThreadAlgorithm, UidSet,
};

/// A request with the data that makes it idempotent and deterministic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The idempotency key.
    pub id: RequestId,
    /// The time of the request by the caller's clock. The state machine never reads a clock.
    pub at: Timestamp,
    pub request: Request,
}

/// All operations on the mailboxes of a store.
///
/// Read requests are never proposed to the Raft log. A variant's position is its tag on the wire,
/// so new variants must be appended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Lists all folders of a mailbox, sorted by name. Returns [`Response::Folders`].
    Folders { mailbox: MailboxId },
    /// Looks up a folder by name. Returns [`Response::Folder`] or [`Refusal::NoSuchFolder`].
    Folder {
        mailbox: MailboxId,
        /// The full name. `INBOX` is case-insensitive.
        name: String,
    },
    /// Lists the UIDs of a folder as ascending ranges, using one cached index scan. Returns
    /// [`Response::Uids`].
    Uids { mailbox: MailboxId, folder: FolderId },
    /// Fetches up to [`Request::MAX_ITEMS`] items in ascending UID order, omitting UIDs that do not
    /// exist. If `more` is set, the caller continues after the last UID. Returns
    /// [`Response::Items`].
    Items {
        mailbox: MailboxId,
        folder: FolderId,
        uids: UidSet,
        parts: ItemParts,
        /// Returns only items with a higher modseq (CHANGEDSINCE). 0 returns all items.
        changed_since: ModSeq,
    },
    /// Fetches the changes in a folder after `since`. Expunged UIDs are tracked back to a horizon.
    /// For an older `since`, `vanished` lists every missing UID below UIDNEXT. Returns
    /// [`Response::Changes`].
    Changes { mailbox: MailboxId, folder: FolderId, since: ModSeq },
    /// Fetches a body and verifies its hash. Returns [`Response::Body`].
    Body {
        /// A mailbox that references the body. A body cannot be read through any other mailbox.
        mailbox: MailboxId,
        body: BodyHash,
    },
    /// Searches a folder. Returns [`Response::Found`].
    Search { mailbox: MailboxId, folder: FolderId, query: Query },
    /// Fetches the usage and the limits of a mailbox. Returns [`Response::Quota`].
    Quota { mailbox: MailboxId },
    /// Lists spool entries in ascending id order. Returns [`Response::Spool`].
    Spool {
        /// The exclusive start id.
        after: SpoolId,
        limit: u32,
        /// Returns only entries that may be due at this time: those for which
        /// [`crate::SpoolEntry::is_due`] holds, and those deferred beyond the maximum retry delay.
        due: Option<Timestamp>,
    },
    /// Fetches the body of a spool entry. Returns [`Response::Body`].
    SpoolBody { id: SpoolId },

    /// Only replayed from old logs; use [`Request::BeginMailbox`].
    CreateMailbox { mailbox: MailboxId, quota: Quota },
    /// Only replayed from old logs; use [`Request::DiscardMailbox`].
    RemoveMailbox { mailbox: MailboxId },
    /// Only replayed from old logs; use [`FolderChange::Create`].
    CreateFolder { mailbox: MailboxId, name: String, purpose: FolderUse },
    /// Only replayed from old logs; use [`FolderChange::Rename`].
    RenameFolder { mailbox: MailboxId, from: String, to: String },
    /// Only replayed from old logs; use [`FolderChange::Discard`].
    RemoveFolder { mailbox: MailboxId, name: String },
    /// Subscribes to or unsubscribes from a folder.
    Subscribe {
        mailbox: MailboxId,
        /// The full name.
        name: String,
        subscribed: bool,
    },
    /// Appends messages to a folder atomically. Returns [`Response::Appended`].
    Append {
        mailbox: MailboxId,
        /// The full name of the folder.
        folder: String,
        messages: Vec<NewItem>,
    },
    /// Changes flags. Returns [`Response::Flagged`].
    SetFlags {
        mailbox: MailboxId,
        folder: FolderId,
        /// The items to change. UIDs that do not exist are ignored.
        uids: UidSet,
        change: FlagChange,
        flags: Flags,
        /// UNCHANGEDSINCE (RFC 7162 §3.1.3): items that changed later are left unchanged and
        /// reported.
        unchanged_since: Option<ModSeq>,
    },
    /// Only replayed from old logs; use [`Request::CopyWithin`].
    Copy { mailbox: MailboxId, folder: FolderId, uids: UidSet, to: String },
    /// Moves items atomically (RFC 6851). Returns [`Response::Copied`].
    Move {
        mailbox: MailboxId,
        /// The source folder.
        folder: FolderId,
        uids: UidSet,
        /// The full name of the target folder.
        to: String,
    },
    /// Expunges the items that have \Deleted. Returns [`Response::Expunged`].
    Expunge {
        mailbox: MailboxId,
        folder: FolderId,
        /// Restricts the request to these UIDs (UID EXPUNGE).
        uids: Option<UidSet>,
    },
    /// Only replayed from old logs; use [`Request::DeliverOnce`].
    Deliver {
        envelope: Envelope,
        local: Vec<LocalRecipient>,
        relay: Vec<RelayRecipient>,
        message: Message,
    },
    /// Atomically records the outcomes of a delivery attempt for the [`SpoolEntry::recipients`],
    /// which are matched by address, schedules the next attempt and sends `dsn`. An entry without
    /// remaining recipients is removed.
    SpoolUpdate {
        id: SpoolId,
        /// The outcome for each recipient address.
        outcomes: Vec<(String, SpoolOutcome)>,
        /// The earliest time of the next attempt.
        due: Timestamp,
        /// A DSN for the sender, which is delivered like [`Request::DeliverOnce`].
        dsn: Option<Box<DsnMessage>>,
    },
    /// Makes spool entries due at the time of the request.
    SpoolRetry {
        /// The entry, or `None` for all entries.
        id: Option<SpoolId>,
    },
    /// Removes an entry from the spool without delivering it.
    SpoolRemove { id: SpoolId },

    /// Accepts a message atomically for all recipients: it is delivered to the INBOX of local ones
    /// and spooled for the rest. If a mailbox is missing or over quota, the whole request is
    /// refused and the refusal identifies the mailbox. For 30 days, `delivery` takes effect once per
    /// mailbox and once for all of `relay`. Returns [`Response::Accepted`].
    DeliverOnce {
        delivery: DeliveryId,
        envelope: Envelope,
        /// The recipients in this store. A mailbox that is listed twice receives one copy.
        local: Vec<LocalRecipient>,
        /// The recipients for whom the message is spooled.
        relay: Vec<RelayRecipient>,
        /// The message as it is to be stored, including Received and Return-Path.
        message: Message,
    },
    /// Applies one step of a mailbox move. This is a write request.
    Moving(MoveStep),
    /// Reads data for a mailbox move. Returns [`Response::Exported`].
    Export(ExportRequest),

    /// Expunges items atomically, regardless of their flags, and ignores UIDs that do not exist.
    /// Returns [`Response::Expunged`].
    Remove { mailbox: MailboxId, folder: FolderId, uids: UidSet },

    /// Creates a mailbox with its standard folders. If the mailbox exists, only its quota is set.
    /// The UIDVALIDITY values are seeded from the current time, because a mailbox that is re-created
    /// after the loss of its store must not reuse UIDs that clients know.
    BeginMailbox {
        /// The id of the owner.
        mailbox: MailboxId,
        quota: Quota,
    },
    /// Only replayed from old logs; use [`FolderChange::Discard`].
    DiscardFolder { mailbox: MailboxId, name: String },
    /// Deletes a mailbox at once, and leaves its items for [`Request::Sweep`] to erase.
    DiscardMailbox { mailbox: MailboxId },
    /// Erases a batch of discarded data. The leader issues this request itself. Returns
    /// [`Response::More`].
    Sweep,
    /// Transfers a batch of a mailbox's items to another mailbox in the same store, preserving
    /// flags and dates and ignoring the target's quota. The last batch deletes the source, which
    /// can then never be created again in this store. Returns [`Response::More`].
    TransferMailbox {
        /// The source mailbox.
        mailbox: MailboxId,
        /// The transfer target.
        to: MailboxId,
        /// The full name of the folder in the target under which all source folders are placed.
        under: String,
    },

    /// Fetches the flags of up to [`Request::MAX_FLAG_ITEMS`] items from the cache, in ascending
    /// UID order. If `more` is set, the caller continues after the last UID. Returns
    /// [`Response::Flags`].
    FetchFlags {
        mailbox: MailboxId,
        folder: FolderId,
        /// The items to fetch. UIDs that do not exist are omitted.
        uids: UidSet,
    },
    /// Sorts items. Returns [`Response::Sorted`].
    Sort {
        mailbox: MailboxId,
        folder: FolderId,
        /// The items to sort. UIDs that do not exist are omitted.
        uids: UidSet,
        /// The sort keys, most significant first.
        keys: Vec<SortKey>,
    },
    /// Threads items. Returns [`Response::Threads`].
    Thread {
        mailbox: MailboxId,
        folder: FolderId,
        /// The items to thread. UIDs that do not exist are omitted.
        uids: UidSet,
        algorithm: ThreadAlgorithm,
    },
    /// Lists the keywords in use in a folder, sorted. Returns [`Response::Keywords`].
    Keywords { mailbox: MailboxId, folder: FolderId },

    /// Creates, renames or deletes a mail folder. A folder that is deleted and created again
    /// regains its subscription and special use.
    ChangeFolder { mailbox: MailboxId, change: FolderChange },
    /// Copies items, preserving their order, flags and dates. Over quota, it creates at most
    /// [`Request::MAX_COPIES`] instances of a message, whose body is stored once. Returns
    /// [`Response::Copied`].
    CopyWithin {
        mailbox: MailboxId,
        /// The source folder.
        folder: FolderId,
        uids: UidSet,
        /// The full name of the target folder.
        to: String,
    },

    /// Like [`Request::DeliverOnce`], but specifies the folders in each mailbox.
    DeliverTo {
        delivery: DeliveryId,
        envelope: Envelope,
        /// The recipients in this store. Each folder of a mailbox receives one copy.
        local: Vec<FolderDelivery>,
        /// The recipients for whom the message is spooled.
        relay: Vec<RelayRecipient>,
        /// The message as it is to be stored, including Received and Return-Path.
        message: Message,
    },

    /// Lists calendars, task lists, address books and notebooks. Returns
    /// [`Response::ObjectFolders`].
    ObjectFolders {
        mailbox: MailboxId,
        /// The user whose own properties are returned in addition to the shared ones.
        viewer: Option<MailboxId>,
    },
    /// Fetches objects of a folder, sorted by name. Returns [`Response::Objects`].
    Objects {
        mailbox: MailboxId,
        folder: FolderId,
        selector: ObjectSelector,
        /// The exclusive start name. An empty string starts at the first object.
        after: String,
        /// Whether to include the content of the objects.
        content: bool,
    },
    /// Fetches the changes in an object folder. Returns [`Response::ObjectChanges`] or
    /// [`Refusal::StateTooOld`].
    ObjectChanges {
        mailbox: MailboxId,
        folder: FolderId,
        /// The exclusive start modseq. 0 returns all existing objects.
        since: ModSeq,
        /// The approximate page size.
        limit: u32,
    },
    /// Modifies events, tasks, notes, contacts or their folders.
    ChangeObjects { mailbox: MailboxId, change: ObjectChange },

    /// Reads emails, after the leader has assigned ids to items that have none. Returns
    /// [`Response::Emails`].
    Emails {
        mailbox: MailboxId,
        /// The visible folders. The response reveals nothing about other folders.
        folder_scope: FolderScope,
        query: EmailRequest,
    },
    /// Modifies emails. Returns [`Response::Emails`].
    ChangeEmails { mailbox: MailboxId, change: EmailChange },

    /// Lists submissions. Returns [`Response::Submissions`].
    Submissions(crate::SubmissionQuery),
    /// Adds, releases or cancels a submission. Returns [`Response::Submissions`].
    ChangeSubmission(crate::SubmissionChange),

    /// Wraps a request so that its messages are archived in the same command, unless it is refused.
    /// [`crate::Stores`] adds this wrapper.
    Archived {
        /// The request that accepts the messages.
        request: Box<Request>,
        /// The messages to archive.
        captures: Vec<crate::ArchiveCapture>,
    },
    /// Reads the archive. Returns [`Response::Archive`].
    Archive(crate::ArchiveQuery),
    /// Erases from the archive, or seals, closes or moves a volume.
    ChangeArchive(crate::ArchiveChange),

    /// Wraps a request that moves or deletes, so that it is recorded in the audit log and its
    /// deleted items become recoverable. [`crate::Stores`] adds this wrapper.
    Audited {
        by: Box<crate::Actor>,
        retention: crate::DeletedItemRetention,
        /// The wrapped request, whose response is returned.
        request: Box<Request>,
    },
    /// Reads recoverable items or the audit log. Returns [`Response::Recoverable`].
    Recoverable { mailbox: MailboxId, query: crate::RecoverableQuery },
    /// Recovers or purges recoverable items, or performs their maintenance.
    ChangeRecoverable { mailbox: MailboxId, change: crate::RecoverableChange },

    /// Wraps a request that deletes messages, inside [`Request::Audited`]. A deleted message counts
    /// as moved only if one of `folders` holds a copy of it. [`crate::Stores`] adds this wrapper.
    AfterCopies {
        /// The full names of the folders to which the actor has just added messages.
        folders: Vec<String>,
        /// The wrapped request, whose response is returned.
        request: Box<Request>,
    },

    /// Reads the quarantine.
    Quarantine(crate::QuarantineQuery),
    /// Holds messages in the quarantine or removes them from it.
    ChangeQuarantine(crate::QuarantineChange),

    /// Spools a message atomically as entries of at most [`Request::SPOOL_BATCH`] consecutive
    /// recipients, once per `delivery`. The entries share one body and the delivery id. Returns
    /// [`Response::Accepted`] with the last entry.
    SpoolBatches {
        delivery: DeliveryId,
        envelope: Envelope,
        relay: Vec<RelayRecipient>,
        message: Message,
    },

    /// Like [`Request::Body`], but the response may end after the header.
    Header { mailbox: MailboxId, body: BodyHash },
    /// Reads several small messages at less cost than one [`Request::Body`] for each. Returns
    /// [`Response::Bodies`].
    Bodies { mailbox: MailboxId, bodies: Vec<BodyHash> },

    /// Invalidates the identifiers and synchronisation states that clients may know from changes
    /// which the store has lost. See [`crate::Stores::renew_sync_states`].
    RenewSyncState(RenewalScope),

    /// Like [`Request::DeliverTo`], but only mailboxes ignore a repetition. `relay` is spooled
    /// again, because its earlier copies may have failed. Returns [`Response::Delivered`].
    DeliverRepeatable {
        delivery: DeliveryId,
        envelope: Envelope,
        local: Vec<FolderDelivery>,
        relay: Vec<RelayRecipient>,
        message: Message,
    },

    /// Atomically appends a new version of a draft, expunges the version `uid` and records that they
    /// are the same draft. Returns [`Response::Appended`], or [`Refusal::PreconditionFailed`] if
    /// `uid` does not exist.
    ReplaceDraft { mailbox: MailboxId, folder: FolderId, uid: crate::Uid, draft: NewItem },
    /// Lists the edited drafts that have or had a version among `uids`. Returns
    /// [`Response::EditedDrafts`].
    EditedDrafts { mailbox: MailboxId, folder: FolderId, uids: UidSet },

    /// Wraps a request so that it treats private messages as absent. A store accepts only reads in
    /// this form; [`crate::Stores`] narrows a write to the visible messages and sends it unwrapped.
    WithoutPrivate {
        /// For [`Request::Folders`], the folders whose counters omit private messages.
        counted: FolderScope,
        request: Box<Request>,
    },

    /// Reads documents. Returns [`Response::Documents`].
    Documents(crate::DocumentQuery),
    /// Writes or removes documents of a mailbox.
    ChangeDocuments { mailbox: MailboxId, change: crate::DocumentChange },

    /// Wraps a change of objects in a mailbox on hold, inside [`Request::Audited`], so that the
    /// version that it replaces and the mail that it sends are kept. [`crate::Stores`] adds this
    /// wrapper.
    Preserving { request: Box<Request> },

    /// Wraps a delivery, whose copies get this arrival time instead of the present one.
    Backdated { received: Timestamp, request: Box<Request> },

    /// Finds the messages whose attachments contain a word. Returns [`Response::AttachmentMatches`].
    SearchAttachments { mailbox: MailboxId, folder: FolderId, text: String },
}

/// The target of [`Request::RenewSyncState`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum RenewalScope {
    /// The counters from which the store allocates the ids of folders, objects and queued mail.
    Store,
    /// The UIDVALIDITY values, UIDs, modseqs and email ids of a mailbox.
    Mailbox(MailboxId),
    /// The numbers that a lost history of this length may have used, in all mailboxes. They are
    /// skipped, and clients keep what they have cached.
    Downtime { millis: u64 },
}

/// The operations of [`Request::ChangeFolder`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FolderChange {
    /// Creates a folder and its missing parents. Returns [`Response::Folder`].
    Create {
        /// The full name.
        name: String,
        /// The special use.
        purpose: FolderUse,
    },
    /// Renames a folder with its subfolders. Renaming INBOX moves its items to the new folder
    /// (RFC 9051 §6.3.6).
    Rename {
        /// The current full name.
        from: String,
        /// The new full name.
        to: String,
    },
    /// Deletes a folder. Its items are erased later. Refused for INBOX and for a folder with
    /// subfolders.
    Discard {
        /// The full name.
        name: String,
    },
}

impl Request {
    /// Returns the mailboxes that the request concerns, which must all be in one store. The list is
    /// empty for requests that are addressed to a store, such as spool requests.
    pub fn mailboxes(&self) -> Vec<MailboxId> {
        match self {
            Self::Folders { mailbox }
            | Self::Folder { mailbox, .. }
            | Self::Uids { mailbox, .. }
            | Self::Items { mailbox, .. }
            | Self::Changes { mailbox, .. }
            | Self::Body { mailbox, .. }
            | Self::Header { mailbox, .. }
            | Self::Bodies { mailbox, .. }
            | Self::Search { mailbox, .. }
            | Self::RenewSyncState(RenewalScope::Mailbox(mailbox))
            | Self::Quota { mailbox }
            | Self::CreateMailbox { mailbox, .. }
            | Self::BeginMailbox { mailbox, .. }
            | Self::DiscardFolder { mailbox, .. }
            | Self::DiscardMailbox { mailbox }
            | Self::RemoveMailbox { mailbox }
            | Self::CreateFolder { mailbox, .. }
            | Self::RenameFolder { mailbox, .. }
            | Self::RemoveFolder { mailbox, .. }
            | Self::Subscribe { mailbox, .. }
            | Self::Append { mailbox, .. }
            | Self::ReplaceDraft { mailbox, .. }
            | Self::EditedDrafts { mailbox, .. }
            | Self::Documents(crate::DocumentQuery::InMailbox { mailbox, .. })
            | Self::ChangeDocuments { mailbox, .. }
            | Self::SetFlags { mailbox, .. }
            | Self::Copy { mailbox, .. }
            | Self::Move { mailbox, .. }
            | Self::Expunge { mailbox, .. }
            | Self::Remove { mailbox, .. }
            | Self::FetchFlags { mailbox, .. }
            | Self::Sort { mailbox, .. }
            | Self::Thread { mailbox, .. }
            | Self::Keywords { mailbox, .. }
            | Self::SearchAttachments { mailbox, .. }
            | Self::ChangeFolder { mailbox, .. }
            | Self::CopyWithin { mailbox, .. }
            | Self::Emails { mailbox, .. }
            | Self::ChangeEmails { mailbox, .. }
            | Self::ObjectFolders { mailbox, .. }
            | Self::Objects { mailbox, .. }
            | Self::ObjectChanges { mailbox, .. }
            | Self::Recoverable { mailbox, .. }
            | Self::ChangeRecoverable { mailbox, .. }
            | Self::Quarantine(crate::QuarantineQuery::Messages { mailbox, .. })
            | Self::ChangeObjects { mailbox, .. } => vec![*mailbox],
            Self::ChangeQuarantine(change) => change.mailboxes(),
            Self::Audited { request, .. }
            | Self::AfterCopies { request, .. }
            | Self::Backdated { request, .. }
            | Self::Preserving { request } => request.mailboxes(),
            Self::Deliver { local, .. } | Self::DeliverOnce { local, .. } => {
                local.iter().map(|recipient| recipient.mailbox).collect()
            }
            Self::DeliverTo { local, .. } | Self::DeliverRepeatable { local, .. } => {
                local.iter().map(|delivery| delivery.recipient.mailbox).collect()
            }
            Self::Archived { request, .. } | Self::WithoutPrivate { request, .. } => {
                request.mailboxes()
            }
            Self::TransferMailbox { mailbox, to, .. } => vec![*mailbox, *to],
            Self::Spool { .. }
            | Self::SpoolBody { .. }
            | Self::SpoolUpdate { .. }
            | Self::SpoolRetry { .. }
            | Self::SpoolRemove { .. }
            | Self::SpoolBatches { .. }
            // These requests are addressed to a specific store.
            | Self::Sweep
            | Self::RenewSyncState(RenewalScope::Store | RenewalScope::Downtime { .. })
            | Self::Submissions(_)
            | Self::Documents(crate::DocumentQuery::InStore { .. })
            | Self::Quarantine(crate::QuarantineQuery::Mailboxes)
            | Self::Archive(_)
            | Self::ChangeArchive(_)
            | Self::ChangeSubmission(_)
            | Self::Moving(_)
            | Self::Export(_) => Vec::new(),
        }
    }

    /// The maximum number of items in one [`Response::Flags`].
    pub const MAX_FLAG_ITEMS: usize = 20_000;
    /// The maximum number of objects in one [`Response::Objects`], and the approximate maximum in
    /// one [`Response::ObjectChanges`].
    pub const MAX_OBJECTS: usize = 5000;
    /// The maximum size of the content in one [`Response::Objects`]. A larger object is returned
    /// alone.
    pub const MAX_CONTENT_BYTES: usize = 4 << 20;
    /// The maximum number of instances of one message that copying may create in a mailbox that is
    /// over quota.
    pub const MAX_COPIES: u32 = 4;
    /// The maximum number of items in one [`Response::Items`].
    pub const MAX_ITEMS: usize = 1000;
    /// The maximum number of items that one request may flag, copy, move or expunge. A larger
    /// request is refused with [`Refusal::Limit`], so the caller must split it into batches.
    pub const MAX_ITEMS_PER_WRITE: usize = 20_000;
    /// The maximum number of recipients in one entry of [`Request::SpoolBatches`]. Each delivery
    /// result rewrites the recipients of its entry, so entries must be small.
    pub const SPOOL_BATCH: usize = 100;
    /// The maximum number of messages in one [`Request::Append`].
    pub const MAX_MESSAGES: usize = 1000;
    /// The number of changed items after which [`Response::Changes`] stops at a modseq boundary,
    /// from which the caller continues.
    pub const MAX_CHANGES: usize = 20_000;
}

/// A message to append.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewItem {
    pub message: Message,
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
}

/// A DSN that is sent with a [`Request::SpoolUpdate`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DsnMessage {
    /// The recipients in this store.
    pub local: Vec<LocalRecipient>,
    /// The recipients for whom the DSN is spooled with the null sender.
    pub relay: Vec<RelayRecipient>,
    pub message: Message,
}

impl Request {
    /// The minimum number of modseqs and UIDs that a folder skips when its UIDVALIDITY changes.
    /// Lost changes may have used them, and NNTP and JMAP have no UIDVALIDITY.
    pub const RENEWAL_GAP: u32 = 1 << 20;
    /// The total size of the messages for which one [`Request::Bodies`] is meant.
    pub const BODIES_BYTES: u32 = 256 << 10;

    /// Returns the innermost request, without the audit and archive wrappers.
    pub fn inner(&self) -> &Self {
        match self {
            Self::Audited { request, .. }
            | Self::AfterCopies { request, .. }
            | Self::Backdated { request, .. }
            | Self::Preserving { request }
            | Self::Archived { request, .. } => request.inner(),
            request => request,
        }
    }

    pub(crate) fn inner_mut(&mut self) -> &mut Self {
        match self {
            Self::Audited { request, .. }
            | Self::AfterCopies { request, .. }
            | Self::Backdated { request, .. }
            | Self::Preserving { request }
            | Self::Archived { request, .. } => request.inner_mut(),
            request => request,
        }
    }

    /// Returns whether the request may create recoverable items.
    pub(crate) fn deletes(&self) -> bool {
        match self {
            Self::AfterCopies { request, .. } => request.deletes(),
            Self::Expunge { .. }
            | Self::Remove { .. }
            | Self::ReplaceDraft { .. }
            | Self::DiscardFolder { .. } => true,
            Self::ChangeFolder { change, .. } => matches!(change, FolderChange::Discard { .. }),
            Self::ChangeEmails { change: EmailChange::Edit { edits, .. }, .. } => {
                edits.iter().any(|(_, edit)| matches!(edit, crate::EmailEdit::Destroy))
            }
            Self::ChangeObjects { change, .. } => matches!(
                change,
                ObjectChange::Remove { .. }
                    | ObjectChange::DiscardFolder { .. }
                    | ObjectChange::Move { replace: true, .. }
            ),
            _ => false,
        }
    }

    /// Returns whether the request may replace an object or send mail, which a hold must preserve.
    pub(crate) fn replaces_or_sends(&self) -> bool {
        let Self::ChangeObjects { change, .. } = self else { return false };
        match change {
            ObjectChange::Put { .. } | ObjectChange::PutVersion { .. } => true,
            ObjectChange::Remove { mail, .. } => !mail.is_empty(),
            ObjectChange::CreateFolder { .. }
            | ObjectChange::SetProperties { .. }
            | ObjectChange::DiscardFolder { .. }
            | ObjectChange::Move { .. } => false,
        }
    }

    /// Returns whether the request needs the actor and the retention settings.
    pub fn is_audited(&self) -> bool {
        let moves =
            |edit: &crate::EmailEdit| matches!(edit, crate::EmailEdit::Update { to: Some(_), .. });
        self.deletes()
            || match self {
                Self::Move { .. } | Self::ChangeRecoverable { .. } => true,
                Self::ChangeFolder { change, .. } => matches!(change, FolderChange::Rename { .. }),
                Self::ChangeEmails { change: EmailChange::Edit { edits, .. }, .. } => {
                    edits.iter().any(|(_, edit)| moves(edit))
                }
                _ => false,
            }
    }
}
