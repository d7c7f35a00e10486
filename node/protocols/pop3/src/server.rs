//! The I/O layer: sockets, TLS, timeouts and the maildrop lock. The session decides what each
//! command does.

mod backend;
mod connection;
mod lock;
mod login;
mod transport;

use std::{sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, ConnectionLimiter, ServerTls};
use posthouse_cluster::Environment;
use posthouse_directory::{Directory, key};
use posthouse_store::Stores;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::codec::limits;
use connection::Pop3Connection;
pub use lock::LockConfig;
use lock::MaildropLocks;

/// How a listener negotiates TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Port 110: plaintext until STLS.
    StartTls,
    /// Port 995: implicit TLS (RFC 8314).
    Implicit,
}

/// The dependencies of the POP3 server.
pub struct Pop3Services {
    /// Accounts, settings and maildrop locks.
    pub directory: Directory,
    pub auth: Authenticator,
    pub stores: Stores,
    /// The server certificate.
    pub tls: ServerTls,
    pub limiter: ConnectionLimiter,
    /// The clock and the source of randomness.
    pub env: Environment,
    /// This node's host name, for the greeting.
    pub host: String,
}

/// The state shared by all POP3 connections.
pub struct Pop3Context {
    pub(crate) services: Pop3Services,
    pub(crate) locks: Arc<MaildropLocks>,
    pub(crate) message_memory: Arc<Semaphore>,
    pub(crate) timeouts: limits::Timeouts,
}

/// The number of bytes that one permit of the message memory semaphore represents.
pub(crate) const MEMORY_UNIT: usize = 1024;

/// The time that connections have to close when the node shuts down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

impl Pop3Context {
    pub fn new(services: Pop3Services) -> Arc<Self> {
        Self::with_timeouts(services, limits::Timeouts::DEFAULT, LockConfig::DEFAULT)
    }

    /// Like [`Pop3Context::new`], with custom timeouts and lock durations.
    pub fn with_timeouts(
        services: Pop3Services,
        timeouts: limits::Timeouts,
        lock_config: LockConfig,
    ) -> Arc<Self> {
        let locks = MaildropLocks::new(&services, lock_config);
        let message_memory = Arc::new(Semaphore::new(limits::MAX_MESSAGE_MEMORY / MEMORY_UNIT));
        Arc::new(Self { services, locks, message_memory, timeouts })
    }
}

/// Accepts connections until `stop` is cancelled, then waits briefly for them to close.
pub async fn serve(
    listener: TcpListener,
    mode: TlsMode,
    context: Arc<Pop3Context>,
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
                tasks.spawn(handle_connection(stream, mode, context.clone(), stop.clone()));
            }
            Err(error) => {
                // The error may be transient, for example a shortage of file descriptors.
                tracing::warn!(target: "warning", %error, "POP3 connection not accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    tasks.close();
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, tasks.wait()).await;
}

async fn handle_connection(
    stream: TcpStream,
    mode: TlsMode,
    context: Arc<Pop3Context>,
    stop: CancellationToken,
) {
    let Ok(peer) = stream.peer_addr() else { return };
    let directory = &context.services.directory;
    let total = directory.integer(key::SESSIONS_TOTAL);
    let per_address = directory.integer(key::SESSIONS_PER_ADDRESS);
    let limiter = &context.services.limiter;
    let permit = match limiter.try_acquire(peer.ip(), total, per_address) {
        Ok(permit) => permit,
        Err(refused) => {
            metrics::counter!("posthouse_pop3_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), %refused, "POP3 connection refused");
            let tls = (mode == TlsMode::Implicit).then_some(&context.services.tls);
            return limiter.reject(stream, tls, &format!("-ERR [SYS/TEMP] {refused}\r\n")).await;
        }
    };
    metrics::counter!("posthouse_pop3_connections_total").increment(1);
    // Responses are small and the client waits for them, so Nagle's algorithm is disabled.
    let _ = stream.set_nodelay(true);
    let (address, context) = (peer.ip(), context.clone());
    if let Some(mut connection) = Pop3Connection::open(stream, address, mode, context, permit).await
    {
        let _ = connection.run(&stop).await;
        connection.close().await;
    }
}
