//! Records handshakes that failed because of the client's TLS capabilities or its distrust of the
//! server certificate. The server must report these to the administrator, because users see only
//! that nothing works.

use std::{
    collections::{HashMap, VecDeque},
    io,
    net::IpAddr,
    time::Duration,
};

use parking_lot::Mutex;
use rustls::{AlertDescription, Error, PeerIncompatible};
use tokio::time::Instant;

/// The number of recent failures that are retained.
const MAX_FAILURES: usize = 50;
/// How long a failure is reported.
const FAILURE_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long an incompatible mail server is not offered TLS. Senders retry for days, so the mail
/// still arrives in time.
const INCOMPATIBLE_TTL: Duration = Duration::from_secs(4 * 3600);
/// The maximum number of incompatible peers that are remembered. It exceeds the number of addresses
/// from which Internet scanners are expected to connect within [`INCOMPATIBLE_TTL`].
const MAX_INCOMPATIBLE_PEERS: usize = 20_000;

/// The cause of a failed handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeFailureCause {
    /// The client supports nothing newer than TLS 1.1.
    OldVersion,
    /// The client and server have no cipher suite or other required parameter in common.
    NoCommonCipher,
    /// The client rejected the certificate because of an unknown CA, a name mismatch or expiry.
    Untrusted,
}

impl HandshakeFailureCause {
    /// Returns a description for the administrator.
    pub const fn description(self) -> &'static str {
        match self {
            Self::OldVersion => "the client supports only TLS versions older than 1.2",
            Self::NoCommonCipher => "the client has no cipher suite in common with this node",
            Self::Untrusted => "the client does not trust the certificate",
        }
    }

    /// Classifies a handshake error. Returns `None` for errors unrelated to certificates and
    /// ciphers, such as a closed connection.
    fn from_error(error: &io::Error) -> Option<Self> {
        let error = error.get_ref()?.downcast_ref::<Error>()?;
        match error {
            Error::PeerIncompatible(
                PeerIncompatible::Tls12NotOffered | PeerIncompatible::Tls12NotOfferedOrEnabled,
            ) => Some(Self::OldVersion),
            Error::PeerIncompatible(_)
            | Error::AlertReceived(AlertDescription::InsufficientSecurity) => {
                Some(Self::NoCommonCipher)
            }
            Error::AlertReceived(
                AlertDescription::UnknownCA
                | AlertDescription::BadCertificate
                | AlertDescription::CertificateUnknown
                | AlertDescription::CertificateExpired
                | AlertDescription::UnsupportedCertificate,
            ) => Some(Self::Untrusted),
            _ => None,
        }
    }
}

/// A failed TLS handshake.
#[derive(Clone, Copy, Debug)]
pub struct HandshakeFailure {
    /// The client's address.
    pub address: IpAddr,
    pub cause: HandshakeFailureCause,
    /// The time since the client's last attempt.
    pub age: Duration,
}

#[derive(Default)]
pub(super) struct HandshakeFailureLog {
    /// The recent failures, oldest first, with one entry per address.
    recent: Mutex<VecDeque<(IpAddr, HandshakeFailureCause, Instant)>>,
    /// The networks of peers that have no TLS version or cipher suite in common with the server.
    incompatible: Mutex<HashMap<IpAddr, Instant>>,
}

impl HandshakeFailureLog {
    pub(super) fn record(&self, address: IpAddr, error: &io::Error) {
        let Some(cause) = HandshakeFailureCause::from_error(error) else { return };
        tracing::debug!(target: "security", %address,
            "TLS handshake failed: {}", cause.description());
        if cause != HandshakeFailureCause::Untrusted {
            self.mark_incompatible(address);
        }
        let mut all = self.recent.lock();
        all.retain(|(known, ..)| *known != address);
        if all.len() == MAX_FAILURES {
            all.pop_front();
        }
        all.push_back((address, cause, Instant::now()));
    }

    fn mark_incompatible(&self, address: IpAddr) {
        let mut incompatible = self.incompatible.lock();
        if incompatible.len() >= MAX_INCOMPATIBLE_PEERS {
            incompatible.retain(|_, at| at.elapsed() < INCOMPATIBLE_TTL);
        }
        if incompatible.len() >= MAX_INCOMPATIBLE_PEERS {
            let oldest =
                incompatible.iter().min_by_key(|(_, at)| **at).map(|(network, _)| *network);
            oldest.map(|oldest| incompatible.remove(&oldest));
        }
        incompatible.insert(network(address), Instant::now());
    }

    /// Returns whether a handshake with this address failed in the last few hours for lack of
    /// common TLS parameters.
    pub(super) fn is_incompatible(&self, address: IpAddr) -> bool {
        let incompatible = self.incompatible.lock();
        incompatible.get(&network(address)).is_some_and(|at| at.elapsed() < INCOMPATIBLE_TTL)
    }

    /// Returns the recent failures, newest first.
    pub(super) fn all(&self) -> Vec<HandshakeFailure> {
        let all = self.recent.lock();
        let failures = all.iter().rev().map(|(address, cause, at)| HandshakeFailure {
            address: *address,
            cause: *cause,
            age: at.elapsed(),
        });
        failures.filter(|failure| failure.age < FAILURE_RETENTION).collect()
    }
}

/// Reduces an IPv6 address to its /64 prefix, because a client can use any address in its network.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => IpAddr::from((u128::from(address) >> 64 << 64).to_be_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn incompatible_peers_are_bounded_and_expire() {
        let failures = HandshakeFailureLog::default();
        let error = Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered);
        let error = io::Error::other(error);
        let partner = IpAddr::from([192, 0, 2, 7]);
        failures.record(partner, &error);
        tokio::time::advance(Duration::from_secs(60)).await;
        for scanner in 0..MAX_INCOMPATIBLE_PEERS as u32 - 1 {
            failures.mark_incompatible(IpAddr::from(scanner.to_be_bytes()));
        }
        assert!(failures.is_incompatible(partner));
        failures.mark_incompatible(IpAddr::from([198, 51, 100, 1]));
        assert!(!failures.is_incompatible(partner), "there is an end");
        failures.record(partner, &error);
        tokio::time::advance(INCOMPATIBLE_TTL).await;
        assert!(!failures.is_incompatible(partner));
        failures.record(partner, &error);
        assert_eq!(failures.incompatible.lock().len(), 1, "what is over is forgotten");
        let ipv6 = |text: &str| text.parse::<IpAddr>().unwrap();
        failures.mark_incompatible(ipv6("2001:db8::1"));
        assert!(
            failures.is_incompatible(ipv6("2001:db8::2"))
                && !failures.is_incompatible(ipv6("2001:db8:1::1"))
        );
    }
}
