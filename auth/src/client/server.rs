//! Accepts the connections of one port, within the connection limits.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use metrics::Counter;
use posthouse_directory::key;
use posthouse_net::{ClientSocket, ListenSocket, Listener, ServerFuture};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Client, ClientStream};
use crate::{Authenticator, ConnectionLimitError, ConnectionLimiter, LoginOrigin, ServerTls};

/// The time that connections have to close when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// How a listener negotiates TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Plaintext until STARTTLS.
    StartTls,
    /// TLS from the first byte (RFC 8314).
    Implicit,
}

/// The dependencies of a port, and the ways in which its protocol differs from the others.
pub struct ClientServer {
    /// The name of the protocol in the log and in the list of connections.
    pub protocol: &'static str,
    pub mode: TlsMode,
    /// Returns the origin of the logins from an address.
    pub origin: fn(IpAddr) -> LoginOrigin,
    /// Returns the greeting for a client that exceeds a connection limit, with its line ending.
    pub rejection: fn(ConnectionLimitError) -> String,
    pub accepted: Counter,
    pub refused: Counter,
    pub auth: Authenticator,
    pub limiter: ConnectionLimiter,
    pub tls: ServerTls,
    /// The time allowed for a TLS handshake.
    pub tls_timeout: Duration,
}

impl ClientServer {
    /// Runs `handler` for each admitted client until `stop` is cancelled, and then waits briefly
    /// for the connections to close. With implicit TLS, the handler starts after the handshake.
    pub fn serve<H, F>(
        self,
        socket: ListenSocket,
        stop: CancellationToken,
        handler: H,
    ) -> ServerFuture
    where
        H: FnOnce(Client, ClientStream) -> F + Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let listener =
            Listener { socket, protocol: self.protocol, shutdown_timeout: SHUTDOWN_TIMEOUT };
        let (server, shutdown) = (Arc::new(self), stop.clone());
        let connect = move |socket: ClientSocket, peer: SocketAddr| {
            let (server, shutdown, handler) = (server.clone(), shutdown.clone(), handler.clone());
            async move {
                let Some((client, stream)) = server.admit(socket, peer, &shutdown).await else {
                    return;
                };
                handler(client, stream).await;
            }
        };
        Box::pin(async move { listener.run(&stop, connect).await })
    }

    async fn admit(
        self: Arc<Self>,
        socket: ClientSocket,
        peer: SocketAddr,
        shutdown: &CancellationToken,
    ) -> Option<(Client, ClientStream)> {
        let (protocol, address) = (self.protocol, peer.ip());
        let is_implicit = self.mode == TlsMode::Implicit;
        let total = self.setting(key::SESSIONS_TOTAL);
        let per_address = self.setting(key::SESSIONS_PER_ADDRESS);
        let permit = match self.limiter.try_acquire(address, total, per_address) {
            Ok(permit) => permit,
            Err(refused) => {
                self.refused.increment(1);
                tracing::warn!(target: "security", %address, %refused, "{protocol} connection rejected");
                let greeting = (self.rejection)(refused);
                self.limiter.reject(socket, is_implicit.then_some(&self.tls), &greeting).await;
                return None;
            }
        };
        self.accepted.increment(1);
        let mut client = Client {
            origin: (self.origin)(address).with_local_address(Some(socket.endpoints().local.ip())),
            registered: self.auth.register_connection(protocol, peer, shutdown),
            server: self,
            permit,
            login: None,
            opened_at: Instant::now(),
            failed_logins: 0,
            bad_commands: 0,
        };
        let mut stream = ClientStream::new(socket);
        if is_implicit {
            client.handshake(&mut stream).await.ok()?;
        }
        Some((client, stream))
    }

    pub(super) fn setting(&self, key: &str) -> u64 {
        self.auth.inner.directory.integer(key)
    }
}
