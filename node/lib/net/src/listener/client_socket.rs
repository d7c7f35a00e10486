//! An accepted connection, with the addresses of its real client.

use std::{
    io::{self, IoSlice},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use super::refusal_log::RefusalLog;
use crate::proxy_header::{PREFIX_LEN, ProxyError, ProxyHeader, detect_version};

/// How a connection reached the listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The connection has no PROXY header.
    Direct,
    /// A trusted proxy relays the connection for a client.
    Proxied,
    /// A trusted proxy opened the connection for itself (the command LOCAL).
    HealthCheck,
}

/// The two ends of a connection, as the client sees them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// The client's address.
    pub remote: SocketAddr,
    /// The address to which the client connected.
    pub local: SocketAddr,
    pub route: Route,
}

impl Endpoints {
    /// Returns whether the connection is direct and has the source address that the operating
    /// system assigns to a process on this machine, such as the command line.
    pub fn is_from_localhost(&self) -> bool {
        let remote = self.remote.ip().to_canonical();
        let own = [
            self.local.ip().to_canonical(),
            Ipv4Addr::LOCALHOST.into(),
            Ipv6Addr::LOCALHOST.into(),
        ];
        self.route == Route::Direct && own.contains(&remote)
    }

    /// Returns the address of a client that the proxy at the remote end reports. The proxy's
    /// loopback addresses are not those of this machine, so they are replaced with the proxy's
    /// address. Otherwise they would match settings that list a loopback network.
    pub fn reported_client(&self, reported: SocketAddr) -> SocketAddr {
        let is_loopback = |address: IpAddr| address.to_canonical().is_loopback();
        if is_loopback(reported.ip()) && !is_loopback(self.remote.ip()) {
            return self.remote;
        }
        reported
    }

    fn with_header(self, header: ProxyHeader) -> Self {
        match header {
            ProxyHeader::Local => Self { route: Route::HealthCheck, ..self },
            ProxyHeader::Proxy { source, destination } => Self {
                remote: self.reported_client(source),
                local: destination,
                route: Route::Proxied,
            },
        }
    }
}

/// A client's connection. Reading fails if the client's data begins with a PROXY header.
///
/// The check is part of reading because the server speaks first in most mail protocols, and waiting
/// for a header that should not come would delay every greeting.
pub struct ClientSocket {
    stream: TcpStream,
    endpoints: Endpoints,
    /// The first bytes from the client, up to [`PREFIX_LEN`].
    prefix: Vec<u8>,
    log: Arc<RefusalLog>,
}

impl ClientSocket {
    pub(super) fn new(
        stream: TcpStream,
        direct: Endpoints,
        header: Option<ProxyHeader>,
        log: Arc<RefusalLog>,
    ) -> Self {
        let endpoints = header.map_or(direct, |header| direct.with_header(header));
        Self { stream, endpoints, prefix: Vec::new(), log }
    }

    pub fn endpoints(&self) -> Endpoints {
        self.endpoints
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        let missing = PREFIX_LEN - self.prefix.len();
        self.prefix.extend(buffer.filled()[start..].iter().take(missing));
        if detect_version(&self.prefix).is_none() {
            return Poll::Ready(Ok(()));
        }
        buffer.set_filled(start);
        self.log.record(self.endpoints, &ProxyError::Untrusted);
        Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, "unexpected PROXY header")))
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_proxy_cannot_report_a_loopback_address() {
        for (proxy, reported, expected) in [
            ("10.0.0.5:1", "192.0.2.7:2", "192.0.2.7:2"),
            ("10.0.0.5:1", "127.0.0.1:2", "10.0.0.5:1"),
            ("10.0.0.5:1", "[::1]:2", "10.0.0.5:1"),
            ("10.0.0.5:1", "[::ffff:127.0.0.9]:2", "10.0.0.5:1"),
            ("127.0.0.2:1", "127.0.0.1:2", "127.0.0.1:2"),
        ] {
            let local = "10.0.0.11:25".parse().unwrap();
            let direct = Endpoints { remote: proxy.parse().unwrap(), local, route: Route::Direct };
            let header =
                ProxyHeader::Proxy { source: reported.parse().unwrap(), destination: local };
            let proxied = direct.with_header(header);
            assert_eq!(proxied.remote.to_string(), expected);
            assert!(!proxied.is_from_localhost());
        }
    }
}
