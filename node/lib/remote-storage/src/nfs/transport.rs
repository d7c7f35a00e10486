//! The TCP transport for NFS: reserved source ports and RPC record reassembly.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::Range,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    time::timeout,
};

use crate::{Result, StorageErrorKind, guarded, net};

/// Most servers accept calls only from ports below 1024. This range avoids the mail ports.
const RESERVED_PORTS: Range<u16> = 665..988;
/// The maximum size of a reply: the largest read plus its header.
const MAX_RECORD: usize = 2 << 20;
/// Marks the last fragment of a record (RFC 5531 §11).
const LAST_FRAGMENT: u32 = 1 << 31;

/// Passes each reply to the NFS library as a single fragment of bounded size, and reports EOF as an
/// error. The library does not support fragments and loops forever at EOF.
pub(super) struct RpcTransport {
    stream: TcpStream,
    record: io::Cursor<Vec<u8>>,
}

impl RpcTransport {
    /// Connects from a reserved port if the process is allowed to bind one.
    pub(super) async fn connect(host: &str, port: u16) -> Result<Self> {
        let plain = net::connect(host, port).await?;
        let unavailable = |error: io::Error| {
            StorageErrorKind::Unavailable.error(format!("{host}, port {port}: {error}"))
        };
        let reserved = timeout(
            net::CONNECT_TIMEOUT,
            connect_from_reserved_port(plain.peer_addr().map_err(unavailable)?),
        );
        let stream = reserved.await.ok().flatten().unwrap_or(plain);
        Ok(Self { stream, record: io::Cursor::default() })
    }

    async fn next_record(&mut self) -> io::Result<Vec<u8>> {
        let mut record = vec![0; 4];
        loop {
            let head = self.stream.read_u32().await?;
            let (from, length) = (record.len(), (head & !LAST_FRAGMENT) as usize);
            if from + length > MAX_RECORD {
                return Err(io::Error::other("the reply is too large to be an NFS reply"));
            }
            record.resize(from + length, 0);
            self.stream.read_exact(&mut record[from..]).await?;
            if head & LAST_FRAGMENT != 0 {
                let head = (record.len() as u32 - 4) | LAST_FRAGMENT;
                record[..4].copy_from_slice(&head.to_be_bytes());
                return Ok(record);
            }
        }
    }
}

async fn connect_from_reserved_port(to: SocketAddr) -> Option<TcpStream> {
    let first = rand::random_range(RESERVED_PORTS);
    for port in (first..RESERVED_PORTS.end).chain(RESERVED_PORTS.start..first) {
        let (socket, any) = match to {
            SocketAddr::V4(_) => (TcpSocket::new_v4().ok()?, IpAddr::from(Ipv4Addr::UNSPECIFIED)),
            SocketAddr::V6(_) => (TcpSocket::new_v6().ok()?, IpAddr::from(Ipv6Addr::UNSPECIFIED)),
        };
        socket.set_nodelay(true).ok()?;
        let connected = match socket.bind(SocketAddr::new(any, port)) {
            Ok(()) => socket.connect(to).await,
            Err(error) => Err(error),
        };
        match connected.map_err(|error| error.kind()) {
            Err(io::ErrorKind::AddrInUse | io::ErrorKind::AddrNotAvailable) => {}
            other => return other.ok(),
        }
    }
    None
}

impl nfs3_client::io::AsyncRead for RpcTransport {
    async fn async_read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.record.position() == self.record.get_ref().len() as u64 {
            // Each reply has its own timeout, so that an unresponsive server is detected before the
            // much longer timeout of a whole listing or a large file expires.
            let record = timeout(guarded::transfer_timeout(MAX_RECORD as u64), self.next_record());
            self.record = io::Cursor::new(record.await??);
        }
        io::Read::read(&mut self.record, buf)
    }
}

impl nfs3_client::io::AsyncWrite for RpcTransport {
    async fn async_write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.stream.write_all(buf).await.map(|()| buf.len())
    }
}

#[cfg(test)]
mod tests {
    use nfs3_client::io::AsyncRead;

    use super::*;

    #[tokio::test]
    async fn unresponsive_server_times_out_within_minutes() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut transport = RpcTransport { stream, record: io::Cursor::default() };
        tokio::time::pause();
        let read =
            timeout(std::time::Duration::from_secs(180), transport.async_read(&mut [0; 4])).await;
        assert_eq!(read.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
