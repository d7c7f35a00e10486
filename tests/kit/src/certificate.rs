//! A self-signed certificate with the TLS configuration of both sides.

use std::sync::Arc;

use posthouse_auth::ServerTls;
use rcgen::CertificateParams;
use rustls::{ClientConfig, RootCertStore};
use time::{Duration, OffsetDateTime};
use tokio_rustls::TlsConnector;

pub struct TestCertificate {
    pub server: ServerTls,
    /// A client that trusts only this certificate.
    pub connector: TlsConnector,
    pub pem: String,
}

impl TestCertificate {
    /// Generates a certificate for these host names.
    pub fn new(names: &[&str]) -> Self {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let generated = rcgen::generate_simple_self_signed(names).unwrap();
        let pem = generated.cert.pem();
        let key = generated.signing_key.serialize_pem();
        let server = ServerTls::new(pem.as_bytes(), key.as_bytes()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(generated.cert.der().clone()).unwrap();
        let provider = Arc::new(posthouse_net::tls::provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { server, connector: Arc::new(config).into(), pem }
    }
}

/// Returns a self-signed certificate for `names` and its key. It is valid from `past` days ago
/// until `future` days from now.
pub fn dated_certificate(names: &[&str], past: i64, future: i64) -> (String, String) {
    let names: Vec<_> = names.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(names).unwrap();
    // The extra hours keep the number of remaining whole days from rounding down.
    let now = OffsetDateTime::now_utc() + Duration::hours(2);
    params.not_before = now - Duration::days(past);
    params.not_after = now + Duration::days(future);
    let key = rcgen::KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}
