//! TCP and TLS connections to servers that an administrator has configured.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_net::Stream;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    server::ParsedCertificate,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{Result, StorageErrorKind};

/// The timeout for each of DNS resolution, connecting and a handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

static ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

fn strip_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

/// Rejects anything that is not a host name or IP address.
pub fn check_host(host: &str) -> Result<()> {
    if strip_brackets(host).parse::<IpAddr>().is_ok() || ServerName::try_from(host).is_ok() {
        return Ok(());
    }
    Err(StorageErrorKind::Invalid.error("A server is given by its name or address alone"))
}

/// Resolves a host to its addresses.
pub(crate) async fn resolve(host: &str, port: u16) -> Result<Vec<SocketAddr>> {
    match timeout(CONNECT_TIMEOUT, tokio::net::lookup_host((strip_brackets(host), port))).await {
        Ok(Ok(found)) => Ok(found.collect()),
        _ => Err(StorageErrorKind::Unavailable.error(format!("DNS gives no address for {host}"))),
    }
}

/// Opens a TCP connection to the first address that accepts it.
pub async fn connect(host: &str, port: u16) -> Result<TcpStream> {
    let mut reason = "it has no address".to_owned();
    let found = resolve(host, port).await?;
    let per_address = CONNECT_TIMEOUT / found.len().clamp(1, 4) as u32;
    for address in found.into_iter().take(8) {
        match timeout(per_address, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Ok(Err(error)) => reason = error.to_string(),
            Err(_) => reason = "no answer".to_owned(),
        }
    }
    Err(StorageErrorKind::Unavailable
        .error(format!("{host} cannot be reached at port {port}: {reason}")))
}

/// Starts TLS on a connection to `host`. With a fingerprint, only that certificate is trusted,
/// regardless of its names and validity period. Otherwise the system's CAs are used.
/// [`StorageErrorKind::Untrusted`] carries the fingerprint of a rejected certificate.
pub async fn start_tls<S: Stream>(
    stream: S,
    host: &str,
    fingerprint: Option<&str>,
) -> Result<TlsStream<S>> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = Arc::new(CertificateVerifier {
        provider: provider.clone(),
        pinned: parse_fingerprint(fingerprint)?,
        rejected: Mutex::default(),
    });
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| StorageErrorKind::Failed.error(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(verifier.clone())
        .with_no_client_auth();
    let name = ServerName::try_from(strip_brackets(host).to_owned())
        .map_err(|_| StorageErrorKind::Invalid.error(format!("{host} is no name of a server")))?;
    let handshake =
        timeout(CONNECT_TIMEOUT, TlsConnector::from(Arc::new(config)).connect(name, stream));
    let handshake = handshake
        .await
        .map_err(|_| StorageErrorKind::Unavailable.error(format!("{host} does not start TLS")))?;
    handshake.map_err(|error| match verifier.rejected.lock().take() {
        Some(fingerprint) => {
            let reason = match verifier.pinned {
                Some(_) => "it is not the one that was entered".to_owned(),
                None => error.to_string(),
            };
            let what = format!(
                "The certificate of {host} is not trusted ({reason}). Its SHA-256 is {fingerprint}"
            );
            StorageErrorKind::Untrusted { fingerprint }.error(what)
        }
        None if error.kind() == std::io::ErrorKind::InvalidData => StorageErrorKind::Failed
            .error(format!("{host} does not speak TLS 1.2 or 1.3 at this port: {error}")),
        None => StorageErrorKind::Unavailable
            .error(format!("{host} broke off the start of TLS: {error}")),
    })
}

/// Normalises a fingerprint to upper-case hexadecimal digits. An empty fingerprint yields `None`.
pub fn parse_fingerprint(fingerprint: Option<&str>) -> Result<Option<String>> {
    let digits = fingerprint.unwrap_or_default().replace([':', ' '], "").to_ascii_uppercase();
    match digits.len() {
        0 => Ok(None),
        64 if digits.bytes().all(|b| b.is_ascii_hexdigit()) => Ok(Some(digits)),
        _ => {
            Err(StorageErrorKind::Invalid
                .error("A fingerprint (SHA-256) has 64 hexadecimal digits"))
        }
    }
}

/// Returns the SHA-256 fingerprint of a DER certificate, as `AB:CD:…`.
pub fn fingerprint(certificate: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, certificate);
    hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
}

/// Verifies the server certificate of one connection.
#[derive(Debug)]
struct CertificateVerifier {
    provider: Arc<CryptoProvider>,
    pinned: Option<String>,
    /// The fingerprint of the rejected certificate.
    rejected: Mutex<Option<String>>,
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        let presented = fingerprint(certificate);
        let verdict = match &self.pinned {
            Some(pinned) if *pinned == presented.replace(':', "") => Ok(()),
            Some(_) => Err(rustls::CertificateError::ApplicationVerificationFailure.into()),
            None => ParsedCertificate::try_from(certificate).and_then(|parsed| {
                let algorithms = self.provider.signature_verification_algorithms.all;
                verify_server_cert_signed_by_trust_anchor(&parsed, &ROOTS, chain, now, algorithms)?;
                verify_server_name(&parsed, name)
            }),
        };
        if verdict.is_err() {
            *self.rejected.lock() = Some(presented);
        }
        verdict.map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
