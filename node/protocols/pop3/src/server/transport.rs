//! Sends output in chunks, within the timeouts for a chunk and for a whole message.

use bytes::Bytes;
use posthouse_auth::client::{ClientStream, ClosedError};
use tokio::time::Instant;

use crate::{
    codec::limits::{Timeouts, WRITE_CHUNK},
    session::ResponseStream,
};

pub(crate) struct Transport {
    pub(super) socket: ClientStream,
    timeouts: Timeouts,
    /// The time by which the client must have accepted the message that is being sent.
    message_deadline: Option<Instant>,
}

impl Transport {
    pub(crate) fn new(socket: ClientStream, timeouts: Timeouts) -> Self {
        Self { socket, timeouts, message_deadline: None }
    }
}

impl ResponseStream for Transport {
    async fn send(&mut self, bytes: Bytes) -> Result<(), ClosedError> {
        for chunk in bytes.chunks(WRITE_CHUNK) {
            let deadline = Instant::now() + self.timeouts.write;
            let deadline = self.message_deadline.map_or(deadline, |message| message.min(deadline));
            self.socket.write(chunk, deadline).await?;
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
    use std::time::Duration;

    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn slow_download_hits_the_message_deadline() {
        let (server_end, mut client_end) = tokio::io::duplex(WRITE_CHUNK);
        let timeouts = Timeouts {
            write: Duration::from_millis(400),
            min_transfer_rate: 1 << 30,
            ..Timeouts::DEFAULT
        };
        let mut transport = Transport::new(ClientStream::new(server_end), timeouts);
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
