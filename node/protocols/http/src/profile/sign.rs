//! Signs configuration profiles with the server's certificate, so that devices show their origin.
//! The output is CMS SignedData (RFC 5652) with the profile encapsulated.

use jiff::civil::DateTime;
use posthouse_net::der::{INTEGER, OCTET_STRING, SEQUENCE, SET, context, element};
use ring::digest::{Algorithm, SHA256, SHA384, digest};
use rustls::{SignatureScheme, sign::CertifiedKey};
use x509_parser::parse_x509_certificate;

/// The reason why signing failed. The profile can still be served unsigned, and devices then mark
/// it as such.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// Signing with the key failed, or a certificate is malformed.
    #[error("the certificate and key cannot be used: {0}")]
    Unusable(String),
    /// The key type is one that devices may not support, such as Ed25519.
    #[error("profiles can be signed only with RSA or ECDSA keys")]
    UnsupportedKeyType,
}

/// The algorithms that are used with one key type.
struct SigningMethod {
    scheme: SignatureScheme,
    hash: &'static Algorithm,
    /// The DER-encoded identifier of the digest algorithm.
    digest_algorithm: &'static [u8],
    /// The DER-encoded identifier of the signature algorithm.
    signature_algorithm: &'static [u8],
}

// The supported key types. P-384 uses SHA-384 throughout, because the `ring` crate signs with P-384
// only over SHA-384 and a message uses a single digest algorithm.
const METHODS: [SigningMethod; 3] = [
    SigningMethod {
        scheme: SignatureScheme::RSA_PKCS1_SHA256,
        hash: &SHA256,
        digest_algorithm: SHA_256,
        signature_algorithm: RSA_ENCRYPTION,
    },
    SigningMethod {
        scheme: SignatureScheme::ECDSA_NISTP256_SHA256,
        hash: &SHA256,
        digest_algorithm: SHA_256,
        signature_algorithm: ECDSA_WITH_SHA_256,
    },
    SigningMethod {
        scheme: SignatureScheme::ECDSA_NISTP384_SHA384,
        hash: &SHA384,
        digest_algorithm: SHA_384,
        signature_algorithm: ECDSA_WITH_SHA_384,
    },
];

// Algorithm identifiers, with parameters where they are required (RFC 5754, RFC 3370).
const SHA_256: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01";
const SHA_384: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02";
const RSA_ENCRYPTION: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";
const ECDSA_WITH_SHA_256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02";
const ECDSA_WITH_SHA_384: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03";

// The OIDs of content types and signed attributes (RFC 5652).
const DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const SIGNED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
const CONTENT_TYPE: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x09\x03";
const MESSAGE_DIGEST: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x09\x04";
const SIGNING_TIME: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x09\x05";

const VERSION_1: &[u8] = b"\x02\x01\x01";
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Returns `content` wrapped in a DER-encoded signature. `key` includes its certificate chain, leaf
/// first, and `at` is the signing time.
pub fn sign(content: &[u8], key: &CertifiedKey, at: DateTime) -> Result<Vec<u8>, SignError> {
    let unusable = |error: rustls::Error| SignError::Unusable(error.to_string());
    // Parse every certificate, because a malformed one would invalidate the whole message.
    let names =
        key.cert.iter().map(|one| issuer_and_serial_number(one)).collect::<Result<Vec<_>, _>>()?;
    let name = names
        .first()
        .ok_or_else(|| SignError::Unusable("the certificate chain is empty".to_owned()))?;
    let (method, signer) = METHODS
        .iter()
        .find_map(|method| Some((method, key.key.choose_scheme(&[method.scheme])?)))
        .ok_or(SignError::UnsupportedKeyType)?;

    let attributes = set([
        attribute(CONTENT_TYPE, DATA),
        attribute(SIGNING_TIME, &time(at)),
        attribute(MESSAGE_DIGEST, &element(OCTET_STRING, digest(method.hash, content).as_ref())),
    ]);
    // The attributes are signed with the SET tag, although the message encodes them with an
    // implicit tag (§5.4).
    let signature = signer.sign(&element(SET, &attributes)).map_err(unusable)?;
    let hash = element(SEQUENCE, method.digest_algorithm);
    let signer = [
        VERSION_1,
        name,
        &hash,
        &element(context(0), &attributes),
        &element(SEQUENCE, method.signature_algorithm),
        &element(OCTET_STRING, &signature),
    ];
    let content = element(context(0), &element(OCTET_STRING, content));
    let signed = [
        VERSION_1,
        &element(SET, &hash),
        &element(SEQUENCE, &[DATA, &content].concat()),
        &element(context(0), &set(key.cert.iter().map(|certificate| certificate.to_vec()))),
        &element(SET, &element(SEQUENCE, &signer.concat())),
    ];
    let signed = element(context(0), &element(SEQUENCE, &signed.concat()));
    Ok(element(SEQUENCE, &[SIGNED_DATA, &signed].concat()))
}

/// Encodes the `IssuerAndSerialNumber` that identifies a certificate in the message.
fn issuer_and_serial_number(certificate: &[u8]) -> Result<Vec<u8>, SignError> {
    match parse_x509_certificate(certificate) {
        Ok(([], read)) => {
            let number = element(INTEGER, read.raw_serial());
            Ok(element(SEQUENCE, &[read.issuer().as_raw(), &number].concat()))
        }
        Ok(_) => Err(SignError::Unusable("a certificate has trailing data".to_owned())),
        Err(error) => Err(SignError::Unusable(error.to_string())),
    }
}

fn attribute(name: &[u8], value: &[u8]) -> Vec<u8> {
    element(SEQUENCE, &[name, &element(SET, value)].concat())
}

/// Encodes a time. Years up to 2049 use the two-digit UTCTime form (§11.3).
fn time(at: DateTime) -> Vec<u8> {
    let text = at.strftime("%Y%m%d%H%M%SZ").to_string();
    match at.year() {
        1950..2050 => element(UTC_TIME, &text.as_bytes()[2..]),
        _ => element(GENERALIZED_TIME, text.as_bytes()),
    }
}

/// Concatenates the members of a set in the order that DER requires.
fn set(members: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut members: Vec<_> = members.into_iter().collect();
    members.sort();
    members.concat()
}

#[cfg(test)]
mod tests {
    use std::{
        path::Path,
        process::{Command, Output},
    };

    use jiff::{Timestamp, civil::datetime, tz::Offset};
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
        KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519,
    };
    use tempfile::tempdir;

    use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

    use super::*;

    fn now() -> DateTime {
        Offset::UTC.to_datetime(Timestamp::now())
    }

    fn read(chain: &str, key: &str) -> CertifiedKey {
        let chain = CertificateDer::pem_slice_iter(chain.as_bytes()).map(Result::unwrap).collect();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        let provider = posthouse_net::tls::provider();
        CertifiedKey::new(chain, provider.key_provider.load_private_key(key).unwrap())
    }

    fn openssl(folder: &Path, args: &str) -> Output {
        Command::new("openssl").args(args.split(' ')).current_dir(folder).output().unwrap()
    }

    fn ca_params(name: &str) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    }

    /// Returns a server certificate followed by its intermediate certificate, and the root CA.
    fn issue_chain(key: &KeyPair) -> (String, String) {
        let (top, between) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let root = ca_params("Root").self_signed(&top).unwrap().pem();
        let top = Issuer::new(ca_params("Root"), top);
        let above = ca_params("Between").signed_by(&between, &top).unwrap().pem();
        let between = Issuer::new(ca_params("Between"), between);
        let mut params = CertificateParams::new(vec!["mail.example.test".to_owned()]).unwrap();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        (params.signed_by(key, &between).unwrap().pem() + &above, root)
    }

    /// Generates an RSA key with OpenSSL, because ring cannot.
    fn rsa(folder: &Path) -> KeyPair {
        let made = openssl(folder, "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048");
        KeyPair::from_pem(&String::from_utf8(made.stdout).unwrap()).unwrap()
    }

    #[test]
    fn openssl_verifies_signatures_of_each_key_type() {
        let folder = tempdir().unwrap();
        let folder = folder.path();
        let long = "<string>Müller</string>\r\n\n".repeat(5_000);
        for key in [
            rsa(folder),
            KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap(),
            KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap(),
        ] {
            let (chain, root) = issue_chain(&key);
            let key = read(&chain, &key.serialize_pem());
            std::fs::write(folder.join("root"), root).unwrap();
            for content in [&long, ""] {
                let signed = sign(content.as_bytes(), &key, now());
                std::fs::write(folder.join("signed"), signed.unwrap()).unwrap();
                for args in [
                    "smime -verify -inform DER -noverify -in signed",
                    "cms -verify -inform DER -purpose any -CAfile root -in signed",
                ] {
                    let output = openssl(folder, args);
                    let stderr = String::from_utf8_lossy(&output.stderr);
                    assert!(output.status.success(), "{key:?}, {args}: {stderr}");
                    assert!(output.stdout == content.as_bytes(), "{key:?}, {args}");
                }
            }
        }
    }

    #[test]
    fn unsupported_key_or_invalid_chain_is_an_error() {
        let modern = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        let key = read(&issue_chain(&modern).0, &modern.serialize_pem());
        let found = sign(b"content", &key, now()).unwrap_err();
        assert!(matches!(found, SignError::UnsupportedKeyType), "{found}");

        let key = KeyPair::generate().unwrap();
        let (chain, key) = (issue_chain(&key).0, key.serialize_pem());
        let stray = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        for chain in [format!("{chain}{stray}"), format!("{stray}{chain}"), String::new()] {
            let found = sign(b"content", &read(&chain, &key), now()).unwrap_err();
            assert!(matches!(found, SignError::Unusable(..)), "{found}");
        }
    }

    #[test]
    fn years_have_two_digits_until_2049() {
        for (at, written) in [
            (datetime(2026, 7, 1, 8, 9, 10, 500_000_000), &b"\x17\x0d260701080910Z"[..]),
            (datetime(2049, 12, 31, 23, 59, 59, 0), b"\x17\x0d491231235959Z"),
            (datetime(2050, 1, 1, 0, 0, 0, 0), b"\x18\x0f20500101000000Z"),
        ] {
            assert_eq!(time(at), written);
        }
    }
}
