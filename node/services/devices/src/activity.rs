//! When and from where devices last connected. This changes all day, so it is a document of the
//! user's mailbox, while the registration in the directory changes only with the device itself.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use futures_util::future::join_all;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, Change, Document, DocumentSpace};
use posthouse_documents::{DocumentSet, MailboxDocuments};
use posthouse_store::{CallResult, DocumentKeys, MailboxId};
use serde::{Deserialize, Serialize};

use crate::{
    Device, DeviceKey, DeviceService,
    record::{StoredKey, key_bytes, stored_key},
    system_actor,
};

/// The resolution of [`Device::last_sync`].
const LAST_SYNC_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// The time for which a list of devices waits for a store.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// A recent request of a device.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct DeviceActivity {
    at: Timestamp,
    address: Option<IpAddr>,
}

impl Document for DeviceActivity {
    const SPACE: DocumentSpace = DocumentSpace::DeviceActivity;
    type Key = StoredKey;
}

/// The activity that the stores have reported.
#[derive(Default)]
pub(crate) struct KnownActivity {
    devices: HashMap<StoredKey, DeviceActivity>,
    /// The stores that did not respond.
    pub(crate) unknown: Vec<GroupId>,
}

impl KnownActivity {
    /// Updates the time and address of a registration, if the device has connected since.
    pub(crate) fn apply(&self, key: StoredKey, device: &mut Device) {
        if let Some(activity) = self.devices.get(&key).filter(|one| one.at > device.last_sync) {
            device.last_sync = activity.at;
            device.address = activity.address;
        }
    }
}

impl DeviceService {
    pub(crate) fn documents(&self, account: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, account)
    }

    pub(crate) fn store_of(&self, account: AccountId) -> GroupId {
        self.stores.store_of(MailboxId(account.0))
    }

    /// Records a request in the background, unless this node has recorded a recent one.
    pub(crate) fn note_activity(self: &Arc<Self>, key: DeviceKey, known: &Device, seen: &Device) {
        let is_recent = |at: Timestamp| {
            u128::from(seen.last_sync.0.abs_diff(at.0)) < LAST_SYNC_INTERVAL.as_millis()
        };
        {
            let mut memory = self.memory.lock();
            let recorded = &mut memory.device(key, self.env.clock.monotonic()).activity_recorded;
            if is_recent(known.last_sync) || is_recent(*recorded) {
                return;
            }
            *recorded = seen.last_sync;
        }
        let activity = DeviceActivity { at: seen.last_sync, address: seen.address };
        let change = Change::put(stored_key(key), &activity);
        let service = self.clone();
        tokio::spawn(async move {
            if let Err(error) = service.documents(key.0).change(system_actor(), change).await {
                tracing::debug!(%error, "cannot record the activity of a device");
            }
        });
    }

    /// Reads the activity of one user's devices, or of all devices.
    pub(crate) async fn activity(&self, account: Option<AccountId>) -> KnownActivity {
        let stores = &self.stores.with_timeout(STORE_TIMEOUT);
        let directory = &self.directory;
        let read = |store| match account {
            Some(id) => MailboxDocuments::new(directory, stores, id).load(DeviceActivity::SPACE),
            None => DocumentSet::of_store(directory, stores, store, DeviceActivity::SPACE),
        };
        let ids = account.map_or_else(|| stores.all(), |account| vec![self.store_of(account)]);
        let results = join_all(ids.iter().copied().map(read)).await;
        let mut known = KnownActivity::default();
        for (store, result) in ids.into_iter().zip(results) {
            match result {
                Ok(documents) => known.devices.extend(documents.get_all::<DeviceActivity>()),
                Err(_) => known.unknown.push(store),
            }
        }
        known
    }

    /// Removes the sync state and the activity of a device.
    pub(crate) async fn remove_state(&self, key: DeviceKey) -> CallResult<()> {
        if self.directory.account(key.0).is_none() {
            // The mailbox may have been deleted too.
            return Ok(());
        }
        let documents = self.documents(key.0);
        let mut changes = Vec::new();
        for space in [DocumentSpace::DeviceSyncState, DocumentSpace::DeviceActivity] {
            let stored = documents.select(space, DocumentKeys::Prefix(key_bytes(key))).await?;
            let keys = stored.iter().map(|(key, _)| key.clone());
            changes.extend(keys.map(|key| Change::PutDocument { space, key, value: None }));
        }
        match changes.is_empty() {
            true => Ok(()),
            false => documents.change(system_actor(), Change::All(changes)).await,
        }
    }
}
