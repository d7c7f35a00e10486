//! The stored records of devices and users.
//!
//! The directory has no conditional write. What a device reports and what an administrator decides
//! are therefore separate documents, so that a device can never overwrite a decision.

use std::net::IpAddr;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Document, DocumentKey, DocumentSpace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{DeviceId, DeviceKey, DeviceService};

/// The maximum length of a text that a device reports, in characters.
const MAX_TEXT_LEN: usize = 128;

/// The key of a device's documents.
pub(crate) type StoredKey = (Uuid, Uuid);

pub(crate) fn stored_key((account, device): DeviceKey) -> StoredKey {
    (account.0, device.0)
}

pub(crate) fn device_key((account, device): StoredKey) -> DeviceKey {
    (AccountId(account), DeviceId(device))
}

/// Returns the encoded key, with which the keys of the device's sync state also begin.
pub(crate) fn key_bytes(key: DeviceKey) -> Vec<u8> {
    stored_key(key).encode()
}

/// What a device has reported. Nothing in it is verified.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Device {
    /// The id that the device has chosen.
    pub client_id: String,
    pub device_type: String,
    pub user_agent: String,
    /// The protocol version, such as `16.1`.
    pub protocol_version: String,
    /// Whether that version can remove the account without erasing the whole device.
    pub supports_account_wipe: bool,
    pub information: Option<DeviceInformation>,
    pub first_sync: Timestamp,
    /// The time of a recent request. The last request may be up to five minutes later.
    pub last_sync: Timestamp,
    /// The client address at `last_sync`.
    pub address: Option<IpAddr>,
    /// The last policy key of the device, or 0. It shows which policy the device has applied.
    pub policy_key: u32,
}

impl Document for Device {
    const SPACE: DocumentSpace = DocumentSpace::Device;
    type Key = StoredKey;
}

/// The description that a device sends of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeviceInformation {
    pub model: String,
    /// The name that the user has given to the device.
    pub name: String,
    pub os: String,
}

/// Limits a text from a device, and removes its control characters.
pub(crate) fn bounded(text: &str) -> String {
    text.trim().chars().filter(|c| !c.is_control()).take(MAX_TEXT_LEN).collect()
}

/// Whether a device may synchronise. A quarantined device sees its folders but no items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = DeviceAccessState)]
pub enum AccessState {
    Allowed,
    Quarantined,
    Blocked,
}

impl AccessState {
    /// Returns the name that the API and the logs use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Quarantined => "quarantined",
            Self::Blocked => "blocked",
        }
    }
}

/// An allowed device has no such document.
impl Document for AccessState {
    const SPACE: DocumentSpace = DocumentSpace::DeviceAccess;
    type Key = StoredKey;
}

/// The ActiveSync options of one user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserOptions {
    /// Whether an administrator has turned ActiveSync off for this user.
    pub disabled: bool,
    /// The end of the last protocol trace.
    pub trace_until: Option<Timestamp>,
    /// The end of the last trace that was stopped. Stopping clears `trace_until`, so that the trace
    /// does not continue on a node whose clock is behind.
    pub trace_stopped: Option<Timestamp>,
    /// Whether the devices have had their wipe request since the user left. The request is made
    /// only once, so that an administrator can cancel it.
    pub leaver_wipe_requested: bool,
}

impl Document for UserOptions {
    const SPACE: DocumentSpace = DocumentSpace::DeviceUser;
    type Key = AccountId;
}

impl DeviceService {
    /// Returns the record of a device. An unreadable record is replaced at the next request.
    pub fn device(&self, key: DeviceKey) -> Option<Device> {
        self.directory.get(stored_key(key)).ok().flatten()
    }

    /// Returns the access state of a device. An unreadable state blocks it.
    pub(crate) fn access(&self, key: DeviceKey) -> AccessState {
        let stored = self.directory.get(stored_key(key));
        stored.unwrap_or(Some(AccessState::Blocked)).unwrap_or(AccessState::Allowed)
    }

    /// Returns the options of a user. Unreadable options turn ActiveSync off.
    pub fn user_options(&self, account: AccountId) -> UserOptions {
        match self.directory.get(account) {
            Ok(options) => options.unwrap_or_default(),
            Err(_) => UserOptions { disabled: true, ..UserOptions::default() },
        }
    }
}
