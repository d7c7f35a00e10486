//! How long a web session holds, and from where.

use std::{net::IpAddr, time::Duration};

use ipnet::IpNet;
use posthouse_directory::{Appearance, DomainId, Space, key};
use serde::{Deserialize, Serialize};

use crate::people::People;

/// Longest time without a key or a click at a public computer, in seconds.
const PUBLIC_IDLE: u64 = 15 * 60;

/// Whose computer it is, as its user said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Computer {
    /// Nobody was asked.
    #[default]
    Unknown,
    /// The user's own.
    Own,
    /// Others use it, too.
    Public,
}

/// Where a web session is begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// The client.
    pub address: IpAddr,
    /// Whose it is.
    pub computer: Computer,
}

impl From<IpAddr> for Seat {
    fn from(address: IpAddr) -> Self {
        Self { address, computer: Computer::Unknown }
    }
}

impl Seat {
    /// Networks are compared, not addresses: those of IPv6 change daily, and large offices have several.
    pub(super) fn is_near(self, address: IpAddr) -> bool {
        let first = self.address.to_canonical();
        let network = IpNet::new(first, if first.is_ipv4() { 24 } else { 56 });
        network.is_ok_and(|network| network.contains(&address.to_canonical()))
    }
}

/// How long the web sessions of somebody hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// From the sign-on.
    pub length: Duration,
    /// From the last key or click, if that is limited.
    pub idle: Option<Duration>,
}

impl Terms {
    /// The shortest of what the settings, the domain and the computer allow.
    pub(crate) fn of(people: &dyn People, domain: DomainId, computer: Computer) -> Self {
        let own = Appearance::of(domain, |key| people.document(Space::Appearance, key));
        let length = people.integer(key::WEB_SESSION).min(own.session_seconds.unwrap_or(u64::MAX));
        let public = (computer == Computer::Public).then_some(PUBLIC_IDLE);
        let idle = [Some(people.integer(key::WEB_IDLE)), own.idle_seconds, public];
        let idle = idle.into_iter().flatten().filter(|seconds| *seconds > 0).min();
        Self { length: Duration::from_secs(length), idle: idle.map(Duration::from_secs) }
    }
}
