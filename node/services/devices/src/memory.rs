//! What a node remembers about devices without replicating it. All of it is bounded, and losing it
//! costs a device at most one more request.

use std::{collections::HashMap, time::Duration};

use posthouse_directory::AccountId;

use crate::{DeviceId, DeviceKey, DeviceService, loops::LoopDetector};

/// This exceeds the largest value of `activesync.max_devices`, because refused devices count too.
const MAX_DEVICES_PER_USER: usize = 128;
const MAX_SYNC_KEYS_PER_DEVICE: usize = 4096;
/// How long an unused entry is kept.
const RETENTION: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(crate) struct Memory(HashMap<AccountId, UserMemory>);

#[derive(Default)]
pub(crate) struct UserMemory {
    devices: HashMap<DeviceId, DeviceMemory>,
    /// Whether the refusal of a device over the limit has been logged since the last pruning.
    pub(crate) at_limit: bool,
}

/// The times are those of the monotonic clock.
#[derive(Default)]
pub(crate) struct DeviceMemory {
    last_used: Duration,
    /// The earliest time at which this node updates the device's record again.
    pub(crate) next_update: Duration,
    /// The wall-clock time of the last request that this node has recorded.
    pub(crate) activity_recorded: posthouse_cluster::Timestamp,
    pub(crate) loops: LoopDetector,
    sync_keys: HashMap<String, String>,
}

impl Memory {
    pub(crate) fn user(&mut self, account: AccountId) -> &mut UserMemory {
        self.0.entry(account).or_default()
    }

    /// Returns the entry of a device. A new entry may displace the user's least recently used one.
    pub(crate) fn device(&mut self, (account, id): DeviceKey, now: Duration) -> &mut DeviceMemory {
        let devices = &mut self.user(account).devices;
        if devices.len() >= MAX_DEVICES_PER_USER
            && !devices.contains_key(&id)
            && let Some((&oldest, _)) = devices.iter().min_by_key(|(_, device)| device.last_used)
        {
            devices.remove(&oldest);
        }
        let device = devices.entry(id).or_default();
        device.last_used = now;
        device
    }

    pub(crate) fn prune(&mut self, monotonic: Duration) {
        self.0.retain(|_, user| {
            user.at_limit = false;
            user.devices.retain(|_, device| monotonic.saturating_sub(device.last_used) < RETENTION);
            !user.devices.is_empty()
        });
    }
}

impl DeviceService {
    /// Remembers in memory the sync key that this node has last given to a device for a collection.
    pub fn note_sync_key(&self, device: DeviceKey, collection: &str, key: &str) {
        let mut memory = self.memory.lock();
        let keys = &mut memory.device(device, self.env.clock.monotonic()).sync_keys;
        if keys.len() >= MAX_SYNC_KEYS_PER_DEVICE && !keys.contains_key(collection) {
            keys.clear();
        }
        keys.insert(collection.to_owned(), key.to_owned());
    }

    /// Returns the pairs of collection and sync key that this node has noted.
    pub fn local_sync_keys(&self, device: DeviceKey) -> Vec<(String, String)> {
        let mut memory = self.memory.lock();
        memory.device(device, self.env.clock.monotonic()).sync_keys.clone().into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn changing_device_ids_displace_the_oldest_entries_and_unused_entries_expire() {
        let (mut memory, account) = (Memory::default(), AccountId(Uuid::nil()));
        let id = |number: u64| DeviceId(Uuid::from_u128(number.into()));
        for number in 0..1000 {
            memory.device((account, id(number)), Duration::from_secs(number));
        }
        let devices = &memory.user(account).devices;
        assert_eq!(devices.len(), MAX_DEVICES_PER_USER);
        assert!(devices.contains_key(&id(999)) && !devices.contains_key(&id(0)));
        memory.prune(RETENTION + Duration::from_secs(998));
        assert_eq!(memory.user(account).devices.len(), 1);
        memory.prune(RETENTION * 2);
        assert!(memory.0.is_empty());
    }
}
