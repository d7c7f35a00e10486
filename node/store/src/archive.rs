//! The mail archive as it is held in stores. See `docs/decisions/0026-archive-in-volumes.md`.
//!
//! A **volume** is a mailbox without an owner that holds the mail accepted by one store in one
//! month. Each message has a **record**, which contains the hash of the previous record. Messages
//! and records are both items whose UID is the record number, so body storage, the full-text index
//! and backups need no special handling for the archive. Only the requests in this module modify a
//! volume.

mod journaling;
mod provenance;
mod record;

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{BodyHash, FolderId, MailboxId, Message, ModSeq, Uid, UidSet};
pub(crate) use journaling::MessageOrigin;
pub use provenance::{IncomingMessage, Provenance, RecipientTarget, ResolvedRecipient};
pub use record::{
    ArchiveEnvelope, ArchiveFilter, ArchiveParty, ArchiveRecipient, ArchiveRecord, ChainGap,
    Direction, RecordContent,
};

/// The names of the two folders of a volume.
pub(crate) const MESSAGES_FOLDER: &str = "INBOX";
pub(crate) const RECORDS_FOLDER: &str = "Records";
/// The prefix of every volume id. No account id has this prefix.
const VOLUME_ID_PREFIX: &[u8; 7] = b"archive";

impl MailboxId {
    /// Returns whether this id identifies an archive volume.
    pub fn is_archive(self) -> bool {
        self.0.as_bytes().starts_with(VOLUME_ID_PREFIX)
    }

    /// Builds the id of a volume.
    pub(crate) fn volume(month: Month, unique: &[u8; 32]) -> Self {
        let parts = VOLUME_ID_PREFIX.iter().copied().chain(month.0.to_be_bytes()).chain(*unique);
        let mut id = [0; 16];
        id.iter_mut().zip(parts).for_each(|(to, byte)| *to = byte);
        Self(Uuid::from_bytes(id))
    }

    /// Returns the month of a volume. With clock skew, a volume may hold some mail of the previous
    /// month.
    pub fn month(self) -> Month {
        let id = self.0.as_bytes();
        Month(u16::from_be_bytes([id[7], id[8]]))
    }

    /// Returns the value that the first record of a volume uses as the hash of its predecessor.
    pub fn first_link(self) -> BodyHash {
        BodyHash(*blake3::hash(self.0.as_bytes()).as_bytes())
    }
}

/// Months since January 1970, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(pub u16);

impl Month {
    /// Returns the month that contains `at`.
    pub fn from_timestamp(at: Timestamp) -> Self {
        // Civil arithmetic uses no time zone data, so every replica gets the same result.
        let months = posthouse_mime::utc::date_time(at.seconds())
            .map(|at| (i32::from(at.year()) - 1970) * 12 + i32::from(at.month()) - 1);
        Self(months.and_then(|months| u16::try_from(months).ok()).unwrap_or(u16::MAX))
    }
}

impl std::fmt::Display for Month {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{:02}", 1970 + self.0 / 12, self.0 % 12 + 1)
    }
}

/// An archive volume in a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub id: MailboxId,
    /// The store that holds the volume. [`crate::Stores::store_of`] cannot locate volumes.
    pub store: GroupId,
    /// The folder that holds the messages.
    pub folder: FolderId,
    /// The number of messages.
    pub messages: u32,
    /// The total size of the messages in bytes.
    pub bytes: u64,
    /// The number of the last record, or 0 if there is none.
    pub last: Uid,
    /// The modseq of the last change.
    pub modseq: ModSeq,
    /// Whether new mail is added to this volume.
    pub is_open: bool,
}

/// An archive record as it is stored, without any verification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRow {
    /// The record number within the volume.
    pub number: Uid,
    /// The time at which the record was created.
    pub at: Timestamp,
    /// The hash of the encoded record.
    pub link: BodyHash,
    /// The encoded record. If it is `None`, the caller must fetch the record with
    /// [`crate::Request::Body`].
    pub bytes: Option<Bytes>,
    /// The hash of the message with the same number.
    pub message: Option<BodyHash>,
}

/// Selects one message of a request for archiving.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchiveCapture {
    /// The zero-based index of the message within the request.
    pub message: u32,
    pub envelope: ArchiveEnvelope,
}

/// The operations of [`crate::Request::Archive`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ArchiveQuery {
    /// Lists the volumes. Returns [`ArchiveResponse::Volumes`].
    Volumes,
    /// Reads a page of records. Returns [`ArchiveResponse::Rows`].
    Rows {
        volume: MailboxId,
        /// The record numbers to examine.
        numbers: UidSet,
        /// Whether the oldest record comes first.
        ascending: bool,
        /// Omits records that are known not to match.
        filter: Option<Box<ArchiveFilter>>,
        /// The maximum number of records, capped at [`crate::Request::MAX_ITEMS`].
        limit: u32,
    },
}

/// The operations of [`crate::Request::ChangeArchive`]. Each returns [`crate::Response::Done`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ArchiveChange {
    /// Erases messages with their records and appends a record of the erasure. Refused with
    /// [`crate::Refusal::PreconditionFailed`] unless all of them exist.
    Erase {
        volume: MailboxId,
        /// The record numbers, at most [`crate::Request::MAX_ITEMS`].
        numbers: Vec<Uid>,
        /// The gaps that the erasure leaves in the hash chain.
        gaps: Vec<ChainGap>,
    },
    /// Appends a [`RecordContent::Sealed`] record to a volume.
    Seal(MailboxId),
    /// Closes the open volume, so that the next message starts a new one.
    Close,
    /// Imports the next chunk of a volume from another store. Records that are already present are
    /// skipped.
    Import {
        volume: MailboxId,
        /// The [`Volume::modseq`] in the source store.
        modseq: ModSeq,
        /// For each record in ascending order: its number, its time and whether it has a message.
        rows: Vec<(Uid, Timestamp, bool)>,
        /// For each row, the record followed by its message, if any.
        bodies: Vec<Message>,
    },
    /// Removes a volume that has been copied to another store. Refused with
    /// [`crate::Refusal::PreconditionFailed`] if the volume is open or has records after `last`.
    Remove {
        volume: MailboxId,
        /// The last record that the other store has.
        last: Uid,
    },
}

/// The response to an [`ArchiveQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveResponse {
    /// The volumes, sorted by id. Their `store` field is not filled in.
    Volumes(Vec<Volume>),
    Rows {
        /// The records in the requested order. The list may be empty even if more records follow.
        rows: Vec<ArchiveRow>,
        /// The record numbers that have not been examined yet.
        rest: UidSet,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_begin_at_midnight() {
        for (seconds, before, month) in [
            (2_678_400, "1970-01", "1970-02"),
            (1_709_251_200, "2024-02", "2024-03"),
            (1_798_761_600, "2026-12", "2027-01"),
            (4_107_542_400, "2100-02", "2100-03"),
        ] {
            assert_eq!(Month::from_timestamp(Timestamp(seconds * 1000 - 1)).to_string(), before);
            let computed = Month::from_timestamp(Timestamp(seconds * 1000));
            assert_eq!(MailboxId::volume(computed, &[7; 32]).month().to_string(), month);
        }
    }
}
