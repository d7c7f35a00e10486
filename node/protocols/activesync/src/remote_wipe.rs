//! Delivers a remote wipe (MS-ASPROV §3.2.5.1.2).
//!
//! When a phone is lost, its password is changed or its user is deleted, so it often cannot sign in
//! any more. A request with rejected credentials therefore still receives the wipe that is waiting
//! for its user name and device id. It receives nothing else, and its acknowledgement does not end
//! the wipe request.

use std::net::IpAddr;

use axum::{
    body::{Body, to_bytes},
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use posthouse_devices::{DeviceId, DeviceKey, DeviceService, UnverifiedUser, WipeKind, WipeState};

use crate::{
    admission::{status, supports_account_wipe},
    error::{Error, Result, status::SUCCESS},
    request_line::{Command, RequestLine},
    wbxml::{self, Element, Tag, tags::provision},
};

/// The size limit of a Provision request from a client that is not authenticated.
const MAX_BODY: usize = 8 << 10;

/// A request of a device that has a wipe request.
pub(crate) struct WipeExchange<'a> {
    pub(crate) devices: &'a DeviceService,
    pub(crate) key: DeviceKey,
    pub(crate) line: &'a RequestLine,
    pub(crate) client: IpAddr,
    pub(crate) is_authenticated: bool,
}

impl WipeExchange<'_> {
    /// Answers Provision: it records the device's report, or else sends the wipe.
    pub(crate) async fn provision(&self, request: &Element) -> Result<Element> {
        let response = provision::Provision.of([provision::Status.text(SUCCESS)]);
        if let Some((kind, state)) = report(request, self.is_authenticated) {
            // The device erases itself only after this response, so a failed write must not stop it.
            if let Err(error) = self.devices.report_wipe(self.key, kind, state, self.client).await {
                tracing::warn!(target: "warning", %error, "cannot record a device's wipe report");
            }
            return Ok(response);
        }
        let kind = self.pending().ok_or(Error::Status(status::DEVICE_BLOCKED))?;
        Ok(response.with(tag_of(kind).empty()))
    }

    fn pending(&self) -> Option<WipeKind> {
        self.devices.wipe_to_deliver(self.key, supports_account_wipe(self.line))
    }

    /// Answers any command. Returns `None` if the request is not valid.
    async fn respond(&self, body: Body) -> Option<Element> {
        let command = self.line.command;
        if command != Command::Provision {
            return Some(command.root().of([command.status().text(status::REMOTE_WIPE_REQUESTED)]));
        }
        let request = wbxml::decode(to_bytes(body, MAX_BODY).await.ok()?).ok()?;
        self.provision(&request).await.ok()
    }
}

fn tag_of(kind: WipeKind) -> Tag {
    match kind {
        WipeKind::Account => provision::AccountOnlyRemoteWipe,
        WipeKind::Full => provision::RemoteWipe,
    }
}

/// Reads a device's report about a wipe from a Provision request.
fn report(request: &Element, is_authenticated: bool) -> Option<(WipeKind, WipeState)> {
    [WipeKind::Full, WipeKind::Account].into_iter().find_map(|kind| {
        let succeeded = request.child(tag_of(kind))?.parse(provision::Status) == Some(SUCCESS);
        let state = match (succeeded, is_authenticated) {
            (true, true) => WipeState::Acknowledged,
            (true, false) => WipeState::Unverified,
            (false, true) => WipeState::Failed,
            (false, false) => WipeState::Pending,
        };
        Some((kind, state))
    })
}

/// A device whose credentials were rejected.
pub(crate) struct UnverifiedDevice {
    key: DeviceKey,
    line: RequestLine,
    client: IpAddr,
}

/// Returns the device of a request with rejected credentials if it has a pending wipe.
pub(crate) fn without_login(devices: &DeviceService, request: &Parts) -> Option<UnverifiedDevice> {
    let user: &UnverifiedUser = request.extensions.get()?;
    let line = RequestLine::parse(request.uri.query()?, &request.headers).ok()?;
    let key = devices.unverified_device(user, DeviceId::from_client_id(&line.device_id))?;
    let device = UnverifiedDevice { key, line, client: *request.extensions.get()? };
    device.exchange(devices).pending().is_some().then_some(device)
}

impl UnverifiedDevice {
    fn exchange<'a>(&'a self, devices: &'a DeviceService) -> WipeExchange<'a> {
        let Self { key, ref line, client } = *self;
        WipeExchange { devices, key, line, client, is_authenticated: false }
    }

    pub(crate) async fn respond(self, devices: &DeviceService, body: Body) -> Response {
        match self.exchange(devices).respond(body).await {
            Some(response) => {
                let content_type = [(header::CONTENT_TYPE, "application/vnd.ms-sync.wbxml")];
                (content_type, wbxml::encode(&response)).into_response()
            }
            None => StatusCode::BAD_REQUEST.into_response(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_authenticated_report_of_success_is_an_acknowledgement() {
        use WipeKind::{Account, Full};
        use WipeState::{Acknowledged, Failed, Pending, Unverified};
        for (kind, status, is_authenticated, state) in [
            (Account, 1, true, Acknowledged),
            (Full, 1, false, Unverified),
            (Full, 2, true, Failed),
            (Account, 2, false, Pending),
        ] {
            let request =
                provision::Provision.of([tag_of(kind).of([provision::Status.text(status)])]);
            assert_eq!(report(&request, is_authenticated), Some((kind, state)));
        }
        assert_eq!(report(&provision::Provision.of([provision::Policies.empty()]), true), None);
    }
}
