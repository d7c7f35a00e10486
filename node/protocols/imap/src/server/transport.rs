//! The byte stream of a connection, with optional compression (RFC 4978).

mod compress;

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use posthouse_auth::client::{ClientStream, ClosedError};
use tokio::time::Instant;

use crate::session::ResponseStream;
use compress::Deflate;

pub(crate) struct Transport {
    pub(super) socket: ClientStream,
    deflate: Option<Box<Deflate>>,
    /// Input that was read while checking whether the client is still connected.
    read_ahead: BytesMut,
    write_timeout: Duration,
}

impl Transport {
    pub(crate) fn new(socket: ClientStream, write_timeout: Duration) -> Self {
        Self { socket, deflate: None, read_ahead: BytesMut::new(), write_timeout }
    }

    /// Reads some bytes and appends them to `into`. This method is cancel safe.
    pub(crate) async fn read(&mut self, into: &mut BytesMut) -> Result<(), ClosedError> {
        let read_ahead = self.read_ahead.split();
        let Some(deflate) = &mut self.deflate else {
            if read_ahead.is_empty() {
                return self.socket.read(into).await;
            }
            into.extend_from_slice(&read_ahead);
            return Ok(());
        };
        deflate.compressed.extend_from_slice(&read_ahead);
        loop {
            if (deflate.has_pending_output || !deflate.compressed.is_empty())
                && deflate.inflate(into)?
            {
                return Ok(());
            }
            self.socket.read(&mut deflate.compressed).await?;
        }
    }

    pub(crate) fn has_read_ahead(&self) -> bool {
        !self.read_ahead.is_empty()
    }

    /// Enables compression in both directions.
    pub(crate) fn start_deflate(&mut self) {
        self.deflate = Some(Box::new(Deflate::new()));
    }
}

impl ResponseStream for Transport {
    async fn send(&mut self, bytes: Bytes) -> Result<(), ClosedError> {
        let bytes = match &mut self.deflate {
            Some(deflate) => Bytes::from(deflate.deflate(&bytes)?),
            None => bytes,
        };
        self.socket.write(&bytes, Instant::now() + self.write_timeout).await
    }

    async fn is_disconnected(&mut self) -> bool {
        // A client that has sent further commands is assumed to be connected and waiting for the
        // responses.
        !self.has_read_ahead()
            && self.socket.read(&mut self.read_ahead).now_or_never() == Some(Err(ClosedError))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::codec::limits::{READ_CHUNK, WRITE_TIMEOUT};

    #[tokio::test]
    async fn deflate_round_trips_and_inflates_in_bounded_chunks() {
        let (client, server) = tokio::io::duplex(1 << 20);
        let (mut client, mut server) = (
            Transport::new(ClientStream::new(client), WRITE_TIMEOUT),
            Transport::new(ClientStream::new(server), WRITE_TIMEOUT),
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
        let mut server = Transport::new(ClientStream::new(server), WRITE_TIMEOUT);
        server.start_deflate();
        client.write_all(&[0xff; 64]).await.unwrap();
        assert_eq!(server.read(&mut BytesMut::new()).await, Err(ClosedError));
    }
}
