//! The records by which `vacation` and `duplicate` recognise later messages.
//!
//! They are stored in the directory. While it is read-only, as in a site that is cut off, this node
//! keeps them in memory, so that delivery continues. A restart or another node can then repeat a
//! reply or miss a duplicate, but only once.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory};
use posthouse_filter::rules::DuplicateId;
use posthouse_store::DeliveryId;

/// The ephemeral key space of the records.
const SPACE: &str = "mail rules";
/// The maximum number of records in memory. Beyond it, new senders receive no reply.
const MAX_LOCAL_RECORDS: usize = 50_000;

#[derive(Clone, Copy)]
struct Record {
    /// The first delivery with this id, whose retry is not a duplicate.
    delivery: DeliveryId,
    expires: Timestamp,
}

pub(crate) struct DuplicateRecords {
    directory: Directory,
    local: Mutex<HashMap<Vec<u8>, Record>>,
}

fn record_key(owner: AccountId, id: &str) -> Vec<u8> {
    let hash = blake3::hash(id.as_bytes());
    [owner.0.as_bytes().as_slice(), hash.as_bytes().get(..16).unwrap_or_default()].concat()
}

impl DuplicateRecords {
    pub(crate) fn new(directory: Directory) -> Self {
        Self { directory, local: Mutex::default() }
    }

    /// Returns whether another delivery has recorded this id.
    pub(super) fn is_duplicate(&self, owner: AccountId, id: &str, delivery: DeliveryId) -> bool {
        self.first_delivery(&record_key(owner, id)).is_some_and(|first| first != delivery)
    }

    /// Records an id, and returns whether this delivery may perform the actions that must happen
    /// only once.
    pub(super) async fn claim(
        &self,
        owner: AccountId,
        id: &DuplicateId,
        delivery: DeliveryId,
    ) -> bool {
        let key = record_key(owner, &id.id);
        let first = self.first_delivery(&key);
        let expires = self.now().after(Duration::from_secs(id.seconds));
        if first.is_none() || id.renew {
            let record = Record { delivery: first.unwrap_or(delivery), expires };
            if self.store(&key, record, first.is_none()).await {
                return true;
            }
        }
        self.first_delivery(&key) == Some(delivery)
    }

    fn now(&self) -> Timestamp {
        self.directory.environment().clock.now()
    }

    fn first_delivery(&self, key: &[u8]) -> Option<DeliveryId> {
        if let Some(stored) = self.directory.ephemeral(SPACE, key) {
            return Some(DeliveryId(u128::from_be_bytes(*stored.first_chunk()?)));
        }
        let record = *self.local.lock().get(key)?;
        (record.expires > self.now()).then_some(record.delivery)
    }

    /// Returns whether the record was stored.
    async fn store(&self, key: &[u8], record: Record, only_new: bool) -> bool {
        if self.directory.read_only_reason().is_none() {
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: key.to_vec(),
                value: Some(record.delivery.0.to_be_bytes().to_vec()),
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
