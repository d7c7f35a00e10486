//! The cluster's certificate authority (CA), and node keys and certificates.
//!
//! A node is authenticated by two things together: a certificate from the CA that names its id (as
//! the URI `urn:posthouse:node:7`), and a public key whose hash the directory has pinned for that
//! id. Certificates are Ed25519, X.509 v3 (RFC 5280, RFC 8410).

mod certificate;
mod identity;
mod key;

use std::time::Duration;

use ring::digest;
use zeroize::Zeroizing;

use crate::{NodeId, Timestamp};

pub use certificate::{issued_by, renewal_due, time_left};
pub(crate) use identity::{NodeCertError, NodeIdentity, verify_node_certificate};
pub use key::NodeKey;
pub(crate) use key::verify;

/// The validity period of a node certificate.
pub const VALIDITY: Duration = Duration::from_secs(30 * 24 * 3600);
/// The validity period of a CA certificate.
const CA_VALIDITY: Duration = Duration::from_secs(30 * 365 * 24 * 3600);
/// How far certificates are backdated, to tolerate a clock that is wrong by a day.
pub const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(2 * 24 * 3600);

/// Returns the cryptography for certificates and TLS.
#[expect(deprecated, reason = "ring, which lacks post-quantum algorithms, is the only provider")]
pub(crate) fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// An error from reading or generating a CA, key or certificate.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// The bytes were not produced by [`CertificateAuthority::to_bytes`] or [`NodeKey::to_bytes`].
    #[error("invalid key or CA data: {0}")]
    Unreadable(&'static str),
    /// The public key has an unsupported format or algorithm.
    #[error("the public key is not an Ed25519 key")]
    PublicKey,
    /// Generating a key or certificate failed.
    #[error("cannot create a certificate: {0}")]
    Failed(String),
}

impl From<rcgen::Error> for CaError {
    fn from(error: rcgen::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The certificate and private key of the cluster CA. Its holder can issue node certificates.
pub struct CertificateAuthority {
    key: Zeroizing<Vec<u8>>,
    certificate: Vec<u8>,
}

impl std::fmt::Debug for CertificateAuthority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Authority")
    }
}

/// The prefix of a serialised CA, which identifies the format and its version.
const MAGIC: &[u8] = b"posthouse-authority\x01";

impl CertificateAuthority {
    /// Generates a new CA.
    pub fn generate(cluster: &str, now: Timestamp) -> Result<Self, CaError> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519)?;
        let certificate = certificate::authority(cluster, &key, now, CA_VALIDITY)?;
        Ok(Self { key: Zeroizing::new(key.serialize_der()), certificate })
    }

    /// Serialises the certificate and private key. The result must be encrypted before it is
    /// stored.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let length = (self.key.len() as u32).to_be_bytes();
        let mut bytes = Zeroizing::new(Vec::with_capacity(
            MAGIC.len() + 4 + self.key.len() + self.certificate.len(),
        ));
        for part in [MAGIC, &length, &self.key, &self.certificate] {
            bytes.extend_from_slice(part);
        }
        bytes
    }

    /// Parses the output of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CaError> {
        let unreadable = CaError::Unreadable;
        let rest = bytes.strip_prefix(MAGIC).ok_or(unreadable("not a CA"))?;
        let (length, rest) =
            rest.split_first_chunk::<4>().ok_or(unreadable("the data is truncated"))?;
        let length = u32::from_be_bytes(*length) as usize;
        let (key, certificate) =
            rest.split_at_checked(length).ok_or(unreadable("the data is truncated"))?;
        let authority =
            Self { key: Zeroizing::new(key.to_vec()), certificate: certificate.to_vec() };
        authority.check_key_matches()?;
        Ok(authority)
    }

    /// Checks that the private key matches the certificate.
    fn check_key_matches(&self) -> Result<(), CaError> {
        use rcgen::PublicKeyData;
        let key = key::parse_key_pair(&self.key)?.subject_public_key_info();
        match certificate::public_key(&self.certificate) {
            Some(certified) if certified == key => Ok(()),
            _ => Err(CaError::Unreadable("the key does not match the certificate")),
        }
    }

    /// Returns the SHA-256 of the certificate, by which a joining node identifies the cluster.
    pub fn fingerprint(&self) -> [u8; 32] {
        sha256(&self.certificate)
    }

    /// Returns the public CA certificate (DER).
    pub fn certificate_der(&self) -> &[u8] {
        &self.certificate
    }

    /// Issues a certificate (DER) for `node` and its public key (SubjectPublicKeyInfo, DER), valid
    /// from [`CLOCK_SKEW_ALLOWANCE`] before `now` until `validity` after `now`.
    pub fn issue_certificate(
        &self,
        public_key: &[u8],
        node: NodeId,
        now: Timestamp,
        validity: Duration,
    ) -> Result<Vec<u8>, CaError> {
        certificate::node(
            &self.certificate,
            &key::parse_key_pair(&self.key)?,
            public_key,
            node,
            now,
            validity,
        )
    }
}

/// Returns the SHA-256 fingerprint of a CA certificate (DER).
pub fn fingerprint(certificate: &[u8]) -> [u8; 32] {
    sha256(certificate)
}

/// Returns the SHA-256 of a public key (SubjectPublicKeyInfo, DER). The directory pins this hash.
pub fn public_key_hash(public_key: &[u8]) -> [u8; 32] {
    sha256(public_key)
}

pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref());
    hash
}

#[cfg(test)]
mod tests;
