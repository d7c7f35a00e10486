//! The byte stream of a connection: plaintext or TLS.

use std::{net::IpAddr, time::Duration};

use bytes::{BufMut as _, Bytes, BytesMut};
use posthouse_auth::{ServerTls, TlsSessionInfo};
use posthouse_net::Stream;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{Instant, timeout, timeout_at},
};

use crate::{
    codec::limits::{Timeouts, WRITE_CHUNK},
    session::{ClosedError, ResponseStream},
};

/// The maximum number of bytes that are read at once.
const READ_CHUNK: usize = 8 * 1024;
/// The time for which unread input is drained on close, so that the client receives the last
/// response.
const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_LINGER_BYTES: usize = 1 << 20;

pub(crate) struct Transport {
    io: Option<Box<dyn Stream>>,
    timeouts: Timeouts,
    /// The time by which the client must have accepted the message that is being sent.
    message_deadline: Option<Instant>,
}

impl Transport {
    pub(crate) fn new(io: impl Stream + 'static, timeouts: Timeouts) -> Self {
        Self { io: Some(Box::new(io)), timeouts, message_deadline: None }
    }

    /// Reads some bytes and appends them to `into`. This method is cancel safe.
    pub(crate) async fn read(&mut self, into: &mut BytesMut) -> Result<(), ClosedError> {
        let io = self.io.as_mut().ok_or(ClosedError)?;
        into.reserve(READ_CHUNK);
        match io.read_buf(&mut into.limit(READ_CHUNK)).await {
            Ok(count) if count > 0 => Ok(()),
            _ => Err(ClosedError),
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

impl ResponseStream for Transport {
    async fn send(&mut self, mut bytes: Bytes) -> Result<(), ClosedError> {
        while !bytes.is_empty() {
            let chunk = bytes.split_to(bytes.len().min(WRITE_CHUNK));
            let io = self.io.as_mut().ok_or(ClosedError)?;
            let write = async {
                io.write_all(&chunk).await?;
                io.flush().await
            };
            let write_deadline = Instant::now() + self.timeouts.write;
            let write_deadline = self
                .message_deadline
                .map_or(write_deadline, |message_deadline| message_deadline.min(write_deadline));
            if !matches!(timeout_at(write_deadline, write).await, Ok(Ok(()))) {
                // The stream is dropped, because the client could not parse any further output
                // after a partial write.
                self.io = None;
                return Err(ClosedError);
            }
        }
        Ok(())
    }

    fn set_message_deadline(&mut self, size: Option<usize>) {
        self.message_deadline =
            size.map(|size| Instant::now() + self.timeouts.message_timeout(size));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn slow_download_hits_the_message_deadline() {
        let (server_end, mut client_end) = tokio::io::duplex(WRITE_CHUNK);
        let timeouts = Timeouts {
            write: Duration::from_millis(400),
            min_transfer_rate: 1 << 30,
            ..Timeouts::DEFAULT
        };
        let mut transport = Transport::new(server_end, timeouts);
        let client = tokio::spawn(async move {
            let mut buffer = vec![0; WRITE_CHUNK];
            let mut received = 0;
            while let Ok(count @ 1..) = client_end.read(&mut buffer).await {
                received += count;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            received
        });
        let message = Bytes::from(vec![0; 40 * WRITE_CHUNK]);
        transport.set_message_deadline(Some(message.len()));
        assert!(transport.send(message.clone()).await.is_err(), "each piece was taken in time");
        let received = client.await.unwrap();
        assert!((1..message.len()).contains(&received), "{received} bytes");
    }

    #[test]
    fn message_timeout_grows_with_message_size() {
        let timeouts = Timeouts::DEFAULT;
        assert_eq!(timeouts.message_timeout(0), Duration::from_secs(60));
        assert_eq!(timeouts.message_timeout(16 << 20), Duration::from_secs(60 + 1024));
    }
}
