//! Information about the connection on which a request arrived.

use std::{
    convert::Infallible,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use axum::{extract::FromRequestParts, http::request::Parts};
use parking_lot::Mutex;
use posthouse_auth::{ConnectionPermit, LoginOrigin, Service, TlsSessionInfo};
use posthouse_directory::AccountId;

use crate::negotiate::Negotiation;

/// The connection on which a request arrived. Every request carries it as an extension.
#[derive(Clone)]
pub struct Peer {
    /// The client's socket address.
    pub remote: SocketAddr,
    /// The server's socket address.
    pub local: SocketAddr,
    /// The TLS details, or `None` for a plaintext connection.
    pub tls: Option<TlsSessionInfo>,
    /// The state of Negotiate or NTLM authentication, which belongs to the connection (RFC 4559 §6).
    pub negotiation: Arc<Mutex<Option<Negotiation>>>,
    /// The connection's permit from the connection limiter.
    permit: Option<Arc<Mutex<ConnectionPermit>>>,
}

impl Peer {
    pub fn new(remote: SocketAddr, local: SocketAddr, tls: Option<TlsSessionInfo>) -> Self {
        Self { remote, local, tls, negotiation: Arc::default(), permit: None }
    }

    /// Attaches the permit from the connection limiter.
    pub(crate) fn with_permit(self, permit: Arc<Mutex<ConnectionPermit>>) -> Self {
        Self { permit: Some(permit), ..self }
    }

    /// Counts the connection towards the limit of `user`. A user who already has `per_user`
    /// connections is still served, and the connection keeps counting towards the limit of its
    /// address.
    pub fn mark_authenticated(&self, user: AccountId, per_user: u64) {
        if let Some(permit) = &self.permit {
            let _ = permit.lock().assign_to_user(user, per_user);
        }
    }

    /// Returns an untrusted placeholder for requests that did not arrive over a connection.
    pub fn unknown() -> Self {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        Self::new(nowhere, nowhere, None)
    }

    /// Returns the client's IP address.
    pub fn address(&self) -> IpAddr {
        self.remote.ip().to_canonical()
    }

    /// Returns whether the client is a process on this machine.
    pub fn is_local(&self) -> bool {
        let address = self.address();
        address.is_loopback()
            || (!address.is_unspecified() && address == self.local.ip().to_canonical())
    }

    /// Describes the connection for the authenticator.
    pub fn origin(&self) -> LoginOrigin {
        self.origin_for(Service::Http)
    }

    pub fn origin_for(&self, service: Service) -> LoginOrigin {
        LoginOrigin::from_connection(service, self.address(), self.tls.as_ref())
            .with_local_address(Some(self.local.ip()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Peer {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().cloned().unwrap_or_else(Self::unknown))
    }
}
