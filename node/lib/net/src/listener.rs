//! The accept loop of all client protocols.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The delay after `accept` fails, for example because the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Runs a protocol's connections on a listening socket.
pub struct Listener {
    pub socket: TcpListener,
    /// The name of the protocol in the log.
    pub protocol: &'static str,
    /// How long shutdown waits for open connections to end.
    pub shutdown_timeout: Duration,
}

impl Listener {
    /// Accepts connections until `stop` is cancelled, and then waits for them to end.
    ///
    /// `handler` is called in the order of arrival, and its future runs as a task of its own.
    pub async fn run<F>(
        self,
        stop: &CancellationToken,
        mut handler: impl FnMut(TcpStream, SocketAddr) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let Self { socket, protocol, shutdown_timeout } = self;
        let connections = TaskTracker::new();
        while let Some(accepted) = stop.run_until_cancelled(socket.accept()).await {
            match accepted {
                Ok((stream, peer)) => {
                    // Nagle's algorithm is disabled because replies are small and the client waits
                    // for each one.
                    let _ = stream.set_nodelay(true);
                    connections.spawn(handler(stream, peer));
                }
                Err(error) => {
                    tracing::warn!(target: "warning", protocol, %error, "cannot accept a connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
        connections.close();
        if timeout(shutdown_timeout, connections.wait()).await.is_err() {
            tracing::warn!(target: "warning", protocol, "connections were still open at shutdown");
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        task::JoinHandle,
    };

    use super::*;

    /// Starts a server that greets and then waits for the client to close. Returns a greeted client.
    async fn connect(stop: &CancellationToken) -> (JoinHandle<()>, TcpStream) {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let listener =
            Listener { socket, protocol: "test", shutdown_timeout: Duration::from_secs(3600) };
        let handler = |mut stream: TcpStream, _| async move {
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
}
