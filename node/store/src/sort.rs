//! Types for bulk flag fetches and for the SORT and THREAD commands.

use serde::{Deserialize, Serialize};

use crate::{ModSeq, Uid};

/// The flags of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemFlags {
    pub uid: Uid,
    /// The index of the item's keywords in the table that accompanies the response.
    pub keyword_set: u32,
    /// The modseq of the last change.
    pub modseq: ModSeq,
    /// A bit mask of `Flags::SEEN` and the other system flag constants.
    pub system: u8,
}

/// A sort criterion (RFC 5256 §3, RFC 5957). Strings are compared case-insensitively.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortBy {
    /// The INTERNALDATE, including the time of day.
    Arrival,
    /// Local part of the first Cc address.
    Cc,
    /// The Date header in UTC, or the INTERNALDATE if the header is missing.
    Date,
    /// Local part of the first From address.
    From,
    /// Size in bytes.
    Size,
    /// Base subject.
    Subject,
    /// Local part of the first To address.
    To,
    /// The display name in From, or else the address.
    DisplayFrom,
    /// The display name in To, or else the address.
    DisplayTo,
}

/// A sort criterion with its direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortKey {
    pub by: SortBy,
    /// Sorts in descending order.
    pub reverse: bool,
}

/// A threading algorithm (RFC 5256 §3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ThreadAlgorithm {
    /// Groups messages by base subject only.
    OrderedSubject,
    /// Groups messages by References and In-Reply-To, then by base subject.
    References,
}
