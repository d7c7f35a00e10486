//! Validates the certificate of a signer (RFC 8550).

use std::sync::LazyLock;

use rustls::{
    RootCertStore,
    crypto::ring,
    pki_types::{CertificateDer, UnixTime},
};
use webpki::{EndEntityCert, KeyUsage};
use x509_parser::parse_x509_certificate;

/// The DER encoding of `id-kp-emailProtection` (RFC 5280 §4.2.1.12).
const EMAIL_PROTECTION: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 4];

/// The operating system's root certificates, which are read on first use.
pub static SYSTEM_ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

/// The reason why a certificate is not valid for signing mail.
#[derive(Debug)]
pub enum CertificateError {
    Malformed,
    /// No valid certification path leads to a trust anchor.
    Path(webpki::Error),
    /// The key usage extension does not permit signatures.
    KeyUsage,
}

/// Checks the chain, the validity periods at `time` and the key usage.
pub fn validate_certificate(
    certificate: &CertificateDer<'_>,
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    time: UnixTime,
) -> Result<(), CertificateError> {
    #[expect(deprecated, reason = "ring is the only provider")]
    let algorithms = ring::default_provider().signature_verification_algorithms.all;
    let usage = KeyUsage::required_if_present(EMAIL_PROTECTION);
    let leaf = EndEntityCert::try_from(certificate).map_err(|_| CertificateError::Malformed)?;
    leaf.verify_for_usage(algorithms, &roots.roots, chain, time, usage, None, None)
        .map_err(CertificateError::Path)?;
    // webpki examines only the extended key usage.
    let (_, parsed) =
        parse_x509_certificate(certificate).map_err(|_| CertificateError::Malformed)?;
    let usage = parsed.key_usage().map_err(|_| CertificateError::Malformed)?;
    let may_sign =
        usage.is_none_or(|one| one.value.digital_signature() || one.value.non_repudiation());
    may_sign.then_some(()).ok_or(CertificateError::KeyUsage)
}
