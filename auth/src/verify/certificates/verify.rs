//! Validates a client certificate and maps it to an account.

use std::sync::Arc;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountOrigin, name};
use posthouse_net::der::Reader;
use rustls::{
    RootCertStore,
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};
use rustls_pki_types::{CertificateDer, UnixTime, pem::PemObject};
use webpki::{
    BorrowedCertRevocationList, CertRevocationList, EndEntityCert, ExpirationPolicy,
    ExtendedKeyUsageValidator, KeyPurposeIdIter, RevocationCheckDepth, RevocationOptions,
    RevocationOptionsBuilder,
};
use x509_parser::{
    extensions::{DistributionPointName, GeneralName, ParsedExtension},
    prelude::{FromDer, X509Certificate},
};

use crate::{AuthError, ClientChain, directory_access::DirectoryAccess};

/// The OID of the user principal name that Active Directory puts in an `otherName` of the subject
/// alternative names.
const UPN_OID: &str = "1.3.6.1.4.1.311.20.2.3";
/// The maximum number of subject alternative names that are examined.
const MAX_NAMES: usize = 32;

/// Verifies client certificates against the trusted CAs.
pub(crate) struct CaVerifier {
    pub(super) verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

impl CaVerifier {
    pub(super) fn new(pem: &str) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(pem.as_bytes()) {
            let certificate = certificate.map_err(|error| format!("invalid PEM: {error}"))?;
            roots.add(certificate).map_err(|error| error.to_string())?;
        }
        let roots = Arc::new(roots);
        let provider = Arc::new(posthouse_net::tls::provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider).build();
        let verifier = verifier.map_err(|error| error.to_string())?;
        Ok(Self { verifier, roots })
    }

    /// Verifies that the chain leads to one of the CAs, whatever its certificate is meant for.
    fn verify_path(
        &self,
        chain: &ClientChain,
        revocation: Option<RevocationOptions<'_>>,
        now: Timestamp,
    ) -> Result<(), webpki::Error> {
        let (leaf, intermediates) = chain.split().ok_or(webpki::Error::UnknownIssuer)?;
        let algorithms = posthouse_net::tls::provider().signature_verification_algorithms.all;
        let (leaf, roots, now) =
            (EndEntityCert::try_from(leaf)?, &self.roots.roots, unix_time(now));
        leaf.verify_for_usage(algorithms, roots, intermediates, now, AnyUsage, revocation, None)?;
        Ok(())
    }

    /// Returns whether the chain leads to one of the CAs.
    pub(super) fn is_issuer_of(&self, chain: &ClientChain, now: Timestamp) -> bool {
        self.verify_path(chain, None, now).is_ok()
    }

    /// Returns whether a revocation list names the chain's certificate. It is an error if the list
    /// is not signed by the certificate's issuer, does not cover the certificate, or has expired.
    pub(super) fn is_revoked(
        &self,
        chain: &ClientChain,
        list: &[u8],
        now: Timestamp,
    ) -> Result<bool, String> {
        let list = BorrowedCertRevocationList::from_der(list).map_err(|error| error.to_string())?;
        let list = CertRevocationList::from(list);
        let lists = [&list];
        let options = RevocationOptionsBuilder::new(&lists)
            .map_err(|_| "there is no list")?
            .with_depth(RevocationCheckDepth::EndEntity)
            .with_expiration_policy(ExpirationPolicy::Enforce);
        match self.verify_path(chain, Some(options.build()), now) {
            Ok(()) => Ok(false),
            Err(webpki::Error::CertRevoked) => Ok(true),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Verifies the chain, the validity period and the client authentication usage. A certificate
    /// without extended key usage (RFC 5280 §4.2.1.12) is rejected, because it could be meant for
    /// signing mail.
    pub(super) fn check(&self, chain: &ClientChain, now: Timestamp) -> Result<(), AuthError> {
        let (leaf, intermediates) =
            chain.split().ok_or_else(|| certificate_error("the certificate chain is empty"))?;
        let checked = self.verifier.verify_client_cert(leaf, intermediates, unix_time(now));
        checked.map_err(|error| certificate_error(&error.to_string()))?;
        match parse(leaf)?.extended_key_usage() {
            Ok(Some(usage)) if usage.value.client_auth => Ok(()),
            _ => Err(certificate_error(
                "its extended key usage does not include client authentication",
            )),
        }
    }
}

/// Accepts every extended key usage. A registered certificate signs in whatever its usage is, so its
/// revocation must not depend on that either.
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, _: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        Ok(())
    }
}

fn unix_time(at: Timestamp) -> UnixTime {
    UnixTime::since_unix_epoch(std::time::Duration::from_millis(at.0))
}

/// Returns the URLs of a certificate's revocation lists (RFC 5280 §4.2.1.13).
pub(super) fn distribution_points(leaf: &CertificateDer<'_>) -> Vec<String> {
    let Ok(certificate) = parse(leaf) else { return Vec::new() };
    let mut urls = Vec::new();
    for extension in certificate.extensions() {
        let ParsedExtension::CRLDistributionPoints(points) = extension.parsed_extension() else {
            continue;
        };
        for point in points.iter() {
            if let Some(DistributionPointName::FullName(names)) = &point.distribution_point {
                urls.extend(names.iter().filter_map(|name| match name {
                    GeneralName::URI(url) => Some((*url).to_owned()),
                    _ => None,
                }));
            }
        }
    }
    urls
}

/// Returns the account that the certificate's names identify. Several names may map to one account,
/// but names of different accounts are an error.
pub(super) fn map_to_account(
    directory: &dyn DirectoryAccess,
    leaf: &CertificateDer<'_>,
) -> Result<Arc<Account>, AuthError> {
    let certificate = parse(leaf)?;
    let mut found: Option<Arc<Account>> = None;
    let mut tried = Vec::new();
    for (name, kind) in names(&certificate) {
        let by_login = directory.login(&name).filter(|account| kind.may_identify(&name, account));
        let Some(account) = by_login.or_else(|| directory.principal(&name)) else {
            tried.push(name);
            continue;
        };
        if found.as_ref().is_some_and(|other| other.id != account.id) {
            return Err(certificate_error("its names match several users"));
        }
        found = Some(account);
    }
    let names = if tried.is_empty() {
        "a certificate without a UPN or email address".to_owned()
    } else {
        tried.join(", ")
    };
    found.ok_or_else(|| AuthError::NotMapped(crate::error::escaped(&names)))
}

/// Checks the validity period of a certificate that is trusted without a CA.
pub(super) fn check_validity_period(
    leaf: &CertificateDer<'_>,
    now: Timestamp,
) -> Result<(), AuthError> {
    let certificate = parse(leaf)?;
    let (seconds, validity) = ((now.0 / 1_000) as i64, certificate.validity());
    if seconds < validity.not_before.timestamp() || seconds > validity.not_after.timestamp() {
        return Err(certificate_error("it has expired or is not yet valid"));
    }
    Ok(())
}

/// The certificate fields that are shown to users.
pub(super) struct CertificateSummary {
    pub(super) subject: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub(super) not_after: u64,
    /// Whether this is a CA certificate.
    pub(super) is_ca: bool,
}

pub(super) fn summarise(leaf: &CertificateDer<'_>) -> Result<CertificateSummary, AuthError> {
    let certificate = parse(leaf)?;
    let subject = crate::error::escaped(&certificate.subject().to_string());
    let not_after = certificate.validity().not_after.timestamp().max(0).unsigned_abs() * 1_000;
    Ok(CertificateSummary { subject, not_after, is_ca: certificate.is_ca() })
}

fn parse<'a>(leaf: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, AuthError> {
    match X509Certificate::from_der(leaf.as_ref()) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(certificate_error("it cannot be parsed")),
    }
}

/// The type of a subject alternative name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NameKind {
    Address,
    Upn,
}

impl NameKind {
    /// Returns whether a name of this type may identify the account. A mapped user's UPN must not
    /// match by mail address, because anyone who can edit UPNs in the directory could then
    /// impersonate the owner of any address.
    fn may_identify(self, name: &str, account: &Account) -> bool {
        let has =
            || account.user().is_some_and(|user| user.login_names.contains(&name::fold(name)));
        self == Self::Address || account.origin == AccountOrigin::Local || has()
    }
}

/// Returns the UPNs and mail addresses among the subject alternative names (RFC 5280 §4.2.1.6).
fn names(certificate: &X509Certificate<'_>) -> Vec<(String, NameKind)> {
    let Ok(Some(names)) = certificate.subject_alternative_name() else { return Vec::new() };
    let name = |name: &GeneralName<'_>| match name {
        GeneralName::RFC822Name(address) => Some(((*address).to_owned(), NameKind::Address)),
        GeneralName::OtherName(oid, value) if oid.to_id_string() == UPN_OID => {
            Some((utf8_string(value)?, NameKind::Upn))
        }
        _ => None,
    };
    names.value.general_names.iter().take(MAX_NAMES).filter_map(name).collect()
}

/// Parses `[0] EXPLICIT UTF8String`, or the bare string if the tag has already been removed.
fn utf8_string(value: &[u8]) -> Option<String> {
    const UTF8_STRING: u8 = 0x0c;
    let mut reader = Reader(value);
    let inner = reader.field(0).unwrap_or(Reader(value));
    std::str::from_utf8(inner.only(UTF8_STRING)?).ok().map(str::to_owned)
}

pub(super) fn certificate_error(text: &str) -> AuthError {
    AuthError::Certificate(text.to_owned())
}
