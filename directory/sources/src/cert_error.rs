//! Classifies the reasons for rejecting a directory server's certificate, with a remedy for each.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use rustls::{CertificateError, OtherError};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::{certificate::X509Certificate, parse_x509_certificate};

/// Insecure signature algorithms, identified by the last bytes of their DER-encoded OIDs.
const WEAK_ALGORITHMS: [(&[u8], &str); 5] = [
    // sha1WithRSAEncryption, md5WithRSAEncryption, md2WithRSAEncryption (RFC 3279 §2.2.1)
    (&[0x86, 0xf7, 0x0d, 0x01, 0x01, 0x05], "SHA-1"),
    (&[0x86, 0xf7, 0x0d, 0x01, 0x01, 0x04], "MD5"),
    (&[0x86, 0xf7, 0x0d, 0x01, 0x01, 0x02], "MD2"),
    // ecdsa-with-SHA1, sha1WithRSA of OIW
    (&[0x86, 0x48, 0xce, 0x3d, 0x04, 0x01], "SHA-1"),
    (&[0x2b, 0x0e, 0x03, 0x02, 0x1d], "SHA-1"),
];

/// The reason why a certificate was rejected. Each message completes a sentence whose subject is
/// the certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServerCertError {
    /// No trusted CA signed the certificate.
    #[error("is not issued by a trusted CA: {0}")]
    Untrusted(String),
    /// The certificate is for another host.
    #[error("does not match the host name")]
    NameMismatch,
    /// The certificate names its host only in the subject, which verifiers ignore.
    #[error(
        "has no DNS name: the host appears only in the subject, not as a subject alternative name"
    )]
    NoSubjectAltName,
    /// The certificate has expired or is not yet valid, according to this node's clock.
    #[error("has expired or is not yet valid according to this node's clock")]
    OutsideValidity,
    /// The certificate is within its validity period, but a CA certificate in its chain is not.
    #[error(
        "was signed by {0}, whose own certificate has expired or is not yet valid according to \
         this node's clock"
    )]
    CaOutsideValidity(String),
    /// The signature algorithm allows forgery.
    #[error("is signed with {0}, which can be forged and is not accepted")]
    WeakSignature(String),
    #[error("was revoked by its CA")]
    Revoked,
    /// The extended key usage does not include server authentication.
    #[error("is not a server certificate: its extended key usage lacks server authentication")]
    WrongKeyUsage,
    /// The CA's name constraints exclude a name in the certificate (RFC 5280 §4.2.1.10).
    #[error("contains a name that its CA is not permitted to certify (name constraints)")]
    NameConstraintViolation,
    #[error("is not accepted: {0}")]
    Other(String),
}

impl ServerCertError {
    /// Classifies a verifier error. An error made by [`Self::into_rustls`] is unwrapped.
    pub(crate) fn from_rustls(error: &CertificateError) -> Self {
        match error {
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => Self::OutsideValidity,
            CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                Self::NoSubjectAltName
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Self::NameMismatch
            }
            CertificateError::UnknownIssuer => Self::Untrusted("the issuer is unknown".into()),
            CertificateError::BadSignature => Self::Untrusted(
                "the key of the CA with that name does not match the signature, or is shorter \
                 than 2048 bits"
                    .into(),
            ),
            CertificateError::Revoked => Self::Revoked,
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                Self::WrongKeyUsage
            }
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id,
                ..
            }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
                signature_algorithm_id,
                ..
            } => Self::from_algorithm(signature_algorithm_id),
            CertificateError::Other(OtherError(inner)) => match inner.downcast_ref::<Self>() {
                Some(reason) => reason.clone(),
                None if matches!(
                    inner.downcast_ref(),
                    Some(webpki::Error::NameConstraintViolation)
                ) =>
                {
                    Self::NameConstraintViolation
                }
                None => Self::Other(inner.to_string()),
            },
            other => Self::Other(other.to_string()),
        }
    }

    /// Classifies an unsupported signature by its algorithm identifier.
    fn from_algorithm(identifier: &[u8]) -> Self {
        let contains = |oid: &[u8]| identifier.windows(oid.len()).any(|part| part == oid);
        if let Some((_, name)) = WEAK_ALGORITHMS.iter().find(|(oid, _)| contains(oid)) {
            return Self::WeakSignature((*name).to_owned());
        }
        let bytes = HEXLOWER.encode(identifier);
        Self::Other(format!("its signature algorithm is unknown ({bytes})"))
    }

    /// Classifies a verifier error with the help of the chain, because the verifier does not report
    /// which certificate has expired.
    pub(crate) fn from_chain(
        error: &CertificateError,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Self {
        let reason = Self::from_rustls(error);
        let is_valid = |one: &X509Certificate<'_>| {
            let at = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
            let validity = one.validity();
            (validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&at)
        };
        let Ok((_, own)) = parse_x509_certificate(end_entity) else { return reason };
        if reason != Self::OutsideValidity || !is_valid(&own) {
            return reason;
        }
        let parsed = intermediates.iter().filter_map(|one| parse_x509_certificate(one).ok());
        let expired = parsed.map(|(_, one)| one).find(|one| !is_valid(one));
        let name =
            expired.map_or_else(|| own.issuer().to_string(), |one| one.subject().to_string());
        Self::CaOutsideValidity(name)
    }

    /// Wraps this error in a verifier error, from which [`Self::from_rustls`] recovers it.
    pub(crate) fn into_rustls(self) -> rustls::Error {
        CertificateError::Other(OtherError(Arc::new(self))).into()
    }

    /// Returns advice for the administrator.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Untrusted(_) => {
                "Provide the certificate (PEM) of the CA that signed the domain controller's \
                 certificate."
            }
            Self::NameMismatch => {
                "Specify the domain controller by the DNS name in its certificate, not by its IP \
                 address."
            }
            Self::NoSubjectAltName => {
                "Issue the domain controller a certificate with its DNS name as a subject \
                 alternative name, for example from the Kerberos Authentication template."
            }
            Self::OutsideValidity => {
                "Check the clock of this node. If it is correct, renew the domain controller's \
                 certificate."
            }
            Self::CaOutsideValidity(_) => {
                "Renew the certificate of that CA, then those of the domain controllers, and \
                 provide the new CA certificate here."
            }
            Self::WeakSignature(_) => {
                "Configure the CA to sign with SHA-256: on the CA, run `certutil -setreg \
                 ca\\csp\\CNGHashAlgorithm SHA256` and restart the service (`Restart-Service \
                 certsvc`), then renew the certificates of the domain controllers. Until then, \
                 you can trust a domain controller's own certificate by its fingerprint."
            }
            Self::Revoked => "Issue the domain controller a new certificate.",
            Self::WrongKeyUsage => {
                "Issue the domain controller a server certificate, for example from the Domain \
                 Controller Authentication or Kerberos Authentication template."
            }
            Self::NameConstraintViolation => {
                "Obtain the certificate from a CA that may certify this domain, or renew the \
                 CA's certificate with the domain among its permitted names."
            }
            Self::Other(_) => {
                "Issue the domain controller a new certificate from your organisation's CA."
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
