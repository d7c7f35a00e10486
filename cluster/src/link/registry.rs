//! Tracks open connections, so that those whose certificate becomes invalid can be renewed or
//! closed.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;

use super::{connection::ConnectionControl, trust::TrustStore};
use crate::{NodeId, network::TrafficClass, tls::PeerVerifyError};

/// How long a connection with an invalid certificate may stay open while a replacement is
/// established.
pub(crate) const RENEWAL_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The maximum number of inbound connections per peer and class. The oldest is closed first.
const MAX_INBOUND_PER_CLASS: usize = 4;

pub(crate) struct LiveConnection {
    pub(crate) node: NodeId,
    pub(crate) class: TrafficClass,
    /// The id of the peer's process.
    pub(crate) instance: u64,
    /// The certificate that the peer presented.
    pub(crate) certificate: CertificateDer<'static>,
    pub(crate) control: Arc<ConnectionControl>,
    /// Requests a replacement connection. `None` for an inbound connection.
    pub(crate) renew: Option<Arc<Notify>>,
    /// The time at which the certificate was first found invalid.
    pub(crate) invalid_since: Option<Duration>,
}

/// All open connections of a node.
#[derive(Default)]
pub(crate) struct ConnectionRegistry {
    next: AtomicU64,
    live: Mutex<BTreeMap<u64, LiveConnection>>,
}

impl ConnectionRegistry {
    /// Allocates a connection id.
    pub(crate) fn next_id(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn add(&self, number: u64, live: LiveConnection) {
        let mut all = self.live.lock();
        if live.renew.is_none() {
            let same = all.values().filter(|other| {
                other.renew.is_none() && other.node == live.node && other.class == live.class
            });
            let same: Vec<_> = same.map(|other| Arc::clone(&other.control)).collect();
            if let Some(surplus) = (same.len() + 1).checked_sub(MAX_INBOUND_PER_CLASS) {
                for control in same.iter().take(surplus) {
                    control.abort("too many connections from one node");
                }
            }
        }
        all.insert(number, live);
    }

    pub(crate) fn remove(&self, number: u64) {
        self.live.lock().remove(&number);
    }

    /// Verifies the certificates of all connections again.
    pub(crate) fn revalidate(&self, trust: &TrustStore, now: Duration) {
        let mut all = self.live.lock();
        for live in all.values_mut() {
            match trust.verify(&live.certificate) {
                Ok(_) => live.invalid_since = None,
                Err(PeerVerifyError::Certificate(problem)) => {
                    let since = *live.invalid_since.get_or_insert(now);
                    if let Some(renew) = &live.renew {
                        renew.notify_one();
                    }
                    if now.saturating_sub(since) >= RENEWAL_GRACE_PERIOD {
                        live.control.abort(&problem.to_string());
                    }
                }
                Err(rejection) => live.control.abort(&rejection.to_string()),
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.live.lock().is_empty()
    }

    /// Returns whether any connection is in its grace period.
    pub(crate) fn has_invalid_certificates(&self) -> bool {
        self.live.lock().values().any(|live| live.invalid_since.is_some())
    }

    /// Renews all outbound connections.
    pub(crate) fn renew_all(&self) {
        for live in self.live.lock().values() {
            if let Some(renew) = &live.renew {
                renew.notify_one();
            }
        }
    }

    /// Closes the outbound connections to `node`, apart from those of the class `except`.
    pub(crate) fn abort_outbound(&self, node: NodeId, except: Option<TrafficClass>, reason: &str) {
        for live in self.live.lock().values() {
            if live.node == node && live.renew.is_some() && Some(live.class) != except {
                live.control.abort(reason);
            }
        }
    }

    /// Returns the process that answers requests at the address of `node`, unless it is `instance`.
    pub(crate) fn rival_of(&self, node: NodeId, instance: u64) -> Option<u64> {
        let all = self.live.lock();
        let dialled = all.values().rfind(|live| {
            live.node == node && live.renew.is_some() && live.class == TrafficClass::Request
        })?;
        Some(dialled.instance).filter(|id| *id != instance)
    }

    /// Closes the connections of all processes of `node` except `instance`.
    pub(crate) fn abort_other_instances(&self, node: NodeId, instance: u64, reason: &str) {
        for live in self.live.lock().values() {
            if live.node == node && live.instance != instance {
                live.control.abort(reason);
            }
        }
    }

    /// Closes all connections.
    pub(crate) fn abort_all(&self, reason: &str) {
        for live in self.live.lock().values() {
            live.control.abort(reason);
        }
    }
}

#[cfg(test)]
impl ConnectionRegistry {
    pub(super) fn len(&self) -> usize {
        self.live.lock().len()
    }

    pub(super) fn all_valid_under(
        &self,
        authorities: &[&[u8]],
        accepted: bool,
        now: crate::Timestamp,
    ) -> bool {
        let mut roots = rustls::RootCertStore::empty();
        for authority in authorities {
            roots.add(authority.to_vec().into()).unwrap();
        }
        let all = self.live.lock();
        let mut selected = all.values().filter(|live| !accepted || live.renew.is_none());
        selected
            .all(|live| crate::ca::verify_node_certificate(&live.certificate, &roots, now).is_ok())
    }
}
