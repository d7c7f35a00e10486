//! The context of one request: the server, the user and the device.

use std::{net::IpAddr, sync::Arc};

use posthouse_auth::Identity;
use posthouse_devices::DeviceId;
use posthouse_directory::{Account, AccountId};
use posthouse_store::{Call, Request, RequestId, Response};

use crate::{
    ActiveSync,
    error::Result,
    request_line::{RequestLine, Version},
};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) server: Arc<ActiveSync>,
    pub(crate) identity: Identity,
    /// The client's IP address.
    pub(crate) client: IpAddr,
    pub(crate) line: RequestLine,
    pub(crate) device: DeviceId,
    /// A quarantined device sees its folders, but no items.
    pub(crate) is_quarantined: bool,
}

impl Session {
    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.identity.account
    }

    pub(crate) fn version(&self) -> Version {
        self.line.version
    }

    pub(crate) fn device_key(&self) -> (AccountId, DeviceId) {
        (self.account().id, self.device)
    }

    /// Returns whether the client is classic Outlook for Windows.
    pub(crate) fn is_outlook(&self) -> bool {
        self.line.device_type.starts_with("WindowsOutlook")
    }

    /// Returns the current time in seconds since the Unix epoch.
    pub(crate) fn now(&self) -> i64 {
        self.server.calendar.now()
    }

    /// Derives an id from the user, the device and `parts`. A request that the device repeats gets
    /// the same id on every node.
    pub(crate) fn operation_id(&self, parts: &[&[u8]]) -> u128 {
        let mut hasher = blake3::Hasher::new_derive_key("posthouse activesync operation");
        hasher.update(self.account().id.0.as_bytes()).update(self.device.0.as_bytes());
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
        }
        let mut id = [0; 16];
        hasher.finalize_xof().fill(&mut id);
        u128::from_be_bytes(id)
    }

    /// Sends a request to a mailbox's store, and converts a refusal into an error.
    pub(crate) async fn request(&self, request: Request) -> Result<Response> {
        self.request_once(self.server.env.random.u128(), request).await
    }

    /// Like [`Self::request`], but a write with a known [id](Self::operation_id) returns its first
    /// response and has no further effect.
    pub(crate) async fn request_once(&self, id: u128, request: Request) -> Result<Response> {
        let call = Call { id: RequestId(id), at: self.server.env.clock.now(), request };
        match self.server.stores.call(call).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }
}
