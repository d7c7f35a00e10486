//! Email queries (RFC 8621 §4.4).

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::{EmailId, ThreadId};
use crate::FolderId;

/// A request for one page of a query result. An anchor that is not in the result is refused with
/// [`crate::Refusal::NotFound`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EmailQuery {
    pub filter: EmailFilter,
    /// The comparators, most significant first. An empty list sorts the newest email first.
    pub sort: Vec<EmailComparator>,
    /// Returns only the first email of each thread.
    pub collapse: bool,
    pub start: QueryStart,
    /// The maximum number of ids, capped at [`EmailQuery::MAX_LIMIT`].
    pub limit: u32,
    /// Whether to calculate [`EmailQueryResult::total`].
    pub total: bool,
}

impl EmailQuery {
    /// The maximum number of ids in a response.
    pub const MAX_LIMIT: u32 = 5000;
    /// The maximum number of conditions and operators in a filter.
    pub const MAX_FILTERS: usize = 200;
    pub const MAX_COMPARATORS: usize = 8;
}

/// The start of a page within a query result.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum QueryStart {
    /// A zero-based position. A negative value counts from the end.
    Position(i64),
    /// An offset from this email.
    Anchor(EmailId, i64),
}

/// The response to an [`EmailQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmailQueryResult {
    /// The emails with their threads.
    pub ids: Vec<(EmailId, ThreadId)>,
    /// The position of the first email within the whole result.
    pub position: u64,
    /// The size of the whole result, if requested.
    pub total: Option<u64>,
}

/// A JMAP keyword, which is a system flag or an IMAP keyword.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Keyword {
    /// A bit of [`crate::Flags::system`].
    System(u8),
    /// An IMAP keyword, compared case-insensitively.
    Word(String),
}

/// The part of a message in which a full-text condition searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TextField {
    /// All of the other fields.
    Text,
    From,
    To,
    Cc,
    Bcc,
    Subject,
    Body,
    /// The file names of attachments.
    FileName,
}

/// A filter operator or condition.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EmailFilter {
    /// All of the filters match. An empty list matches every email.
    And(Vec<EmailFilter>),
    /// At least one of the filters matches.
    Or(Vec<EmailFilter>),
    /// None of the filters matches.
    Not(Vec<EmailFilter>),
    /// The email is in this folder.
    In(FolderId),
    /// The email is in none of these folders.
    NotIn(std::collections::BTreeSet<FolderId>),
    /// The email was received before this time.
    Before(Timestamp),
    /// The email was received at or after this time.
    After(Timestamp),
    /// The size in bytes is at least this.
    MinSize(u64),
    /// The size in bytes is less than this.
    MaxSize(u64),
    HasKeyword(Keyword),
    /// All emails in the thread have the keyword.
    AllInThread(Keyword),
    /// At least one email in the thread has the keyword.
    SomeInThread(Keyword),
    /// See [`super::Email::has_attachment`].
    HasAttachment,
    /// The message has a header field with this name that contains the text. An empty text matches
    /// any value.
    Header(String, String),
    /// The field contains the search terms, which are given as the user typed them.
    FullText(TextField, String),
}

/// A sort property with its direction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EmailComparator {
    pub by: EmailSortProperty,
    /// Sorts the smallest value first, and emails without a keyword before those with it.
    pub ascending: bool,
}

/// A property by which emails are sorted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EmailSortProperty {
    /// INTERNALDATE.
    Received,
    /// The Date header.
    Sent,
    Size,
    /// The display name of the first sender, or else the address.
    From,
    /// The display name of the first recipient, or else the address.
    To,
    /// The base subject.
    Subject,
    /// Whether the email has the keyword.
    HasKeyword(Keyword),
    /// Whether all emails in the thread have the keyword.
    AllInThread(Keyword),
    /// Whether at least one email in the thread has the keyword.
    SomeInThread(Keyword),
}
