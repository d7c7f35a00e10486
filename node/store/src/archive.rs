//! The archive as stores have it. See `docs/decisions/0026-archive-in-volumes.md`.
//!
//! A **volume** is a mailbox that belongs to nobody, with the mail that one store accepted in one month. Each message has a **record**,
//! which names the record before it by its hash. Both are items, with the number of the record as their uid: so bodies, full text and backups
//! need nothing of their own for the archive. No request but those here changes a volume.

mod filing;
mod record;

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_cluster::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    BodyHash, FolderId, MailboxId, Message, ModSeq, Request, Response, StoreError, Stores, Uid,
    UidSet,
};
pub(crate) use filing::Intake;
pub use filing::{Addressed, Arriving, Filing, Provenance, Reached};
pub use record::{Direction, Entry, Gap, Party, Recipient, Record, Recorded, Sought};

/// Level of the cluster from which on there is an archive.
pub const ARCHIVE_LEVEL: u32 = 12;
/// The folders of a volume.
pub(crate) const MESSAGES: &str = "INBOX";
pub(crate) const RECORDS: &str = "Records";
/// What the id of a volume begins with. No account has such an id.
const MARK: &[u8; 7] = b"archive";

impl MailboxId {
    /// Whether it is a volume of the archive.
    pub fn is_archive(self) -> bool {
        self.0.as_bytes().starts_with(MARK)
    }

    /// The id of a volume.
    pub(crate) fn volume(month: Month, unique: &[u8; 32]) -> Self {
        let parts = MARK.iter().copied().chain(month.0.to_be_bytes()).chain(*unique);
        let mut id = [0; 16];
        id.iter_mut().zip(parts).for_each(|(to, byte)| *to = byte);
        Self(Uuid::from_bytes(id))
    }

    /// The month of a volume. Where clocks differ it has some mail of the month before.
    pub fn month(self) -> Month {
        let id = self.0.as_bytes();
        Month(u16::from_be_bytes([id[7], id[8]]))
    }

    /// What the first record of a volume names as the one before it.
    pub fn first_link(self) -> BodyHash {
        BodyHash(*blake3::hash(self.0.as_bytes()).as_bytes())
    }
}

/// Months since January 1970, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(pub u16);

impl Month {
    /// The one that a time is in.
    pub fn of(at: Timestamp) -> Self {
        // years that begin in March have the leap day at their end; 400 of them have 146,097 days
        let days = at.0 / 86_400_000 + 719_468;
        let (era, day) = (days / 146_097, days % 146_097);
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let from_march = (5 * (day - (365 * year + year / 4 - year / 100)) + 2) / 153;
        let months = (era * 400 + year) * 12 + from_march + 2 - 1970 * 12;
        Self(u16::try_from(months).unwrap_or(u16::MAX))
    }
}

impl std::fmt::Display for Month {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{:02}", 1970 + self.0 / 12, self.0 % 12 + 1)
    }
}

/// A volume in a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Which.
    pub id: MailboxId,
    /// Where it is: [`Stores::store_of`] does not know.
    pub store: GroupId,
    /// The folder of its messages.
    pub folder: FolderId,
    /// Messages in it.
    pub messages: u32,
    /// Sum of their sizes in bytes.
    pub bytes: u64,
    /// Number of its last record; 0: none.
    pub last: Uid,
    /// Of its last change.
    pub modseq: ModSeq,
    /// New mail goes into it.
    pub is_open: bool,
}

/// A record as it is stored. Nothing of it is checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRow {
    /// Its number in the volume.
    pub number: Uid,
    /// When it was made.
    pub at: Timestamp,
    /// The name of its bytes.
    pub link: BodyHash,
    /// `None`: they are had by [`Request::Body`].
    pub bytes: Option<Bytes>,
    /// The message with the same number.
    pub message: Option<BodyHash>,
}

/// What [`Request::Archive`] asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ArchiveQuestion {
    /// → [`ArchiveAnswer::Volumes`].
    Volumes,
    /// Some records → [`ArchiveAnswer::Rows`].
    Rows {
        /// Where.
        volume: MailboxId,
        /// Among these.
        numbers: UidSet,
        /// The oldest first.
        ascending: bool,
        /// Only those that may match.
        sought: Option<Box<Sought>>,
        /// At most so many, and no more than [`Request::MAX_ITEMS`].
        limit: u32,
    },
}

/// What [`Request::ChangeArchive`] does → [`Response::Done`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ArchiveChange {
    /// Erases messages with their records, and adds a record that says so. [`crate::Refusal::Changed`] unless all of them are there.
    Erase {
        /// Where.
        volume: MailboxId,
        /// At most [`Request::MAX_ITEMS`].
        numbers: Vec<Uid>,
        /// What they were in the chain.
        gaps: Vec<Gap>,
    },
    /// Adds a record [`Recorded::Sealed`] to a volume.
    Seal(MailboxId),
    /// The next message begins a new volume.
    Close,
    /// Takes the next part of a volume from another store. What is here already is passed over.
    Take {
        /// Which.
        volume: MailboxId,
        /// [`Volume::modseq`] there.
        modseq: ModSeq,
        /// Ascending: number, time, and whether there is a message.
        rows: Vec<(Uid, Timestamp, bool)>,
        /// For each of them the record, and then the message.
        bodies: Vec<Message>,
    },
    /// Gives up a volume that another store has. [`crate::Refusal::Changed`] if it is open or goes on behind `last`.
    Leave {
        /// Which.
        volume: MailboxId,
        /// The last record that the other store has.
        last: Uid,
    },
}

/// Answers to [`ArchiveQuestion`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveAnswer {
    /// By id. They do not know their store.
    Volumes(Vec<Volume>),
    /// Records.
    Rows {
        /// In the order that was asked for; there may be none, and more behind them.
        rows: Vec<ArchiveRow>,
        /// Numbers that were not looked at.
        rest: UidSet,
    },
}

impl Stores {
    /// The volumes in all stores, the oldest month first. Every store has to answer, but those that are lost for good.
    pub async fn volumes(&self) -> Result<Vec<Volume>, StoreError> {
        let mut all = self.copies_of_volumes().await?;
        all.dedup_by_key(|volume| volume.id);
        Ok(all)
    }

    /// [`Stores::volumes`] with those that are on their way to another store twice, the more complete copy first.
    pub async fn copies_of_volumes(&self) -> Result<Vec<Volume>, StoreError> {
        if self.level() < ARCHIVE_LEVEL {
            return Ok(Vec::new());
        }
        let ask = async |store: GroupId| match self
            .request_in(store, Request::Archive(ArchiveQuestion::Volumes))
            .await?
        {
            Response::Archive(ArchiveAnswer::Volumes(found)) => {
                Ok(found.into_iter().map(move |volume| Volume { store, ..volume }))
            }
            other => Err(StoreError::Unavailable(format!("a wrong answer: {other:?}"))),
        };
        let mut all = Vec::new();
        for found in
            join_all(self.all().into_iter().filter(|one| !self.is_lost(*one)).map(ask)).await
        {
            all.extend(found?);
        }
        all.sort_by_key(|volume| (volume.id, std::cmp::Reverse((volume.last, volume.modseq))));
        Ok(all)
    }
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
            assert_eq!(Month::of(Timestamp(seconds * 1000 - 1)).to_string(), before);
            let of = Month::of(Timestamp(seconds * 1000));
            assert_eq!(MailboxId::volume(of, &[7; 32]).month().to_string(), month);
        }
    }
}
