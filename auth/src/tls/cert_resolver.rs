//! The server certificates, and the selection of one for each client.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use posthouse_net::der::{Reader, SEQUENCE};
use ring::digest;
use rustls::{
    SignatureAlgorithm, SignatureScheme,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::{CertificateInfo, TlsError, acme_challenge::AcmeChallenges};

/// A certificate chain and its private key, both in PEM.
pub type PemPair<'a> = (&'a [u8], &'a [u8]);

/// A server certificate chain with its key.
pub(super) struct ServerCertificate {
    key: Arc<CertifiedKey>,
    /// The tls-server-end-point channel binding data (RFC 5929 §4.1).
    end_point: Vec<u8>,
    /// The details of the leaf certificate, if it can be parsed.
    info: Option<CertificateInfo>,
}

impl ServerCertificate {
    fn load((chain_pem, key_pem): PemPair<'_>) -> Result<Self, TlsError> {
        let chain = CertificateDer::pem_slice_iter(chain_pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|e| TlsError::Pem("certificate", e.to_string()))?;
        let leaf = chain.first().ok_or(TlsError::Pem("certificate", "it is empty".to_owned()))?;
        let end_point = end_point(leaf);
        let key = PrivateKeyDer::from_pem_slice(key_pem)
            .map_err(|e| TlsError::Pem("key", e.to_string()))?;
        let key = CertifiedKey::from_der(chain, key, &posthouse_net::tls::provider())
            .map_err(|e| TlsError::Unusable(e.to_string()))?;
        let info = CertificateInfo::from_pem(chain_pem).ok();
        Ok(Self { key: Arc::new(key), end_point, info })
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.key.key.algorithm()
    }
}

/// The server certificates in order of preference. There is always at least one.
pub(super) struct ServerCertificates {
    first: ServerCertificate,
    others: Vec<ServerCertificate>,
}

impl ServerCertificates {
    pub(super) fn load(first: PemPair<'_>, others: &[PemPair<'_>]) -> Result<Self, TlsError> {
        let others =
            others.iter().map(|pair| ServerCertificate::load(*pair)).collect::<Result<_, _>>()?;
        Ok(Self { first: ServerCertificate::load(first)?, others })
    }

    fn all(&self) -> impl Iterator<Item = &ServerCertificate> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Returns the first certificate that supports one of the client's signature schemes. rustls
    /// passes only the schemes that match a common cipher suite, because a TLS 1.2 suite requires a
    /// particular key type. If none matches, the handshake fails with an error that gives the
    /// cause.
    fn choose(&self, schemes: &[SignatureScheme]) -> &ServerCertificate {
        let is_supported =
            |certificate: &&ServerCertificate| certificate.key.key.choose_scheme(schemes).is_some();
        self.all().find(is_supported).unwrap_or(&self.first)
    }

    /// Returns the tls-server-end-point hash of the preferred certificate.
    pub(super) fn end_point(&self) -> Vec<u8> {
        self.first.end_point.clone()
    }

    /// Returns the details of the preferred certificate.
    pub(super) fn info(&self) -> Option<CertificateInfo> {
        self.first.info.clone()
    }

    /// Returns the key types in order of preference.
    pub(super) fn key_types(&self) -> Vec<&'static str> {
        self.all().map(|certificate| key_type_name(certificate.algorithm())).collect()
    }

    /// Returns all keys with their certificate chains.
    pub(super) fn keys(&self) -> Vec<Arc<CertifiedKey>> {
        self.all().map(|certificate| certificate.key.clone()).collect()
    }

    #[cfg(test)]
    pub(super) fn leaves(&self) -> Vec<CertificateDer<'static>> {
        self.all().filter_map(|certificate| certificate.key.cert.first().cloned()).collect()
    }
}

fn key_type_name(algorithm: SignatureAlgorithm) -> &'static str {
    match algorithm {
        SignatureAlgorithm::RSA => "RSA",
        SignatureAlgorithm::ECDSA => "ECDSA",
        SignatureAlgorithm::ED25519 => "Ed25519",
        _ => "another",
    }
}

/// Returns the type of a private key in PEM: `RSA`, `ECDSA` or `Ed25519`.
pub fn key_type(key_pem: &[u8]) -> Result<&'static str, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(key_pem);
    let key = key.map_err(|e| TlsError::Pem("key", e.to_string()))?;
    let key = rustls::crypto::ring::sign::any_supported_type(&key);
    key.map(|key| key_type_name(key.algorithm())).map_err(|e| TlsError::Unusable(e.to_string()))
}

/// Selects the certificate for one connection and remembers its channel binding.
pub(super) struct CertResolver {
    certificates: Arc<ServerCertificates>,
    acme_challenges: Option<Arc<AcmeChallenges>>,
    end_point: OnceLock<Vec<u8>>,
}

impl CertResolver {
    pub(super) fn new(
        certificates: Arc<ServerCertificates>,
        acme_challenges: Option<Arc<AcmeChallenges>>,
    ) -> Self {
        Self { certificates, acme_challenges, end_point: OnceLock::new() }
    }

    /// Returns the tls-server-end-point hash of the certificate that the client received.
    pub(super) fn end_point(&self) -> Option<Vec<u8>> {
        self.end_point.get().cloned()
    }
}

impl fmt::Debug for CertResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Chooser")
    }
}

impl ResolvesServerCert for CertResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if let Some(acme_challenges) = &self.acme_challenges
            && AcmeChallenges::is_challenge(&hello)
        {
            return acme_challenges.certificate_for(hello.server_name()?);
        }
        let certificate = self.certificates.choose(hello.signature_schemes());
        let _ = self.end_point.set(certificate.end_point.clone());
        Some(certificate.key.clone())
    }
}

/// Hashes a certificate with the hash function of its signature algorithm, using SHA-256 in place
/// of MD5 and SHA-1 (RFC 5929 §4.1).
pub(crate) fn end_point(certificate: &CertificateDer<'_>) -> Vec<u8> {
    // These are the DER-encoded OIDs of the signature algorithms that use SHA-384 and SHA-512.
    const SHA384: [&[u8]; 2] = [
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c",
        b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03",
    ];
    const SHA512: [&[u8]; 2] = [
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d",
        b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x04",
    ];
    let der = certificate.as_ref();
    let has = |oids: [&[u8]; 2]| oids.iter().any(|oid| signature_algorithm(der) == Some(*oid));
    let algorithm = if has(SHA384) {
        &digest::SHA384
    } else if has(SHA512) {
        &digest::SHA512
    } else {
        &digest::SHA256
    };
    digest::digest(algorithm, der).as_ref().to_vec()
}

/// Returns the OID, with tag and length, of the outer signatureAlgorithm (RFC 5280 §4.1.1.2).
fn signature_algorithm(der: &[u8]) -> Option<&[u8]> {
    let mut certificate = Reader(der).expect(SEQUENCE)?;
    let _signed_part = certificate.any()?;
    Some(certificate.expect(SEQUENCE)?.any()?.encoded)
}
