//! The responses, errors and change events of a store.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_cluster::GroupId;
use serde::{Deserialize, Serialize};

use crate::{
    Departure, EmailResponse, ExportResponse, Folder, FolderId, Item, ItemFlags, MailboxId, ModSeq,
    Object, ObjectFolder, ObjectId, Quota, SpoolEntry, SpoolId, Uid, UidSet, Usage, WithState,
};

/// The response to a request. Each request documents the variant that it returns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The request succeeded and returns no data.
    Done,
    /// The folders, sorted by name.
    Folders(Vec<Folder>),
    Folder(Folder),
    /// All UIDs of a folder.
    Uids {
        uids: UidSet,
        /// The modseq at which the set is complete.
        modseq: ModSeq,
    },
    /// Items in ascending UID order.
    Items {
        items: Vec<Item>,
        /// More items follow.
        more: bool,
    },
    /// The changes since a modseq. If there are more than [`Request::MAX_CHANGES`], `modseq` is
    /// below the folder's highest modseq and the caller continues from there.
    Changes {
        /// The added or changed items in ascending UID order, without structures.
        changed: Vec<Item>,
        /// The expunged UIDs.
        vanished: UidSet,
        /// The modseq up to which the changes are complete.
        modseq: ModSeq,
    },
    Body(Bytes),
    /// The result of a search.
    Found {
        /// The matching UIDs.
        uids: UidSet,
        /// The highest modseq of any match, or 0 if there is none.
        modseq: ModSeq,
    },
    Quota {
        usage: Usage,
        quota: Quota,
    },
    Spool(Vec<SpoolEntry>),
    /// Messages were appended.
    Appended {
        folder: FolderId,
        uid_validity: u32,
        /// The new UIDs, in the order of the messages.
        uids: Vec<Uid>,
    },
    /// Flags were changed.
    Flagged {
        /// The changed items in their new state, without structures.
        changed: Vec<Item>,
        /// The items that failed the UNCHANGEDSINCE test and were left unchanged.
        conflicting: UidSet,
    },
    /// Items were copied or moved.
    Copied {
        /// The UIDVALIDITY of the target folder.
        uid_validity: u32,
        /// Pairs of source UID and target UID.
        uids: Vec<(Uid, Uid)>,
    },
    /// Items were expunged.
    Expunged {
        uids: UidSet,
        /// The modseq of the expunge.
        modseq: ModSeq,
    },
    /// The message was accepted for all recipients.
    Accepted {
        /// The spool entry, if the message has to be relayed.
        spool: Option<SpoolId>,
    },
    /// The request was refused, and nothing was changed.
    Refused(Refusal),
    /// The state of an outgoing move.
    Departure(Departure),
    /// Whether more work remains, in which case the caller repeats the request.
    More(bool),
    /// Data read for a mailbox move.
    Exported(ExportResponse),
    /// The flags of items.
    Flags {
        /// The items in ascending UID order.
        items: Vec<ItemFlags>,
        /// The table of keyword sets that [`ItemFlags::keyword_set`] indexes.
        keyword_sets: Arc<Vec<Vec<String>>>,
        /// More items follow.
        more: bool,
    },
    /// The UIDs in the requested order.
    Sorted(Vec<Uid>),
    /// The messages with their thread depths, each before its replies. UID 0 stands for a missing
    /// message that has several replies.
    Threads(Vec<(Uid, u32)>),
    /// The keywords, sorted.
    Keywords(Vec<String>),
    /// Object folders.
    ObjectFolders(Vec<ObjectFolder>),
    /// Objects, sorted by name.
    Objects {
        objects: Vec<Object>,
        /// More objects follow.
        more: bool,
    },
    /// The changes in an object folder.
    ObjectChanges {
        /// The added or changed objects, without content.
        changed: Vec<Object>,
        /// The names of the deleted objects.
        removed: Vec<String>,
        /// The modseq up to which the changes are complete.
        modseq: ModSeq,
        /// More changes follow.
        more: bool,
    },
    /// An object was stored.
    Stored {
        id: ObjectId,
        /// The modseq of the object's last change.
        modseq: ModSeq,
        /// The modseq of the last change that is relevant to attendees.
        schedule: ModSeq,
        /// No object with this name existed.
        is_new: bool,
    },
    /// The response to a request about emails.
    Emails(Box<WithState<EmailResponse>>),
    /// Submissions.
    Submissions(Vec<crate::Submission>),
    /// The response to an archive query.
    Archive(crate::ArchiveResponse),
    /// The response to a request about recoverable items or the audit log.
    Recoverable(crate::RecoverableResponse),
    /// Held submissions, oldest first.
    HeldSubmissions(Vec<crate::HeldSubmission>),
    /// The mailboxes that have messages in the quarantine.
    QuarantineMailboxes(Vec<MailboxId>),
    /// Messages in the quarantine, oldest first.
    HeldMessages(Vec<crate::HeldMessage>),
    /// One entry for each requested message. A message that is unknown, corrupt or beyond the size
    /// limit is omitted, and [`crate::Request::Body`] then returns it or the reason.
    Bodies(Vec<Option<Bytes>>),
    /// The message was accepted. `duplicates` are the mailboxes that had received it before.
    Delivered {
        duplicates: Vec<MailboxId>,
    },
    /// Edited drafts, each with its latest version if that exists.
    EditedDrafts(Vec<(crate::EditedDraft, Option<Item>)>),
    Documents(crate::DocumentPage),
    AttachmentMatches(crate::AttachmentMatches),
}

/// The reason why a request was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    /// This store has no mailbox with the id.
    #[error("no such mailbox")]
    NoSuchMailbox(MailboxId),
    /// No folder has the name or id.
    #[error("no such folder")]
    NoSuchFolder,
    /// A folder with the name already exists.
    #[error("the folder already exists")]
    FolderExists,
    /// The folder has subfolders or is INBOX.
    #[error("the folder cannot be removed")]
    FolderInUse,
    /// The name is empty, has an empty level or contains control characters.
    #[error("the folder name is not allowed")]
    BadName,
    /// These mailboxes are over quota.
    #[error("over quota")]
    OverQuota(Vec<MailboxId>),
    /// The item, body or spool entry does not exist.
    #[error("not found")]
    NotFound,
    /// A limit of this API was exceeded; the text names it.
    #[error("limit exceeded: {0}")]
    Limit(String),
    /// The mailbox is being moved to another store. Retry shortly.
    #[error("the mailbox is being moved")]
    Moving(MailboxId),
    /// The mailbox is in another store. Look it up in the directory again.
    #[error("the mailbox is in store {}", to.0)]
    Moved {
        mailbox: MailboxId,
        /// The store to which the mailbox moved from this one.
        to: GroupId,
    },
    /// An import step does not directly follow the last one, whose number is given.
    #[error("out of sequence: expected the batch after {0}")]
    OutOfSequence(u64),
    /// The move has ended or is not in a state that allows this step.
    #[error("the move has already ended")]
    MoveFinished,
    /// The precondition of a change does not hold.
    #[error("the item was modified in the meantime")]
    PreconditionFailed,
    /// The object with this name has the same UID.
    #[error("{0} has the same UID")]
    UidConflict(String),
    /// The changes since the given state are not available.
    #[error("the changes since that state are no longer available")]
    StateTooOld,
    /// The mailbox has no room for more documents in this space.
    #[error("the mailbox has no room for more data of the kind {0:?}")]
    DocumentsFull(String),
}

impl Refusal {
    /// Returns whether the same request may succeed later or in another store. Such a refusal is
    /// not cached.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Moving(_) | Self::Moved { .. })
    }

    const UNFINISHED: &str = "time to read a folder; ask again, and it goes on from there";

    /// Returns the refusal for a search or sort that timed out while loading the headers of a
    /// folder. The loaded headers stay cached, so a retry makes progress.
    pub fn unfinished() -> Self {
        Self::Limit(Self::UNFINISHED.into())
    }

    /// Returns whether this is the refusal from [`Self::unfinished`].
    pub fn is_unfinished(&self) -> bool {
        matches!(self, Self::Limit(text) if text == Self::UNFINISHED)
    }
}

/// An error that prevents a call from getting a response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no quorum or leader, or the node is shutting down. The call may have taken effect,
    /// so retry with the same request id.
    #[error("the store is temporarily unavailable: {0}")]
    Unavailable(String),
    /// No node that could execute the call was reached, so it certainly has not taken effect.
    #[error("{0}")]
    Unreachable(String),
    /// The disk is full or has failed. Reads may still work.
    #[error("the store's disk failed: {0}")]
    Storage(String),
    /// Stored bytes do not match their checksum.
    #[error("stored data is damaged: {0}")]
    Damaged(String),
}

/// A change notification, which is sent after the change has been applied. Every change to a
/// user's visible folders must send one, because cached search results depend on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// Items of a folder were added, changed or removed.
    Folder {
        mailbox: MailboxId,
        folder: FolderId,
        /// The folder's new highest modseq.
        modseq: ModSeq,
    },
    /// Folders of a mailbox were created, renamed, deleted, subscribed or unsubscribed.
    Folders { mailbox: MailboxId },
    /// The spool has an entry that is new or has become due.
    Spool,
    /// Events were missed, so subscribers must poll everything that they watch for changes.
    Missed,
    /// Settings of a mailbox, such as its rules, have changed.
    Documents { mailbox: MailboxId },
}
