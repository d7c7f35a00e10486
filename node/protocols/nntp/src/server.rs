//! The I/O layer: sockets, TLS, timeouts and authentication.

mod connection;
mod posting;
mod transport;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use posthouse_auth::{Authenticator, ConnectionLimiter, ServerTls};
use posthouse_directory::{Directory, key};
use posthouse_mailbox::news::NewsService;
use posthouse_mta::Mta;
use posthouse_net::{ClientSocket, ListenSocket, Listener, ServerFuture};
use posthouse_store::Stores;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::session::MEMORY_UNITS;
use connection::NntpConnection;

/// The time that connections have to close when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// How a listener negotiates TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Port 119: plaintext until STARTTLS.
    StartTls,
    /// Port 563: implicit TLS.
    Implicit,
}

/// The state shared by all NNTP connections.
pub struct NntpContext {
    news: NewsService,
    auth: Authenticator,
    mta: Arc<Mta>,
    tls: ServerTls,
    limiter: ConnectionLimiter,
    memory: Arc<Semaphore>,
}

impl NntpContext {
    pub fn new(
        directory: Directory,
        stores: Stores,
        auth: Authenticator,
        mta: Arc<Mta>,
        tls: ServerTls,
    ) -> Arc<Self> {
        let news = NewsService { directory, stores };
        let memory = Arc::new(Semaphore::new(MEMORY_UNITS as usize));
        Arc::new(Self { news, auth, mta, tls, limiter: ConnectionLimiter::new(), memory })
    }
}

/// Accepts connections until `stop` is cancelled, then waits briefly for them to close.
pub fn serve(
    socket: ListenSocket,
    mode: TlsMode,
    context: Arc<NntpContext>,
    stop: CancellationToken,
) -> ServerFuture {
    Box::pin(async move {
        let listener = Listener { socket, protocol: "NNTP", shutdown_timeout: SHUTDOWN_TIMEOUT };
        let handler =
            |stream, peer| handle_connection(stream, peer, mode, context.clone(), stop.clone());
        listener.run(&stop, handler).await;
    })
}

async fn handle_connection(
    stream: ClientSocket,
    peer: SocketAddr,
    mode: TlsMode,
    context: Arc<NntpContext>,
    stop: CancellationToken,
) {
    let limit = |name| context.news.directory.integer(name);
    let (total, per_address) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
    let permit = match context.limiter.try_acquire(peer.ip(), total, per_address) {
        Ok(permit) => permit,
        Err(refused) => {
            metrics::counter!("posthouse_nntp_refused_total").increment(1);
            tracing::warn!(target: "security", address = %peer.ip(), %refused, "NNTP connection rejected");
            let tls = (mode == TlsMode::Implicit).then_some(&context.tls);
            return context.limiter.reject(stream, tls, &format!("400 {refused}\r\n")).await;
        }
    };
    metrics::counter!("posthouse_nntp_connections_total").increment(1);
    let registered = context.auth.register_connection("NNTP", peer, &stop);
    NntpConnection::new(stream, peer.ip(), context, permit, registered).run(mode).await;
}
