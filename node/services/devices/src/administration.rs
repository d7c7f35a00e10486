//! Lists devices, and applies the decisions of administrators and users.

use posthouse_directory::{AccountId, Actor, Change, ChangeError, DocumentSpace};
use posthouse_store::CallError;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    AccessState, Device, DeviceKey, DeviceService, Policy, PolicyState, UserOptions, Wipe,
    record::{device_key, key_bytes, stored_key},
};

/// Who acts on a device: an administrator, the device's user, or the server, because the user has
/// left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = DeviceRequester)]
pub enum Requester {
    Administrator,
    Owner,
    Offboarding,
}

/// The reason why an action on a device has failed.
#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    #[error("there is no such device")]
    NotFound,
    #[error("the device cannot be removed while its wipe is pending")]
    WipePending,
    #[error("the device has no pending wipe")]
    NoPendingWipe,
    #[error("the device does not support an account-only wipe, which needs ActiveSync 16.1")]
    AccountWipeUnsupported,
    #[error("only an administrator can do this with the device")]
    Reserved,
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error(transparent)]
    Store(#[from] CallError),
}

/// Everything that is known about a device.
#[derive(Clone, Debug)]
pub struct DeviceStatus {
    pub key: DeviceKey,
    pub device: Device,
    pub access: AccessState,
    pub policy: PolicyState,
    pub wipe: Option<Wipe>,
    /// The command that the device has recently repeated in a loop.
    pub looping_command: Option<String>,
}

impl DeviceService {
    /// Returns the devices of one user or of all users, the most recently used first. If a store
    /// does not respond, its devices show the time at which their registration last changed.
    pub async fn list(&self, account: Option<AccountId>) -> Vec<DeviceStatus> {
        let activity = self.activity(account).await;
        let prefix = account.map(|account| account.0.as_bytes().to_vec()).unwrap_or_default();
        let status = |(key, mut device): (_, Device)| {
            activity.apply(key, &mut device);
            let key = device_key(key);
            DeviceStatus {
                key,
                access: self.access(key),
                policy: Policy::load(&self.directory, key.0).state(key, device.policy_key),
                wipe: self.wipe(key),
                looping_command: self.looping_command(key),
                device,
            }
        };
        let mut all: Vec<_> =
            self.directory.get_prefixed(&prefix).into_iter().map(status).collect();
        all.sort_by_key(|status| std::cmp::Reverse(status.device.last_sync));
        all
    }

    /// Returns the number of devices that wait for an administrator's decision.
    pub fn quarantined_count(&self) -> usize {
        let states = self.directory.get_all::<AccessState>();
        let quarantined = states.iter().filter(|(_, state)| *state == AccessState::Quarantined);
        quarantined.filter(|(key, _)| self.directory.account(device_key(*key).0).is_some()).count()
    }

    /// Allows, quarantines or blocks a device.
    pub async fn set_access(
        &self,
        actor: Actor,
        key: DeviceKey,
        access: AccessState,
    ) -> Result<(), DeviceError> {
        let _lock = self.lock_records(key.0).await?;
        let device = self.device(key).ok_or(DeviceError::NotFound)?;
        let stored = (access != AccessState::Allowed).then_some(&access);
        let text = format!("{} {}", access.name(), self.describe(key.0, &device));
        let changes = vec![Change::put_or_remove(stored_key(key), stored)];
        Ok(self.apply_audited(actor, changes, text).await?)
    }

    /// Removes a device with its sync state. If it connects again, it counts as a new device.
    pub async fn remove(
        &self,
        actor: Actor,
        requester: Requester,
        key: DeviceKey,
    ) -> Result<(), DeviceError> {
        let _lock = self.lock_records(key.0).await?;
        let device = self.device(key).ok_or(DeviceError::NotFound)?;
        self.check_wipe_owner(requester, key)?;
        // Otherwise a user could lift a block by removing the device and connecting it again.
        if requester == Requester::Owner && self.access(key) != AccessState::Allowed {
            return Err(DeviceError::Reserved);
        }
        if self.has_open_wipe(key) {
            return Err(DeviceError::WipePending);
        }
        self.remove_state(key).await?;
        let text = format!("removed {}", self.describe(key.0, &device));
        Ok(self.apply_audited(actor, self.removal(key), text).await?)
    }

    /// Returns the changes that remove the existing documents of a device from the directory.
    pub(crate) fn removal(&self, key: DeviceKey) -> Vec<Change> {
        use DocumentSpace as Space;
        let prefix = key_bytes(key);
        let remove_all = |space| {
            let documents = self.directory.documents(space, &prefix).into_iter();
            documents.map(move |(key, _)| Change::PutDocument { space, key, value: None })
        };
        [Space::Device, Space::DeviceSyncState, Space::DeviceAccess, Space::DeviceWipe]
            .into_iter()
            .flat_map(remove_all)
            .collect()
    }

    /// Turns ActiveSync on or off for one user.
    pub async fn set_user_enabled(
        &self,
        actor: Actor,
        account: AccountId,
        enabled: bool,
    ) -> Result<(), ChangeError> {
        let _lock = self.lock_records(account).await?;
        let options = UserOptions { disabled: !enabled, ..self.user_options(account) };
        let verb = if enabled { "enabled" } else { "disabled" };
        let text = format!("{verb} ActiveSync for {}", self.user_name(account));
        self.apply_audited(actor, vec![Change::put(account, &options)], text).await
    }
}
