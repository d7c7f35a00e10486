//! Buffers and sends responses.

use std::future::Future;

use bytes::Bytes;
use posthouse_auth::client::ClosedError;

use crate::codec::{ResponseWriter, limits::WRITE_CHUNK};

/// The destination of response bytes. Sending waits for a slow client, up to a timeout.
pub trait ResponseStream: Send {
    fn send(&mut self, bytes: Bytes) -> impl Future<Output = Result<(), ClosedError>> + Send;

    /// Starts the deadline for sending a message of this size, or clears it with `None`.
    fn set_message_deadline(&mut self, _size: Option<usize>) {}
}

impl ResponseStream for Vec<u8> {
    async fn send(&mut self, bytes: Bytes) -> Result<(), ClosedError> {
        self.extend_from_slice(&bytes);
        Ok(())
    }
}

/// A response buffer and the stream to which it is flushed.
pub struct ResponseOutput<W> {
    pub writer: ResponseWriter,
    pub stream: W,
}

impl<W: ResponseStream> ResponseOutput<W> {
    pub fn new(stream: W) -> Self {
        Self { writer: ResponseWriter::default(), stream }
    }

    /// Sends all buffered output.
    pub async fn flush(&mut self) -> Result<(), ClosedError> {
        if self.writer.is_empty() {
            return Ok(());
        }
        self.stream.send(self.writer.take()).await
    }

    /// Sends the buffered output if it fills a chunk.
    pub async fn flush_if_full(&mut self) -> Result<(), ClosedError> {
        if self.writer.len() >= WRITE_CHUNK { self.flush().await } else { Ok(()) }
    }
}
