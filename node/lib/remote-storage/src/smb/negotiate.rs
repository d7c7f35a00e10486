//! Opens an SMB connection that can be encrypted.
//!
//! The `smb2` crate implements encryption, but its NEGOTIATE request lacks
//! `SMB2_GLOBAL_CAP_ENCRYPTION` (MS-SMB2 §3.2.4.2.2.2), and no option sets it. Samba and all SMB 3.0
//! servers encrypt only for clients that announce the capability, so this module amends the request
//! in the transport.

use std::sync::Arc;

use parking_lot::Mutex;
use smb2::{
    Result,
    client::connection::Connection,
    crypto::kdf::PreauthHasher,
    msg::{
        header::Header,
        negotiate::{CIPHER_AES_128_CCM, CIPHER_AES_128_GCM, NegotiateContext, NegotiateRequest},
    },
    pack::{Pack, ReadCursor, Unpack, WriteCursor},
    transport::{ReceiveProgress, TcpTransport, TransportReceive, TransportSend},
    types::flags::Capabilities,
};

use crate::{async_trait, net};

/// Connects to a server and negotiates the dialect and the cipher. `host` has no brackets.
pub(super) async fn connect(host: &str, port: u16) -> Result<Connection> {
    let address = match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    };
    let transport = Arc::new(NegotiatingTransport {
        tcp: TcpTransport::connect(address, net::CONNECT_TIMEOUT).await?,
        preauth_hash: Mutex::new(Some(PreauthHasher::new())),
    });
    let mut connection =
        Connection::from_transport(Box::new(transport.clone()), Box::new(transport.clone()), host);
    connection.set_compression_requested(false);
    connection.negotiate().await?;
    // SMB 3.1.1 derives the session keys from a hash of the messages that the server saw, whereas
    // the crate hashed its original request.
    let hash = transport.preauth_hash.lock().take().unwrap_or_default();
    connection.with_preauth_hasher_mut(|hasher| *hasher = hash);
    Ok(connection)
}

/// A TCP transport that amends the NEGOTIATE request and passes all later messages through.
struct NegotiatingTransport {
    tcp: TcpTransport,
    /// The preauthentication integrity hash. It is `None` once the negotiation is complete.
    preauth_hash: Mutex<Option<PreauthHasher>>,
}

impl NegotiatingTransport {
    fn hash_if_negotiating(&self, message: &[u8]) {
        if let Some(hash) = self.preauth_hash.lock().as_mut() {
            hash.update(message);
        }
    }
}

#[async_trait]
impl TransportSend for NegotiatingTransport {
    async fn send(&self, message: &[u8]) -> Result<()> {
        if self.preauth_hash.lock().is_none() {
            return self.tcp.send(message).await;
        }
        let request = offer_encryption(message)?;
        self.hash_if_negotiating(&request);
        self.tcp.send(&request).await
    }
}

#[async_trait]
impl TransportReceive for NegotiatingTransport {
    async fn receive(&self) -> Result<Vec<u8>> {
        let message = self.tcp.receive().await?;
        self.hash_if_negotiating(&message);
        Ok(message)
    }

    fn receive_progress(&self) -> Option<Arc<ReceiveProgress>> {
        self.tcp.receive_progress()
    }
}

/// Adds the encryption capability to an encoded NEGOTIATE request.
fn offer_encryption(message: &[u8]) -> Result<Vec<u8>> {
    let mut input = ReadCursor::new(message);
    let header = Header::unpack(&mut input)?;
    let mut request = NegotiateRequest::unpack(&mut input)?;
    request.capabilities.set(Capabilities::ENCRYPTION);
    for context in &mut request.negotiate_contexts {
        // With an AES-256 cipher, the crate derives a 256-bit signing key instead of a 128-bit one
        // (MS-SMB2 §3.1.4.2), so authentication would fail even on shares without encryption.
        if let NegotiateContext::Encryption { ciphers } = context {
            *ciphers = vec![CIPHER_AES_128_GCM, CIPHER_AES_128_CCM];
        }
    }
    let mut output = WriteCursor::new();
    header.pack(&mut output);
    request.pack(&mut output);
    Ok(output.into_inner())
}
