//! A plaintext or TLS stream.

use std::{io, net::IpAddr};

use posthouse_auth::{ServerTls, TlsSessionInfo};
use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Performs the server's TLS handshake. Returns the stream, a description such as
/// `TLS1.3 TLS13_AES_256_GCM_SHA384`, and the TLS details that authentication needs.
pub(super) async fn accept_tls(
    stream: Box<dyn Stream>,
    tls: &ServerTls,
    from: IpAddr,
) -> io::Result<(Box<dyn Stream>, String, TlsSessionInfo)> {
    let (stream, facts) = tls.accept(stream, from).await?;
    let description = describe_tls(stream.get_ref().1);
    Ok((Box::new(stream), description, facts))
}

/// Returns the protocol version and cipher suite of a TLS connection.
pub(crate) fn describe_tls(connection: &rustls::CommonState) -> String {
    let version = match connection.protocol_version() {
        Some(rustls::ProtocolVersion::TLSv1_3) => "TLS1.3",
        Some(rustls::ProtocolVersion::TLSv1_2) => "TLS1.2",
        _ => "TLS",
    };
    let suite = connection.negotiated_cipher_suite().and_then(|s| s.suite().as_str()).unwrap_or("");
    format!("{version} {suite}")
}
