//! The byte stream of a connection: plaintext or TLS, with optional compression (RFC 4978).

mod compress;

use std::{net::IpAddr, time::Duration};

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use posthouse_auth::{ServerTls, TlsSessionInfo};
use posthouse_net::Stream;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use crate::{
    codec::limits,
    session::{ClosedError, ResponseStream},
};
use compress::Deflate;

/// The maximum number of bytes that are read or decompressed at once. This bounds the effect of a
/// decompression bomb.
const READ_CHUNK: usize = 8 * 1024;
/// The time for which unread input is drained on close, so that the client receives the last
/// response.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_LINGER_BYTES: usize = 1 << 20;

pub(crate) struct Transport {
    io: Option<Box<dyn Stream>>,
    deflate: Option<Box<Deflate>>,
    /// Input that was read while checking whether the client is still connected.
    read_ahead: BytesMut,
    timeouts: limits::Timeouts,
}

impl Transport {
    pub(crate) fn new(io: impl Stream + 'static, timeouts: limits::Timeouts) -> Self {
        Self { io: Some(Box::new(io)), deflate: None, read_ahead: BytesMut::new(), timeouts }
    }

    fn io(&mut self) -> Result<&mut Box<dyn Stream>, ClosedError> {
        self.io.as_mut().ok_or(ClosedError)
    }

    /// Reads some bytes and appends them to `into`. This method is cancel safe.
    pub(crate) async fn read(&mut self, into: &mut BytesMut) -> Result<(), ClosedError> {
        let io = self.io.as_mut().ok_or(ClosedError)?;
        let read_ahead = self.read_ahead.split();
        let Some(deflate) = &mut self.deflate else {
            if !read_ahead.is_empty() {
                into.extend_from_slice(&read_ahead);
                return Ok(());
            }
            into.reserve(READ_CHUNK);
            let count =
                io.read_buf(&mut into.limit_to(READ_CHUNK)).await.map_err(|_| ClosedError)?;
            return if count == 0 { Err(ClosedError) } else { Ok(()) };
        };
        deflate.compressed.extend_from_slice(&read_ahead);
        loop {
            if (deflate.has_pending_output || !deflate.compressed.is_empty())
                && deflate.inflate(into)?
            {
                return Ok(());
            }
            deflate.compressed.reserve(READ_CHUNK);
            let count = io.read_buf(&mut deflate.compressed).await.map_err(|_| ClosedError)?;
            if count == 0 {
                return Err(ClosedError);
            }
        }
    }

    /// Performs the TLS handshake. The caller must have consumed all plaintext input that was read
    /// before.
    pub(crate) async fn start_tls(
        &mut self,
        tls: &ServerTls,
        from: IpAddr,
    ) -> Result<TlsSessionInfo, ClosedError> {
        let io = self.io.take().ok_or(ClosedError)?;
        match timeout(self.timeouts.pre_login, tls.accept(io, from)).await {
            Ok(Ok((stream, facts))) => {
                self.io = Some(Box::new(stream));
                Ok(facts)
            }
            _ => Err(ClosedError),
        }
    }

    /// Enables compression in both directions.
    pub(crate) fn start_deflate(&mut self) {
        self.deflate = Some(Box::new(Deflate::new()));
    }

    /// Closes the connection gracefully, so that the client receives all output.
    pub(crate) async fn close(&mut self) {
        let Some(mut io) = self.io.take() else { return };
        let drain = async {
            let _ = io.shutdown().await;
            let mut sink = vec![0; READ_CHUNK];
            let mut total = 0;
            while let Ok(count) = io.read(&mut sink).await {
                total += count;
                if count == 0 || total > MAX_LINGER_BYTES {
                    break;
                }
            }
        };
        let _ = timeout(LINGER_TIMEOUT, drain).await;
    }
}

/// Limits how many bytes a buffer accepts.
trait LimitTo {
    fn limit_to(&mut self, limit: usize) -> bytes::buf::Limit<&mut BytesMut>;
}

impl LimitTo for BytesMut {
    fn limit_to(&mut self, limit: usize) -> bytes::buf::Limit<&mut BytesMut> {
        bytes::BufMut::limit(self, limit)
    }
}

impl ResponseStream for Transport {
    async fn send(&mut self, bytes: Bytes) -> Result<(), ClosedError> {
        let bytes = match &mut self.deflate {
            Some(deflate) => Bytes::from(deflate.deflate(&bytes)?),
            None => bytes,
        };
        let write_timeout = self.timeouts.write;
        let io = self.io()?;
        let write = async {
            io.write_all(&bytes).await?;
            io.flush().await
        };
        match timeout(write_timeout, write).await {
            Ok(Ok(())) => Ok(()),
            _ => {
                // The connection is dropped, because after a partial write the client could not
                // parse any further output.
                self.io = None;
                Err(ClosedError)
            }
        }
    }

    async fn is_disconnected(&mut self) -> bool {
        let Some(io) = &mut self.io else { return true };
        if !self.read_ahead.is_empty() {
            // A client that has sent further commands is assumed to be connected and waiting for
            // the responses.
            return false;
        }
        self.read_ahead.reserve(READ_CHUNK);
        let read = io.read_buf(&mut self.read_ahead.limit_to(READ_CHUNK)).now_or_never();
        matches!(read, Some(Ok(0) | Err(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deflate_round_trips_and_inflates_in_bounded_chunks() {
        let (client, server) = tokio::io::duplex(1 << 20);
        let (mut client, mut server) = (
            Transport::new(client, limits::Timeouts::DEFAULT),
            Transport::new(server, limits::Timeouts::DEFAULT),
        );
        client.start_deflate();
        server.start_deflate();
        let bomb = Bytes::from(vec![b'x'; 64 * 1024]);
        for piece in [Bytes::from_static(b"hello"), bomb, Bytes::from_static(b"end\r\n")] {
            client.send(piece.clone()).await.unwrap();
            let mut got = BytesMut::new();
            while got.len() < piece.len() {
                let before = got.len();
                server.read(&mut got).await.unwrap();
                assert!(got.len() - before <= READ_CHUNK);
            }
            assert_eq!(got, piece);
        }
    }

    #[tokio::test]
    async fn invalid_deflate_data_closes_the_connection() {
        let (mut client, server) = tokio::io::duplex(1 << 20);
        let mut server = Transport::new(server, limits::Timeouts::DEFAULT);
        server.start_deflate();
        client.write_all(&[0xff; 64]).await.unwrap();
        assert_eq!(server.read(&mut BytesMut::new()).await, Err(ClosedError));
    }
}
