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
use tokio::{io::AsyncWriteExt, net::TcpStream, sync::Semaphore, time::timeout};
use tokio_rustls::TlsAcceptor;

use crate::ServerTls;

/// The limit that a connection exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The service has reached its total connection limit.
    #[error("too many connections")]
    Full,
    /// The client address has reached its connection limit.
    #[error("too many connections from this address")]
    AddressFull,
    /// The user has reached the per-user connection limit.
    #[error("too many connections of this user")]
    UserFull,
}

/// The address or user against which a connection is counted.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Holder {
    Address(IpAddr),
    User(AccountId),
}

#[derive(Default)]
struct Counts {
    total: usize,
    held: HashMap<Holder, usize>,
}

impl Counts {
    /// Increments the count for `key` if it is below `limit`, and returns whether it did.
    fn take(&mut self, holder: Holder, most: u64) -> bool {
        let used = self.held.get(&holder).copied().unwrap_or(0);
        let free = (used as u64) < most;
        if free {
            self.held.insert(holder, used + 1);
        }
        free
    }

    fn give_back(&mut self, holder: Holder) {
        if let Some(used) = self.held.get_mut(&holder) {
            *used -= 1;
            if *used == 0 {
                self.held.remove(&holder);
            }
        }
    }
}

/// The maximum number of rejection messages sent concurrently. Over TLS, sending one costs as much
/// as accepting the connection.
const FAREWELLS: usize = 16;
/// The timeout for sending a rejection message.
const FAREWELL: Duration = Duration::from_secs(5);

struct Inner {
    counts: Mutex<Counts>,
    farewells: Semaphore,
}

/// Counts and limits the connections of one service. Clones are cheap and share the counts.
#[derive(Clone)]
pub struct Gate(Arc<Inner>);

/// A permit for one connection, which is released on drop.
pub struct Pass {
    gate: Gate,
    holder: Holder,
}

impl Default for Gate {
    fn default() -> Self {
        let farewells = Semaphore::new(FAREWELLS);
        Self(Arc::new(Inner { counts: Mutex::default(), farewells }))
    }
}

impl Gate {
    pub fn new() -> Self {
        Self::default()
    }

    /// Acquires a permit for a connection from `address` if there are fewer than `total`
    /// connections overall and fewer than `per_address` from that address. An IPv6 /64 counts as
    /// one address.
    pub fn enter(&self, address: IpAddr, total: u64, per_address: u64) -> Result<Pass, Refused> {
        let holder = Holder::Address(network(address));
        let mut counts = self.0.counts.lock();
        if counts.total as u64 >= total {
            return Err(Refused::Full);
        }
        if !counts.take(holder, per_address) {
            return Err(Refused::AddressFull);
        }
        counts.total += 1;
        drop(counts);
        Ok(Pass { gate: self.clone(), holder })
    }

    /// Returns the current number of connections.
    pub fn connections(&self) -> usize {
        self.0.counts.lock().total
    }

    /// Sends a protocol-specific rejection message and closes the connection. Pass `tls` on ports
    /// with implicit TLS. If too many rejections are in progress, the connection is closed without
    /// a message.
    pub async fn turn_away(&self, stream: TcpStream, tls: Option<&ServerTls>, words: &str) {
        let Ok(_place) = self.0.farewells.try_acquire() else { return };
        let _ = timeout(FAREWELL, say(stream, tls, words)).await;
    }
}

async fn say(mut stream: TcpStream, tls: Option<&ServerTls>, words: &str) -> io::Result<()> {
    match tls {
        None => {
            stream.write_all(words.as_bytes()).await?;
            stream.shutdown().await
        }
        Some(tls) => {
            let mut stream = TlsAcceptor::from(tls.config()).accept(stream).await?;
            stream.write_all(words.as_bytes()).await?;
            stream.shutdown().await
        }
    }
}

impl Pass {
    /// Transfers the connection from the address's count to that of the authenticated user, who may
    /// have at most `per_user` connections.
    pub fn signed_on(&mut self, user: AccountId, per_user: u64) -> Result<(), Refused> {
        let holder = Holder::User(user);
        if holder == self.holder {
            return Ok(());
        }
        let mut counts = self.gate.0.counts.lock();
        if !counts.take(holder, per_user) {
            return Err(Refused::UserFull);
        }
        counts.give_back(self.holder);
        drop(counts);
        self.holder = holder;
        Ok(())
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let mut counts = self.gate.0.counts.lock();
        counts.total -= 1;
        counts.give_back(self.holder);
    }
}

/// Returns the address under which a client is counted: the IPv4 address, or the /64 prefix of an
/// IPv6 address.
pub fn network(address: IpAddr) -> IpAddr {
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
    fn a_full_gate_opens_again_when_a_connection_ends() {
        let gate = Gate::new();
        let [a, b]: [IpAddr; 2] = ["192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap()];
        let first = gate.enter(a, 3, 2).unwrap();
        let _second = gate.enter(a, 3, 2).unwrap();
        assert_eq!(gate.enter(a, 3, 2).err(), Some(Refused::AddressFull));
        let _third = gate.enter(b, 3, 2).unwrap();
        assert_eq!(gate.enter(b, 3, 2).err(), Some(Refused::Full));
        drop(first);
        assert!(gate.enter(a, 3, 2).is_ok());
    }

    #[test]
    fn people_behind_one_address_count_one_by_one_once_they_have_signed_on() {
        let gate = Gate::new();
        let office: IpAddr = "192.0.2.1".parse().unwrap();
        let mut held = Vec::new();
        for person in 0..50 {
            let user = AccountId(uuid::Uuid::from_u128(person));
            for _ in 0..5 {
                let mut pass = gate.enter(office, 1000, 5).unwrap();
                pass.signed_on(user, 5).unwrap();
                assert_eq!(pass.signed_on(user, 5), Ok(()), "the same once more");
                held.push(pass);
            }
            let mut sixth = gate.enter(office, 1000, 5).unwrap();
            assert_eq!(sixth.signed_on(user, 5), Err(Refused::UserFull));
        }
        assert_eq!(gate.connections(), 250);
        held.clear();
        assert_eq!(gate.connections(), 0);
        assert!(gate.0.counts.lock().held.is_empty());
    }

    #[test]
    fn one_ipv6_network_is_one_address_and_mapped_ipv4_is_ipv4() {
        let gate = Gate::new();
        for (first, second) in [("2001:db8::1", "2001:db8::2:3"), ("::ffff:192.0.2.1", "192.0.2.1")]
        {
            let _pass = gate.enter(first.parse().unwrap(), 9, 1).unwrap();
            assert!(gate.enter(second.parse().unwrap(), 9, 1).is_err(), "{first} {second}");
        }
    }
}
