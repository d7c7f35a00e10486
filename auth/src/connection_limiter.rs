//! Limits the connections of a service: in total, per address and per user. Many users can share
//! one address, so a connection counts against its address only until the client authenticates.

use std::{
    collections::HashMap,
    hash::Hash,
    io,
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    sync::Semaphore,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use crate::ServerTls;

/// The limit that a connection exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionLimitError {
    /// The service has reached its total connection limit.
    #[error("too many connections")]
    Full,
    /// The client address has reached its connection limit.
    #[error("too many connections from this address")]
    AddressFull,
    /// The user has reached the per-user connection limit.
    #[error("too many connections for this user")]
    UserFull,
}

/// The address or user against which a connection is counted.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum LimitKey {
    Address(IpAddr),
    User(AccountId),
}

#[derive(Default)]
struct ConnectionCounts {
    total: usize,
    by_key: HashMap<LimitKey, usize>,
}

impl ConnectionCounts {
    /// Increments the count for `key` if it is below `limit`, and returns whether it did.
    fn try_increment(&mut self, key: LimitKey, limit: u64) -> bool {
        let used = self.by_key.get(&key).copied().unwrap_or(0);
        let free = (used as u64) < limit;
        if free {
            self.by_key.insert(key, used + 1);
        }
        free
    }

    fn decrement(&mut self, key: LimitKey) {
        if let Some(used) = self.by_key.get_mut(&key) {
            *used -= 1;
            if *used == 0 {
                self.by_key.remove(&key);
            }
        }
    }
}

/// The maximum number of rejection messages sent concurrently. Over TLS, sending one costs as much
/// as accepting the connection.
const MAX_CONCURRENT_REJECTIONS: usize = 16;
/// The timeout for sending a rejection message.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(5);

struct LimiterState {
    counts: Mutex<ConnectionCounts>,
    rejections: Semaphore,
}

/// Counts and limits the connections of one service. Clones are cheap and share the counts.
#[derive(Clone)]
pub struct ConnectionLimiter(Arc<LimiterState>);

/// A permit for one connection, which is released on drop.
pub struct ConnectionPermit {
    limiter: ConnectionLimiter,
    key: LimitKey,
}

impl Default for ConnectionLimiter {
    fn default() -> Self {
        let rejections = Semaphore::new(MAX_CONCURRENT_REJECTIONS);
        Self(Arc::new(LimiterState { counts: Mutex::default(), rejections }))
    }
}

impl ConnectionLimiter {
    pub fn new() -> Self {
        Self::default()
    }

    /// Acquires a permit for a connection from `address` if there are fewer than `total`
    /// connections overall and fewer than `per_address` from that address. An IPv6 /64 counts as
    /// one address.
    pub fn try_acquire(
        &self,
        address: IpAddr,
        total: u64,
        per_address: u64,
    ) -> Result<ConnectionPermit, ConnectionLimitError> {
        let key = LimitKey::Address(client_network(address));
        let mut counts = self.0.counts.lock();
        if counts.total as u64 >= total {
            return Err(ConnectionLimitError::Full);
        }
        if !counts.try_increment(key, per_address) {
            return Err(ConnectionLimitError::AddressFull);
        }
        counts.total += 1;
        drop(counts);
        Ok(ConnectionPermit { limiter: self.clone(), key })
    }

    /// Returns the current number of connections.
    pub fn connections(&self) -> usize {
        self.0.counts.lock().total
    }

    /// Sends a protocol-specific rejection message and closes the connection. Pass `tls` on ports
    /// with implicit TLS. If too many rejections are in progress, the connection is closed without
    /// a message.
    pub async fn reject(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        tls: Option<&ServerTls>,
        message: &str,
    ) {
        let Ok(_permit) = self.0.rejections.try_acquire() else { return };
        let _ = timeout(REJECTION_TIMEOUT, send_and_close(stream, tls, message)).await;
    }
}

async fn send_and_close(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    tls: Option<&ServerTls>,
    message: &str,
) -> io::Result<()> {
    match tls {
        None => {
            stream.write_all(message.as_bytes()).await?;
            stream.shutdown().await
        }
        Some(tls) => {
            let mut stream = TlsAcceptor::from(tls.config()).accept(stream).await?;
            stream.write_all(message.as_bytes()).await?;
            stream.shutdown().await
        }
    }
}

impl ConnectionPermit {
    /// Transfers the connection from the address's count to that of the authenticated user, who may
    /// have at most `per_user` connections.
    pub fn assign_to_user(
        &mut self,
        user: AccountId,
        per_user: u64,
    ) -> Result<(), ConnectionLimitError> {
        let key = LimitKey::User(user);
        if key == self.key {
            return Ok(());
        }
        let mut counts = self.limiter.0.counts.lock();
        if !counts.try_increment(key, per_user) {
            return Err(ConnectionLimitError::UserFull);
        }
        counts.decrement(self.key);
        drop(counts);
        self.key = key;
        Ok(())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut counts = self.limiter.0.counts.lock();
        counts.total -= 1;
        counts.decrement(self.key);
    }
}

/// Returns the address under which a client is counted: the IPv4 address, or the /64 prefix of an
/// IPv6 address.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => {
            let mut octets = v6.octets();
            octets[8..].fill(0);
            IpAddr::V6(Ipv6Addr::from(octets))
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_permit_frees_capacity() {
        let limiter = ConnectionLimiter::new();
        let [a, b]: [IpAddr; 2] = ["192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap()];
        let first = limiter.try_acquire(a, 3, 2).unwrap();
        let _second = limiter.try_acquire(a, 3, 2).unwrap();
        assert_eq!(limiter.try_acquire(a, 3, 2).err(), Some(ConnectionLimitError::AddressFull));
        let _third = limiter.try_acquire(b, 3, 2).unwrap();
        assert_eq!(limiter.try_acquire(b, 3, 2).err(), Some(ConnectionLimitError::Full));
        drop(first);
        assert!(limiter.try_acquire(a, 3, 2).is_ok());
    }

    #[test]
    fn authenticated_connections_count_per_user_not_address() {
        let limiter = ConnectionLimiter::new();
        let office: IpAddr = "192.0.2.1".parse().unwrap();
        let mut held = Vec::new();
        for person in 0..50 {
            let user = AccountId(uuid::Uuid::from_u128(person));
            for _ in 0..5 {
                let mut permit = limiter.try_acquire(office, 1000, 5).unwrap();
                permit.assign_to_user(user, 5).unwrap();
                assert_eq!(permit.assign_to_user(user, 5), Ok(()), "the same once more");
                held.push(permit);
            }
            let mut sixth = limiter.try_acquire(office, 1000, 5).unwrap();
            assert_eq!(sixth.assign_to_user(user, 5), Err(ConnectionLimitError::UserFull));
        }
        assert_eq!(limiter.connections(), 250);
        held.clear();
        assert_eq!(limiter.connections(), 0);
        assert!(limiter.0.counts.lock().by_key.is_empty());
    }

    #[test]
    fn ipv6_prefix_and_mapped_ipv4_share_one_limit() {
        let limiter = ConnectionLimiter::new();
        for (first, second) in [("2001:db8::1", "2001:db8::2:3"), ("::ffff:192.0.2.1", "192.0.2.1")]
        {
            let _pass = limiter.try_acquire(first.parse().unwrap(), 9, 1).unwrap();
            assert!(
                limiter.try_acquire(second.parse().unwrap(), 9, 1).is_err(),
                "{first} {second}"
            );
        }
    }
}
