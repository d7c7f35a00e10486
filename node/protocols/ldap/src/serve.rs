//! The network layer. It accepts connections, passes messages between clients and sessions, and
//! runs binds and searches. Its only policy is when to time out a client.

mod connection;
mod stream;
mod task;
mod turns;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, Gate, ServerTls};
use posthouse_directory::{Directory, key};
use posthouse_store::Stores;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    budget::Budget,
    held::{SHARES, Shelf},
    lists::Lists,
    personal::Personal,
    steps::MAX_STEPS,
};
use connection::Connection;
use turns::Turns;

/// How long connections may take to close at shutdown.
const STOP_PATIENCE: Duration = Duration::from_secs(5);
/// The total number of entries retained for paged searches and virtual list views, at 16 bytes
/// each. One user's share holds one search of the maximum size.
const MAX_HELD: usize = SHARES * task::MAX_FOUND;
/// How often idle lists are evicted from the VLV cache.
const TIDY: Duration = Duration::from_secs(60);
/// The delay after `accept` fails, for example because file descriptors are exhausted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How a listener establishes TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The connection starts in plaintext and offers StartTLS (port 389).
    StartTls,
    /// The connection uses TLS from the first byte (port 636).
    Tls,
}

/// The timeouts for clients. The defaults are meant for production.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// The timeout for the TLS handshake.
    pub handshake: Duration,
    /// The timeout for receiving one message, from its first byte.
    pub message: Duration,
    /// The time allowed between connecting and a successful bind.
    pub sign_on: Duration,
    /// The timeout for the client to accept written data.
    pub write: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        Self {
            handshake: Duration::from_secs(15),
            message: Duration::from_secs(30),
            sign_on: Duration::from_secs(60),
            write: Duration::from_secs(60),
        }
    }
}

/// The state that all listeners of the LDAP server share.
pub struct Context {
    directory: Directory,
    authenticator: Authenticator,
    tls: ServerTls,
    gate: Gate,
    turns: Turns,
    budget: Budget,
    /// The cached virtual list views, and the pool for the remaining results of paged searches.
    lists: Lists,
    /// The users' personal contacts, or `None` if there are no stores.
    personal: Option<Arc<Personal>>,
    /// The cost limit of one search.
    steps: u64,
    patience: Patience,
}

impl Context {
    /// Creates the context. `connection_limiter` counts the connections of all LDAP listeners.
    pub fn new(
        directory: Directory,
        authenticator: Authenticator,
        tls: ServerTls,
        gate: Gate,
    ) -> Self {
        let processors = std::thread::available_parallelism().map_or(2, usize::from);
        let turns = Turns::new(processors * 2);
        let patience = Patience::default();
        let lists = Lists::new(&directory, Shelf::new(MAX_HELD));
        let budget = Budget::default();
        Self {
            directory,
            authenticator,
            tls,
            gate,
            turns,
            budget,
            lists,
            personal: None,
            steps: MAX_STEPS,
            patience,
        }
    }

    /// Enables personal contacts from these stores. Each user sees only their own.
    pub fn with_stores(self, stores: Stores) -> Self {
        Self { personal: Some(Arc::new(Personal::new(stores))), ..self }
    }

    /// Sets the total number of entries that paged searches and virtual list views may retain.
    pub fn with_room(self, entries: usize) -> Self {
        Self { lists: Lists::new(&self.directory, Shelf::new(entries)), ..self }
    }

    /// Sets the cost limit of one search: the number of values that it may read, build or compare.
    pub fn with_steps(self, steps: u64) -> Self {
        Self { steps, ..self }
    }

    pub fn with_patience(self, patience: Patience) -> Self {
        Self { patience, ..self }
    }
}

/// Serves a listener until `stop` is cancelled, then sends its clients a notice of disconnection
/// and returns.
pub async fn serve(
    listener: TcpListener,
    mode: Mode,
    context: Arc<Context>,
    stop: CancellationToken,
) {
    let connections = TaskTracker::new();
    let mut tidy = tokio::time::interval(TIDY);
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            _ = tidy.tick() => {
                context.lists.tidy(std::time::Instant::now());
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((socket, peer)) => accept(socket, peer, mode, &context, &stop, &connections),
            Err(error) => {
                tracing::warn!(target: "warning", %error, "address book: no connection accepted");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    connections.close();
    let _ = tokio::time::timeout(STOP_PATIENCE, connections.wait()).await;
}

fn accept(
    socket: TcpStream,
    peer: SocketAddr,
    mode: Mode,
    context: &Arc<Context>,
    stop: &CancellationToken,
    connections: &TaskTracker,
) {
    let total = context.directory.integer(key::SESSIONS_TOTAL);
    let per_address = context.directory.integer(key::SESSIONS_PER_ADDRESS);
    let pass = match context.gate.enter(peer.ip(), total, per_address) {
        Ok(pass) => pass,
        Err(refused) => {
            metrics::counter!("posthouse_ldap_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), "address book: {refused}");
            return;
        }
    };
    metrics::counter!("posthouse_ldap_connections_total").increment(1);
    let context = context.clone();
    let stop = stop.child_token();
    connections.spawn(async move {
        let ended = Connection::new(context, peer, stop, pass).run(socket, mode).await;
        tracing::debug!(target: "debug", address = %peer.ip(), "address book connection ended: {ended}");
    });
}
