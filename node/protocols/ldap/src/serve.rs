//! Sockets: moves bytes between clients and sessions, runs sign-ons and searches. Decides nothing but when to give up
//! on a silent peer.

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

/// How long connections may take to end when the service stops.
const STOP_PATIENCE: Duration = Duration::from_secs(5);
/// Entries that open pages and list views keep in all; 16 bytes each. The share of one user is one search.
const MAX_HELD: usize = SHARES * task::MAX_FOUND;
/// How often lists that nobody asks for any more are looked for.
const TIDY: Duration = Duration::from_secs(60);
/// Pause after the system gave no connection, for want of file descriptors or the like.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How a listener begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// In the clear, with StartTLS (port 389).
    StartTls,
    /// TLS from the first byte (port 636).
    Tls,
}

/// How long peers may take. The defaults are for real life.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// For the TLS handshake.
    pub handshake: Duration,
    /// For one message, from its first byte.
    pub message: Duration,
    /// From connecting to signing on.
    pub sign_on: Duration,
    /// For reading what was sent to them.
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

/// What the service works with; shared by its listeners.
pub struct Context {
    directory: Directory,
    authenticator: Authenticator,
    tls: ServerTls,
    gate: Gate,
    turns: Turns,
    /// What users have had lately.
    budget: Budget,
    /// List views, and room for the rests of paged searches.
    lists: Lists,
    /// Contacts of users; `None`: there are no mailboxes.
    personal: Option<Arc<Personal>>,
    /// What one search may cost.
    steps: u64,
    patience: Patience,
}

impl Context {
    /// A service on this node. `gate` counts the connections of all listeners of the address book.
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

    /// The same with the contacts that users keep in these stores, each for their owner.
    pub fn with_stores(self, stores: Stores) -> Self {
        Self { personal: Some(Arc::new(Personal::new(stores))), ..self }
    }

    /// The same with room for so many entries in all open pages and list views.
    pub fn with_room(self, entries: usize) -> Self {
        Self { lists: Lists::new(&self.directory, Shelf::new(entries)), ..self }
    }

    /// The same with so many steps for one search: values that it reads, makes or compares.
    pub fn with_steps(self, steps: u64) -> Self {
        Self { steps, ..self }
    }

    /// The same with other times.
    pub fn with_patience(self, patience: Patience) -> Self {
        Self { patience, ..self }
    }
}

/// Serves connections of a listener until `stop`, then tells its clients and returns.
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
