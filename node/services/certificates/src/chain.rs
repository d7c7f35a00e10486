//! Reads a private key and its certificates, and puts them in the order that clients need.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{ServerTls, key_type};
use posthouse_net::der::{Reader, SEQUENCE};
use posthouse_smime::ber::{Element, Malformed};
use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};
use zeroize::Zeroizing;

use crate::KeyPair;

const SIGNED_DATA: &str = "1.2.840.113549.1.7.2";

/// The curves that other programs offer and ring lacks, with the start of their DER-encoded OIDs.
const UNSUPPORTED_CURVES: [(&str, &[u8]); 5] = [
    ("P-521", b"\x06\x05\x2b\x81\x04\x00\x23"),
    ("P-224", b"\x06\x05\x2b\x81\x04\x00\x21"),
    ("secp256k1", b"\x06\x05\x2b\x81\x04\x00\x0a"),
    ("Brainpool", b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01"),
    ("Ed448", b"\x06\x03\x2b\x65\x71"),
];
const SUPPORTED_KEYS: &str = "use RSA with 2048 to 4096 bits, or ECDSA with P-256 or P-384";

/// The reason why certificates and a key do not form a pair.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChainError {
    #[error(
        "this is neither a certificate nor a PKCS #7 bundle (for a PFX file, use the PFX import)"
    )]
    NoCertificate,
    #[error("this is not a private key in PEM format (for a PFX file, use the PFX import)")]
    NoKey,
    #[error("the private key is encrypted: remove its passphrase with openssl pkey")]
    EncryptedKey,
    #[error("the curve of the private key ({0}) is not supported: {SUPPORTED_KEYS}")]
    UnsupportedCurve(&'static str),
    #[error("the private key is not supported: {SUPPORTED_KEYS}")]
    UnsupportedKey,
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
}

/// Encodes DER as PEM (RFC 7468).
pub(crate) fn to_pem(label: &str, der: &[u8]) -> String {
    // 48 bytes fill one line of 64 characters.
    let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

/// Repairs PEM text that was indented, or concatenated from files without a final line end. The
/// parser would skip the affected blocks without an error.
fn separate_blocks(pem: &str) -> Zeroizing<String> {
    let separated = Zeroizing::new(pem.replace("-----BEGIN ", "\n-----BEGIN "));
    let lines = separated.lines().map(|line| line.trim_matches([' ', '\t', '\r', '\u{feff}']));
    Zeroizing::new(lines.flat_map(|line| [line, "\n"]).collect::<String>())
}

/// Returns the certificates in PEM text, including those in PKCS #7 bundles (`.p7b`). The content
/// decides the type of a block, because Active Directory Certificate Services labels both types
/// `CERTIFICATE`.
pub(crate) fn read_certificates(pem: &str) -> Result<Vec<Vec<u8>>, Malformed> {
    let pem = Zeroizing::new(separate_blocks(pem).replace(" PKCS7-----", " CERTIFICATE-----"));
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

/// Returns the first private key in PEM text, without the blocks around it.
fn read_key(pem: &str) -> Result<Zeroizing<String>, ChainError> {
    // PKCS #8 says so in the label, and OpenSSL's traditional format in a header field.
    if pem.contains("BEGIN ENCRYPTED PRIVATE KEY") || pem.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(ChainError::EncryptedKey);
    }
    let der = PrivateKeyDer::from_pem_slice(separate_blocks(pem).as_bytes())
        .map_err(|_| ChainError::NoKey)?;
    let label = match &der {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    let key = Zeroizing::new(to_pem(label, der.secret_der()));
    if key_type(key.as_bytes()).is_ok() {
        return Ok(key);
    }
    let has = |oid: &[u8]| der.secret_der().windows(oid.len()).any(|window| window == oid);
    Err(match UNSUPPORTED_CURVES.into_iter().find(|&(_, oid)| has(oid)) {
        Some((name, _)) => ChainError::UnsupportedCurve(name),
        None => ChainError::UnsupportedKey,
    })
}

/// Reads certificates in any order and their private key, both in PEM.
pub(crate) fn read_pair(certificates: &str, key: &str) -> Result<KeyPair, ChainError> {
    // The key comes first, because an encrypted one also makes a combined file unreadable.
    let key = read_key(key)?;
    let certificates = read_certificates(certificates).map_err(|_| ChainError::NoCertificate)?;
    order(&certificates, key)
}

/// Works like [`read_pair`] with certificates in DER.
pub(crate) fn pair_from_der(certificates: &[Vec<u8>], key: &str) -> Result<KeyPair, ChainError> {
    order(certificates, read_key(key)?)
}

fn parse_all(certificates: &[Vec<u8>]) -> Vec<X509Certificate<'_>> {
    let parsed = certificates.iter().filter_map(|der| X509Certificate::from_der(der).ok());
    parsed.map(|(_, one)| one).collect()
}

/// Pairs `key` with its certificate, followed by the issuers. Where several certificates fit, the
/// one that expires last is used.
fn order(certificates: &[Vec<u8>], key: Zeroizing<String>) -> Result<KeyPair, ChainError> {
    let mut unused = parse_all(certificates);
    unused.sort_by_key(|one| std::cmp::Reverse(one.validity().not_after.timestamp()));
    let leaf = unused.iter().position(|one| {
        ServerTls::new(to_pem("CERTIFICATE", one.as_raw()).as_bytes(), key.as_bytes()).is_ok()
    });
    let mut next = Some(leaf.ok_or(ChainError::KeyMismatch)?);
    let mut certificate = String::new();
    while let Some(position) = next {
        let current = unused.remove(position);
        certificate += &to_pem("CERTIFICATE", current.as_raw());
        if is_issued_by(&current, &current) {
            break;
        }
        next = unused.iter().position(|one| is_issued_by(&current, one));
    }
    Ok(KeyPair { certificate, key, ..KeyPair::default() })
}

/// Compares the names as text, because their string types can differ, and the key identifiers,
/// because a CA keeps its name when it is renewed with a new key.
fn is_issued_by(certificate: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    let wanted = certificate.extensions().iter().find_map(|one| match one.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref().map(|id| id.0),
        _ => None,
    });
    let offered = issuer.extensions().iter().find_map(|one| match one.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    });
    certificate.issuer().to_string().eq_ignore_ascii_case(&issuer.subject().to_string())
        && wanted.zip(offered).is_none_or(|(wanted, offered)| wanted == offered)
}

/// Returns the name of the issuer at which an ordered chain breaks off, unless the chain reaches a
/// self-signed certificate or one of `roots`.
pub(crate) fn missing_issuer(chain: &str, roots: &RootCertStore) -> Option<String> {
    let certificates = read_certificates(chain).ok()?;
    let chain = parse_all(&certificates);
    let is_anchored = |one: &X509Certificate<'_>| {
        let name = Reader(one.issuer().as_raw()).only(SEQUENCE);
        is_issued_by(one, one) || roots.roots.iter().any(|root| Some(&root.subject[..]) == name)
    };
    if chain.iter().any(is_anchored) {
        return None;
    }
    chain.last().map(|last| last.issuer().to_string())
}

#[cfg(test)]
mod tests;
