//! Reading records and messages of a volume, each compared with its hash.

use bytes::Bytes;
use posthouse_store::{
    ArchiveAnswer, ArchiveChange, ArchiveQuestion, ArchiveRow, BodyHash, MailboxId, Record,
    Refusal, Request, Response, Sought, UidSet, Volume,
};

use crate::{Archive, ArchiveError, Result};

/// A record as it was found.
pub(crate) struct Row {
    pub(crate) stored: ArchiveRow,
    /// Empty if they cannot be had.
    pub(crate) bytes: Bytes,
    /// `None`: it is not what it was.
    pub(crate) record: Option<Record>,
}

/// Some records of a volume, read in portions.
pub(crate) struct Rows<'a> {
    pub(crate) archive: &'a Archive,
    pub(crate) volume: Volume,
    /// What is left.
    pub(crate) numbers: UidSet,
    pub(crate) ascending: bool,
    pub(crate) sought: Option<&'a Sought>,
}

pub(crate) fn hash(bytes: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(bytes).as_bytes())
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// From `first` to `last`; none if that is before it.
pub(crate) fn between(first: u32, last: u32) -> UidSet {
    UidSet(Vec::from_iter((first <= last).then_some((first, last))))
}

impl Rows<'_> {
    /// The next ones, which may be none; `None` at the end. Those that are not what they were come whatever is sought.
    pub(crate) async fn next(&mut self, limit: u32) -> Result<Option<Vec<Row>>> {
        if self.numbers.is_empty() {
            return Ok(None);
        }
        let question = ArchiveQuestion::Rows {
            volume: self.volume.id,
            numbers: self.numbers.clone(),
            ascending: self.ascending,
            sought: self.sought.cloned().map(Box::new),
            limit,
        };
        let answer = self.archive.ask(&self.volume, Request::Archive(question)).await?;
        let Response::Archive(ArchiveAnswer::Rows { rows, rest }) = answer else {
            return Err(wrong_answer());
        };
        self.numbers = rest;
        let mut found = Vec::with_capacity(rows.len());
        for mut stored in rows {
            let bytes = match stored.bytes.take().filter(|bytes| hash(bytes) == stored.link) {
                Some(bytes) => bytes,
                // it lies in the body log, or another replica may have it undamaged
                None => match self.archive.body(&self.volume, stored.link).await {
                    Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => Bytes::new(),
                    other => other?,
                },
            };
            let record = Record::decode(&bytes).filter(|record| record.number == stored.number);
            if record.as_ref().zip(self.sought).is_none_or(|(one, sought)| sought.matches(one)) {
                found.push(Row { stored, bytes, record });
            }
        }
        Ok(Some(found))
    }
}

pub(crate) fn wrong_answer() -> ArchiveError {
    ArchiveError::Unavailable("a store gave a wrong answer".into())
}

impl Archive {
    /// These records, the oldest first.
    pub(crate) fn rows(&self, volume: Volume, numbers: UidSet) -> Rows<'_> {
        Rows { archive: self, volume, numbers, ascending: true, sought: None }
    }

    pub(crate) async fn volume(&self, id: MailboxId) -> Result<Volume> {
        let all = self.stores.volumes().await?;
        all.into_iter().find(|volume| volume.id == id).ok_or(ArchiveError::NotFound)
    }

    pub(crate) async fn ask(&self, volume: &Volume, request: Request) -> Result<Response> {
        let is_body = matches!(request, Request::Body { .. });
        match self.stores.request_in(volume.store, request).await? {
            Response::Refused(Refusal::NotFound) if is_body => Err(ArchiveError::NotFound),
            Response::Refused(refusal) => Err(ArchiveError::Unavailable(format!(
                "store {} does not answer for the archive of {}: {refusal}",
                volume.store.0,
                volume.id.month()
            ))),
            answer => Ok(answer),
        }
    }

    pub(crate) async fn change(&self, volume: &Volume, change: ArchiveChange) -> Result<()> {
        self.ask(volume, Request::ChangeArchive(change)).await.map(drop)
    }

    /// The store has compared the bytes with their hash.
    pub(crate) async fn body(&self, volume: &Volume, body: BodyHash) -> Result<Bytes> {
        match self.ask(volume, Request::Body { mailbox: volume.id, body }).await? {
            Response::Body(bytes) => Ok(bytes),
            _ => Err(wrong_answer()),
        }
    }
}
