//! The admin API's requests and responses for mobile devices.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

pub use crate::{
    AccessState as DeviceAccessState, PolicyState as DevicePolicyState,
    Requester as DeviceRequester, WipeKind as DeviceWipeKind, WipeState as DeviceWipeState,
};

/// A device of one user. The device itself reports its description, which is not verified.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MobileDeviceView {
    /// The ID of the device among those of its user.
    pub id: Uuid,
    /// The ID of the user.
    pub user: Uuid,
    /// The address or the name of the user.
    pub user_name: String,
    /// Whether the user has been deleted. The device then stays for a year to receive its wipe.
    #[serde(default)]
    pub user_deleted: bool,
    /// The ActiveSync device ID that the device has chosen.
    pub device_id: String,
    /// The ActiveSync device type, such as `iPhone`.
    pub device_type: String,
    /// The name that the user has given to the device; may be empty.
    pub name: String,
    /// The model; may be empty.
    pub model: String,
    /// The operating system; may be empty.
    pub os: String,
    /// The user agent of the client.
    pub user_agent: String,
    /// The ActiveSync version, such as `16.1`.
    pub protocol_version: String,
    /// Whether the device can remove this account without erasing everything else.
    pub supports_account_wipe: bool,
    /// The time of the first request, in milliseconds since the Unix epoch.
    pub first_sync: u64,
    /// The time of a recent request. The last request may be up to five minutes later.
    pub last_sync: u64,
    /// The client address at `last_sync`.
    pub address: Option<String>,
    /// Whether the device may synchronise. A wipe request takes precedence.
    pub access: DeviceAccessState,
    /// How far the device enforces the current policy.
    pub policy: DevicePolicyState,
    /// The wipe request. While there is one, the device receives no data.
    pub wipe: Option<DeviceWipeView>,
    /// The command that the device has repeated without progress in the last 15 minutes.
    pub looping_command: Option<String>,
}

/// A request to wipe a device.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DeviceWipeView {
    /// What is removed.
    pub kind: DeviceWipeKind,
    /// The progress.
    pub state: DeviceWipeState,
    /// Who has requested the wipe.
    pub requester: DeviceRequester,
    /// The time of the request, in milliseconds since the Unix epoch.
    pub requested: u64,
    /// The time of the device's report.
    pub reported: Option<u64>,
}

/// A page of devices.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MobileDeviceList {
    /// The devices, the most recently used first.
    pub items: Vec<MobileDeviceView>,
    /// The number of all matching devices.
    pub total: usize,
}

/// The ActiveSync state of one user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserDevices {
    /// Whether ActiveSync is turned on for this user.
    pub enabled: bool,
    /// The setting `activesync.enabled`.
    pub service_enabled: bool,
    /// The end of the running protocol trace, in milliseconds since the Unix epoch.
    pub trace_until: Option<u64>,
    /// The devices, the most recently used first.
    pub items: Vec<MobileDeviceView>,
}

/// The ActiveSync access of one user.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActiveSyncAccessInput {
    /// Whether the user's devices may synchronise.
    pub enabled: bool,
}

/// The access state of one device.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceAccessInput {
    /// The new state.
    pub access: DeviceAccessState,
}

/// A wipe to request.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceWipeInput {
    /// What to remove.
    pub kind: DeviceWipeKind,
    /// The `device_id` of the device. A full wipe requires it as a confirmation, because it also
    /// erases the user's private data.
    #[serde(default)]
    pub confirm_device_id: Option<String>,
}

/// The duration of a protocol trace.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeviceTraceInput {
    /// The duration from now in minutes, up to 1440. 0 stops the trace.
    pub minutes: u32,
}
