//! The I/O layer: sockets, TLS, compression and timeouts. The session decides what each command
//! does.

mod connection;
mod hub;
mod idle;
mod port;
mod sign_on;
mod transport;

use std::{sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, Gate, ServerTls};
use posthouse_cluster::Environment;
use posthouse_directory::{Directory, key};
use posthouse_store::Stores;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::codec::limits;
use connection::Connection;
use hub::Hub;

/// How a listener negotiates TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Port 143: plaintext until STARTTLS.
    StartTls,
    /// Port 993: implicit TLS (RFC 8314).
    Tls,
}

/// The dependencies of the IMAP server.
pub struct Services {
    /// Accounts and settings.
    pub directory: Directory,
    pub auth: Authenticator,
    pub stores: Stores,
    /// The server certificate.
    pub tls: ServerTls,
    pub gate: Gate,
    /// The clock and the source of randomness.
    pub env: Environment,
    /// This node's host name, for the greeting.
    pub host: String,
    /// The URL of this server's source code, which ID reports (AGPL-3.0 §13).
    pub source: String,
}

/// The state shared by all IMAP connections.
pub struct Context {
    pub(crate) services: Services,
    pub(crate) hub: Arc<Hub>,
    pub(crate) memory: Arc<Semaphore>,
    pub(crate) waits: limits::Waits,
    pub(crate) rounds: idle::Rounds,
}

/// The number of bytes that one permit of the APPEND memory semaphore represents.
pub(crate) const MEMORY_UNIT: usize = 1024;

/// The time that connections have to close when the node shuts down.
const GOOD_BYE: Duration = Duration::from_secs(5);

impl Context {
    /// Creates the context and starts watching store events for all sessions. Must be called within
    /// a tokio runtime.
    pub fn new(services: Services) -> Arc<Self> {
        Self::with_waits(services, limits::Waits::STANDARD)
    }

    /// Like [`ImapContext::new`], with custom timeouts.
    pub fn with_waits(services: Services, waits: limits::Waits) -> Arc<Self> {
        Self::with_rounds(services, waits, limits::STILL_HERE)
    }

    /// Like [`ImapContext::with_timeouts`], with a custom IDLE keepalive interval.
    pub fn with_rounds(
        services: Services,
        waits: limits::Waits,
        still_here: Duration,
    ) -> Arc<Self> {
        let hub = Hub::start(services.stores.events());
        let memory = Arc::new(Semaphore::new(limits::APPEND_MEMORY / MEMORY_UNIT));
        let rounds = idle::Rounds::new(still_here);
        Arc::new(Self { services, hub, memory, waits, rounds })
    }
}

/// Accepts connections until `stop` is cancelled. Every client then receives BYE, and the function
/// waits briefly for the connections to close.
pub async fn serve(
    listener: TcpListener,
    mode: Mode,
    context: Arc<Context>,
    stop: CancellationToken,
) {
    let tasks = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, _)) => {
                tasks.spawn(connection(stream, mode, context.clone(), stop.clone()));
            }
            Err(error) => {
                // The error may be transient, for example a shortage of file descriptors.
                tracing::warn!(target: "warning", %error, "IMAP connection not accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    tasks.close();
    let _ = tokio::time::timeout(GOOD_BYE, tasks.wait()).await;
}

async fn connection(stream: TcpStream, mode: Mode, context: Arc<Context>, stop: CancellationToken) {
    let Ok(peer) = stream.peer_addr() else { return };
    let directory = &context.services.directory;
    let total = directory.integer(key::SESSIONS_TOTAL);
    let per_address = directory.integer(key::SESSIONS_PER_ADDRESS);
    let gate = &context.services.gate;
    let pass = match gate.enter(peer.ip(), total, per_address) {
        Ok(pass) => pass,
        Err(refused) => {
            metrics::counter!("posthouse_imap_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), %refused, "IMAP connection refused");
            let tls = (mode == Mode::Tls).then_some(&context.services.tls);
            let words = format!("* BYE [UNAVAILABLE] {refused}\r\n");
            return gate.turn_away(stream, tls, &words).await;
        }
    };
    metrics::counter!("posthouse_imap_connections_total").increment(1);
    // Responses are small and the client waits for them, so Nagle's algorithm is disabled.
    let _ = stream.set_nodelay(true);
    let (address, context) = (peer.ip(), context.clone());
    if let Some(mut connection) = Connection::open(stream, address, mode, context, pass).await {
        let _ = connection.run(&stop).await;
        connection.close().await;
    }
}
