//! Relays a byte stream through a SASL security layer. Each sealed buffer follows its four-octet
//! length, and buffers need not coincide with LDAP messages (RFC 4422 §3.7).

use std::{io, ops::Deref};

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_util::codec::{FramedRead, FramedWrite, LengthDelimitedCodec};

/// The largest buffer that a client can announce. Windows seals a whole page of results at once.
pub(super) const MAX_BUFFER_BYTES: usize = 0xff_ffff;
/// The most that is sealed at once.
const MAX_REQUEST_BYTES: usize = 64 << 10;

pub(super) trait SecurityLayer {
    fn seal(&mut self, message: &[u8]) -> Result<impl Deref<Target = [u8]>, String>;
    /// Fails for a buffer that was altered, repeated or received out of order.
    fn unseal(&mut self, buffer: &[u8]) -> Result<impl Deref<Target = [u8]>, String>;
}

/// Relays between a client's plain stream and a server's sealed one until either ends.
pub(super) async fn relay(
    client: impl AsyncRead + AsyncWrite,
    server: impl AsyncRead + AsyncWrite,
    layer: impl SecurityLayer,
    max_message: usize,
) -> io::Result<()> {
    let codec = || LengthDelimitedCodec::builder().max_frame_length(MAX_BUFFER_BYTES).new_codec();
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (from_server, to_server) = tokio::io::split(server);
    let layer = Mutex::new(layer);
    let send = async {
        let mut to_server = FramedWrite::new(to_server, codec());
        let mut message = vec![0; max_message.min(MAX_REQUEST_BYTES)];
        loop {
            let length = from_client.read(&mut message).await?;
            if length == 0 {
                return Ok(());
            }
            let sealed = layer.lock().seal(&message[..length]).map(|b| Bytes::copy_from_slice(&b));
            to_server.send(sealed.map_err(io::Error::other)?).await?;
        }
    };
    let receive = async {
        let mut from_server = FramedRead::new(from_server, codec());
        while let Some(buffer) = from_server.next().await.transpose()? {
            let plain = layer.lock().unseal(&buffer).map(|plain| plain.to_vec());
            drop(buffer);
            to_client.write_all(&plain.map_err(io::Error::other)?).await?;
        }
        Ok(())
    };
    tokio::select! {
        result = send => result,
        result = receive => result,
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    use tokio::io::duplex;

    use super::*;

    /// Inverts the bytes and prefixes a sequence number.
    #[derive(Default)]
    struct NumberedLayer {
        sent: u8,
        received: u8,
    }

    impl SecurityLayer for NumberedLayer {
        fn seal(&mut self, message: &[u8]) -> Result<impl Deref<Target = [u8]>, String> {
            self.sent = self.sent.wrapping_add(1);
            Ok([self.sent].into_iter().chain(message.iter().map(|byte| !byte)).collect::<Vec<_>>())
        }

        fn unseal(&mut self, buffer: &[u8]) -> Result<impl Deref<Target = [u8]>, String> {
            self.received = self.received.wrapping_add(1);
            let sealed = buffer.strip_prefix(&[self.received]).ok_or("out of order")?;
            Ok(sealed.iter().map(|byte| !byte).collect::<Vec<_>>())
        }
    }

    fn wire(messages: &[Vec<u8>]) -> Vec<u8> {
        let mut layer = NumberedLayer::default();
        let mut frame = |message: &Vec<u8>| {
            let sealed = layer.seal(message).unwrap().to_vec();
            [&(sealed.len() as u32).to_be_bytes()[..], &sealed].concat()
        };
        messages.iter().flat_map(&mut frame).collect()
    }

    /// Delivers `wire` in fragments of at most `fragment` bytes, and returns what the client reads.
    async fn receive(wire: Vec<u8>, fragment: usize) -> (Vec<u8>, io::Result<()>) {
        let ((mut client, relayed), (mut server, sealed)) = (duplex(512), duplex(fragment));
        let mut received = Vec::new();
        let write = async move { server.write_all(&wire).await };
        let relay = relay(relayed, sealed, NumberedLayer::default(), 100);
        let (_, result, read) = tokio::join!(write, relay, client.read_to_end(&mut received));
        read.unwrap();
        (received, result)
    }

    #[tokio::test]
    async fn every_fragmentation_gives_the_same_bytes() {
        let mut random = StdRng::seed_from_u64(4752);
        for fragment in (1..=9).chain([100, 1_460, 1 << 20]) {
            let message = |_| (0..random.random_range(0..700)).map(|_| random.random()).collect();
            let messages: Vec<Vec<u8>> = (0..30).map(message).collect();
            let (received, result) = receive(wire(&messages), fragment).await;
            assert!(result.is_ok() && received == messages.concat(), "{fragment}: {result:?}");
        }
    }

    #[tokio::test]
    async fn damaged_stream_ends_the_connection() {
        let good = wire(&[b"one".to_vec()]);
        for (case, rest) in [
            ("repeated", &good[..]),
            ("cut off", &good[..5]),
            ("too long", &[1, 0, 0, 0]),
            ("not sealed", &[0x30, 0x84, 0, 0, 0, 0]),
        ] {
            let (received, result) = receive([&good, rest].concat(), 3).await;
            assert!(received == b"one" && result.is_err(), "{case}: {received:?}");
        }
    }

    #[tokio::test]
    async fn long_request_is_split_for_the_servers_buffer() {
        let ((mut client, relayed), (mut server, sealed)) = (duplex(512), duplex(512));
        client.write_all(&[7; 250]).await.unwrap();
        drop(client);
        relay(relayed, sealed, NumberedLayer::default(), 100).await.unwrap();
        let mut sent = Vec::new();
        server.read_to_end(&mut sent).await.unwrap();
        assert_eq!(sent, wire(&[vec![7; 100], vec![7; 100], vec![7; 50]]));
    }
}
