//! Buffers responses and sends them, and large literals, in chunks.

use std::future::Future;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use posthouse_auth::client::ClosedError;
use posthouse_memory::take_share;

use crate::codec::{ResponseWriter, limits::WRITE_CHUNK};

/// The buffer size at which output is flushed. It is slightly less than one chunk, so that the last
/// line or two do not need a chunk of their own.
const FLUSH_THRESHOLD: usize = WRITE_CHUNK - 4 * 1024;

/// The destination of response bytes. Sending waits for a slow client, up to a timeout.
pub trait ResponseStream: Send {
    fn send(&mut self, bytes: Bytes) -> impl Future<Output = Result<(), ClosedError>> + Send;

    /// Returns whether the client has disconnected, as far as can be determined without waiting.
    fn is_disconnected(&mut self) -> impl Future<Output = bool> + Send {
        std::future::ready(false)
    }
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
    /// The literals that do not fit into the buffer and the output before each, which [`Self::send_literals`] sends.
    queued: Vec<Bytes>,
}

impl<W: ResponseStream> ResponseOutput<W> {
    pub fn new(stream: W) -> Self {
        Self { writer: ResponseWriter::default(), stream, queued: Vec::new() }
    }

    /// Sends all buffered output.
    pub async fn flush(&mut self) -> Result<(), ClosedError> {
        if self.writer.is_empty() {
            return Ok(());
        }
        let bytes = self.writer.take();
        self.send(bytes).await
    }

    /// Sends the buffered output if it has reached [`FLUSH_THRESHOLD`].
    pub async fn flush_if_full(&mut self) -> Result<(), ClosedError> {
        if self.writer.len() >= FLUSH_THRESHOLD { self.flush().await } else { Ok(()) }
    }

    /// Appends a literal. [`Self::send_literals`] must precede the next flush.
    pub fn literal(&mut self, bytes: Bytes, binary: bool) {
        self.writer.literal_header(bytes.len(), binary);
        if bytes.len() < WRITE_CHUNK && self.writer.len() < WRITE_CHUNK {
            self.writer.bytes(&bytes);
        } else {
            self.queued.extend([self.writer.take(), bytes]);
        }
    }

    /// Sends the queued literals of one message together, because each of them can keep the whole
    /// message in memory.
    pub async fn send_literals(&mut self) -> Result<(), ClosedError> {
        if self.queued.is_empty() {
            return Ok(());
        }
        let queued = std::mem::take(&mut self.queued).into_iter().map(Ok);
        let mut pieces = posthouse_memory::send(stream::iter(queued), take_share());
        while let Some(piece) = pieces.next().await {
            self.send(piece.map_err(|_| ClosedError)?).await?;
        }
        Ok(())
    }

    async fn send(&mut self, mut bytes: Bytes) -> Result<(), ClosedError> {
        while !bytes.is_empty() {
            let chunk = bytes.split_to(bytes.len().min(WRITE_CHUNK));
            self.stream.send(chunk).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only queued output is sent under the request's share of the memory budget.
    #[tokio::test]
    async fn many_small_literals_leave_the_buffer_and_keep_their_order() {
        let (mut out, mut expected) = (ResponseOutput::new(Vec::<u8>::new()), String::new());
        for number in 0..100 {
            let section = format!("{number:10000}");
            expected.push_str(&format!("{{10000}}\r\n{section}"));
            out.literal(section.into(), false);
            assert!(out.writer.len() < 2 * WRITE_CHUNK, "section {number}");
        }
        assert!(out.send_literals().await.is_ok() && out.flush().await.is_ok());
        assert!(out.stream == expected.as_bytes());
    }
}
