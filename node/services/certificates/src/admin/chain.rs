//! Builds the certificate chain of a private key from certificates in any order.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::ServerTls;
use posthouse_smime::ber::{Element, Malformed};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use x509_parser::prelude::{FromDer, X509Certificate};

const SIGNED_DATA: &str = "1.2.840.113549.1.7.2";

/// Encodes DER as PEM (RFC 7468).
pub(super) fn to_pem(label: &str, der: &[u8]) -> String {
    // 48 bytes fill one line of 64 characters.
    let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

/// Returns the certificates in PEM text, including those in PKCS #7 bundles (`.p7b`). The content
/// decides the type of a block, because Active Directory Certificate Services labels both types
/// `CERTIFICATE`.
pub(super) fn read_certificates(pem: &str) -> Result<Vec<Vec<u8>>, Malformed> {
    let pem = pem.replace(" PKCS7-----", " CERTIFICATE-----");
    let mut certificates = Vec::new();
    for block in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        let block = block.map_err(|_| Malformed)?;
        let element = Element::parse(&block)?;
        if element.child(0)?.oid().is_ok_and(|oid| oid == SIGNED_DATA) {
            let bundle = element.child(1)?.child(0)?.child(3)?.children()?;
            certificates.extend(bundle.iter().map(|one| one.encoded().to_vec()));
        } else {
            certificates.push(block.to_vec());
        }
    }
    let is_valid = certificates.iter().all(|der| X509Certificate::from_der(der).is_ok());
    if certificates.is_empty() || !is_valid { Err(Malformed) } else { Ok(certificates) }
}

/// Returns the certificate of `key`, followed by its issuers, in PEM. Returns `None` if no
/// certificate matches the key. Where several certificates fit, the one that expires last is used.
pub(super) fn for_key(certificates: &[Vec<u8>], key: &str) -> Option<String> {
    let parsed = certificates.iter().filter_map(|der| X509Certificate::from_der(der).ok());
    let mut unused: Vec<X509Certificate<'_>> = parsed.map(|(_, one)| one).collect();
    unused.sort_by_key(|one| std::cmp::Reverse(one.validity().not_after.timestamp()));
    let mut next = unused.iter().position(|one| {
        ServerTls::new(to_pem("CERTIFICATE", one.as_raw()).as_bytes(), key.as_bytes()).is_ok()
    });
    let mut chain = String::new();
    while let Some(position) = next {
        let current = unused.remove(position);
        chain += &to_pem("CERTIFICATE", current.as_raw());
        let issuer = current.issuer().as_raw();
        if issuer == current.subject().as_raw() {
            break;
        }
        next = unused.iter().position(|one| one.subject().as_raw() == issuer);
    }
    (!chain.is_empty()).then_some(chain)
}
