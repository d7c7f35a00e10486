//! The records by which `vacation` and `duplicate` recognise later messages.
//!
//! They are documents of the mailbox. Below the level of those, they are ephemeral entries of the
//! directory, which stay valid until they expire. While the directory is read-only, this node keeps
//! them in memory, so that delivery continues.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory, Document, DocumentSpace,
};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_filter::rules::DuplicateId;
use posthouse_store::{CallError, CallResult, DeliveryId, DocumentKeys, ModSeq, Refusal};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The ephemeral key space of the records.
const SPACE: &str = "mail rules";
/// The maximum number of records in memory. Beyond it, new senders receive no reply.
const MAX_LOCAL_RECORDS: usize = 50_000;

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
    local: Mutex<HashMap<Vec<u8>, Record>>,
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
        Self { directory, local: Mutex::default() }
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
            let is_stored = match documents.is_in_store() {
                true => store_in_mailbox(documents, &key, record, version).await?,
                false => self.store(&key, record, first.is_none()).await,
            };
            if is_stored {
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
        Ok((first.or_else(|| self.first_delivery(key)), version))
    }

    fn now(&self) -> Timestamp {
        self.directory.environment().clock.now()
    }

    fn first_delivery(&self, key: &[u8]) -> Option<DeliveryId> {
        if let Some(stored) = self.directory.ephemeral(SPACE, key) {
            return Some(DeliveryId(u128::from_be_bytes(*stored.first_chunk()?)));
        }
        let record = *self.local.lock().get(key)?;
        (record.expires > self.now()).then_some(record.delivery())
    }

    /// Returns whether the record was stored.
    async fn store(&self, key: &[u8], record: Record, only_new: bool) -> bool {
        if self.directory.read_only_reason().is_none() {
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: key.to_vec(),
                value: Some(record.delivery().0.to_be_bytes().to_vec()),
                expires: record.expires,
                only_new,
            };
            match self.directory.change(Actor::System("mail rules".to_owned()), change).await {
                Ok(()) => return true,
                Err(ChangeError::Refused(ChangeRefusedError::Exists)) => return false,
                Err(error) => {
                    tracing::debug!(target: "debug", %error, "cannot replicate a Sieve record")
                }
            }
        }
        self.store_locally(key, record, only_new)
    }

    fn store_locally(&self, key: &[u8], record: Record, only_new: bool) -> bool {
        let now = self.now();
        let mut local = self.local.lock();
        if local.len() >= MAX_LOCAL_RECORDS {
            local.retain(|_, known| known.expires > now);
        }
        let is_accepted = match local.get(key) {
            Some(known) => !only_new || known.expires <= now,
            None => local.len() < MAX_LOCAL_RECORDS,
        };
        if is_accepted {
            local.insert(key.to_vec(), record);
        }
        is_accepted
    }
}
