//! The records by which `vacation` and `duplicate` recognise later messages.
//! They are documents of the mailbox.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory, Document, DocumentSpace};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_filter::rules::DuplicateId;
use posthouse_store::{CallError, CallResult, DeliveryId, DocumentKeys, ModSeq, Refusal};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The ephemeral space of the directory in which earlier releases kept the records.
const FORMER_SPACE: &str = "mail rules";

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Record {
    /// The first delivery with this id, whose retry is not a duplicate. It has the form of a UUID,
    /// because few JSON readers accept a number of 128 bits.
    delivery: Uuid,
    expires: Timestamp,
}

impl Record {
    fn delivery(self) -> DeliveryId {
        DeliveryId(self.delivery.as_u128())
    }
}

impl Document for Record {
    const SPACE: DocumentSpace = DocumentSpace::DuplicateRecord;
    type Key = Vec<u8>;
}

pub(crate) struct DuplicateRecords {
    directory: Directory,
}

fn record_key(owner: AccountId, id: &str) -> Vec<u8> {
    let hash = blake3::hash(id.as_bytes());
    [owner.0.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
}

/// Returns whether the record was stored. A mailbox that has no room for it still gets its mail, but
/// new senders receive no reply.
async fn store_in_mailbox(
    documents: MailboxDocuments<'_>,
    key: &[u8],
    record: Record,
    version: ModSeq,
) -> CallResult<bool> {
    let write = ConditionalWrite {
        space: Record::SPACE,
        key: key.to_vec(),
        version,
        value: serde_json::to_string(&record).ok(),
        expires: Some(record.expires),
    };
    match documents.write_if(write).await {
        Err(CallError::Refused(Refusal::DocumentsFull(_))) => Ok(false),
        result => result,
    }
}

impl DuplicateRecords {
    pub(crate) fn new(directory: Directory) -> Self {
        Self { directory }
    }

    /// Returns whether another delivery has recorded this id.
    pub(super) async fn is_duplicate(
        &self,
        documents: MailboxDocuments<'_>,
        id: &str,
        delivery: DeliveryId,
    ) -> CallResult<bool> {
        let (first, _) = self.read(documents, &record_key(documents.owner(), id)).await?;
        Ok(first.is_some_and(|first| first != delivery))
    }

    /// Records an id, and returns whether this delivery may perform the actions that must happen
    /// only once.
    pub(super) async fn claim(
        &self,
        documents: MailboxDocuments<'_>,
        id: &DuplicateId,
        delivery: DeliveryId,
    ) -> CallResult<bool> {
        let key = record_key(documents.owner(), &id.id);
        let (first, version) = self.read(documents, &key).await?;
        let expires = self.now().after(Duration::from_secs(id.seconds));
        if first.is_none() || id.renew {
            let record = Record { delivery: Uuid::from_u128(first.unwrap_or(delivery).0), expires };
            if store_in_mailbox(documents, &key, record, version).await? {
                return Ok(true);
            }
        }
        Ok(self.read(documents, &key).await?.0 == Some(delivery))
    }

    /// Returns the first delivery with an id, and the version of its document.
    async fn read(
        &self,
        documents: MailboxDocuments<'_>,
        key: &[u8],
    ) -> CallResult<(Option<DeliveryId>, ModSeq)> {
        let stored = documents.select(Record::SPACE, DocumentKeys::Exact(key.to_vec())).await?;
        let version = stored.iter().next().map_or(0, |(_, document)| document.version);
        let record = stored.get::<Record>(key.to_vec()).ok().flatten();
        let first = record.filter(|record| record.expires > self.now()).map(Record::delivery);
        Ok((first.or_else(|| self.former_record(key)), version))
    }

    fn now(&self) -> Timestamp {
        self.directory.environment().clock.now()
    }

    /// Reads a record of an earlier release, which stays valid until it expires.
    fn former_record(&self, key: &[u8]) -> Option<DeliveryId> {
        let stored = self.directory.ephemeral(FORMER_SPACE, key)?;
        Some(DeliveryId(u128::from_be_bytes(*stored.first_chunk()?)))
    }
}
