//! Asks the device service whether a request may proceed, and translates its refusals.

use axum::http::StatusCode;
use posthouse_devices::{Admission, DeviceRequest, Refusal};

use crate::{
    error::{Error, Result},
    request_line::{Command, RequestLine, Version},
    session::Session,
};

/// The common status codes for devices (MS-ASCMD §2.2.2).
pub(crate) mod status {
    pub(crate) const USER_DISABLED_FOR_SYNC: u16 = 126;
    pub(crate) const DEVICE_BLOCKED: u16 = 129;
    pub(crate) const NOT_FULLY_PROVISIONABLE: u16 = 139;
    pub(crate) const REMOTE_WIPE_REQUESTED: u16 = 140;
    pub(crate) const LEGACY_DEVICE_ON_STRICT_POLICY: u16 = 141;
    pub(crate) const NOT_PROVISIONED: u16 = 142;
    pub(crate) const INVALID_POLICY_KEY: u16 = 144;
    pub(crate) const EXTERNALLY_MANAGED_NOT_ALLOWED: u16 = 145;
    pub(crate) const DEVICE_INFORMATION_REQUIRED: u16 = 165;
    pub(crate) const MAXIMUM_DEVICES_REACHED: u16 = 177;
}

/// Decides whether a request may proceed: the switch, the user's access, wipe, block, quarantine
/// and the policy key. It registers a new device, and sets `session.is_quarantined`. For a
/// quarantined device, the dispatcher itself allows only Provision, Settings, FolderSync, Sync and
/// Ping, and Sync sends no items.
pub(crate) async fn check(session: &mut Session) -> Result<()> {
    let admission = session.server.devices.admit(&device_request(session)).await?;
    session.is_quarantined = admission != Admission::Allowed;
    match admission {
        Admission::Allowed | Admission::Quarantined => Ok(()),
        // Provision delivers the wipe and takes its acknowledgement, which a device may repeat.
        Admission::Refused(Refusal::WipeRequested | Refusal::Wiped)
            if session.line.command == Command::Provision =>
        {
            Ok(())
        }
        Admission::Refused(refusal) => Err(refusal.into()),
    }
}

/// Completes when a waiting request must end: the device was blocked, released or wiped, the policy
/// has changed, or the user has lost access. If its credentials are no longer valid, the next
/// request fails.
pub(crate) async fn changed(session: &Session) {
    let admitted = if session.is_quarantined { Admission::Quarantined } else { Admission::Allowed };
    let devices = &session.server.devices;
    devices.admission_changed(&session.identity, session.client, session.device(), admitted).await;
}

pub(crate) fn supports_account_wipe(line: &RequestLine) -> bool {
    line.version >= Version::V16_1 && !line.is_16_0
}

fn device_request(session: &Session) -> DeviceRequest<'_> {
    let line = &session.line;
    let needs_policy_key = !matches!(line.command, Command::Provision | Command::Ping);
    DeviceRequest {
        key: session.device_key(),
        client_id: &line.device_id,
        device_type: &line.device_type,
        user_agent: &line.user_agent,
        protocol_version: line.version_name(),
        supports_account_wipe: supports_account_wipe(line),
        is_non_provisionable: session.is_outlook(),
        policy_key: needs_policy_key.then_some(line.policy_key),
        address: session.client,
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::ServiceDisabled => Self::Http(StatusCode::FORBIDDEN),
            Refusal::Throttled => Self::Http(StatusCode::SERVICE_UNAVAILABLE),
            Refusal::WipeRequested => Self::Status(status::REMOTE_WIPE_REQUESTED),
            Refusal::UserDisabled => Self::Status(status::USER_DISABLED_FOR_SYNC),
            Refusal::Blocked | Refusal::Wiped => Self::Status(status::DEVICE_BLOCKED),
            Refusal::TooManyDevices => Self::Status(status::MAXIMUM_DEVICES_REACHED),
            Refusal::NotProvisioned => Self::Status(status::NOT_PROVISIONED),
            Refusal::PolicyChanged => Self::Status(status::INVALID_POLICY_KEY),
            Refusal::NotProvisionable => Self::Status(status::LEGACY_DEVICE_ON_STRICT_POLICY),
        }
    }
}
