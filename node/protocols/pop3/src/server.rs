//! The I/O layer: sockets, TLS, timeouts and the maildrop lock. The session decides what each
//! command does.

mod backend;
mod connection;
mod lock;
mod login;
mod transport;

use std::sync::Arc;

use posthouse_auth::{
    Authenticator, ConnectionLimiter, LoginOrigin, ServerTls, Service,
    client::{ClientServer, TlsMode},
};
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_net::{ListenSocket, ServerFuture};
use posthouse_store::Stores;
use tokio_util::sync::CancellationToken;

use crate::codec::limits;
use connection::Pop3Connection;
use lock::MaildropLocks;

pub use lock::LockConfig;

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
    pub(crate) timeouts: limits::Timeouts,
}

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
        Arc::new(Self { services, locks, timeouts })
    }
}

/// Accepts connections until `stop` is cancelled, then waits briefly for them to close.
pub fn serve(
    socket: ListenSocket,
    mode: TlsMode,
    context: Arc<Pop3Context>,
    stop: CancellationToken,
) -> ServerFuture {
    let server = ClientServer {
        protocol: "POP3",
        mode,
        origin: |address| LoginOrigin::new(Service::Pop3, address),
        rejection: |refused| format!("-ERR [SYS/TEMP] {refused}\r\n"),
        accepted: metrics::counter!("posthouse_pop3_connections_total"),
        refused: metrics::counter!("posthouse_pop3_refused_total"),
        auth: context.services.auth.clone(),
        limiter: context.services.limiter.clone(),
        tls: context.services.tls.clone(),
        tls_timeout: context.timeouts.pre_login,
    };
    server.serve(socket, stop, move |client, stream| {
        Pop3Connection::new(context, client, stream).run()
    })
}
