//! The buffers of a connection.

use std::time::Duration;

use bytes::BytesMut;
use posthouse_auth::client::{
    ClientStream, ClosedError,
    limits::{MIN_TRANSFER_RATE, WRITE_TIMEOUT},
};
use tokio::time::Instant;

use crate::session::ResponseSink;

/// The number of bytes from which output is sent immediately.
const FLUSH_THRESHOLD: usize = 16 * 1024;

/// Returns the time in which a client must transfer this many bytes.
pub(super) fn transfer_timeout(bytes: usize) -> Duration {
    WRITE_TIMEOUT + Duration::from_secs(bytes as u64 / MIN_TRANSFER_RATE)
}

pub(super) struct Transport {
    pub(super) socket: ClientStream,
    pub(super) input: BytesMut,
    output: Vec<u8>,
}

impl Transport {
    pub(super) fn new(socket: ClientStream) -> Self {
        Self { socket, input: BytesMut::new(), output: Vec::new() }
    }

    /// Appends some bytes to `input`. This method is cancel safe.
    pub(super) async fn read(&mut self) -> Result<(), ClosedError> {
        self.socket.read(&mut self.input).await
    }

    /// Sends the buffered output.
    pub(super) async fn flush(&mut self, timeout: Duration) -> Result<(), ClosedError> {
        let output = std::mem::take(&mut self.output);
        self.socket.write(&output, Instant::now() + timeout).await
    }
}

impl ResponseSink for Transport {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), ClosedError> {
        if self.output.len() + bytes.len() <= FLUSH_THRESHOLD {
            self.output.extend_from_slice(bytes);
            return Ok(());
        }
        let deadline = Instant::now() + transfer_timeout(bytes.len());
        self.flush(WRITE_TIMEOUT).await?;
        self.socket.write(bytes, deadline).await
    }
}
