//! The I/O layer: sockets, TLS, timeouts and authentication.

mod connection;
mod posting;
mod transport;

use std::sync::Arc;

use posthouse_auth::{
    Authenticator, ConnectionLimiter, LoginOrigin, ServerTls, Service,
    client::{ClientServer, TlsMode, limits::PRE_LOGIN_TIMEOUT},
};
use posthouse_directory::Directory;
use posthouse_mailbox::news::NewsService;
use posthouse_mta::Mta;
use posthouse_net::{ListenSocket, ServerFuture};
use posthouse_store::Stores;
use tokio_util::sync::CancellationToken;

use connection::NntpConnection;

/// The state shared by all NNTP connections.
pub struct NntpContext {
    news: NewsService,
    auth: Authenticator,
    mta: Arc<Mta>,
    tls: ServerTls,
    limiter: ConnectionLimiter,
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
        Arc::new(Self { news, auth, mta, tls, limiter: ConnectionLimiter::new() })
    }
}

/// Accepts connections until `stop` is cancelled, then waits briefly for them to close.
pub fn serve(
    socket: ListenSocket,
    mode: TlsMode,
    context: Arc<NntpContext>,
    stop: CancellationToken,
) -> ServerFuture {
    let server = ClientServer {
        protocol: "NNTP",
        mode,
        origin: |address| LoginOrigin::new(Service::Nntp, address),
        rejection: |refused| format!("400 {refused}\r\n"),
        accepted: metrics::counter!("posthouse_nntp_connections_total"),
        refused: metrics::counter!("posthouse_nntp_refused_total"),
        auth: context.auth.clone(),
        limiter: context.limiter.clone(),
        tls: context.tls.clone(),
        tls_timeout: PRE_LOGIN_TIMEOUT,
    };
    server.serve(socket, stop, move |client, stream| {
        NntpConnection::new(context, client, stream).run()
    })
}
