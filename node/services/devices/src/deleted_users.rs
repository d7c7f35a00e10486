//! The devices of deleted users, which stay so that they can receive their wipe.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, ChangeError, DeletedDeviceUser};

use crate::{
    Device, DeviceId, DeviceKey, DeviceService, UnverifiedUser, UserOptions, record::device_key,
    system_actor,
};

/// How long the devices stay. Their acknowledgements cannot be verified, so no wipe ends earlier.
const RETENTION: Duration = Duration::from_hours(365 * 24);

impl DeviceService {
    /// Returns what is kept of a user who has been deleted and not restored.
    pub fn deleted_user(&self, account: AccountId) -> Option<DeletedDeviceUser> {
        let record = self.directory.get::<DeletedDeviceUser>(account).ok().flatten();
        record.filter(|_| self.directory.account(account).is_none())
    }

    /// Finds the device that has sent rejected credentials. If a present user has its name and id,
    /// it is that user's, so that a reassigned phone does not receive its former owner's wipe.
    pub fn unverified_device(&self, user: &UnverifiedUser, device: DeviceId) -> Option<DeviceKey> {
        let present = user.account.map(|account| (account, device));
        let present = present.filter(|key| self.device(*key).is_some() || self.has_wipe(*key));
        present.or_else(|| {
            let deleted = self.directory.get_all::<DeletedDeviceUser>().into_iter();
            let named = deleted.filter(|(_, record)| record.had_name(&user.name));
            named.map(|(account, _)| (account, device)).find(|key| self.has_wipe(*key))
        })
    }

    /// Forgets the deleted users who have no devices left, or were deleted long ago.
    pub(crate) async fn forget_deleted_users(&self, now: Timestamp) -> Result<(), ChangeError> {
        let now = self.directory.clock_status().adjust_for(now, RETENTION);
        for (account, record) in self.directory.get_all::<DeletedDeviceUser>() {
            let _lock = self.lock_records(account).await?;
            let devices = self.directory.get_prefixed::<Device>(account.0.as_bytes());
            let is_needed = !devices.is_empty() && now.since(record.deleted) < RETENTION;
            if is_needed || self.directory.account(account).is_some() {
                continue;
            }
            let mut changes = vec![
                Change::remove::<DeletedDeviceUser>(account),
                Change::remove::<UserOptions>(account),
            ];
            changes.extend(devices.iter().flat_map(|(key, _)| self.removal(device_key(*key))));
            let text =
                format!("stopped keeping the devices of the deleted user {}", record.address);
            self.apply_audited(system_actor(), changes, text).await?;
        }
        Ok(())
    }
}
