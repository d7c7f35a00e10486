//! Verifies directory servers, either against CAs or against certificates that an administrator has
//! pinned.

use std::{io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::CryptoProvider,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject};
use tokio::{net::TcpStream, time::timeout};

use crate::cert_error::ServerCertError;

/// The timeout for fetching a server's certificate chain.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of the StartTLS response, in bytes.
const MAX_START_TLS_RESPONSE: usize = 4_096;

/// Builds a TLS configuration that trusts the CA certificates in `pem`, and any server that
/// presents exactly one of the certificates in `pem`. Returns `None` for an empty string, which
/// selects the system's CAs. Certificates are always verified.
///
/// # Errors
/// Returns a message if `pem` is invalid.
pub fn client_config(pem: &str) -> Result<Option<Arc<ClientConfig>>, String> {
    if pem.trim().is_empty() {
        return Ok(None);
    }
    let mut roots = RootCertStore::empty();
    let mut pinned_certs = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        let certificate = certificate.map_err(|e| e.to_string())?;
        let parsed = x509_parser::parse_x509_certificate(&certificate);
        let (_, parsed) = parsed.map_err(|_| "the text contains no certificate".to_owned())?;
        // A server certificate is trusted only for itself, never as an issuer.
        if parsed.is_ca() {
            roots.add(certificate.clone()).map_err(|e| e.to_string())?;
        }
        pinned_certs.push(certificate);
    }
    if pinned_certs.is_empty() {
        return Err("the text contains no certificate".to_owned());
    }
    let provider = Arc::new(posthouse_net::tls::provider());
    let ca_verifier = match roots.is_empty() {
        true => None,
        false => Some(
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone())
                .build()
                .map_err(|e| e.to_string())?,
        ),
    };
    let verifier =
        Arc::new(PinningVerifier { ca_verifier, pinned_certs, provider: provider.clone() });
    config(provider, verifier).map(Some)
}

/// Returns the certificates in `pem` if all of them are server certificates and none is a CA.
pub(crate) fn pinned_certificates(pem: &str) -> Option<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let all = all.ok().filter(|all| !all.is_empty())?;
    (!all.iter().any(is_ca)).then_some(all)
}

pub(crate) fn is_ca(certificate: &CertificateDer<'_>) -> bool {
    x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| parsed.is_ca())
}

/// Verifies a server's chain against these CAs only.
pub(crate) fn verify_chain(
    cas: &[CertificateDer<'static>],
    chain: &[CertificateDer<'_>],
    host: &str,
) -> Result<(), ServerCertError> {
    let other = |text: String| ServerCertError::Other(text);
    let mut roots = RootCertStore::empty();
    for one in cas {
        roots.add(one.clone()).map_err(|e| other(e.to_string()))?;
    }
    let provider = Arc::new(posthouse_net::tls::provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let verifier = verifier.map_err(|e| other(e.to_string()))?;
    let name = ServerName::try_from(host.to_owned()).map_err(|e| other(e.to_string()))?;
    let (end_entity, intermediates) =
        chain.split_first().ok_or_else(|| other("the server presented no certificate".into()))?;
    let now = UnixTime::now();
    match verifier.verify_server_cert(end_entity, intermediates, &name, &[], now) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InvalidCertificate(error)) => {
            Err(ServerCertError::from_chain(&error, end_entity, intermediates, now))
        }
        Err(error) => Err(other(error.to_string())),
    }
}

fn config(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<Arc<ClientConfig>, String> {
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|e| e.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Verifies certificates by the Web PKI rules, and also accepts pinned certificates, such as a
/// domain controller's self-signed one.
#[derive(Debug)]
struct PinningVerifier {
    ca_verifier: Option<Arc<WebPkiServerVerifier>>,
    pinned_certs: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.pinned_certs.iter().any(|known| known.as_ref() == end_entity.as_ref()) {
            return Ok(ServerCertVerified::assertion());
        }
        let unknown = || rustls::CertificateError::UnknownIssuer;
        let verified = match &self.ca_verifier {
            None => Err(unknown().into()),
            Some(ca_verifier) => ca_verifier.verify_server_cert(
                end_entity,
                intermediates,
                server_name,
                ocsp_response,
                now,
            ),
        };
        verified.map_err(|error| match error {
            // rustls does not report which certificate in the chain has expired.
            rustls::Error::InvalidCertificate(error) => {
                match ServerCertError::from_chain(&error, end_entity, intermediates, now) {
                    reason @ ServerCertError::CaOutsideValidity(_) => reason.into_rustls(),
                    _ => error.into(),
                }
            }
            other => other,
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Records the server's chain and always rejects it, so no data is ever sent over the connection.
#[derive(Debug)]
struct ChainRecorder {
    provider: Arc<CryptoProvider>,
    chain: Mutex<Vec<CertificateDer<'static>>>,
}

impl ServerCertVerifier for ChainRecorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let all = std::iter::once(end_entity).chain(intermediates);
        *self.chain.lock() = all.map(|one| one.clone().into_owned()).collect();
        Err(rustls::Error::General("handshake aborted after reading the certificate".to_owned()))
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("handshake aborted after reading the certificate".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("handshake aborted after reading the certificate".to_owned()))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Returns the certificate chain that a server presents, leaf first. The handshake is aborted
/// before any application data is sent.
pub(crate) async fn fetch_server_chain(
    mut stream: TcpStream,
    host: &str,
    start_tls: bool,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let provider = Arc::new(posthouse_net::tls::provider());
    let recorder = Arc::new(ChainRecorder { provider: provider.clone(), chain: Mutex::default() });
    let config = config(provider, recorder.clone())?;
    let name = ServerName::try_from(host.to_owned()).map_err(|e| e.to_string())?;
    let handshake = async {
        if start_tls {
            send_start_tls(&mut stream).await.map_err(|e| e.to_string())?;
        }
        let connected = tokio_rustls::TlsConnector::from(config).connect(name, stream).await;
        let chain = std::mem::take(&mut *recorder.chain.lock());
        match (connected, chain.is_empty()) {
            (_, false) => Ok(chain),
            (Err(error), true) => Err(posthouse_net::tls::explain_mismatch(error).to_string()),
            (Ok(_), true) => Err("the server presented no certificate".to_owned()),
        }
    };
    timeout(HANDSHAKE_TIMEOUT, handshake)
        .await
        .map_err(|_| "the TLS handshake timed out".to_owned())?
}

/// Sends the StartTLS request (RFC 4511 §4.14.1) and waits for a successful response.
async fn send_start_tls(stream: &mut TcpStream) -> io::Result<()> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    const START_TLS_OID: &[u8] = b"1.3.6.1.4.1.1466.20037";
    let mut request = vec![0x30, 0x1d, 0x02, 0x01, 0x01, 0x77, 0x18, 0x80, 0x16];
    request.extend_from_slice(START_TLS_OID);
    stream.write_all(&request).await?;
    let refused = || io::Error::other("the server rejected StartTLS");
    let mut head = [0; 2];
    stream.read_exact(&mut head).await?;
    let length = match head[1] {
        short @ 0..=0x7f => usize::from(short),
        long @ 0x81..=0x84 => {
            let mut bytes = [0; 4];
            let length_bytes = bytes.get_mut(..usize::from(long - 0x80)).ok_or_else(refused)?;
            stream.read_exact(length_bytes).await?;
            length_bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))
        }
        _ => return Err(refused()),
    };
    if head[0] != 0x30 || length > MAX_START_TLS_RESPONSE {
        return Err(refused());
    }
    let mut response = vec![0; length];
    stream.read_exact(&mut response).await?;
    // The result code, ENUMERATED 0 for success, is the first element of the ExtendedResponse.
    let success = response.windows(3).any(|w| w == [0x0a, 0x01, 0x00]);
    if success { Ok(()) } else { Err(refused()) }
}
