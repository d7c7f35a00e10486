//! The I/O layer: sockets, TLS, timeouts and the maildrop lock. The session decides what each
//! command does.

mod backend;
mod connection;
mod lock;
mod login;
mod transport;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, ConnectionLimiter, ServerTls};
use posthouse_cluster::Environment;
use posthouse_directory::{Directory, key};
use posthouse_net::{ClientSocket, ListenSocket, Listener, ServerFuture};
use posthouse_store::Stores;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::codec::limits;
use connection::Pop3Connection;
use lock::MaildropLocks;

pub use lock::LockConfig;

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
pub fn serve(
    socket: ListenSocket,
    mode: TlsMode,
    context: Arc<Pop3Context>,
    stop: CancellationToken,
) -> ServerFuture {
    Box::pin(async move {
        let listener = Listener { socket, protocol: "POP3", shutdown_timeout: SHUTDOWN_TIMEOUT };
        let handler =
            |stream, peer| handle_connection(stream, peer, mode, context.clone(), stop.clone());
        listener.run(&stop, handler).await;
    })
}

async fn handle_connection(
    stream: ClientSocket,
    peer: SocketAddr,
    mode: TlsMode,
    context: Arc<Pop3Context>,
    stop: CancellationToken,
) {
    let directory = &context.services.directory;
    let total = directory.integer(key::SESSIONS_TOTAL);
    let per_address = directory.integer(key::SESSIONS_PER_ADDRESS);
    let limiter = &context.services.limiter;
    let permit = match limiter.try_acquire(peer.ip(), total, per_address) {
        Ok(permit) => permit,
        Err(refused) => {
            metrics::counter!("posthouse_pop3_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), %refused, "POP3 connection rejected");
            let tls = (mode == TlsMode::Implicit).then_some(&context.services.tls);
            return limiter.reject(stream, tls, &format!("-ERR [SYS/TEMP] {refused}\r\n")).await;
        }
    };
    metrics::counter!("posthouse_pop3_connections_total").increment(1);
    let registered = context.services.auth.register_connection("POP3", peer, &stop);
    let (stop, context) = (registered.stop_token(), context.clone());
    let opened = Pop3Connection::open(stream, peer.ip(), mode, context, permit, registered).await;
    if let Some(mut connection) = opened {
        let _ = connection.run(&stop).await;
        connection.close().await;
    }
}
