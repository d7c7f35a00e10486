//! Limits the connections that are not authenticated yet. At the limit, a new connection evicts an
//! older unauthenticated one, never an authenticated one.

use std::{
    collections::{BTreeMap, HashMap},
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The maximum number of unauthenticated connections. Each may hold about 64 KiB.
pub(crate) const MAX_UNAUTHENTICATED: usize = 256;
/// The maximum number of unauthenticated connections from one address (for IPv6, one /64).
pub(crate) const MAX_PER_ADDRESS: usize = 64;

/// Tracks unauthenticated connections. At the limit the oldest is evicted, because a legitimate
/// peer completes its handshake long before that.
#[derive(Debug, Default)]
pub(crate) struct HandshakeLimiter {
    state: Mutex<LimiterState>,
}

#[derive(Debug, Default)]
struct LimiterState {
    next: u64,
    waiting: BTreeMap<u64, (IpAddr, oneshot::Sender<()>)>,
    counts: HashMap<IpAddr, usize>,
}

/// A slot in the limiter, which is released on drop.
#[derive(Debug)]
pub(crate) struct HandshakePermit {
    limiter: Arc<HandshakeLimiter>,
    number: u64,
    /// Completes when the slot is reassigned to a newer connection.
    pub(crate) evicted: oneshot::Receiver<()>,
}

impl HandshakeLimiter {
    /// Admits a connection from `address`, evicting an older one if necessary.
    pub(crate) fn admit(self: &Arc<Self>, address: IpAddr) -> HandshakePermit {
        let address = address_key(address);
        let (sender, evicted) = oneshot::channel();
        let mut state = self.state.lock();
        let full = state.waiting.len() >= MAX_UNAUTHENTICATED;
        let address_full =
            state.counts.get(&address).is_some_and(|count| *count >= MAX_PER_ADDRESS);
        if full || address_full {
            let mut candidates = state.waiting.iter();
            let oldest = candidates.find(|(_, (of, _))| !address_full || *of == address);
            if let Some(number) = oldest.map(|(number, _)| *number) {
                state.remove(number);
            }
        }
        let number = state.next;
        state.next += 1;
        state.waiting.insert(number, (address, sender));
        *state.counts.entry(address).or_default() += 1;
        HandshakePermit { limiter: Arc::clone(self), number, evicted }
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.state.lock().waiting.len()
    }
}

impl LimiterState {
    fn remove(&mut self, number: u64) {
        let Some((address, _)) = self.waiting.remove(&number) else { return };
        if let Some(count) = self.counts.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                self.counts.remove(&address);
            }
        }
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        self.limiter.state.lock().remove(self.number);
    }
}

/// Returns the key under which an address is counted: the IPv4 address or the IPv6 /64.
fn address_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from(u128::from(v6) >> 64 << 64).into(),
        v4 => v4,
    }
}
