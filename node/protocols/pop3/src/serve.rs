//! The IO shell: sockets, TLS, timeouts, the lock of the mailbox. It does what the session decides.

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

/// Whether TLS comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Port 110: in clear until STLS.
    StartTls,
    /// Port 995: TLS from the first byte (RFC 8314).
    Tls,
}

/// What the service stands on.
pub struct Services {
    /// Accounts, settings, and who has which mailbox.
    pub directory: Directory,
    /// Sign-on.
    pub auth: Authenticator,
    /// Mailboxes.
    pub stores: Stores,
    /// Certificate.
    pub tls: ServerTls,
    /// Counts connections.
    pub gate: Gate,
    /// Clock and randomness.
    pub env: Environment,
    /// This node's host name, for the greeting.
    pub host: String,
}

/// What all connections share.
pub struct Context {
    pub(crate) services: Services,
    pub(crate) locks: Arc<Locks>,
    pub(crate) memory: Arc<Semaphore>,
    pub(crate) waits: limits::Waits,
}

/// Memory for messages is counted in units of so many bytes.
pub(crate) const MEMORY_UNIT: usize = 1024;

/// How long connections may take to end when the node stops.
const GOOD_BYE: Duration = Duration::from_secs(5);

impl Context {
    /// Without connections.
    pub fn new(services: Services) -> Arc<Self> {
        Self::with(services, limits::Waits::STANDARD, Terms::STANDARD)
    }

    /// [`Context::new`] with other patience, and other terms of the lock.
    pub fn with(services: Services, waits: limits::Waits, terms: Terms) -> Arc<Self> {
        let locks = Locks::new(&services, terms);
        let memory = Arc::new(Semaphore::new(limits::MEMORY / MEMORY_UNIT));
        Arc::new(Self { services, locks, memory, waits })
    }
}

/// Serves connections until `stop`, then waits a little for them to end.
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
                // such as no file handles left: some may come back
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
    // answers are small and waited for
    let _ = stream.set_nodelay(true);
    let (address, context) = (peer.ip(), context.clone());
    if let Some(mut connection) = Connection::open(stream, address, mode, context, pass).await {
        let _ = connection.run(&stop).await;
        connection.close().await;
    }
}
