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

use super::{connection::Control, trust::Trust};
use crate::{NodeId, network::Class, tls::Verdict};

/// How long a connection with an invalid certificate may stay open while a replacement is
/// established.
pub(crate) const GRACE: Duration = Duration::from_secs(10);
/// The maximum number of inbound connections per peer and class. The oldest is closed first.
const MAX_ACCEPTED: usize = 4;

pub(crate) struct Live {
    pub(crate) node: NodeId,
    pub(crate) class: Class,
    /// The certificate that the peer presented.
    pub(crate) certificate: CertificateDer<'static>,
    pub(crate) control: Arc<Control>,
    /// Requests a replacement connection. `None` for an inbound connection.
    pub(crate) renew: Option<Arc<Notify>>,
    /// The time at which the certificate was first found invalid.
    pub(crate) doubted: Option<Duration>,
}

/// All open connections of a node.
#[derive(Default)]
pub(crate) struct Registry {
    next: AtomicU64,
    live: Mutex<BTreeMap<u64, Live>>,
}

impl Registry {
    /// Allocates a connection id.
    pub(crate) fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn add(&self, number: u64, live: Live) {
        let mut all = self.live.lock();
        if live.renew.is_none() {
            let same = all.values().filter(|other| {
                other.renew.is_none() && other.node == live.node && other.class == live.class
            });
            let same: Vec<_> = same.map(|other| Arc::clone(&other.control)).collect();
            if let Some(surplus) = (same.len() + 1).checked_sub(MAX_ACCEPTED) {
                for control in same.iter().take(surplus) {
                    control.cut("too many connections of one node");
                }
            }
        }
        all.insert(number, live);
    }

    pub(crate) fn remove(&self, number: u64) {
        self.live.lock().remove(&number);
    }

    /// Verifies the certificates of all connections again.
    pub(crate) fn check(&self, trust: &Trust, now: Duration) {
        let mut all = self.live.lock();
        for live in all.values_mut() {
            match trust.judge(&live.certificate) {
                Ok(_) => live.doubted = None,
                Err(Verdict::Certificate(problem)) => {
                    let since = *live.doubted.get_or_insert(now);
                    if let Some(renew) = &live.renew {
                        renew.notify_one();
                    }
                    if now.saturating_sub(since) >= GRACE {
                        live.control.cut(&problem.to_string());
                    }
                }
                Err(verdict) => live.control.cut(&verdict.to_string()),
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.live.lock().is_empty()
    }

    /// Returns whether any connection is in its grace period.
    pub(crate) fn has_doubts(&self) -> bool {
        self.live.lock().values().any(|live| live.doubted.is_some())
    }

    /// Renews all outbound connections.
    pub(crate) fn renew(&self) {
        for live in self.live.lock().values() {
            if let Some(renew) = &live.renew {
                renew.notify_one();
            }
        }
    }

    /// Closes the outbound connections to `node`, apart from those of the class `except`.
    pub(crate) fn cut(&self, node: NodeId, but: Option<Class>, why: &str) {
        for live in self.live.lock().values() {
            if live.node == node && live.renew.is_some() && Some(live.class) != but {
                live.control.cut(why);
            }
        }
    }

    /// Closes all connections.
    pub(crate) fn cut_all(&self, why: &str) {
        for live in self.live.lock().values() {
            live.control.cut(why);
        }
    }
}

#[cfg(test)]
impl Registry {
    pub(super) fn len(&self) -> usize {
        self.live.lock().len()
    }

    pub(super) fn rests_on(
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
        let mut asked = all.values().filter(|live| !accepted || live.renew.is_none());
        asked.all(|live| crate::authority::identify(&live.certificate, &roots, now).is_ok())
    }
}
