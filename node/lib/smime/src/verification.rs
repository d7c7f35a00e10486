//! Verifies a signed message: the signature, the signer's certificate and the sender's address.

use std::time::Duration;

use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, UnixTime, pem::PemObject},
};
use x509_parser::{
    certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate, x509::X509Name,
};

use crate::{
    CertificateError, SYSTEM_ROOTS, SignedMessage,
    ber::{Element, Malformed},
    signed_data::SignedData,
    signer_info::SignerInfo,
    validate_certificate,
};

/// Further signers are ignored, because each one requires a digest of the whole content.
const MAX_SIGNERS: usize = 4;

/// The reason why a signature is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("The signature is malformed.")]
    Malformed,
    #[error("The message does not include the signer's certificate.")]
    MissingCertificate,
    #[error("The signature uses an obsolete or unsupported algorithm.")]
    UnsupportedAlgorithm,
    #[error("The message was changed after it was signed.")]
    Modified,
    #[error("The signer's certificate was not issued by a trusted CA.")]
    Untrusted,
    #[error("A certificate had expired or was not yet valid.")]
    Expired,
    #[error("The signer's certificate is not valid for signing mail.")]
    WrongUsage,
    #[error("The signer's certificate does not match the From address.")]
    AddressMismatch,
    #[error("The signer's certificate has been revoked.")]
    Revoked,
}

impl From<Malformed> for Failure {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

impl From<CertificateError> for Failure {
    fn from(error: CertificateError) -> Self {
        use CertificateError::{KeyUsage, Path};
        use webpki::Error::{CertExpired, CertNotValidYet, RequiredEkuNotFoundContext};
        match error {
            Path(CertExpired { .. } | CertNotValidYet { .. }) => Self::Expired,
            Path(RequiredEkuNotFoundContext(_)) | KeyUsage => Self::WrongUsage,
            _ => Self::Untrusted,
        }
    }
}

/// The names in a signer's certificate. Anyone can claim them, unless the verification succeeded
/// or failed with [`Failure::AddressMismatch`].
#[derive(Debug)]
pub struct Signer {
    pub name: Option<String>,
    pub addresses: Vec<String>,
    pub issuer: Option<String>,
    /// The signer's certificate, followed by the others in the signature.
    pub chain: Vec<CertificateDer<'static>>,
}

#[derive(Debug)]
pub struct Verification {
    pub signer: Option<Signer>,
    /// The first check that failed, or `None` if the signature is valid and trusted.
    pub failure: Option<Failure>,
}

impl From<Failure> for Verification {
    fn from(failure: Failure) -> Self {
        Self { signer: None, failure: Some(failure) }
    }
}

impl SignedMessage<'_> {
    /// Verifies the message as of `time`, in seconds since the Unix epoch. The trust anchors are
    /// the system's roots and the PEM certificates in `trusted_cas`. One valid signer is sufficient.
    pub fn verify(&self, trusted_cas: &str, time: u64) -> Verification {
        let Ok(data) = SignedData::parse(&self.signature) else { return Failure::Malformed.into() };
        let mut roots = RootCertStore::clone(&SYSTEM_ROOTS);
        let configured = CertificateDer::pem_slice_iter(trusted_cas.as_bytes());
        roots.add_parsable_certificates(configured.map_while(Result::ok));
        let time = UnixTime::since_unix_epoch(Duration::from_secs(time));
        let results = data.signer_infos.iter().take(MAX_SIGNERS).map(|info| {
            self.verify_signer(info, &data.certificates, &roots, time)
                .unwrap_or_else(Verification::from)
        });
        let best = results.min_by_key(|result| result.failure.is_some());
        best.unwrap_or_else(|| Failure::Malformed.into())
    }

    /// Returns an error if the verification fails before the signer's certificate is found.
    fn verify_signer(
        &self,
        info: &Element<'_>,
        chain: &[CertificateDer<'_>],
        roots: &RootCertStore,
        time: UnixTime,
    ) -> Result<Verification, Failure> {
        let (info, content) = (SignerInfo::parse(info)?, self.content.as_deref().ok_or(Malformed)?);
        let parsed = chain.iter().filter_map(|der| parse_x509_certificate(der).ok());
        let parsed: Vec<X509Certificate<'_>> = parsed.map(|(_, certificate)| certificate).collect();
        let certificate =
            parsed.iter().find(|one| info.identifies(one)).ok_or(Failure::MissingCertificate)?;
        let addresses = addresses(certificate, &parsed);
        let check = || -> Result<(), Failure> {
            // The content is signed with CRLF line endings, which files and some servers lose.
            info.verify(certificate, content)
                .or_else(|_| info.verify(certificate, &canonical_line_endings(content)))?;
            validate_certificate(&CertificateDer::from(certificate.as_raw()), chain, roots, time)?;
            self.is_from(&addresses).then_some(()).ok_or(Failure::AddressMismatch)
        };
        let failure = check().err();
        let (name, issuer) =
            (display_name(certificate.subject()), display_name(certificate.issuer()));
        let own = certificate.as_raw();
        let others = chain.iter().map(|der| &**der).filter(|der| *der != own);
        let chain = [own].into_iter().chain(others).map(|der| der.to_vec().into()).collect();
        Ok(Verification { signer: Some(Signer { name, addresses, issuer, chain }), failure })
    }

    /// Returns whether the message has an author and all of its authors are in `addresses`.
    fn is_from(&self, addresses: &[String]) -> bool {
        let authors: Vec<String> = self
            .structure
            .envelope
            .from
            .iter()
            .filter_map(|one| Some(format!("{}@{}", one.mailbox.as_deref()?, one.host.as_deref()?)))
            .collect();
        let is_listed =
            |author: &String| addresses.iter().any(|one| one.eq_ignore_ascii_case(author));
        !authors.is_empty() && authors.iter().all(is_listed)
    }
}

/// Returns the email addresses of a certificate (RFC 8550 §3).
fn addresses(certificate: &X509Certificate<'_>, chain: &[X509Certificate<'_>]) -> Vec<String> {
    let mut addresses = Vec::new();
    if let Ok(Some(extension)) = certificate.subject_alternative_name() {
        for name in &extension.value.general_names {
            if let GeneralName::RFC822Name(address) = name {
                addresses.push((*address).to_owned());
            }
        }
    }
    // webpki does not apply the name constraints of a CA to an address in the subject.
    if addresses.is_empty() && chain.iter().all(|one| matches!(one.name_constraints(), Ok(None))) {
        let in_subject = certificate.subject().iter_email().filter_map(|one| one.as_str().ok());
        addresses.extend(in_subject.map(str::to_owned));
    }
    addresses
}

fn display_name(name: &X509Name<'_>) -> Option<String> {
    let mut attributes = name.iter_common_name().chain(name.iter_organization());
    attributes.find_map(|attribute| attribute.as_str().ok()).map(str::to_owned)
}

fn canonical_line_endings(content: &[u8]) -> Vec<u8> {
    let mut canonical = Vec::with_capacity(content.len());
    for &byte in content {
        if byte == b'\n' && canonical.last() != Some(&b'\r') {
            canonical.push(b'\r');
        }
        canonical.push(byte);
    }
    canonical
}
