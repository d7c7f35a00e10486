//! Reads the records and messages of a volume, verifying each against its hash.

use bytes::Bytes;
use posthouse_store::{
    ArchiveChange, ArchiveFilter, ArchiveRecord, ArchiveRow, BodyHash, CallError, MailboxId,
    Refusal, UidSet, Volume,
};

use crate::{Archive, ArchiveError, Result};

/// A record as read from the store.
pub(crate) struct RecordRow {
    pub(crate) stored: ArchiveRow,
    /// The encoded record, or empty if it cannot be read.
    pub(crate) bytes: Bytes,
    /// The decoded record, or `None` if it is damaged or was altered.
    pub(crate) record: Option<ArchiveRecord>,
}

/// Reads a set of records from a volume in batches.
pub(crate) struct RecordCursor<'a> {
    pub(crate) archive: &'a Archive,
    pub(crate) volume: Volume,
    /// The record numbers that remain to be read.
    pub(crate) numbers: UidSet,
    pub(crate) ascending: bool,
    pub(crate) filter: Option<&'a ArchiveFilter>,
}

pub(crate) fn hash(bytes: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(bytes).as_bytes())
}

/// Returns the inclusive range from `first` to `last`, which is empty if `last` is less than
/// `first`.
pub(crate) fn uid_range(first: u32, last: u32) -> UidSet {
    UidSet(Vec::from_iter((first <= last).then_some((first, last))))
}

impl RecordCursor<'_> {
    /// Returns the next batch, which may be empty, or `None` at the end. Damaged records are
    /// returned regardless of the filter.
    pub(crate) async fn next(&mut self, limit: u32) -> Result<Option<Vec<RecordRow>>> {
        if self.numbers.is_empty() {
            return Ok(None);
        }
        let store = self.archive.stores.in_store(self.volume.store);
        let numbers = self.numbers.clone();
        let (rows, rest) = store
            .archive_rows(self.volume.id, numbers, self.ascending, self.filter.cloned(), limit)
            .await
            .map_err(|error| volume_error(&self.volume, error))?;
        self.numbers = rest;
        let mut found = Vec::with_capacity(rows.len());
        for mut stored in rows {
            let bytes = match stored.bytes.take().filter(|bytes| hash(bytes) == stored.link) {
                Some(bytes) => bytes,
                // The row has no intact copy of the record, so the record is requested as a body.
                // It may be stored in the body log, or another replica may have an intact copy.
                None => match self.archive.body(&self.volume, stored.link).await {
                    Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => Bytes::new(),
                    other => other?,
                },
            };
            let record =
                ArchiveRecord::decode(&bytes).filter(|record| record.number == stored.number);
            if record.as_ref().zip(self.filter).is_none_or(|(one, filter)| filter.matches(one)) {
                found.push(RecordRow { stored, bytes, record });
            }
        }
        Ok(Some(found))
    }
}

fn volume_error(volume: &Volume, error: CallError) -> ArchiveError {
    match error {
        CallError::Refused(refusal) => ArchiveError::Unavailable(format!(
            "store {} failed a request for the archive volume of {}: {refusal}",
            volume.store.0,
            volume.id.month()
        )),
        CallError::Failed(error) => error.into(),
    }
}

impl Archive {
    /// Returns a cursor over the given records, oldest first.
    pub(crate) fn rows(&self, volume: Volume, numbers: UidSet) -> RecordCursor<'_> {
        RecordCursor { archive: self, volume, numbers, ascending: true, filter: None }
    }

    pub(crate) async fn volume(&self, id: MailboxId) -> Result<Volume> {
        let all = self.stores.volumes().await?;
        all.into_iter().find(|volume| volume.id == id).ok_or(ArchiveError::NotFound)
    }

    pub(crate) async fn change(&self, volume: &Volume, change: ArchiveChange) -> Result<()> {
        let changed = self.stores.in_store(volume.store).change_archive(change).await;
        changed.map_err(|error| volume_error(volume, error))
    }

    /// Reads a body, which the store has verified against its hash.
    pub(crate) async fn body(&self, volume: &Volume, body: BodyHash) -> Result<Bytes> {
        match self.stores.in_store(volume.store).mailbox(volume.id).body(body).await {
            Err(CallError::Refused(Refusal::NotFound)) => Err(ArchiveError::NotFound),
            result => result.map_err(|error| volume_error(volume, error)),
        }
    }
}
