//! The buffered byte stream of a connection: plaintext or TLS.

use std::{net::IpAddr, time::Duration};

use bytes::{BufMut as _, BytesMut};
use posthouse_auth::{ServerTls, TlsSessionInfo};
use posthouse_net::Stream;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use crate::session::{ClosedError, ResponseSink};

/// The number of bytes that are read at once, and from which output is sent immediately.
const CHUNK: usize = 16 * 1024;
/// The time for a TLS handshake, and for the client to accept any amount of output.
const IO_TIMEOUT: Duration = Duration::from_secs(60);
/// Large transfers get additional time at this rate, in bytes per second.
const MIN_TRANSFER_RATE: u64 = 16 * 1024;
/// The time for which input is drained on close, so that the client receives the last response.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the time in which a client must transfer this many bytes.
pub(super) fn transfer_timeout(bytes: usize) -> Duration {
    IO_TIMEOUT + Duration::from_secs(bytes as u64 / MIN_TRANSFER_RATE)
}

pub(super) struct Transport {
    /// `None` after a write has failed or been cancelled, because the client could not parse any
    /// further output.
    io: Option<Box<dyn Stream>>,
    pub(super) input: BytesMut,
    output: Vec<u8>,
}

impl Transport {
    pub(super) fn new(io: impl Stream + 'static) -> Self {
        Self { io: Some(Box::new(io)), input: BytesMut::new(), output: Vec::new() }
    }

    /// Appends some bytes to `input`. This method is cancel safe.
    pub(super) async fn read(&mut self) -> Result<(), ClosedError> {
        let io = self.io.as_mut().ok_or(ClosedError)?;
        self.input.reserve(CHUNK);
        match io.read_buf(&mut (&mut self.input).limit(CHUNK)).await {
            Ok(1..) => Ok(()),
            _ => Err(ClosedError),
        }
    }

    /// Sends the buffered output, followed by `more`.
    pub(super) async fn flush(&mut self, more: &[u8]) -> Result<(), ClosedError> {
        let (mut io, output) =
            (self.io.take().ok_or(ClosedError)?, std::mem::take(&mut self.output));
        let write = async {
            io.write_all(&output).await?;
            io.write_all(more).await?;
            io.flush().await
        };
        let written = timeout(transfer_timeout(more.len()), write).await;
        written.ok().and_then(Result::ok).ok_or(ClosedError)?;
        self.io = Some(io);
        Ok(())
    }

    pub(super) async fn start_tls(
        &mut self,
        tls: &ServerTls,
        from: IpAddr,
    ) -> Result<TlsSessionInfo, ClosedError> {
        let io = self.io.take().ok_or(ClosedError)?;
        let accepted = timeout(IO_TIMEOUT, tls.accept(io, from)).await;
        let (stream, info) = accepted.ok().and_then(Result::ok).ok_or(ClosedError)?;
        self.io = Some(Box::new(stream));
        Ok(info)
    }

    pub(super) async fn close(self) {
        let Some(mut io) = self.io else { return };
        let drain = async {
            io.write_all(&self.output).await?;
            io.shutdown().await?;
            tokio::io::copy(&mut (&mut io).take(1 << 20), &mut tokio::io::sink()).await
        };
        let _ = timeout(LINGER_TIMEOUT, drain).await;
    }
}

impl ResponseSink for Transport {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), ClosedError> {
        if self.output.len() + bytes.len() > CHUNK {
            return self.flush(bytes).await;
        }
        self.output.extend_from_slice(bytes);
        Ok(())
    }
}
