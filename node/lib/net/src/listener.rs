//! The accept loop of all client protocols. It also reads the PROXY headers of trusted proxies.

mod client_socket;
mod refusal_log;

use std::{io, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};

use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::proxy_header::{self, ProxyError};
use refusal_log::RefusalLog;

pub use client_socket::{ClientSocket, Endpoints, Route};

/// The delay after `accept` fails, for example because the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The timeout for a PROXY header. The specification asks for at least 3 seconds, which covers a
/// TCP retransmission.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of connections that wait for their PROXY header on one listener. The
/// protocols' connection limits do not cover them, because their clients are still unknown.
const MAX_PENDING_HEADERS: usize = if cfg!(test) { 4 } else { 1024 };

/// A running server.
///
/// The body of an `async fn` is compiled in every crate that polls it. A function that is not
/// generic and returns this type is compiled once, with the optimisation level of its own crate.
pub type ServerFuture<T = ()> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A listening socket, with the rule that identifies its trusted proxies.
pub struct ListenSocket {
    pub socket: TcpListener,
    /// Returns whether a connection must begin with a PROXY header. It is called for every
    /// connection, so that changed settings take effect immediately.
    pub requires_proxy_header: Box<dyn Fn(Endpoints) -> bool + Send + Sync>,
}

impl From<TcpListener> for ListenSocket {
    /// Trusts no proxy.
    fn from(socket: TcpListener) -> Self {
        Self { socket, requires_proxy_header: Box::new(|_| false) }
    }
}

/// Runs a protocol's connections on a listening socket.
pub struct Listener {
    pub socket: ListenSocket,
    /// The name of the protocol in the log.
    pub protocol: &'static str,
    /// How long shutdown waits for open connections to end.
    pub shutdown_timeout: Duration,
}

impl Listener {
    /// Accepts connections until `stop` is cancelled, and then waits for them to end.
    ///
    /// `handler` receives each connection with its client's address, in the order in which the
    /// addresses become known. Its future runs as a task of its own.
    pub async fn run<F>(
        self,
        stop: &CancellationToken,
        mut handler: impl FnMut(ClientSocket, SocketAddr) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let Self { socket, protocol, shutdown_timeout } = self;
        let log = Arc::new(RefusalLog::new(protocol));
        let mut acceptor = Acceptor { socket, pending: JoinSet::new(), log };
        let connections = TaskTracker::new();
        while let Some(accepted) = stop.run_until_cancelled(acceptor.next_client()).await {
            match accepted {
                Ok(client) => {
                    let remote = client.endpoints().remote;
                    connections.spawn(handler(client, remote));
                }
                Err(error) => {
                    tracing::warn!(target: "warning", protocol, %error, "cannot accept a connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
        // The port is released before the open connections end, so that it can be bound again.
        drop(acceptor);
        connections.close();
        if timeout(shutdown_timeout, connections.wait()).await.is_err() {
            tracing::warn!(target: "warning", protocol, "connections were still open at shutdown");
        }
    }
}

/// Accepts connections and determines their clients.
struct Acceptor {
    socket: ListenSocket,
    /// One task for each connection that waits for its PROXY header, so that a slow proxy does not
    /// delay other connections.
    pending: JoinSet<Option<ClientSocket>>,
    log: Arc<RefusalLog>,
}

impl Acceptor {
    /// Waits for the next connection whose client is known.
    async fn next_client(&mut self) -> io::Result<ClientSocket> {
        loop {
            let client = tokio::select! {
                // Finished tasks come first, because they count towards the limit.
                biased;
                Some(finished) = self.pending.join_next() => finished.ok().flatten(),
                accepted = self.socket.socket.accept() => self.admit(accepted?),
            };
            if let Some(client) = client {
                return Ok(client);
            }
        }
    }

    /// Returns a direct connection, or starts reading the header of a connection from a proxy.
    fn admit(&mut self, (stream, remote): (TcpStream, SocketAddr)) -> Option<ClientSocket> {
        if !crate::descriptors::admit(&stream) {
            return None;
        }
        // Nagle's algorithm is disabled because replies are small and the client waits for each one.
        let _ = stream.set_nodelay(true);
        let direct = Endpoints { remote, local: stream.local_addr().ok()?, route: Route::Direct };
        if !(self.socket.requires_proxy_header)(direct) {
            return Some(ClientSocket::new(stream, direct, None, self.log.clone()));
        }
        if self.pending.len() < MAX_PENDING_HEADERS {
            self.pending.spawn(read_header(stream, direct, self.log.clone()));
        } else {
            self.log.record(direct, &ProxyError::TooManyPending);
        }
        None
    }
}

async fn read_header(
    mut stream: TcpStream,
    direct: Endpoints,
    log: Arc<RefusalLog>,
) -> Option<ClientSocket> {
    let result = timeout(HEADER_TIMEOUT, proxy_header::read(&mut stream)).await;
    let result = result.unwrap_or(Err(ProxyError::Missing));
    let header = result.inspect_err(|error| log.record(direct, error)).ok()?;
    Some(ClientSocket::new(stream, direct, Some(header), log))
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpSocket,
        task::JoinHandle,
    };

    use super::*;
    use crate::proxy_header::tests::{encode_local, encode_proxy};

    /// Starts a server that greets and then waits for the client to close. Returns a greeted client.
    async fn connect(stop: &CancellationToken) -> (JoinHandle<()>, TcpStream) {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let listener = Listener {
            socket: socket.into(),
            protocol: "test",
            shutdown_timeout: Duration::from_secs(3600),
        };
        let handler = |mut stream: ClientSocket, _| async move {
            stream.write_u8(b'+').await.unwrap();
            let _ = stream.read_u8().await;
        };
        let stop = stop.clone();
        let server = tokio::spawn(async move { listener.run(&stop, handler).await });
        let mut client = TcpStream::connect(address).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'+');
        (server, client)
    }

    #[tokio::test]
    async fn shutdown_waits_for_open_connections() {
        let stop = CancellationToken::new();
        let (mut server, client) = connect(&stop).await;
        stop.cancel();
        assert!(timeout(Duration::from_millis(50), &mut server).await.is_err());
        drop(client);
        timeout(Duration::from_secs(60), server).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn shutdown_ends_after_its_timeout() {
        let stop = CancellationToken::new();
        let (server, _client) = connect(&stop).await;
        tokio::time::pause();
        stop.cancel();
        timeout(Duration::from_secs(3601), server).await.unwrap().unwrap();
    }

    const PROXY: [u8; 4] = [127, 0, 0, 2];
    const UNTRUSTED: [u8; 4] = [127, 0, 0, 3];

    /// Starts a server that trusts [`PROXY`]. It greets with the endpoints of the connection, and
    /// then echoes its input.
    async fn start_behind_proxy() -> SocketAddr {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let is_proxy = |direct: Endpoints| direct.remote.ip() == std::net::IpAddr::from(PROXY);
        let socket = ListenSocket { socket, requires_proxy_header: Box::new(is_proxy) };
        let listener = Listener { socket, protocol: "test", shutdown_timeout: Duration::ZERO };
        let handler = |mut stream: ClientSocket, remote: SocketAddr| async move {
            let Endpoints { local, route, .. } = stream.endpoints();
            let greeting = format!("{route:?} {} {};", remote.ip(), local.ip());
            stream.write_all(greeting.as_bytes()).await.unwrap();
            let (mut input, mut output) = tokio::io::split(stream);
            let _ = tokio::io::copy(&mut input, &mut output).await;
        };
        tokio::spawn(async move { listener.run(&CancellationToken::new(), handler).await });
        address
    }

    async fn connect_from(source: [u8; 4], server: SocketAddr) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((source, 0).into()).unwrap();
        socket.connect(server).await.unwrap()
    }

    /// Sends `input` and returns all that the server sends before it closes the connection.
    async fn exchange(mut stream: TcpStream, input: &[u8]) -> String {
        let _ = stream.write_all(input).await;
        let _ = stream.shutdown().await;
        let mut output = Vec::new();
        let _ = stream.read_to_end(&mut output).await;
        String::from_utf8_lossy(&output).into_owned()
    }

    fn header() -> Vec<u8> {
        let (client, server) = ("192.0.2.7:50000", "203.0.113.10:25");
        encode_proxy(client.parse().unwrap(), server.parse().unwrap(), b"\xe0\0\x01x")
    }

    #[tokio::test]
    async fn header_is_required_from_a_proxy_and_refused_from_others() {
        let server = start_behind_proxy().await;
        let version_1 = b"PROXY TCP4 192.0.2.7 203.0.113.10 50000 25\r\n".to_vec();
        for (source, header, expected) in [
            (PROXY, header(), "Proxied 192.0.2.7 203.0.113.10;EHLO client.example"),
            (PROXY, encode_local(), "HealthCheck 127.0.0.2 127.0.0.1;EHLO client.example"),
            (PROXY, Vec::new(), ""),
            (PROXY, version_1.clone(), ""),
            (PROXY, header().repeat(2), "Proxied 192.0.2.7 203.0.113.10;"),
            (UNTRUSTED, Vec::new(), "Direct 127.0.0.3 127.0.0.1;EHLO client.example"),
            (UNTRUSTED, header(), "Direct 127.0.0.3 127.0.0.1;"),
            (UNTRUSTED, version_1, "Direct 127.0.0.3 127.0.0.1;"),
        ] {
            let input = [&header[..], b"EHLO client.example"].concat();
            assert_eq!(exchange(connect_from(source, server).await, &input).await, expected);
        }
    }

    #[tokio::test]
    async fn silent_proxy_connections_are_bounded_and_time_out() {
        let server = start_behind_proxy().await;
        let mut silent = Vec::new();
        for _ in 0..MAX_PENDING_HEADERS {
            silent.push(connect_from(PROXY, server).await);
        }
        assert_eq!(exchange(connect_from(PROXY, server).await, &header()).await, "");
        let mut direct = connect_from(UNTRUSTED, server).await;
        assert_eq!(direct.read_u8().await.unwrap(), b'D', "the greeting needs no input");

        tokio::time::pause();
        tokio::time::advance(HEADER_TIMEOUT).await;
        tokio::time::resume();
        for mut stream in silent {
            assert!(stream.read_u8().await.is_err());
        }
        let greeting = exchange(connect_from(PROXY, server).await, &header()).await;
        assert!(greeting.starts_with("Proxied"), "{greeting}");
    }
}
