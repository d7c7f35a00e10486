//! The handshake with a server that may use older ciphers, which rustls does not implement. This is
//! the only use of OpenSSL as a library.

use std::pin::Pin;

use openssl::{
    error::ErrorStack,
    ssl::{
        self, ErrorCode, Ssl, SslContext, SslMethod, SslMode, SslOptions, SslVerifyMode, SslVersion,
    },
};
use posthouse_net::Stream;
use rustls_pki_types::{CertificateDer, ServerName};
use tokio_openssl::SslStream;

use crate::StorageErrorKind;

/// The cipher suites for TLS 1.2 and older, best first. Every Windows since Server 2008 has one of
/// them, so RC4, 3DES and finite-field Diffie-Hellman are not needed.
const CIPHER_SUITES: &str = "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:kRSA+AES:!AESCCM";
/// The strength of a 2048-bit RSA key, which is the weakest that rustls accepts.
const MIN_SECURITY_BITS: u32 = 112;

/// A connection to a server that has proved that it has the key of `end_entity`. The caller must
/// verify that certificate before it uses the stream.
pub(super) struct UnverifiedConnection {
    pub stream: Box<dyn Stream>,
    pub end_entity: CertificateDer<'static>,
    pub intermediates: Vec<CertificateDer<'static>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error(transparent)]
    Library(#[from] ErrorStack),
    #[error("{}", describe(.0))]
    Protocol(#[from] ssl::Error),
    #[error("the server presented no certificate")]
    NoCertificate,
    #[error("the key of the server's certificate is too short")]
    WeakKey,
}

/// Returns the reason for an error, without OpenSSL's codes and source locations.
fn describe(error: &ssl::Error) -> String {
    let reason = error.ssl_error().and_then(|stack| stack.errors().first()?.reason());
    reason.map_or_else(|| error.to_string(), str::to_owned)
}

impl HandshakeError {
    pub(super) fn kind(&self) -> StorageErrorKind {
        let remedy = match self {
            Self::Protocol(error) if error.code() != ErrorCode::SSL => {
                return StorageErrorKind::Unavailable;
            }
            Self::Library(_) => "Check the OpenSSL configuration of this node",
            Self::Protocol(_) | Self::NoCertificate => {
                "Check that the server offers TLS 1.0 or later with an AES cipher suite on this port"
            }
            Self::WeakKey => "Give the server a certificate with an RSA key of 2048 bits or more",
        };
        StorageErrorKind::Incompatible { remedy }
    }
}

fn client(name: &ServerName<'_>) -> Result<Ssl, ErrorStack> {
    let mut context = SslContext::builder(SslMethod::tls_client())?;
    // TLS 1.0 signs with MD5 and SHA-1, which every higher level forbids.
    context.set_security_level(0);
    context.set_min_proto_version(Some(SslVersion::TLS1))?;
    context.set_cipher_list(CIPHER_SUITES)?;
    context.set_verify(SslVerifyMode::NONE);
    // A renegotiation could replace the certificate that the caller has verified. `ALL` enables the
    // workarounds for old servers.
    context
        .set_options(SslOptions::ALL | SslOptions::NO_COMPRESSION | SslOptions::NO_RENEGOTIATION);
    // `AsyncWrite` may repeat a pending write from another buffer.
    context.set_mode(SslMode::ACCEPT_MOVING_WRITE_BUFFER | SslMode::ENABLE_PARTIAL_WRITE);
    let mut client = Ssl::new(&context.build())?;
    if let ServerName::DnsName(name) = name {
        client.set_hostname(name.as_ref().trim_end_matches('.'))?;
    }
    Ok(client)
}

/// Performs the handshake, with the newest protocol version that the server supports.
pub(super) async fn connect(
    stream: Box<dyn Stream>,
    name: &ServerName<'_>,
) -> Result<UnverifiedConnection, HandshakeError> {
    let mut stream = SslStream::new(client(name)?, stream)?;
    Pin::new(&mut stream).connect().await?;
    let certificate = stream.ssl().peer_certificate().ok_or(HandshakeError::NoCertificate)?;
    if certificate.public_key()?.security_bits() < MIN_SECURITY_BITS {
        return Err(HandshakeError::WeakKey);
    }
    let end_entity = CertificateDer::from(certificate.to_der()?);
    let mut intermediates = Vec::new();
    // A client's copy of the chain begins with the server's own certificate.
    for issuer in stream.ssl().peer_cert_chain().into_iter().flatten().skip(1) {
        intermediates.push(CertificateDer::from(issuer.to_der()?));
    }
    Ok(UnverifiedConnection { stream: Box::new(stream), end_entity, intermediates })
}
