//! A self-signed certificate with the TLS configuration of both sides.

use std::sync::Arc;

use posthouse_auth::ServerTls;
use rustls::{ClientConfig, RootCertStore};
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
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { server, connector: Arc::new(config).into(), pem }
    }
}
