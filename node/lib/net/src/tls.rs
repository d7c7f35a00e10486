//! TLS client configurations. Opportunistic TLS (RFC 3207, RFC 7435) encrypts where possible and
//! does not verify the certificate.
//!
//! Without DANE or MTA-STS the name of an MX host is not authenticated, so verifying certificates
//! would only turn encrypted deliveries into plaintext ones. Handshake signatures are still
//! verified.

mod mismatch;

use std::{
    fmt,
    sync::{Arc, LazyLock},
    time::Duration,
};

use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature,
        verify_tls13_signature,
    },
    server::ParsedCertificate,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject};

pub use mismatch::{Mismatch, explain_mismatch};

/// Returns the cryptography for TLS connections and certificates.
#[expect(deprecated, reason = "ring, which lacks post-quantum algorithms, is the only provider")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// What a server has presented in a TLS handshake, with the context needed to verify it.
pub struct ServerCertificate<'a> {
    pub end_entity: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
    /// The name that the client has requested.
    pub server_name: &'a ServerName<'a>,
    pub now: UnixTime,
    pub algorithms: WebPkiSupportedAlgorithms,
}

/// Verifies handshake signatures, and leaves the certificate to `verify`.
struct CustomVerifier<F> {
    verify: F,
    algorithms: WebPkiSupportedAlgorithms,
}

impl<F> fmt::Debug for CustomVerifier<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CustomVerifier")
    }
}

impl<F> ServerCertVerifier for CustomVerifier<F>
where
    F: Fn(ServerCertificate<'_>) -> Result<(), Error> + Send + Sync,
{
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = self.algorithms;
        (self.verify)(ServerCertificate {
            end_entity,
            intermediates,
            server_name,
            now,
            algorithms,
        })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns a TLS 1.2 and 1.3 configuration that trusts the CAs in `ca`, or the system's CAs if `ca`
/// is empty.
pub fn verifying(ca: &str) -> Result<Arc<ClientConfig>, String> {
    let roots = if ca.trim().is_empty() { system_roots() } else { RootCertStore::empty() };
    trusting(add_cas(roots, ca)?)
}

fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

fn add_cas(mut roots: RootCertStore, pem: &str) -> Result<RootCertStore, String> {
    for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        let certificate =
            certificate.map_err(|error| format!("invalid CA certificate: {error}"))?;
        roots.add(certificate).map_err(|error| format!("invalid CA certificate: {error}"))?;
    }
    Ok(roots)
}

/// Returns the system's CAs, as they were at the first call, and those in `pem`.
pub fn system_roots_and(pem: &str) -> Result<RootCertStore, String> {
    static SYSTEM: LazyLock<RootCertStore> = LazyLock::new(system_roots);
    if !pem.trim().is_empty() && CertificateDer::pem_slice_iter(pem.as_bytes()).next().is_none() {
        return Err("the text has no certificate in PEM format".to_owned());
    }
    add_cas(SYSTEM.clone(), pem)
}

/// Checks that a server's chain leads to one of `roots` at a Unix time. Names are not checked.
pub fn verify_chain(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    seconds: u64,
) -> Result<(), Error> {
    let (end_entity, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(end_entity)?,
        roots,
        intermediates,
        UnixTime::since_unix_epoch(Duration::from_secs(seconds)),
        provider().signature_verification_algorithms.all,
    )
}

/// Returns a TLS 1.2 and 1.3 configuration that trusts `roots`.
pub fn trusting(roots: RootCertStore) -> Result<Arc<ClientConfig>, String> {
    let provider = Arc::new(provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .map_err(|error| error.to_string())?;
    Ok(Arc::new(config.with_root_certificates(roots).with_no_client_auth()))
}

/// Returns a TLS 1.2 and 1.3 configuration that accepts any certificate.
pub fn opportunistic() -> Result<Arc<ClientConfig>, Error> {
    with_verifier(|_| Ok(()))
}

/// Returns a TLS 1.2 and 1.3 configuration that trusts the certificates that `verify` accepts.
pub fn with_verifier(
    verify: impl Fn(ServerCertificate<'_>) -> Result<(), Error> + Send + Sync + 'static,
) -> Result<Arc<ClientConfig>, Error> {
    let provider = Arc::new(provider());
    let algorithms = provider.signature_verification_algorithms;
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(CustomVerifier { verify, algorithms }))
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Returns the protocol version and cipher suite of a TLS connection.
pub fn describe(connection: &rustls::CommonState) -> String {
    let version = match connection.protocol_version() {
        Some(rustls::ProtocolVersion::TLSv1_3) => "TLS1.3",
        Some(rustls::ProtocolVersion::TLSv1_2) => "TLS1.2",
        _ => "TLS",
    };
    let suite = connection.negotiated_cipher_suite().and_then(|s| s.suite().as_str()).unwrap_or("");
    format!("{version} {suite}")
}
