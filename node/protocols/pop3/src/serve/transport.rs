//! The byte stream of a connection: plaintext or TLS.

use std::{net::IpAddr, time::Duration};

use bytes::{BufMut as _, Bytes, BytesMut};
use posthouse_auth::{ServerTls, TlsFacts};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::{Instant, timeout, timeout_at},
};

use crate::{
    codec::limits::{WRITE_CHUNK, Waits},
    session::{Closed, Wire},
};

/// The maximum number of bytes that are read at once.
const READ: usize = 8 * 1024;
/// The time for which unread input is drained on close, so that the client receives the last
/// response.
const LINGER: Duration = Duration::from_secs(2);
const LINGER_BYTES: usize = 1 << 20;

pub(crate) trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

pub(crate) struct Transport {
    io: Option<Box<dyn Io>>,
    waits: Waits,
    /// The time by which the client must have accepted the message that is being sent.
    deadline: Option<Instant>,
}

impl Transport {
    pub(crate) fn new(io: impl Io + 'static, waits: Waits) -> Self {
        Self { io: Some(Box::new(io)), waits, deadline: None }
    }

    /// Reads some bytes and appends them to `into`. This method is cancel safe.
    pub(crate) async fn read(&mut self, into: &mut BytesMut) -> Result<(), Closed> {
        let io = self.io.as_mut().ok_or(Closed)?;
        into.reserve(READ);
        match io.read_buf(&mut into.limit(READ)).await {
            Ok(count) if count > 0 => Ok(()),
            _ => Err(Closed),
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

impl Wire for Transport {
    async fn send(&mut self, mut bytes: Bytes) -> Result<(), Closed> {
        while !bytes.is_empty() {
            let chunk = bytes.split_to(bytes.len().min(WRITE_CHUNK));
            let io = self.io.as_mut().ok_or(Closed)?;
            let write = async {
                io.write_all(&chunk).await?;
                io.flush().await
            };
            let by = Instant::now() + self.waits.write;
            let by = self.deadline.map_or(by, |deadline| deadline.min(by));
            if !matches!(timeout_at(by, write).await, Ok(Ok(()))) {
                // After a partial write, the client could not parse any further output.
                self.io = None;
                return Err(Closed);
            }
        }
        Ok(())
    }

    fn message(&mut self, size: Option<usize>) {
        self.deadline = size.map(|size| Instant::now() + self.waits.message(size));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_message_that_is_taken_in_drops_ends_in_time() {
        let (ours, mut theirs) = tokio::io::duplex(WRITE_CHUNK);
        let waits = Waits { write: Duration::from_millis(400), rate: 1 << 30, ..Waits::STANDARD };
        let mut transport = Transport::new(ours, waits);
        let client = tokio::spawn(async move {
            let mut buffer = vec![0; WRITE_CHUNK];
            let mut taken = 0;
            while let Ok(count @ 1..) = theirs.read(&mut buffer).await {
                taken += count;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            taken
        });
        let message = Bytes::from(vec![0; 40 * WRITE_CHUNK]);
        transport.message(Some(message.len()));
        assert!(transport.send(message.clone()).await.is_err(), "each piece was taken in time");
        let taken = client.await.unwrap();
        assert!((1..message.len()).contains(&taken), "{taken} bytes");
    }

    #[test]
    fn the_time_for_a_message_grows_with_its_size() {
        let waits = Waits::STANDARD;
        assert_eq!(waits.message(0), Duration::from_secs(60));
        assert_eq!(waits.message(16 << 20), Duration::from_secs(60 + 1024));
    }
}
