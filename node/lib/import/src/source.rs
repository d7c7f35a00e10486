//! The interface to one user's data on another server or in files. Reading never modifies the
//! source.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::{acl::AclEntry, settings::MailboxSettings};

/// A source of folders and their items. It is constructed without I/O, connects on first use, and
/// reconnects after a [`SourceError::Transient`].
pub trait ImportSource: Send {
    /// Returns all folders, including empty ones.
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>>;

    /// Returns all items of a folder, oldest first if the order is known. This must be cheap,
    /// because every run calls it.
    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>>;

    /// Returns one result for each of `entries`, in order. They belong to the most recently listed
    /// folder, and are either at most a few hundred items that total a few megabytes, or one large
    /// item. `next` is the likely next batch, which the source may prefetch.
    fn fetch<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        entries: &'a [SourceItem],
        next: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>>;

    /// Returns the kinds of data that this type of source never reads, and cannot detect either.
    fn omissions(&self) -> Option<ImportProblem> {
        None
    }

    /// Returns what the most recent call of `folders` or `list` skipped deliberately or guessed.
    /// Unlike a problem, a note does not mean that the listing is incomplete.
    fn notes(&self) -> Vec<ImportProblem> {
        Vec::new()
    }

    /// Returns what the source has changed or left out in the fetched item with this key, or in the
    /// permissions of the folder with this key.
    fn take_conversion_notes(&mut self, _key: &str) -> Vec<ImportProblem> {
        Vec::new()
    }

    /// Returns a value that stands for the items of the most recently listed calendar or address
    /// book, if the source can tell later whether they have changed.
    fn sync_state(&self) -> Option<String> {
        None
    }

    /// Returns whether a folder's items are certainly those for which `sync_state` stands.
    fn is_unchanged<'a>(
        &'a mut self,
        _folder: &'a SourceFolder,
        _sync_state: &'a str,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }

    /// Returns whether a calendar or address book is the default one of its kind, or `None` if the
    /// source does not say.
    fn is_default_folder(&self, _folder: &SourceFolder) -> Option<bool> {
        None
    }

    /// Returns the settings of the mailbox, or `None` if the source exposes none. This is called
    /// after `folders`.
    fn settings(&mut self) -> BoxFuture<'_, Result<Option<MailboxSettings>, SourceError>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the folders that exist but that the most recent call of `folders` left out
    /// deliberately. Only their keys and roles need to be set.
    fn skipped_folders(&self) -> Vec<SourceFolder> {
        Vec::new()
    }

    /// Returns the permissions of a folder, or `None` if the source does not expose them.
    fn acl<'a>(
        &'a mut self,
        _folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async { Ok(None) })
    }

    /// Makes `folders` return the server's public folders instead of the user's own. Returns
    /// whether the source distinguishes them.
    fn select_public_folders(&mut self) -> bool {
        false
    }

    /// Returns whether `folders` must be called before any other source of the user is read.
    fn is_listed_first(&self) -> bool {
        false
    }

    /// Describes the mailbox into which the source is imported. It precedes all other calls.
    fn set_target(&mut self, _target: crate::ImportTarget) {}

    /// Releases the source. No further calls follow.
    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// The items that were found, and the problems with those that could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    pub items: Vec<T>,
    /// The problems to report. If there are any, an item that is absent from `items` is not treated
    /// as deleted.
    pub problems: Vec<ImportProblem>,
}

impl<T> From<Vec<T>> for Listing<T> {
    fn from(items: Vec<T>) -> Self {
        Self { items, problems: Vec::new() }
    }
}

/// A non-fatal problem that is listed in the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportProblem {
    /// Identifies the affected item to a reader, for example by file name or subject.
    pub subject: String,
    pub reason: String,
}

impl ImportProblem {
    /// Creates a problem or a note.
    pub fn new(subject: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { subject: subject.into(), reason: reason.into() }
    }
}

/// An error from an import source. The messages are intended for administrators, suggest a remedy
/// where one is known, and contain no secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// A lost connection or a busy server. The request is retried after a delay.
    #[error("{0}")]
    Transient(String),
    /// The account has exceeded a limit of the server. No item is at fault, so the run ends if the
    /// error persists, and a later run continues.
    #[error("{0}")]
    RateLimited(String),
    /// This folder cannot be read, but others may be readable.
    #[error("{0}")]
    FolderUnreadable(String),
    /// Nothing can be read without intervention, for example because of a wrong password, an
    /// untrusted certificate or a missing path.
    #[error("{0}")]
    Permanent(String),
}

/// The purpose of a source folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum FolderRole {
    /// An ordinary mail folder. A source reports only explicit roles, and the caller recognises the
    /// usual names of Sent, Trash and the others.
    #[default]
    Mail,
    Inbox,
    Sent,
    Drafts,
    Trash,
    Junk,
    Archive,
    /// Events in iCalendar format. Tasks and notes among them are imported into their own folders.
    Calendar,
    /// Tasks in iCalendar format.
    Tasks,
    /// Notes in iCalendar format.
    Notes,
    /// Contacts in vCard format.
    Contacts,
}

impl FolderRole {
    /// Returns whether the folder's items are messages.
    pub fn is_mail(self) -> bool {
        !matches!(self, Self::Calendar | Self::Tasks | Self::Notes | Self::Contacts)
    }
}

/// A mail folder, calendar or address book in a source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceFolder {
    /// The source's identifier for the folder, which is the same in every run.
    pub key: String,
    /// The display name, level by level, as in the source. Names that are invalid on this server
    /// are adjusted later.
    pub path: Vec<String>,
    pub role: FolderRole,
    /// Whether the folder is subscribed. This is true if the source does not say.
    pub subscribed: bool,
    /// The colour of a calendar, as `#rrggbb` or as a CSS colour name.
    pub colour: Option<String>,
    /// The description of a calendar or address book.
    pub description: Option<String>,
}

impl SourceFolder {
    /// The start of the keys of the folders in PST files.
    pub(crate) const PST_PREFIX: &str = "mapi:";

    /// Returns whether the source has no MIME messages, and builds them from properties.
    pub fn is_converted(&self) -> bool {
        self.key.starts_with(Self::PST_PREFIX)
    }
}

/// A message, or an iCalendar or vCard document with one or more objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceItem {
    /// An identifier that is unique within the folder and is the same in every run, even if the
    /// flags change. If the key does change, the item is fetched again but is not imported twice.
    pub key: String,
    /// For objects, a value that changes with the content, such as an ETag or a hash. It is empty
    /// for messages.
    pub version: String,
    /// The size in bytes, which may be an estimate.
    pub size: u64,
    /// The arrival time of a message, in seconds since the Unix epoch. If it is `None`,
    /// [`crate::arrival_time`] is used.
    pub received: Option<i64>,
    /// The flags of a message.
    pub flags: SourceFlags,
}

/// The flags of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceFlags {
    /// A bit set of the associated constants.
    pub system: u8,
    /// The IMAP keywords, such as `$Forwarded`.
    pub keywords: Vec<String>,
}

impl SourceFlags {
    /// `\Seen`
    pub const SEEN: u8 = 1;
    /// `\Answered`
    pub const ANSWERED: u8 = 2;
    /// `\Flagged`
    pub const FLAGGED: u8 = 4;
    /// `\Deleted`
    pub const DELETED: u8 = 8;
    /// `\Draft`
    pub const DRAFT: u8 = 16;

    pub(crate) fn add_keyword(&mut self, word: &str) {
        const MAX_KEYWORDS: usize = 64;
        if !word.is_empty()
            && self.keywords.len() < MAX_KEYWORDS
            && !self.keywords.iter().any(|known| known == word)
        {
            self.keywords.push(word.to_owned());
        }
    }
}

/// The result of fetching an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchResult {
    /// The content in the form in which it is to be stored. The lines of a message end with CRLF.
    Bytes(Bytes),
    /// The item has disappeared since it was listed.
    Gone,
    /// The item cannot be read, for this reason.
    Unreadable(String),
}
