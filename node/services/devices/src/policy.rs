//! The device policy and its keys.
//!
//! A policy key is a hash of the policy, the device and the stage of provisioning. Every node can
//! therefore check it without stored state, and a change of the policy invalidates it.

use posthouse_directory::{AccountId, Directory};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{DeviceKey, record::key_bytes};

/// The requirements that devices must enforce. It contains exactly what devices are sent, because a
/// key that depended on anything else would make them provision again for no reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// The requirements for the PIN, or `None` if no PIN is required.
    pub pin: Option<PinPolicy>,
    pub requires_encryption: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinPolicy {
    pub min_length: u64,
    pub allows_simple: bool,
    /// The longest inactivity before the device locks itself, or 0 for no limit.
    pub lock_minutes: u64,
}

/// What a policy key proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyStage {
    /// The device has received the policy.
    Temporary = 0,
    /// The device has reported that it enforces the policy.
    Applied = 1,
    /// The device has reported that it enforces only a part of the policy, or none of it.
    Partial = 2,
}

/// How far a device enforces the current policy, according to its own report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = DevicePolicyState)]
pub enum PolicyState {
    NotRequired,
    Applied,
    Partial,
    NotApplied,
}

impl Policy {
    /// Returns the policy that the account rules or the settings define for a user.
    pub fn load(directory: &Directory, user: AccountId) -> Self {
        let policy = directory.device_policy(user);
        let pin = policy.pin_required.then_some(PinPolicy {
            min_length: policy.pin_min_length,
            allows_simple: policy.allow_simple_pin,
            lock_minutes: policy.lock_minutes,
        });
        Self { pin, requires_encryption: policy.encryption_required }
    }

    /// Returns whether the policy requires nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the policy key of a device. It is never 0, which means that a device has no key.
    pub fn key(&self, device: DeviceKey, stage: KeyStage) -> u32 {
        let mut hasher = blake3::Hasher::new_derive_key("posthouse device policy key");
        hasher.update(&key_bytes(device)).update(&[u8::from(self.requires_encryption)]);
        if let Some(pin) = self.pin {
            for value in [pin.min_length, u64::from(pin.allows_simple), pin.lock_minutes] {
                hasher.update(&value.to_be_bytes());
            }
        }
        let mut hash = [0; 4];
        hasher.finalize_xof().fill(&mut hash);
        // The key fits in a signed 32-bit integer, and the keys of two stages always differ.
        (u32::from_be_bytes(hash) >> 2) + 1 + stage as u32
    }

    /// Returns the state of a device that presents `policy_key`.
    pub fn state(&self, device: DeviceKey, policy_key: u32) -> PolicyState {
        if self.is_empty() {
            PolicyState::NotRequired
        } else if policy_key == self.key(device, KeyStage::Applied) {
            PolicyState::Applied
        } else if policy_key == self.key(device, KeyStage::Partial) {
            PolicyState::Partial
        } else {
            PolicyState::NotApplied
        }
    }
}
