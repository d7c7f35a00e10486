//! The I/O layer: sockets, TLS, compression and timeouts. The session decides what each command
//! does.

mod autologout;
mod backend;
mod connection;
mod idle;
mod login;
mod notifier;
mod transport;

use std::{sync::Arc, time::Duration};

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
use connection::ImapConnection;
use notifier::ChangeNotifier;

/// The dependencies of the IMAP server.
pub struct ImapServices {
    /// Accounts and settings.
    pub directory: Directory,
    pub auth: Authenticator,
    pub stores: Stores,
    /// The source of shared folders while their store is unreachable.
    pub folder_cache: Option<posthouse_mailbox::FolderCache>,
    /// The server certificate.
    pub tls: ServerTls,
    pub limiter: ConnectionLimiter,
    /// The clock and the source of randomness.
    pub env: Environment,
    /// This node's host name, for the greeting.
    pub host: String,
    /// The URL of this server's source code, which ID reports (AGPL-3.0 §13).
    pub source_url: String,
}

/// The state shared by all IMAP connections.
pub struct ImapContext {
    pub(crate) services: ImapServices,
    pub(crate) notifier: Arc<ChangeNotifier>,
    pub(crate) timeouts: limits::Timeouts,
    pub(crate) keepalive: idle::KeepaliveSchedule,
}

impl ImapContext {
    /// Creates the context and starts watching store events for all sessions. Must be called within
    /// a tokio runtime.
    pub fn new(services: ImapServices) -> Arc<Self> {
        Self::with_timeouts(services, limits::Timeouts::DEFAULT)
    }

    /// Like [`ImapContext::new`], with custom timeouts.
    pub fn with_timeouts(services: ImapServices, timeouts: limits::Timeouts) -> Arc<Self> {
        Self::with_keepalive(services, timeouts, limits::IDLE_KEEPALIVE_INTERVAL)
    }

    /// Like [`ImapContext::with_timeouts`], with a custom IDLE keepalive interval.
    pub fn with_keepalive(
        services: ImapServices,
        timeouts: limits::Timeouts,
        keepalive_interval: Duration,
    ) -> Arc<Self> {
        let notifier = ChangeNotifier::start(&services.env, services.stores.events());
        let keepalive = idle::KeepaliveSchedule::new(keepalive_interval);
        Arc::new(Self { services, notifier, timeouts, keepalive })
    }
}

/// Accepts connections until `stop` is cancelled. Every client then receives BYE, and the function
/// waits briefly for the connections to close.
pub fn serve(
    socket: ListenSocket,
    mode: TlsMode,
    context: Arc<ImapContext>,
    stop: CancellationToken,
) -> ServerFuture {
    let server = ClientServer {
        protocol: "IMAP",
        mode,
        origin: |address| LoginOrigin::new(Service::Imap, address),
        rejection: |refused| format!("* BYE [UNAVAILABLE] {refused}\r\n"),
        accepted: metrics::counter!("posthouse_imap_connections_total"),
        refused: metrics::counter!("posthouse_imap_refused_total"),
        auth: context.services.auth.clone(),
        limiter: context.services.limiter.clone(),
        tls: context.services.tls.clone(),
        tls_timeout: context.timeouts.pre_login,
    };
    server.serve(socket, stop, move |client, stream| {
        ImapConnection::new(context, client, stream).run()
    })
}
