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
const MOST: usize = 50;
/// How long a failure is reported.
const MEMORY: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long an incompatible mail server is not offered TLS. Senders retry for days, so the mail
/// still arrives in time.
const SPARED: Duration = Duration::from_secs(4 * 3600);
/// The maximum number of incompatible peers. It exceeds the number of scanner addresses expected
/// within [`INCOMPATIBLE_TTL`].
const MOST_SPARED: usize = 20_000;

/// The cause of a failed handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The client supports nothing newer than TLS 1.1.
    OldVersion,
    /// The client and server have no cipher suite or other required parameter in common.
    NothingInCommon,
    /// The client rejected the certificate because of an unknown CA, a name mismatch or expiry.
    Untrusted,
}

impl Obstacle {
    /// Returns a description for the administrator.
    pub const fn words(self) -> &'static str {
        match self {
            Self::OldVersion => "it knows only versions of TLS before 1.2",
            Self::NothingInCommon => "it has no way to encrypt in common with this node",
            Self::Untrusted => "it does not trust the certificate",
        }
    }

    /// Classifies a handshake error. Returns `None` for errors unrelated to certificates and
    /// ciphers, such as a closed connection.
    fn of(error: &io::Error) -> Option<Self> {
        let error = error.get_ref()?.downcast_ref::<Error>()?;
        match error {
            Error::PeerIncompatible(
                PeerIncompatible::Tls12NotOffered | PeerIncompatible::Tls12NotOfferedOrEnabled,
            ) => Some(Self::OldVersion),
            Error::PeerIncompatible(_)
            | Error::AlertReceived(AlertDescription::InsufficientSecurity) => {
                Some(Self::NothingInCommon)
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
pub struct Misfit {
    /// The client's address.
    pub address: IpAddr,
    pub obstacle: Obstacle,
    /// The time since the client's last attempt.
    pub age: Duration,
}

#[derive(Default)]
pub(super) struct Misfits {
    /// The recent failures, oldest first, with one entry per address.
    told: Mutex<VecDeque<(IpAddr, Obstacle, Instant)>>,
    /// The networks of peers that have no TLS version or cipher suite in common with the server.
    spared: Mutex<HashMap<IpAddr, Instant>>,
}

impl Misfits {
    pub(super) fn note(&self, address: IpAddr, error: &io::Error) {
        let Some(obstacle) = Obstacle::of(error) else { return };
        tracing::debug!(target: "security", %address, "a client could not connect: {}", obstacle.words());
        if obstacle != Obstacle::Untrusted {
            self.spare(address);
        }
        let mut all = self.told.lock();
        all.retain(|(known, ..)| *known != address);
        if all.len() == MOST {
            all.pop_front();
        }
        all.push_back((address, obstacle, Instant::now()));
    }

    fn spare(&self, address: IpAddr) {
        let mut spared = self.spared.lock();
        if spared.len() >= MOST_SPARED {
            spared.retain(|_, at| at.elapsed() < SPARED);
        }
        if spared.len() >= MOST_SPARED {
            let oldest = spared.iter().min_by_key(|(_, at)| **at).map(|(network, _)| *network);
            oldest.map(|oldest| spared.remove(&oldest));
        }
        spared.insert(network(address), Instant::now());
    }

    /// Returns whether a handshake with this address failed in the last few hours for lack of
    /// common TLS parameters.
    pub(super) fn is_spared(&self, address: IpAddr) -> bool {
        let spared = self.spared.lock();
        spared.get(&network(address)).is_some_and(|at| at.elapsed() < SPARED)
    }

    /// Returns the recent failures, newest first.
    pub(super) fn all(&self) -> Vec<Misfit> {
        let all = self.told.lock();
        let misfits = all.iter().rev().map(|(address, obstacle, at)| Misfit {
            address: *address,
            obstacle: *obstacle,
            age: at.elapsed(),
        });
        misfits.filter(|misfit| misfit.age < MEMORY).collect()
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
    async fn who_knows_no_tls_of_ours_is_remembered_for_hours_whoever_else_comes() {
        let misfits = Misfits::default();
        let error = Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered);
        let error = io::Error::other(error);
        let partner = IpAddr::from([192, 0, 2, 7]);
        misfits.note(partner, &error);
        tokio::time::advance(Duration::from_secs(60)).await;
        for scanner in 0..MOST_SPARED as u32 - 1 {
            misfits.spare(IpAddr::from(scanner.to_be_bytes()));
        }
        assert!(misfits.is_spared(partner));
        misfits.spare(IpAddr::from([198, 51, 100, 1]));
        assert!(!misfits.is_spared(partner), "there is an end");
        misfits.note(partner, &error);
        tokio::time::advance(SPARED).await;
        assert!(!misfits.is_spared(partner));
        misfits.note(partner, &error);
        assert_eq!(misfits.spared.lock().len(), 1, "what is over is forgotten");
        let six = |text: &str| text.parse::<IpAddr>().unwrap();
        misfits.spare(six("2001:db8::1"));
        assert!(misfits.is_spared(six("2001:db8::2")) && !misfits.is_spared(six("2001:db8:1::1")));
    }
}
