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
use posthouse_net::{Endpoints, Route};

use crate::{idle_timeout::LongPolls, negotiate::Negotiation};

/// The kind of proxy through which a request arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Proxy {
    /// A proxy that relays the client's own connection with the PROXY protocol.
    Tcp,
    /// A reverse proxy that terminates TLS and reports the client in X-Forwarded-For.
    Http,
}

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
    proxy: Option<Proxy>,
    /// The requests that keep the connection open although it is silent.
    pub(crate) long_polls: LongPolls,
}

impl Peer {
    pub fn new(remote: SocketAddr, local: SocketAddr, tls: Option<TlsSessionInfo>) -> Self {
        let (negotiation, long_polls) = Default::default();
        Self { remote, local, tls, negotiation, permit: None, proxy: None, long_polls }
    }

    /// Describes an accepted connection, which holds `permit` from the connection limiter.
    pub(crate) fn from_connection(
        endpoints: Endpoints,
        tls: Option<TlsSessionInfo>,
        permit: Arc<Mutex<ConnectionPermit>>,
    ) -> Self {
        let proxy = (endpoints.route != Route::Direct).then_some(Proxy::Tcp);
        Self { permit: Some(permit), proxy, ..Self::new(endpoints.remote, endpoints.local, tls) }
    }

    /// Describes one request that a reverse proxy has forwarded for `client`. The connection is the
    /// proxy's and serves many clients, so the request gets nothing that belongs to it: no
    /// negotiation, channel binding, client certificate or permit. A long poll still keeps it open.
    pub fn forwarded_for(&self, client: SocketAddr) -> Self {
        let tls = self.tls.as_ref().map(|_| TlsSessionInfo::default());
        let long_polls = self.long_polls.clone();
        Self { proxy: Some(Proxy::Http), long_polls, ..Self::new(client, self.local, tls) }
    }

    /// Returns whether a trusted reverse proxy forwarded the request. An authentication exchange
    /// then cannot span requests.
    pub fn is_forwarded(&self) -> bool {
        self.proxy == Some(Proxy::Http)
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

    /// Returns whether the client is a process on this machine. A client behind a proxy never is,
    /// whatever address the proxy reports.
    pub fn is_local(&self) -> bool {
        let address = self.address();
        let is_own = !address.is_unspecified() && address == self.local.ip().to_canonical();
        self.proxy.is_none() && (address.is_loopback() || is_own)
    }

    /// Describes the connection for the authenticator.
    pub fn origin(&self) -> LoginOrigin {
        self.origin_for(Service::Http)
    }

    pub fn origin_for(&self, service: Service) -> LoginOrigin {
        let mut origin = LoginOrigin::from_connection(service, self.address(), self.tls.as_ref());
        origin.is_forwarded = self.is_forwarded();
        origin.with_local_address(Some(self.local.ip()))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Peer {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().cloned().unwrap_or_else(Self::unknown))
    }
}

#[cfg(test)]
mod tests {
    use posthouse_auth::ConnectionLimiter;

    use super::*;

    fn loopback_peer(route: Route) -> Peer {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 443));
        let permit = ConnectionLimiter::new().try_acquire(address.ip(), 1, 1).unwrap();
        let binding = Some(vec![1]);
        let tls =
            TlsSessionInfo { end_point: binding.clone(), exporter: binding, certificate: None };
        let endpoints = Endpoints { remote: address, local: address, route };
        Peer::from_connection(endpoints, Some(tls), Arc::new(Mutex::new(permit)))
    }

    #[test]
    fn client_behind_a_proxy_is_never_local() {
        let direct = loopback_peer(Route::Direct);
        assert!(direct.is_local());
        assert!(!direct.forwarded_for(direct.remote).is_local());
        assert!(!loopback_peer(Route::Proxied).is_local());
        assert!(!loopback_peer(Route::HealthCheck).is_local());
    }

    #[test]
    fn forwarded_request_shares_no_state_with_its_connection() {
        let connection = loopback_peer(Route::Proxied);
        assert!(!connection.is_forwarded() && connection.origin().channel_binding.is_some());
        let request = connection.forwarded_for(SocketAddr::from(([192, 0, 2, 7], 0)));
        assert!(!Arc::ptr_eq(&request.negotiation, &connection.negotiation));
        assert!(request.permit.is_none());
        let origin = request.origin();
        assert!(origin.tls && origin.is_forwarded);
        assert_eq!((origin.channel_binding, origin.exporter), (None, None));
    }
}
