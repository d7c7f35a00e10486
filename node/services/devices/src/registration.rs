//! Creates and updates the records of devices.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{AccountId, Change, ChangeError, DocumentSpace, key};
use tokio::sync::MutexGuard;

use crate::{
    AccessState, Device, DeviceInformation, DeviceKey, DeviceRequest, DeviceService,
    record::{bounded, stored_key},
    system_actor,
};

pub(crate) const RECORD_LOCKS: usize = 32;
/// The shortest interval between two updates of a record by one node. It limits the writes that a
/// client causes by varying its description.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_secs(10);

impl DeviceService {
    /// Registers the device of a request, or updates its record in the background. Returns false if
    /// the device is new and the user may have no more devices.
    pub(crate) async fn note_request(
        self: &Arc<Self>,
        request: &DeviceRequest<'_>,
    ) -> Result<bool, ChangeError> {
        let (key, seen) = (request.key, self.record_from(request));
        let Some(known) = self.device(key) else { return self.register(key, seen).await };
        self.note_activity(key, &known, &seen);
        if has_new_facts(&known, &seen) && self.directory.has_quorum() && self.may_update(key) {
            let service = self.clone();
            tokio::spawn(async move {
                let update = service.update(key, |known| *known = merged(known, seen));
                if let Err(error) = update.await {
                    tracing::debug!(%error, "cannot update a device record");
                }
            });
        }
        Ok(true)
    }

    fn record_from(&self, request: &DeviceRequest<'_>) -> Device {
        let now = self.directory.clock_status().stamp();
        Device {
            client_id: bounded(request.client_id),
            device_type: bounded(request.device_type),
            user_agent: bounded(request.user_agent),
            protocol_version: bounded(request.protocol_version),
            supports_account_wipe: request.supports_account_wipe,
            information: None,
            first_sync: now,
            last_sync: now,
            address: Some(request.address),
            policy_key: request.policy_key.unwrap_or(0),
        }
    }

    fn may_update(&self, key: DeviceKey) -> bool {
        let now = self.env.clock.monotonic();
        let mut memory = self.memory.lock();
        let next_update = &mut memory.device(key, now).next_update;
        let is_due = *next_update <= now;
        if is_due {
            *next_update = now + MIN_UPDATE_INTERVAL;
        }
        is_due
    }

    async fn register(&self, key: DeviceKey, device: Device) -> Result<bool, ChangeError> {
        let _lock = self.lock_records(key.0).await?;
        // Another request or another node may have registered the device in the meantime.
        if self.device(key).is_some() {
            return Ok(true);
        }
        let mut changes = vec![Change::put(stored_key(key), &device)];
        // The record is unreadable. It is replaced, and the access state is kept.
        if self.directory.contains::<Device>(stored_key(key)) {
            return self
                .directory
                .change(system_actor(), Change::All(changes))
                .await
                .map(|()| true);
        }
        let count = self.directory.documents(DocumentSpace::Device, key.0.0.as_bytes()).len();
        if count as u64 >= self.directory.integer(key::ACTIVESYNC_MAX_DEVICES) {
            self.log_device_limit(key.0, &device);
            return Ok(false);
        }
        let access = self.access_of_new_devices();
        if access != AccessState::Allowed {
            changes.push(Change::put(stored_key(key), &access));
        }
        self.directory.change(system_actor(), Change::All(changes)).await?;
        tracing::info!(target: "security", from = device.address.map(tracing::field::display), access = access.name(),
            "registered {}", self.describe(key.0, &device));
        Ok(true)
    }

    fn log_device_limit(&self, account: AccountId, device: &Device) {
        let is_repeated = std::mem::replace(&mut self.memory.lock().user(account).at_limit, true);
        if !is_repeated {
            tracing::warn!(target: "security", from = device.address.map(tracing::field::display),
                "refused {}: the user has reached activesync.max_devices",
                self.describe(account, device));
        }
    }

    pub(crate) fn access_of_new_devices(&self) -> AccessState {
        match self.directory.text(key::ACTIVESYNC_NEW_DEVICES).as_str() {
            "allow" => AccessState::Allowed,
            "quarantine" => AccessState::Quarantined,
            _ => AccessState::Blocked,
        }
    }

    /// Stores the description that a device has sent of itself.
    pub async fn set_information(
        &self,
        key: DeviceKey,
        DeviceInformation { model, name, os }: &DeviceInformation,
    ) -> Result<(), ChangeError> {
        let information =
            Some(DeviceInformation { model: bounded(model), name: bounded(name), os: bounded(os) });
        if self.device(key).is_some_and(|device| device.information == information) {
            return Ok(());
        }
        self.update(key, |device| device.information = information).await
    }

    /// Stores the policy key that a device has earned with its report.
    pub async fn set_policy_key(&self, key: DeviceKey, policy_key: u32) -> Result<(), ChangeError> {
        self.update(key, |device| device.policy_key = policy_key).await
    }

    /// Edits the record of a device, if it has one.
    async fn update(
        &self,
        key: DeviceKey,
        edit: impl FnOnce(&mut Device),
    ) -> Result<(), ChangeError> {
        let _lock = self.lock_records(key.0).await?;
        let Some(before) = self.device(key) else { return Ok(()) };
        let mut device = before.clone();
        edit(&mut device);
        if device == before {
            return Ok(());
        }
        self.directory.change(system_actor(), Change::put(stored_key(key), &device)).await
    }

    /// Excludes this node's other writers of a user's records, and brings the replica up to date.
    pub(crate) async fn lock_records(
        &self,
        account: AccountId,
    ) -> Result<MutexGuard<'_, ()>, ChangeError> {
        // The barrier comes first, so that requests do not queue for the lock without a quorum.
        self.directory.catch_up().await?;
        let index = (account.0.as_u128() % RECORD_LOCKS as u128) as usize;
        Ok(self.record_locks[index].lock().await)
    }
}

/// Returns the record `known` with the facts of a later request.
fn merged(known: &Device, seen: Device) -> Device {
    Device {
        client_id: known.client_id.clone(),
        information: known.information.clone(),
        first_sync: known.first_sync,
        policy_key: if seen.policy_key == 0 { known.policy_key } else { seen.policy_key },
        ..seen
    }
}

/// Returns whether more than the time and the address differ.
fn has_new_facts(known: &Device, seen: &Device) -> bool {
    let same_time = Device { last_sync: known.last_sync, address: known.address, ..seen.clone() };
    merged(known, same_time) != *known
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use super::*;

    #[test]
    fn record_is_written_only_for_new_facts() {
        let known = Device {
            information: Some(DeviceInformation::default()),
            policy_key: 7,
            ..Device::default()
        };
        let after =
            |seconds: u64| Device { last_sync: Timestamp(seconds * 1000), ..Device::default() };
        assert!(!has_new_facts(&known, &after(300)));
        assert!(!has_new_facts(
            &known,
            &Device { address: Some([192, 0, 2, 1].into()), ..after(1) }
        ));
        assert!(has_new_facts(&known, &Device { user_agent: "new".into(), ..after(1) }));
        assert!(has_new_facts(&known, &Device { policy_key: 8, ..after(1) }));
        assert_eq!(merged(&known, after(300)), Device { last_sync: Timestamp(300_000), ..known });
    }
}
