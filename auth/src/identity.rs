//! Describes where a login comes from ([`LoginOrigin`]) and whom it authenticates ([`Identity`]).

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountState, Rights};

use crate::{
    AuthError, ClientChain, CredentialId, Mechanism, Service, TlsSessionInfo, grant::SessionGrant,
    mechanism::SIEVE_SERVICE_NAME,
};

/// How long a login counts as a confirmation of the user's identity.
pub(crate) const RECENT_LOGIN: Duration = Duration::from_secs(10 * 60);

/// The service and connection on which a login arrives.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LoginOrigin {
    pub service: Service,
    /// The client's address.
    pub address: IpAddr,
    /// The local address that the client connected to, if known.
    pub local: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub tls: bool,
    /// The tls-server-end-point channel binding (RFC 5929), a hash of the server certificate.
    pub channel_binding: Option<Vec<u8>>,
    /// The tls-exporter channel binding (RFC 9266), which only the two ends of this connection
    /// know.
    pub exporter: Option<Vec<u8>>,
    /// The certificate chain that the client presented in the handshake. It has not been validated
    /// yet.
    pub certificate: Option<ClientChain>,
    /// Whether an HTTP proxy forwarded the request over a connection that its clients share.
    pub is_forwarded: bool,
    /// Whether the connection is to the ManageSieve port.
    pub(crate) is_managesieve: bool,
}

impl LoginOrigin {
    /// Creates the origin of a plaintext connection.
    pub fn new(service: Service, address: IpAddr) -> Self {
        let (channel_binding, exporter, certificate) = (None, None, None);
        Self {
            service,
            address,
            local: None,
            tls: false,
            channel_binding,
            exporter,
            certificate,
            is_forwarded: false,
            is_managesieve: false,
        }
    }

    /// Creates the origin of a plaintext ManageSieve connection. The access rules and app passwords
    /// of IMAP apply to it.
    pub fn managesieve(address: IpAddr) -> Self {
        Self { is_managesieve: true, ..Self::new(Service::Imap, address) }
    }

    /// Returns the Kerberos service names whose tickets are accepted, starting with the standard
    /// one. ManageSieve also accepts `imap`, for keytabs and accounts that have no `sieve` name.
    pub(crate) fn accepted_names(&self) -> &'static [&'static str] {
        match self.is_managesieve {
            true => &[SIEVE_SERVICE_NAME, "imap"],
            false => self.service.accepted_names(),
        }
    }

    /// Sets the local address that the client connected to.
    pub fn with_local_address(self, local: Option<IpAddr>) -> Self {
        Self { local: local.map(|local| local.to_canonical()), ..self }
    }

    /// Marks the connection as using TLS.
    pub fn with_tls(self, tls_info: TlsSessionInfo) -> Self {
        let TlsSessionInfo { end_point, exporter, certificate } = tls_info;
        Self { tls: true, channel_binding: end_point, exporter, certificate, ..self }
    }

    /// Creates the origin of a connection, which uses TLS if `tls` is given.
    pub fn from_connection(
        service: Service,
        address: IpAddr,
        tls: Option<&TlsSessionInfo>,
    ) -> Self {
        let origin = Self::new(service, address);
        match tls {
            Some(tls_info) => origin.with_tls(tls_info.clone()),
            None => origin,
        }
    }
}

/// An authenticated user.
#[derive(Clone, Debug)]
pub struct Identity {
    pub account: Arc<Account>,
    /// The mechanism that authenticated the user.
    pub mechanism: Mechanism,
    /// The user's administrative rights.
    pub rights: Rights,
    /// The user who authenticated, in a proxy or delegate session. `account` is then the owner of
    /// the mailbox.
    pub proxy_user: Option<Arc<Account>>,
    /// The state that must remain valid for the session to continue.
    pub(crate) grant: SessionGrant,
}

impl Identity {
    /// Returns the user who authenticated, to whom the actions of the session are attributed.
    pub fn authenticated_user(&self) -> &Arc<Account> {
        self.proxy_user.as_ref().unwrap_or(&self.account)
    }

    /// Returns whether the user has just authenticated, and not with an app password. Somebody who
    /// has only a session or a device's password therefore fails this test.
    pub fn is_fresh_login(&self, now: Timestamp) -> bool {
        let grant = self.grant.acting.as_deref().unwrap_or(&self.grant);
        let is_recent =
            grant.mechanism == Mechanism::Basic || now.since(grant.logged_in_at) < RECENT_LOGIN;
        is_recent && (grant.credential.is_none() || grant.mechanism == Mechanism::External)
    }

    /// Returns whether the login may have used the previous password, because no KDC has responded.
    /// Its session must not create a credential that would outlast that password.
    pub fn is_password_in_doubt(&self) -> bool {
        self.grant.acting.as_deref().unwrap_or(&self.grant).is_password_in_doubt
    }

    /// Returns whether the user has presented a second factor or a passkey.
    pub fn is_multi_factor(&self) -> bool {
        self.grant.is_multi_factor
    }

    /// Returns the app password or registered certificate that was used to authenticate.
    pub fn credential(&self) -> Option<CredentialId> {
        self.grant.credential
    }
}

/// Checks that another user may act as this account. A shared mailbox qualifies even though it
/// cannot log in.
pub(crate) fn check_proxy_target(account: &Account, now: Timestamp) -> Result<(), AuthError> {
    let is_shared = account.state != AccountState::Enabled && account.state.is_in_use();
    if is_shared && account.user().is_some() { Ok(()) } else { check_usable(account, now) }
}

/// Checks that an account may log in or stay logged in.
pub(crate) fn check_usable(account: &Account, now: Timestamp) -> Result<(), AuthError> {
    let Some(user) = account.user() else { return Err(AuthError::UnknownUser) };
    match account.state.reason() {
        Some(reason) => Err(AuthError::Disabled(reason.to_owned())),
        None if user.expires.is_some_and(|at| at <= now) => Err(AuthError::Expired),
        None => Ok(()),
    }
}
