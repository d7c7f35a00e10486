//! The byte stream of a connection: plaintext or TLS, with optional compression (RFC 4978).

use std::{net::IpAddr, time::Duration};

use bytes::{Bytes, BytesMut};
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use futures_util::FutureExt as _;
use posthouse_auth::{ServerTls, TlsFacts};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use crate::{
    codec::limits,
    session::{Closed, Wire},
};

/// The maximum number of bytes that are read or decompressed at once. This bounds the effect of a
/// decompression bomb.
const READ: usize = 8 * 1024;
/// The time for which unread input is drained on close, so that the client receives the last
/// response.
const LINGER: Duration = Duration::from_secs(2);
const LINGER_BYTES: usize = 1 << 20;

pub(crate) trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

struct Deflate {
    compress: Compress,
    decompress: Decompress,
    /// Input that has been read but not yet decompressed.
    raw: BytesMut,
    /// Whether the decompressor may still hold output.
    more: bool,
}

pub(crate) struct Transport {
    io: Option<Box<dyn Io>>,
    deflate: Option<Box<Deflate>>,
    /// Input that was read while checking whether the client is still connected.
    ahead: BytesMut,
    waits: limits::Waits,
}

impl Transport {
    pub(crate) fn new(io: impl Io + 'static, waits: limits::Waits) -> Self {
        Self { io: Some(Box::new(io)), deflate: None, ahead: BytesMut::new(), waits }
    }

    fn io(&mut self) -> Result<&mut Box<dyn Io>, Closed> {
        self.io.as_mut().ok_or(Closed)
    }

    /// Reads some bytes and appends them to `into`. This method is cancel safe.
    pub(crate) async fn read(&mut self, into: &mut BytesMut) -> Result<(), Closed> {
        let io = self.io.as_mut().ok_or(Closed)?;
        let ahead = self.ahead.split();
        let Some(deflate) = &mut self.deflate else {
            if !ahead.is_empty() {
                into.extend_from_slice(&ahead);
                return Ok(());
            }
            into.reserve(READ);
            let count = io.read_buf(&mut into.limit_to(READ)).await.map_err(|_| Closed)?;
            return if count == 0 { Err(Closed) } else { Ok(()) };
        };
        deflate.raw.extend_from_slice(&ahead);
        loop {
            if (deflate.more || !deflate.raw.is_empty()) && deflate.inflate(into)? {
                return Ok(());
            }
            deflate.raw.reserve(READ);
            let count = io.read_buf(&mut deflate.raw).await.map_err(|_| Closed)?;
            if count == 0 {
                return Err(Closed);
            }
        }
    }

    /// Performs the TLS handshake. The caller must have consumed all plaintext input that was read
    /// before.
    pub(crate) async fn start_tls(
        &mut self,
        tls: &ServerTls,
        from: IpAddr,
    ) -> Result<TlsFacts, Closed> {
        let io = self.io.take().ok_or(Closed)?;
        match timeout(self.waits.before, tls.accept(io, from)).await {
            Ok(Ok((stream, facts))) => {
                self.io = Some(Box::new(stream));
                Ok(facts)
            }
            _ => Err(Closed),
        }
    }

    /// Enables compression in both directions.
    pub(crate) fn start_deflate(&mut self) {
        self.deflate = Some(Box::new(Deflate {
            compress: Compress::new(Compression::default(), false),
            decompress: Decompress::new(false),
            raw: BytesMut::new(),
            more: false,
        }));
    }

    /// Closes the connection gracefully, so that the client receives all output.
    pub(crate) async fn close(&mut self) {
        let Some(mut io) = self.io.take() else { return };
        let end = async {
            let _ = io.shutdown().await;
            let mut sink = vec![0; READ];
            let mut total = 0;
            while let Ok(count) = io.read(&mut sink).await {
                total += count;
                if count == 0 || total > LINGER_BYTES {
                    break;
                }
            }
        };
        let _ = timeout(LINGER, end).await;
    }
}

/// Limits how many bytes a buffer accepts.
trait LimitTo {
    fn limit_to(&mut self, most: usize) -> bytes::buf::Limit<&mut BytesMut>;
}

impl LimitTo for BytesMut {
    fn limit_to(&mut self, most: usize) -> bytes::buf::Limit<&mut BytesMut> {
        bytes::BufMut::limit(self, most)
    }
}

impl Deflate {
    /// Decompresses at most [`READ_CHUNK`] bytes and returns whether any were produced.
    fn inflate(&mut self, into: &mut BytesMut) -> Result<bool, Closed> {
        let mut out = [0; READ];
        let (before_in, before_out) = (self.decompress.total_in(), self.decompress.total_out());
        let status = self
            .decompress
            .decompress(&self.raw, &mut out, FlushDecompress::Sync)
            .map_err(|_| Closed)?;
        let used = (self.decompress.total_in() - before_in) as usize;
        let made = (self.decompress.total_out() - before_out) as usize;
        let used_now = used.min(self.raw.len());
        bytes::Buf::advance(&mut self.raw, used_now);
        into.extend_from_slice(out.get(..made).unwrap_or_default());
        self.more = made == READ;
        match status {
            Status::StreamEnd => Err(Closed),
            // The decompressor makes no progress although more than a chunk of input is buffered.
            Status::BufError if made == 0 && used == 0 && self.raw.len() > READ => Err(Closed),
            _ => Ok(made > 0),
        }
    }

    fn deflate(&mut self, bytes: &[u8]) -> Result<Vec<u8>, Closed> {
        let mut out = Vec::with_capacity(bytes.len() / 2 + 64);
        let start = self.compress.total_in();
        loop {
            let used = (self.compress.total_in() - start) as usize;
            let rest = bytes.get(used..).unwrap_or_default();
            self.compress.compress_vec(rest, &mut out, FlushCompress::Sync).map_err(|_| Closed)?;
            let all = (self.compress.total_in() - start) as usize >= bytes.len();
            if all && out.len() < out.capacity() {
                return Ok(out);
            }
            out.reserve(1024);
        }
    }
}

impl Wire for Transport {
    async fn send(&mut self, bytes: Bytes) -> Result<(), Closed> {
        let bytes = match &mut self.deflate {
            Some(deflate) => Bytes::from(deflate.deflate(&bytes)?),
            None => bytes,
        };
        let wait = self.waits.write;
        let io = self.io()?;
        let write = async {
            io.write_all(&bytes).await?;
            io.flush().await
        };
        match timeout(wait, write).await {
            Ok(Ok(())) => Ok(()),
            _ => {
                // After a partial write, the client could not parse any further output.
                self.io = None;
                Err(Closed)
            }
        }
    }

    async fn is_gone(&mut self) -> bool {
        let Some(io) = &mut self.io else { return true };
        if !self.ahead.is_empty() {
            // A client that has sent further commands is waiting for the responses.
            return false;
        }
        self.ahead.reserve(READ);
        let read = io.read_buf(&mut self.ahead.limit_to(READ)).now_or_never();
        matches!(read, Some(Ok(0) | Err(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn compressed_bytes_round_trip_and_a_bomb_comes_in_small_pieces() {
        let (client, server) = tokio::io::duplex(1 << 20);
        let (mut client, mut server) = (
            Transport::new(client, limits::Waits::STANDARD),
            Transport::new(server, limits::Waits::STANDARD),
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
                assert!(got.len() - before <= READ);
            }
            assert_eq!(got, piece);
        }
    }

    #[tokio::test]
    async fn garbage_instead_of_compressed_bytes_ends_the_connection() {
        let (mut client, server) = tokio::io::duplex(1 << 20);
        let mut server = Transport::new(server, limits::Waits::STANDARD);
        server.start_deflate();
        client.write_all(&[0xff; 64]).await.unwrap();
        assert_eq!(server.read(&mut BytesMut::new()).await, Err(Closed));
    }
}
