//! Buffers and sends responses.

use std::future::Future;

use bytes::Bytes;

use crate::codec::{Writer, limits::WRITE_CHUNK};

/// The connection is closed, or the client does not read its responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed")]
pub struct Closed;

/// The destination of response bytes. Sending waits for a slow client, up to a timeout.
pub trait Wire: Send {
    fn send(&mut self, bytes: Bytes) -> impl Future<Output = Result<(), Closed>> + Send;

    /// Starts the deadline for sending a message of this size, or clears it with `None`.
    fn message(&mut self, _size: Option<usize>) {}
}

impl Wire for Vec<u8> {
    async fn send(&mut self, bytes: Bytes) -> Result<(), Closed> {
        self.extend_from_slice(&bytes);
        Ok(())
    }
}

/// A response buffer and the stream to which it is flushed.
pub struct Out<W> {
    pub writer: Writer,
    pub wire: W,
}

impl<W: Wire> Out<W> {
    pub fn new(wire: W) -> Self {
        Self { writer: Writer::default(), wire }
    }

    /// Sends all buffered output.
    pub async fn flush(&mut self) -> Result<(), Closed> {
        if self.writer.is_empty() {
            return Ok(());
        }
        self.wire.send(self.writer.take()).await
    }

    /// Sends the buffered output if it fills a chunk.
    pub async fn flush_full(&mut self) -> Result<(), Closed> {
        if self.writer.len() >= WRITE_CHUNK { self.flush().await } else { Ok(()) }
    }
}
