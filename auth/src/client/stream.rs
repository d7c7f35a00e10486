//! The byte stream of a connection: plaintext or TLS.

use std::{net::IpAddr, time::Duration};

use bytes::{BufMut, BytesMut};
use posthouse_net::Stream;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, timeout, timeout_at},
};

use super::limits::{LINGER_TIMEOUT, READ_CHUNK};
use crate::{ServerTls, TlsSessionInfo};

/// The maximum number of bytes that are drained on close.
const MAX_LINGER_BYTES: u64 = 1 << 20;

/// The connection is closed, or the client does not read its responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed")]
pub struct ClosedError;

/// An unbuffered connection to a client.
pub struct ClientStream {
    /// `None` after a write has failed or been cancelled, because the client could not parse any
    /// further output.
    io: Option<Box<dyn Stream>>,
}

impl ClientStream {
    pub fn new(io: impl Stream + 'static) -> Self {
        Self { io: Some(Box::new(io)) }
    }

    /// Appends at most [`READ_CHUNK`] bytes to `into`. This method is cancel safe.
    pub async fn read(&mut self, into: &mut BytesMut) -> Result<(), ClosedError> {
        let io = self.io.as_mut().ok_or(ClosedError)?;
        into.reserve(READ_CHUNK);
        let mut limited = BufMut::limit(into, READ_CHUNK);
        match io.read_buf(&mut limited).await {
            Ok(1..) => Ok(()),
            _ => Err(ClosedError),
        }
    }

    /// Sends bytes, which the client must accept by `deadline`.
    pub async fn write(&mut self, bytes: &[u8], deadline: Instant) -> Result<(), ClosedError> {
        let mut io = self.io.take().ok_or(ClosedError)?;
        let write = async {
            io.write_all(bytes).await?;
            io.flush().await
        };
        timeout_at(deadline, write).await.ok().and_then(Result::ok).ok_or(ClosedError)?;
        self.io = Some(io);
        Ok(())
    }

    pub(super) async fn start_tls(
        &mut self,
        tls: &ServerTls,
        from: IpAddr,
        limit: Duration,
    ) -> Result<TlsSessionInfo, ClosedError> {
        let io = self.io.take().ok_or(ClosedError)?;
        let accepted = timeout(limit, tls.accept(io, from)).await;
        let (stream, info) = accepted.ok().and_then(Result::ok).ok_or(ClosedError)?;
        self.io = Some(Box::new(stream));
        Ok(info)
    }

    /// Drains the unread input, which would otherwise cause a reset that discards the last
    /// response.
    pub(super) async fn close(&mut self) {
        let Some(mut io) = self.io.take() else { return };
        let drain = async {
            let _ = io.shutdown().await;
            let mut unread = (&mut io).take(MAX_LINGER_BYTES);
            tokio::io::copy(&mut unread, &mut tokio::io::sink()).await
        };
        let _ = timeout(LINGER_TIMEOUT, drain).await;
    }
}
