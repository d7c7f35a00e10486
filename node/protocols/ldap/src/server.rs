//! The network layer. It accepts connections, passes messages between clients and sessions, and
//! runs binds and searches. Its only policy is when to time out a client.

mod compare;
mod connection;
mod root_dse;
mod search_limiter;
mod search_task;
mod stream;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, ConnectionLimiter, ConnectionPermit, ServerTls};
use posthouse_directory::{Directory, key};
use posthouse_net::{ListenSocket, Listener, ServerFuture};
use posthouse_store::Stores;
use tokio_util::sync::CancellationToken;

use crate::{
    contacts::ContactCache,
    cost::MAX_SEARCH_COST,
    rate_limit::RateLimiter,
    result_pool::{ResultPool, SHARES},
    vlv_cache::VlvCache,
};
use connection::Connection;
use search_limiter::SearchLimiter;

/// How long connections may take to close at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// The total number of entries retained for paged searches and virtual list views, at 16 bytes
/// each. One user's share holds one search of the maximum size.
const MAX_POOLED_ENTRIES: usize = SHARES * search_task::MAX_RESULTS;
/// How often idle lists are evicted from the VLV cache.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);

/// How a listener establishes TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerMode {
    /// The connection starts in plaintext and offers StartTLS (port 389).
    StartTls,
    /// The connection uses TLS from the first byte (port 636).
    ImplicitTls,
}

/// The timeouts for clients. The defaults are meant for production.
#[derive(Clone, Copy, Debug)]
pub struct LdapTimeouts {
    /// The timeout for the TLS handshake.
    pub handshake: Duration,
    /// The timeout for receiving one message, from its first byte.
    pub message: Duration,
    /// The time allowed between connecting and a successful bind.
    pub bind: Duration,
    /// The timeout for the client to accept written data.
    pub write: Duration,
}

impl Default for LdapTimeouts {
    fn default() -> Self {
        Self {
            handshake: Duration::from_secs(15),
            message: Duration::from_secs(30),
            bind: Duration::from_secs(60),
            write: Duration::from_secs(60),
        }
    }
}

/// The state that all listeners of the LDAP server share.
pub struct LdapContext {
    directory: Directory,
    authenticator: Authenticator,
    tls: ServerTls,
    connection_limiter: ConnectionLimiter,
    search_limiter: SearchLimiter,
    rate_limiter: RateLimiter,
    /// The cached virtual list views, and the pool for the remaining results of paged searches.
    vlv_cache: VlvCache,
    /// The users' personal contacts, or `None` if there are no stores.
    contacts: Option<Arc<ContactCache>>,
    /// The cost limit of one search.
    max_cost: u64,
    timeouts: LdapTimeouts,
}

impl LdapContext {
    /// Creates the context. `connection_limiter` counts the connections of all LDAP listeners.
    pub fn new(
        directory: Directory,
        authenticator: Authenticator,
        tls: ServerTls,
        connection_limiter: ConnectionLimiter,
    ) -> Self {
        let processors = std::thread::available_parallelism().map_or(2, usize::from);
        let search_limiter = SearchLimiter::new(processors * 2);
        let timeouts = LdapTimeouts::default();
        let vlv_cache = VlvCache::new(&directory, ResultPool::new(MAX_POOLED_ENTRIES));
        let rate_limiter = RateLimiter::default();
        Self {
            directory,
            authenticator,
            tls,
            connection_limiter,
            search_limiter,
            rate_limiter,
            vlv_cache,
            contacts: None,
            max_cost: MAX_SEARCH_COST,
            timeouts,
        }
    }

    /// Enables personal contacts from these stores. Each user sees those that the user may read.
    pub fn with_stores(self, stores: Stores) -> Self {
        Self { contacts: Some(Arc::new(ContactCache::new(stores))), ..self }
    }

    /// Sets the total number of entries that paged searches and virtual list views may retain.
    pub fn with_pool_size(self, entries: usize) -> Self {
        Self { vlv_cache: VlvCache::new(&self.directory, ResultPool::new(entries)), ..self }
    }

    /// Sets the cost limit of one search: the number of values that it may read, build or compare.
    pub fn with_max_cost(self, max_cost: u64) -> Self {
        Self { max_cost, ..self }
    }

    pub fn with_timeouts(self, timeouts: LdapTimeouts) -> Self {
        Self { timeouts, ..self }
    }
}

/// Serves a listener until `stop` is cancelled, then sends its clients a notice of disconnection
/// and returns.
pub fn serve(
    socket: ListenSocket,
    mode: ListenerMode,
    context: Arc<LdapContext>,
    stop: CancellationToken,
) -> ServerFuture {
    Box::pin(async move {
        let listener = Listener { socket, protocol: "LDAP", shutdown_timeout: SHUTDOWN_TIMEOUT };
        let handler = |socket, peer| {
            let permit = admit(&context, peer);
            let (context, stop) = (context.clone(), stop.clone());
            async move {
                let Some(permit) = permit else { return };
                let registered = context.authenticator.register_connection("LDAP", peer, &stop);
                let reason =
                    Connection::new(context, peer, permit, registered).run(socket, mode).await;
                tracing::debug!(target: "debug", address = %peer.ip(), "LDAP connection closed: {reason}");
            }
        };
        tokio::join!(
            listener.run(&stop, handler),
            stop.run_until_cancelled(prune_vlv_cache(&context))
        );
    })
}

async fn prune_vlv_cache(context: &LdapContext) {
    let mut interval = tokio::time::interval(PRUNE_INTERVAL);
    loop {
        interval.tick().await;
        context.vlv_cache.prune(std::time::Instant::now());
    }
}

fn admit(context: &LdapContext, peer: SocketAddr) -> Option<ConnectionPermit> {
    let total = context.directory.integer(key::SESSIONS_TOTAL);
    let per_address = context.directory.integer(key::SESSIONS_PER_ADDRESS);
    let permit = match context.connection_limiter.try_acquire(peer.ip(), total, per_address) {
        Ok(permit) => permit,
        Err(refused) => {
            metrics::counter!("posthouse_ldap_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), "LDAP connection rejected: {refused}");
            return None;
        }
    };
    metrics::counter!("posthouse_ldap_connections_total").increment(1);
    Some(permit)
}
