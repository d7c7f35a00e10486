//! Mail as JMAP sees it (RFC 8621): an email keeps its id from folder to folder, belongs to a thread, and what became of it is remembered
//! for 30 days. [`Emails`] has a method for each question and change.
//!
//! Items get their ids when somebody asks for emails, not when they arrive (docs/decisions/0023). Items with \Deleted count as not there.

mod calls;
mod moved;
mod query;

pub use calls::{EmailError, Emails};
pub use moved::*;
pub use query::*;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{BodyHash, Flags, Folder, FolderId, Message, ModSeq, Structure, Uid};

/// An email of a mailbox. Never used twice there, and never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EmailId(pub u64);

/// Emails of a mailbox that share a message id and the base subject. An email never changes its thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ThreadId(pub u64);

/// The folders that somebody may see, or change. Changes are told as if it had always been these: whoever hands out states makes those
/// of another set invalid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Among {
    /// All folders of mail.
    #[default]
    All,
    /// These.
    Only(Vec<FolderId>),
}

impl Among {
    /// Whether a folder is one of them.
    pub fn has(&self, folder: FolderId) -> bool {
        match self {
            Self::All => true,
            Self::Only(folders) => folders.contains(&folder),
        }
    }
}

/// An answer with the moment at which it was true.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AsOf<T> {
    /// The answer.
    pub value: T,
    /// State of emails and threads: the mailbox's modseq at their last change.
    pub state: ModSeq,
    /// State of folders, their counters included.
    pub folders_state: ModSeq,
    /// False while older mail is still being numbered or its words are being read: more will follow. Numbering sends events.
    pub complete: bool,
}

/// An email.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Email {
    /// Its id.
    pub id: EmailId,
    /// Its thread.
    pub thread: ThreadId,
    /// The one folder that it is in.
    pub folder: FolderId,
    /// Its item there.
    pub uid: Uid,
    /// Its flags; never \Deleted.
    pub flags: Flags,
    /// Bytes of the message.
    pub size: u32,
    /// INTERNALDATE.
    pub received: Timestamp,
    /// The message, for [`crate::Request::Body`].
    pub body: BodyHash,
    /// The beginning of what the sender wrote: [`Email::MAX_PREVIEW`] characters at most, without markup and quotations.
    pub preview: String,
    /// It has a part that is neither its text nor a picture that its HTML shows.
    pub has_attachment: bool,
    /// If asked for.
    pub structure: Option<Structure>,
}

impl Email {
    /// Most characters of a preview.
    pub const MAX_PREVIEW: usize = 256;
    /// Most emails or threads that are asked for or changed at once.
    pub const MAX: usize = 500;
    /// Most emails of a thread; the next one begins another.
    pub const MAX_THREAD: usize = 100;
}

/// A thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailThread {
    /// Its id.
    pub id: ThreadId,
    /// The one that was received first comes first. Never empty.
    pub emails: Vec<EmailId>,
}

/// A folder of mail with what JMAP counts in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailFolder {
    /// As [`crate::Request::Folders`] has it.
    pub folder: Folder,
    /// Its counters.
    pub counts: EmailCounts,
}

/// Counters of a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailCounts {
    /// Emails.
    pub emails: u32,
    /// Those that have neither \Seen nor \Draft.
    pub unread: u32,
    /// Threads with an email here.
    pub threads: u32,
    /// Threads with an unread email here.
    pub unread_threads: u32,
}

/// A place among the changes of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cursor {
    /// A state.
    pub modseq: ModSeq,
    /// Of the changes of that state, only those of emails up to this one are known; `None`: all.
    pub within: Option<EmailId>,
}

impl From<ModSeq> for Cursor {
    fn from(modseq: ModSeq) -> Self {
        Self { modseq, within: None }
    }
}

/// What became of emails, threads or folders. No id is in two lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changed<Id> {
    /// Were not there and are now.
    pub created: Vec<Id>,
    /// Were and are there.
    pub updated: Vec<Id>,
    /// Were there and are not now.
    pub destroyed: Vec<Id>,
    /// These are all up to here. Without `more` it is the present state.
    pub upto: Cursor,
    /// There are more.
    pub more: bool,
    /// Of folders: nothing but the counters of the updated ones has changed.
    pub only_counts: bool,
}

/// What [`crate::Request::Emails`] asks. Changes since a state that is too old, or that never was, are [`crate::Refusal::Forgotten`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EmailQuestion {
    /// Nothing but the states.
    State,
    /// Folders of mail, sorted by name.
    Folders,
    /// Emails in the order of the ids; what is not there is left out.
    Get {
        /// Which.
        ids: Vec<EmailId>,
        /// With [`Email::structure`].
        structure: bool,
    },
    /// The emails that these items are, in their order; what is not there is left out.
    Items {
        /// Where.
        folder: FolderId,
        /// Which.
        uids: Vec<Uid>,
    },
    /// Threads in the order of the ids; what is not there is left out.
    Threads(Vec<ThreadId>),
    /// A part of a list.
    Query(Box<EmailQuery>),
    /// What became of emails.
    Changes {
        /// After this.
        since: Cursor,
        /// Most ids; at least 1.
        limit: u32,
    },
    /// What became of threads.
    ThreadChanges {
        /// After this.
        since: Cursor,
        /// Most ids; at least 1.
        limit: u32,
    },
    /// What became of folders; always all of it.
    FolderChanges {
        /// After this [`AsOf::folders_state`].
        since: ModSeq,
    },
}

/// What [`crate::Response::Emails`] says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EmailAnswer {
    /// Nothing but the states.
    State,
    /// Folders.
    Folders(Vec<EmailFolder>),
    /// Emails.
    Emails(Vec<Email>),
    /// Threads.
    Threads(Vec<EmailThread>),
    /// A part of a list.
    Listed(Listed),
    /// Changes of emails.
    Changes(Changed<EmailId>),
    /// Changes of threads.
    ThreadChanges(Changed<ThreadId>),
    /// Changes of folders.
    FolderChanges(Changed<FolderId>),
    /// What came of edits.
    Edited(Edited),
    /// A new email.
    Created(Created),
    /// Bytes were stored.
    Uploaded(BodyHash),
}

/// What [`crate::Request::ChangeEmails`] does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum EmailChange {
    /// Changes emails, each one wholly or not at all.
    Edit {
        /// [`Email::MAX`] at most, done in their order.
        edits: Vec<(EmailId, Edit)>,
        /// [`crate::Refusal::Changed`] unless this is [`AsOf::state`].
        only_in: Option<ModSeq>,
        /// What may be done where.
        may: May,
    },
    /// Adds an email.
    Create {
        /// The email.
        new: NewEmail,
        /// [`crate::Refusal::Changed`] unless this is [`AsOf::state`].
        only_in: Option<ModSeq>,
        /// Filled in by the leader.
        gist: Gist,
    },
    /// Keeps bytes for a day, for [`crate::Request::Body`]. They do not count for the quota; beyond [`EmailChange::MAX_UPLOADED`] the
    /// oldest ones go earlier.
    Upload(Message),
    /// Takes note of folders and gives items their ids. The leader asks for it by itself.
    Number(Vec<Numbering>),
}

impl EmailChange {
    /// Most bytes of uploads that a mailbox keeps.
    pub const MAX_UPLOADED: u64 = 512 << 20;
    /// Most uploads that it keeps.
    pub const MAX_UPLOADS: u32 = 1000;
}

/// What somebody may do in which folders. The default allows everything.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct May {
    /// Emails elsewhere are [`Unedited::NotFound`], other targets [`Unedited::NoSuchFolder`].
    pub see: Among,
    /// Change \Seen.
    pub mark_seen: Among,
    /// Change other flags.
    pub flag: Among,
    /// Move emails there.
    pub add: Among,
    /// Move emails away, or destroy them.
    pub remove: Among,
}

/// What is done to an email.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Edit {
    /// Changes flags, the folder, or both. \Deleted is left alone.
    Update {
        /// Done in their order.
        flags: Vec<(crate::FlagChange, Flags)>,
        /// Where it goes.
        to: Option<FolderId>,
    },
    /// Removes it for good.
    Destroy,
}

/// What came of [`EmailChange::Edit`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edited {
    /// [`AsOf::state`] before.
    pub old_state: ModSeq,
    /// For each edit: where the email is now (`None`: destroyed), or why nothing was done.
    pub outcomes: Vec<Result<Option<Whereabouts>, Unedited>>,
    /// Names of the folders that emails went to.
    pub targets: Vec<(FolderId, String)>,
}

/// Where an email is after an edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whereabouts {
    /// Where it was.
    pub from: FolderId,
    /// Where it is.
    pub folder: FolderId,
    /// Its item there.
    pub uid: Uid,
    /// Its flags are others than before.
    pub flagged: bool,
}

/// Why an email was left as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unedited {
    /// There is no such email.
    NotFound,
    /// The target is not there.
    NoSuchFolder,
    /// [`May`] does not allow it.
    Forbidden,
    /// Too many keywords, or one that is not allowed.
    Keywords,
    /// The target has no uids left.
    Full,
}

/// An email to add.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewEmail {
    /// Where.
    pub folder: FolderId,
    /// The message.
    pub message: Message,
    /// Its flags.
    pub flags: Flags,
    /// INTERNALDATE.
    pub received: Timestamp,
}

/// An email that was added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    /// [`AsOf::state`] before.
    pub old_state: ModSeq,
    /// Its id.
    pub id: EmailId,
    /// Its thread.
    pub thread: ThreadId,
    /// Its item.
    pub uid: Uid,
    /// The message as it is stored.
    pub body: BodyHash,
    /// Its bytes.
    pub size: u32,
}

/// What an email needs to know of its message. Found out by the leader, so that every replica has the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gist {
    /// A hash for its Message-ID and for each of at most ten references, each together with the base subject.
    pub links: Vec<i64>,
    /// See [`Email::preview`].
    pub preview: String,
    /// See [`Email::has_attachment`].
    pub has_attachment: bool,
}

/// Items of a folder that get ids.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Numbering {
    /// Where.
    pub folder: FolderId,
    /// With these, all items from the first uid to the last one have ids.
    pub span: (Uid, Uid),
    /// Ascending.
    pub items: Vec<(Uid, Gist)>,
}
