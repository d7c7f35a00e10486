//! The connection that a request came over.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_auth::{Origin, Pass, Service, TlsFacts};
use posthouse_directory::AccountId;

use crate::api::negotiate::Negotiation;

/// The connection that a request came over; an extension of every request.
#[derive(Clone)]
pub struct Peer {
    /// The other end.
    pub remote: SocketAddr,
    /// Our end.
    pub local: SocketAddr,
    /// What is known of its TLS; `None` in the clear.
    pub tls: Option<TlsFacts>,
    /// A Negotiate or NTLM exchange that needs another leg; it belongs to the connection (RFC 4559 §6).
    pub(crate) negotiation: Arc<Mutex<Option<Negotiation>>>,
    /// Its place at the gate.
    pass: Option<Arc<Mutex<Pass>>>,
}

impl Peer {
    /// A connection.
    pub fn new(remote: SocketAddr, local: SocketAddr, tls: Option<TlsFacts>) -> Self {
        Self { remote, local, tls, negotiation: Arc::default(), pass: None }
    }

    /// With its place at the gate.
    pub(crate) fn with_pass(self, pass: Arc<Mutex<Pass>>) -> Self {
        Self { pass: Some(pass), ..self }
    }

    /// A request of this user came over it. Who has `per_user` connections already is served all the same: the connection goes on to count
    /// for the address.
    pub(crate) fn signed_on(&self, user: AccountId, per_user: u64) {
        if let Some(pass) = &self.pass {
            let _ = pass.lock().signed_on(user, per_user);
        }
    }

    /// For requests that came over no connection: nobody who is trusted.
    pub(crate) fn unknown() -> Self {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        Self::new(nowhere, nowhere, None)
    }

    /// The other end's address.
    pub fn address(&self) -> IpAddr {
        self.remote.ip().to_canonical()
    }

    /// Whether the other end is a process on this machine.
    pub fn is_this_machine(&self) -> bool {
        let address = self.address();
        address.is_loopback()
            || (!address.is_unspecified() && address == self.local.ip().to_canonical())
    }

    /// For the authenticator.
    pub(crate) fn origin(&self) -> Origin {
        self.origin_for(Service::Http)
    }

    pub(crate) fn origin_for(&self, service: Service) -> Origin {
        Origin::over(service, self.address(), self.tls.as_ref()).to(Some(self.local.ip()))
    }
}
