//! The I/O layer: sockets, TLS, timeouts and the maildrop lock. The session decides what each
//! command does.

mod connection;
mod lock;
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
use lock::Locks;
pub use lock::Terms;

/// How a listener negotiates TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Port 110: plaintext until STLS.
    StartTls,
    /// Port 995: implicit TLS (RFC 8314).
    Tls,
}

/// The dependencies of the POP3 server.
pub struct Services {
    /// Accounts, settings and maildrop locks.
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
}

/// The state shared by all POP3 connections.
pub struct Context {
    pub(crate) services: Services,
    pub(crate) locks: Arc<Locks>,
    pub(crate) memory: Arc<Semaphore>,
    pub(crate) waits: limits::Waits,
}

/// The number of bytes that one permit of the message memory semaphore represents.
pub(crate) const MEMORY_UNIT: usize = 1024;

/// The time that connections have to close when the node shuts down.
const GOOD_BYE: Duration = Duration::from_secs(5);

impl Context {
    pub fn new(services: Services) -> Arc<Self> {
        Self::with(services, limits::Waits::STANDARD, Terms::STANDARD)
    }

    /// Like [`Pop3Context::new`], with custom timeouts and lock durations.
    pub fn with(services: Services, waits: limits::Waits, terms: Terms) -> Arc<Self> {
        let locks = Locks::new(&services, terms);
        let memory = Arc::new(Semaphore::new(limits::MEMORY / MEMORY_UNIT));
        Arc::new(Self { services, locks, memory, waits })
    }
}

/// Accepts connections until `stop` is cancelled, then waits briefly for them to close.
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
                tracing::warn!(target: "warning", %error, "POP3 connection not accepted");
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
            metrics::counter!("posthouse_pop3_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), %refused, "POP3 connection refused");
            let tls = (mode == Mode::Tls).then_some(&context.services.tls);
            return gate.turn_away(stream, tls, &format!("-ERR [SYS/TEMP] {refused}\r\n")).await;
        }
    };
    metrics::counter!("posthouse_pop3_connections_total").increment(1);
    // Responses are small and the client waits for them, so Nagle's algorithm is disabled.
    let _ = stream.set_nodelay(true);
    let (address, context) = (peer.ip(), context.clone());
    if let Some(mut connection) = Connection::open(stream, address, mode, context, pass).await {
        let _ = connection.run(&stop).await;
        connection.close().await;
    }
}
