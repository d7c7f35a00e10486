//! What one person has elsewhere: on a server, or in files. Reading it changes nothing there.

use bytes::Bytes;
use futures_util::future::BoxFuture;

/// Folders and what is in them. Made without IO: it connects when it is first asked, and again after a [`Trouble::Passing`].
pub trait Source: Send {
    /// All folders, also empty ones.
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<Folder>, Trouble>>;

    /// All that a folder has, oldest first where that is known. Cheap: it is asked in every run.
    fn list<'a>(&'a mut self, folder: &'a Folder)
    -> BoxFuture<'a, Result<Listing<Entry>, Trouble>>;

    /// One answer for each of `entries`, in their order. They are of the folder that was listed last: some hundred at most, and some
    /// megabytes by their sizes, or one large one. `next` will probably be asked for then, and may be ordered already.
    fn fetch<'a>(
        &'a mut self,
        folder: &'a Folder,
        entries: &'a [Entry],
        next: &'a [Entry],
    ) -> BoxFuture<'a, Result<Vec<Fetched>, Trouble>>;

    /// Nothing more will be asked.
    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// What was found, and what could not be read beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    /// What was found.
    pub found: Vec<T>,
    /// For the report. While there are any, what is missing from `found` is not taken for deleted.
    pub problems: Vec<Problem>,
}

impl<T> From<Vec<T>> for Listing<T> {
    fn from(found: Vec<T>) -> Self {
        Self { found, problems: Vec::new() }
    }
}

/// Something that is named in the report and gone on with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What people know it by: the name of a file, a subject.
    pub what: String,
    /// What is wrong with it.
    pub why: String,
}

/// Why a question has no answer. The texts are for people, say what to do where that is known, and have no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    /// A line that dropped, a server that is busy: the same is asked again after a pause.
    #[error("{0}")]
    Passing(String),
    /// This folder cannot be read; others may.
    #[error("{0}")]
    Folder(String),
    /// Nothing can be read until somebody does something: a wrong password, a certificate, a path that is not there.
    #[error("{0}")]
    Lasting(String),
}

/// What a folder is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Role {
    /// Mail. The usual names of Sent, Trash and so on are recognized by whoever asks: a source says only what it is told.
    #[default]
    Mail,
    /// Where mail arrives.
    Inbox,
    /// Mail that was sent.
    Sent,
    /// Drafts.
    Drafts,
    /// Mail that was deleted.
    Trash,
    /// Spam.
    Junk,
    /// Mail that was put away.
    Archive,
    /// Events in iCalendar; tasks and notes among them find their own folders.
    Calendar,
    /// Tasks in iCalendar.
    Tasks,
    /// Notes in iCalendar.
    Notes,
    /// Cards in vCard.
    Contacts,
}

impl Role {
    /// Whether entries are messages.
    pub fn is_mail(self) -> bool {
        !matches!(self, Self::Calendar | Self::Tasks | Self::Notes | Self::Contacts)
    }
}

/// A folder of mail, a calendar or an address book.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Folder {
    /// What the source finds it by; the same in every run.
    pub key: String,
    /// Its name for people, level by level, as it is: what we do not allow is changed later.
    pub path: Vec<String>,
    /// What it is for.
    pub role: Role,
    /// Whether mail programs show it; true where that is not known.
    pub subscribed: bool,
    /// Of a calendar: `#rrggbb`.
    pub colour: Option<String>,
}

/// A message, or a text in iCalendar or vCard with one object or many.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Unique in its folder, and the same in every run whatever its flags. One that changes costs a fetch, but doubles nothing.
    pub key: String,
    /// Of objects: differs when the bytes do (an ETag, a hash). Empty for messages.
    pub version: String,
    /// In bytes; may be a guess.
    pub size: u64,
    /// When a message arrived, in seconds since the Unix epoch. `None`: its `Date` field says.
    pub received: Option<i64>,
    /// Of a message.
    pub flags: Flags,
}

/// Flags of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// Sum of the constants.
    pub system: u8,
    /// As IMAP has them: `$Forwarded`.
    pub keywords: Vec<String>,
}

impl Flags {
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
}

/// What came for an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// Its bytes, as they are to be stored: lines of messages end with CRLF.
    Bytes(Bytes),
    /// It went since it was listed.
    Gone,
    /// It cannot be read, and why.
    Broken(String),
}
