//! The timeouts and network restriction of web sessions.

use std::{net::IpAddr, time::Duration};

use ipnet::IpNet;
use posthouse_directory::{Appearance, DomainId, key};
use serde::{Deserialize, Serialize};

use crate::directory_access::DirectoryAccess;

/// The idle timeout on a public device.
const PUBLIC_IDLE_TIMEOUT_SECS: u64 = 15 * 60;

/// The kind of device, as declared by the user at login.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceKind {
    /// The user was not asked.
    #[default]
    Unknown,
    /// The user's private device.
    Own,
    /// A device that other people also use.
    Public,
    /// The user's private device, on which the user stays signed in. Older releases cannot read
    /// such a session, so it is created only while `http.persistent_session_days` is set.
    Persistent,
}

impl DeviceKind {
    /// Returns the maximum lifetime of a session, which a domain can shorten.
    pub(super) fn max_lifetime(self, directory: &dyn DirectoryAccess) -> Duration {
        let days = match self {
            Self::Persistent => directory.integer(key::WEB_PERSISTENT_SESSION),
            Self::Unknown | Self::Own | Self::Public => 0,
        };
        Duration::from_secs(directory.integer(key::WEB_SESSION))
            .max(Duration::from_hours(days * 24))
    }
}

/// The client that starts a web session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionClient {
    /// The client's address.
    pub address: IpAddr,
    /// The kind of device.
    pub computer: DeviceKind,
}

impl From<IpAddr> for SessionClient {
    fn from(address: IpAddr) -> Self {
        Self { address, computer: DeviceKind::Unknown }
    }
}

impl SessionClient {
    /// Returns whether `address` is in the same /24 or /56 network as the login. Exact addresses
    /// are not compared, because IPv6 addresses change daily and large offices have several
    /// addresses.
    pub(super) fn is_same_network(self, address: IpAddr) -> bool {
        let first = self.address.to_canonical();
        let network = IpNet::new(first, if first.is_ipv4() { 24 } else { 56 });
        network.is_ok_and(|network| network.contains(&address.to_canonical()))
    }
}

/// The timeouts of a user's web sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimeouts {
    /// The maximum lifetime from login.
    pub length: Duration,
    /// The maximum time since the last key press or click, if it is limited.
    pub idle: Option<Duration>,
}

impl SessionTimeouts {
    /// Returns the shortest timeouts allowed by the global settings, the domain and the kind of
    /// device.
    pub(crate) fn from_settings(
        directory: &dyn DirectoryAccess,
        domain: Option<DomainId>,
        computer: DeviceKind,
    ) -> Self {
        let configured =
            |scope| directory.get::<Appearance>(scope).ok().flatten().unwrap_or_default();
        let own = configured(domain).with_defaults(configured(None));
        let domain_limit = own.session_seconds.map_or(Duration::MAX, Duration::from_secs);
        let length = computer.max_lifetime(directory).min(domain_limit);
        let public = (computer == DeviceKind::Public).then_some(PUBLIC_IDLE_TIMEOUT_SECS);
        let idle = [Some(directory.integer(key::WEB_IDLE)), own.idle_seconds, public];
        let idle = idle.into_iter().flatten().filter(|seconds| *seconds > 0).min();
        Self { length, idle: idle.map(Duration::from_secs) }
    }
}
