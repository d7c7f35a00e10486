//! The recursive, validating resolver that runs beside the node on the appliance.

use std::{
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::atomic::{AtomicU32, Ordering},
};

use hickory_resolver::proto::rr::{Name, RecordType};

use super::{DnsAnswer, NameServers, Resolver};

/// The configuration that `image/resolver/install` adds to the appliance.
const CONFIG_FILE: &str = "/usr/share/posthouse/unbound.conf";
/// One failure is tolerated, because the network may not be up yet when the node starts.
const MAX_FAILURES: u32 = 1;

/// The built-in resolver and the result of its health checks.
pub struct BuiltinResolver {
    address: SocketAddr,
    resolver: Resolver,
    consecutive_failures: AtomicU32,
}

impl BuiltinResolver {
    /// The port on which the appliance's resolver listens.
    pub const PORT: u16 = 5335;

    /// Returns the address of the built-in resolver, if this machine has one.
    pub fn installed() -> Option<SocketAddr> {
        Path::new(CONFIG_FILE).exists().then(|| (Ipv4Addr::LOCALHOST, Self::PORT).into())
    }

    pub(super) fn new(address: SocketAddr) -> Result<Self, String> {
        let resolver = Resolver::with_server(address)?;
        Ok(Self { address, resolver, consecutive_failures: AtomicU32::new(0) })
    }

    pub fn resolver(&self) -> &Resolver {
        &self.resolver
    }

    pub fn is_failing(&self) -> bool {
        self.consecutive_failures.load(Ordering::Relaxed) > MAX_FAILURES
    }

    /// Checks whether the resolver can obtain and validate an answer from a root server.
    pub async fn check_health(&self) {
        if self.reaches_root().await {
            self.consecutive_failures.store(0, Ordering::Relaxed);
        } else {
            self.consecutive_failures.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Queries a type that the root zone lacks, because the resolver caches existing records for
    /// hours, and negative answers only for a minute. The client is new, so its cache is empty.
    async fn reaches_root(&self) -> bool {
        let Ok(client) = NameServers::single(self.address) else { return false };
        let answer = client.lookup(&Name::root(), RecordType::TXT).await;
        !matches!(answer, DnsAnswer::Unavailable(_))
    }
}
