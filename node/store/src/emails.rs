//! The JMAP view of mail (RFC 8621). An email keeps its id when it moves between folders and
//! belongs to a thread, and its changes are logged for 30 days. [`Emails`] has a method for each
//! read and write operation.
//!
//! Ids are assigned to items when emails are first requested, not on delivery
//! (docs/decisions/0023). Items with \Deleted are treated as absent.

mod client;
mod export;
mod query;
mod query_changes;

pub use client::Emails;
pub use export::*;
pub use query::*;
pub use query_changes::EmailQueryChanges;
pub(crate) use query_changes::Mutability;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, Flags, Folder, FolderId, Importance, Message, MessageStructure, ModSeq, Uid,
};

/// Identifies an email within a mailbox. An id is never 0 and is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EmailId(pub u64);

/// Identifies a thread: the emails of a mailbox that share a message id and the base subject. An
/// email never moves to another thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ThreadId(pub u64);

/// The folders that a user may see or modify. Changes are reported as if the scope had always been
/// the same, so the caller must invalidate state strings that it issued for a different scope.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FolderScope {
    /// All mail folders.
    #[default]
    All,
    Only(Vec<FolderId>),
}

impl FolderScope {
    pub fn contains(&self, folder: FolderId) -> bool {
        match self {
            Self::All => true,
            Self::Only(folders) => folders.contains(&folder),
        }
    }
}

/// A response with the states at which it was valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithState<T> {
    pub value: T,
    /// The state of emails and threads, which is the mailbox's modseq at their last change.
    pub state: ModSeq,
    /// The state of the folders, including their counters.
    pub folders_state: ModSeq,
    /// Whether the response covers all mail. It is false while older mail is still being assigned
    /// ids or indexed, so more results will follow. The assignment of ids emits change events.
    pub complete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Email {
    pub id: EmailId,
    pub thread: ThreadId,
    /// The folder that holds the email. An email is in exactly one folder.
    pub folder: FolderId,
    /// The UID of the email's item in that folder.
    pub uid: Uid,
    /// The flags, which never include \Deleted.
    pub flags: Flags,
    /// The size of the message in bytes.
    pub size: u32,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// The hash of the message, for [`crate::Request::Body`].
    pub body: BodyHash,
    /// The start of the sender's own text, without markup or quoted text, and at most
    /// [`Email::MAX_PREVIEW`] characters long.
    pub preview: String,
    /// The message has a part that is neither its text nor an inline image of its HTML.
    pub has_attachment: bool,
    /// The MIME structure, if requested.
    pub structure: Option<MessageStructure>,
}

impl Email {
    /// The maximum length of a preview in characters.
    pub const MAX_PREVIEW: usize = 256;
    /// The maximum number of emails or threads that one request reads or modifies.
    pub const MAX_PER_REQUEST: usize = 500;
    /// The maximum number of emails in a thread. The next email starts a new thread.
    pub const MAX_THREAD_SIZE: usize = 100;
}

/// An email with the importance of its message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailWithImportance {
    pub email: Email,
    /// `None` if the message was stored by a release that did not record it.
    pub importance: Option<Importance>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailThread {
    pub id: ThreadId,
    /// The emails, oldest received first. The list is never empty.
    pub emails: Vec<EmailId>,
}

/// A mail folder with its JMAP counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailFolder {
    /// The folder as [`crate::Request::Folders`] returns it.
    pub folder: Folder,
    pub counts: EmailCounts,
}

/// The JMAP counters of a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailCounts {
    pub emails: u32,
    /// The number of emails that have neither \Seen nor \Draft.
    pub unread: u32,
    /// The number of threads with an email in this folder.
    pub threads: u32,
    /// The number of threads with an unread email in this folder.
    pub unread_threads: u32,
}

/// A position in the change log of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeCursor {
    pub modseq: ModSeq,
    /// If set, the position covers only those changes at `modseq` that concern emails up to this
    /// id. `None` covers all of them.
    pub within: Option<EmailId>,
}

impl From<ModSeq> for ChangeCursor {
    fn from(modseq: ModSeq) -> Self {
        Self { modseq, within: None }
    }
}

/// The changes to emails, threads or folders since a state. No id appears in more than one list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSet<Id> {
    pub created: Vec<Id>,
    pub updated: Vec<Id>,
    pub destroyed: Vec<Id>,
    /// The position up to which the lists are complete. It is the current state unless `more` is
    /// set.
    pub upto: ChangeCursor,
    /// More changes follow.
    pub more: bool,
    /// For folders: only the counters of the updated folders have changed.
    pub only_counts: bool,
}

/// The operations of [`crate::Request::Emails`]. A request for changes since a state that is too
/// old or unknown is refused with [`crate::Refusal::StateTooOld`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EmailRequest {
    /// Returns only the states.
    State,
    /// Lists the mail folders, sorted by name.
    Folders,
    /// Returns emails in the order of the ids. Unknown ids are omitted.
    Get {
        ids: Vec<EmailId>,
        /// Whether to fill in [`Email::structure`].
        structure: bool,
    },
    /// Returns the emails for these items, in the same order. Unknown UIDs are omitted.
    Items { folder: FolderId, uids: Vec<Uid> },
    /// Returns threads in the order of the ids. Unknown ids are omitted.
    Threads(Vec<ThreadId>),
    /// Returns one page of a query result.
    Query(Box<EmailQuery>),
    /// Returns the changes to emails.
    Changes {
        since: ChangeCursor,
        /// The maximum number of ids, which is at least 1.
        limit: u32,
    },
    /// Returns the changes to threads.
    ThreadChanges {
        since: ChangeCursor,
        /// The maximum number of ids, which is at least 1.
        limit: u32,
    },
    /// Returns all changes to folders, without paging.
    FolderChanges {
        /// An earlier [`WithState::folders_state`].
        since: ModSeq,
    },
    /// Returns the changes to a query result.
    QueryChanges {
        /// The query. Its `start` and `limit` are ignored.
        query: Box<EmailQuery>,
        /// The [`WithState::state`] of the earlier result.
        since: ModSeq,
        /// The last email that the client has. If the query uses only immutable properties, emails
        /// that were added after it are omitted.
        up_to: Option<EmailId>,
    },
    /// Like [`Self::Get`] with structures.
    GetWithImportance(Vec<EmailId>),
}

/// The payload of [`crate::Response::Emails`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EmailResponse {
    /// The response carries only the states.
    State,
    Folders(Vec<EmailFolder>),
    Emails(Vec<Email>),
    Threads(Vec<EmailThread>),
    Query(EmailQueryResult),
    Changes(ChangeSet<EmailId>),
    ThreadChanges(ChangeSet<ThreadId>),
    FolderChanges(ChangeSet<FolderId>),
    Edited(EditResult),
    Created(CreatedEmail),
    Uploaded(BodyHash),
    QueryChanges(EmailQueryChanges),
    EmailsWithImportance(Vec<EmailWithImportance>),
}

/// The operations of [`crate::Request::ChangeEmails`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EmailChange {
    /// Modifies emails. Each edit is atomic.
    Edit {
        /// The edits, which are applied in order. At most [`Email::MAX_PER_REQUEST`] are allowed.
        edits: Vec<(EmailId, EmailEdit)>,
        /// If set, the request is refused with [`crate::Refusal::PreconditionFailed`] unless this
        /// is the current [`WithState::state`].
        if_in_state: Option<ModSeq>,
        rights: EmailRights,
    },
    /// Creates an email.
    Create {
        new: NewEmail,
        /// If set, the request is refused with [`crate::Refusal::PreconditionFailed`] unless this
        /// is the current [`WithState::state`].
        if_in_state: Option<ModSeq>,
        /// The leader fills in this field.
        summary: EmailSummary,
    },
    /// Stores a blob for one day, to be read with [`crate::Request::Body`]. Uploads are exempt from
    /// the quota. Beyond [`EmailChange::MAX_UPLOAD_BYTES`], the oldest are removed early.
    Upload(Message),
    /// Records folder changes and assigns email ids to items. The leader issues this request
    /// itself.
    AssignIds(Vec<IdAssignment>),
}

impl EmailChange {
    /// How long an upload is kept.
    pub(crate) const UPLOAD_RETENTION: std::time::Duration = std::time::Duration::from_hours(24);
    /// The maximum total size of the uploads in a mailbox.
    pub const MAX_UPLOAD_BYTES: u64 = 512 << 20;
    /// The maximum number of uploads in a mailbox.
    pub const MAX_UPLOADS: u32 = 1000;
}

/// The folders in which a user has each right. The default allows everything.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EmailRights {
    /// The visible folders. An email in any other folder yields [`EditError::NotFound`], and any
    /// other target yields [`EditError::NoSuchFolder`].
    pub read: FolderScope,
    /// The folders in which \Seen may be changed.
    pub set_seen: FolderScope,
    /// The folders in which other flags may be changed.
    pub set_flags: FolderScope,
    /// The folders into which emails may be moved.
    pub add: FolderScope,
    /// The folders from which emails may be moved or destroyed.
    pub remove: FolderScope,
}

/// A modification of one email.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EmailEdit {
    /// Changes the flags, the folder or both. \Deleted is not affected.
    Update {
        /// The flag changes, which are applied in order.
        flags: Vec<(crate::FlagChange, Flags)>,
        /// The target folder.
        to: Option<FolderId>,
    },
    /// Deletes the email.
    Destroy,
}

/// The result of [`EmailChange::Edit`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditResult {
    /// The [`WithState::state`] before the edits.
    pub old_state: ModSeq,
    /// For each edit, the email's new location (`None` if it was destroyed) or the error.
    pub outcomes: Vec<Result<Option<EmailLocation>, EditError>>,
    /// The names of the folders to which emails were moved.
    pub targets: Vec<(FolderId, String)>,
}

/// The location of an email after an edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailLocation {
    /// The folder before the edit.
    pub from: FolderId,
    /// The folder after the edit.
    pub folder: FolderId,
    /// The UID in `folder`.
    pub uid: Uid,
    pub flags_changed: bool,
}

/// The reason why an edit was not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EditError {
    /// The email does not exist.
    NotFound,
    /// The target folder does not exist.
    NoSuchFolder,
    /// The [`EmailRights`] do not allow the edit.
    Forbidden,
    /// There are too many keywords, or one is invalid.
    InvalidKeywords,
    /// The target folder has no UIDs left.
    UidsExhausted,
}

/// An email to be created.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewEmail {
    pub folder: FolderId,
    pub message: Message,
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
}

/// The result of creating an email.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedEmail {
    /// The [`WithState::state`] before the email was created.
    pub old_state: ModSeq,
    pub id: EmailId,
    pub thread: ThreadId,
    pub uid: Uid,
    /// The hash of the message as stored.
    pub body: BodyHash,
    /// The size of the stored message in bytes.
    pub size: u32,
}

/// The properties of an email that are derived from its message. The leader computes them, so that
/// they are identical on every replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailSummary {
    /// The threading keys: a hash of the Message-ID and of each of up to ten references, each
    /// combined with the base subject, and up to three keys for earlier forms of an edited subject.
    pub links: Vec<i64>,
    /// See [`Email::preview`].
    pub preview: String,
    /// See [`Email::has_attachment`].
    pub has_attachment: bool,
}

/// A batch of items in one folder that are assigned email ids.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IdAssignment {
    pub folder: FolderId,
    /// The inclusive UID range in which all items have ids once this batch is applied.
    pub span: (Uid, Uid),
    /// The items in ascending UID order.
    pub items: Vec<(Uid, EmailSummary)>,
}
