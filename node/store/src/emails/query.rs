//! Lists of emails (RFC 8621 §4.4).

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::{EmailId, ThreadId};
use crate::FolderId;

/// A part of a list. An anchor that is not in the list is [`crate::Refusal::NotFound`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EmailQuery {
    /// Which emails.
    pub filter: Filter,
    /// The first one counts most. None: the newest first.
    pub sort: Vec<Order>,
    /// Only the first email of each thread.
    pub collapse: bool,
    /// Where the part begins.
    pub start: Start,
    /// Most ids; more than [`EmailQuery::MAX`] count as that.
    pub limit: u32,
    /// With [`Listed::total`].
    pub total: bool,
}

impl EmailQuery {
    /// Most ids in an answer.
    pub const MAX: u32 = 5000;
    /// Most conditions and operators in a filter.
    pub const MAX_FILTERS: usize = 200;
    /// Most keys to sort by.
    pub const MAX_ORDERS: usize = 8;
}

/// Where a part of a list begins.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Start {
    /// From 0; negative: from the end.
    Position(i64),
    /// So many behind this email.
    Anchor(EmailId, i64),
}

/// The answer to an [`EmailQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// Emails with their threads.
    pub ids: Vec<(EmailId, ThreadId)>,
    /// Place of the first one in the list.
    pub position: u64,
    /// Length of the list, if asked for.
    pub total: Option<u64>,
}

/// A flag.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Keyword {
    /// A bit of [`crate::Flags::system`].
    System(u8),
    /// A keyword, in any case.
    Word(String),
}

/// Where words are looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TextIn {
    /// In all that follows.
    Text,
    /// From.
    From,
    /// To.
    To,
    /// Cc.
    Cc,
    /// Bcc.
    Bcc,
    /// Subject.
    Subject,
    /// The text of the message.
    Body,
    /// Names of attachments.
    FileName,
}

/// Which emails.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Filter {
    /// All of these hold; empty: every email.
    And(Vec<Filter>),
    /// One of these holds.
    Or(Vec<Filter>),
    /// None of these holds.
    Not(Vec<Filter>),
    /// In this folder.
    In(FolderId),
    /// In none of these folders.
    NotIn(std::collections::BTreeSet<FolderId>),
    /// Received before.
    Before(Timestamp),
    /// Received then or later.
    After(Timestamp),
    /// Of so many bytes or more.
    MinSize(u64),
    /// Of fewer bytes.
    MaxSize(u64),
    /// It has the flag.
    Has(Keyword),
    /// All emails of its thread have it.
    AllInThread(Keyword),
    /// An email of its thread has it.
    SomeInThread(Keyword),
    /// See [`super::Email::has_attachment`].
    HasAttachment,
    /// It has a header of this name, and with this text in it if that is not empty.
    Header(String, String),
    /// It has these words, as somebody typed them.
    Words(TextIn, String),
}

/// A key to sort by.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Order {
    /// What.
    pub by: By,
    /// The smallest first; emails without a flag before those with it.
    pub ascending: bool,
}

/// What emails are sorted by.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum By {
    /// INTERNALDATE.
    Received,
    /// The Date header.
    Sent,
    /// Bytes.
    Size,
    /// Name, or else address, of the first sender.
    From,
    /// The same of the first recipient.
    To,
    /// The base subject.
    Subject,
    /// Whether it has the flag.
    Has(Keyword),
    /// Whether all emails of its thread have it.
    AllInThread(Keyword),
    /// Whether an email of its thread has it.
    SomeInThread(Keyword),
}
