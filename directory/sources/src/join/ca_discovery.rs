//! Replaces a pinned server certificate with the CAs that the directory publishes. A source that
//! pins one domain controller's certificate stops working when that certificate is renewed, and
//! cannot use the other controllers. If a published CA signed the pinned certificate, that CA is
//! trusted instead.

use ldap3::Scope;
use rustls_pki_types::{CertificateDer, UnixTime, pem::PemObject};
use x509_parser::parse_x509_certificate;

use super::{
    JoinError, JoinTarget, probe,
    session::{Access, JoinSession},
    to_pem,
};
use crate::{ServerCertError, dn, trust};

/// The containers below Public Key Services from which domain members take their CAs
/// (MS-WCCE §3.2.1.4.3.1). Only the organisation's PKI administrators may write to them.
const CA_CONTAINERS: [&str; 3] =
    ["CN=Certification Authorities", "CN=NTAuthCertificates", "CN=AIA"];
/// The maximum number of CA certificates that are stored.
const MAX_CAS: usize = 12;

/// The result of looking for the CAs that issued a pinned certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaDiscovery {
    /// These CAs (PEM) signed the pinned certificate. Trusting them covers all domain controllers
    /// and renewed certificates.
    Found(String),
    /// Only the pinned certificate is trusted.
    PinnedOnly {
        /// The domain controller that presents the certificate.
        host: String,
        /// The certificate's expiry, in seconds since the Unix epoch.
        not_after: i64,
        /// Why no CA was found.
        cause: String,
        /// The remedy, if configuring the CA is not sufficient.
        remedy: Option<&'static str>,
    },
}

/// Returns whether `ca` contains only server certificates and no CA.
pub fn is_pinned(ca: &str) -> bool {
    trust::pinned_certificates(ca).is_some()
}

/// Returns the latest expiry among the trusted certificates, in seconds since the Unix epoch, or
/// `None` if the source uses the system's CAs.
pub fn trust_expiry(ca: &str) -> Option<i64> {
    let all = CertificateDer::pem_slice_iter(ca.as_bytes()).filter_map(Result::ok);
    all.filter_map(|one| probe::certificate_expiry(&one)).max()
}

/// Reads the directory's published CAs over a connection with a pinned certificate, and determines
/// what the source should trust instead. Returns `None` if the source already trusts a CA.
///
/// # Errors
/// See [`JoinError`].
pub async fn discover_cas(
    target: &JoinTarget,
    user: &str,
    password: &str,
) -> Result<Option<CaDiscovery>, JoinError> {
    let Some(pinned) = trust::pinned_certificates(&target.ca) else { return Ok(None) };
    let mut session = JoinSession::open(target, Access::Read, user, password).await?;
    let chain = probe::fetch_chain(target, &session.controller).await?;
    // The leaf is checked against the pinned certificates again, because the chain comes from a
    // second connection, which may have reached another host with this name.
    let leaf = chain.first().filter(|leaf| pinned.contains(leaf));
    let Some(leaf) = leaf else {
        return Err(JoinError::Source(crate::SourceError::Certificate {
            host: session.controller.to_string(),
            reason: ServerCertError::Untrusted(
                "it is not the certificate that was confirmed".to_owned(),
            ),
        }));
    };
    let published = read_published_cas(&mut session).await?;
    let host = session.controller.host.clone();
    Ok(Some(match find_issuers(&published, &chain, &host) {
        Ok(found) => {
            // The pinned certificates of other servers are retained.
            let others = pinned.iter().filter(|one| *one != leaf);
            CaDiscovery::Found(found.iter().chain(others).map(|one| to_pem(one)).collect())
        }
        Err((cause, remedy)) => CaDiscovery::PinnedOnly {
            host,
            not_after: probe::certificate_expiry(leaf).unwrap_or_default(),
            cause,
            remedy,
        },
    }))
}

/// Reads the unexpired CA certificates that the directory publishes.
async fn read_published_cas(
    session: &mut JoinSession,
) -> Result<Vec<CertificateDer<'static>>, JoinError> {
    let services = format!("CN=Public Key Services,CN=Services,{}", session.root.configuration);
    let found =
        session.search(&services, Scope::Subtree, "(cACertificate=*)", &["cACertificate"]).await;
    let entries = match found {
        Err(JoinError::Source(crate::SourceError::NoSuchBase(_))) => Vec::new(),
        found => found?,
    };
    let containers = CA_CONTAINERS.map(|name| format!("{name},{services}"));
    let is_in_ca_container =
        |name: &str| containers.iter().any(|container| dn::is_in_subtree(name, container));
    let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
    let mut all: Vec<CertificateDer<'static>> = Vec::new();
    for entry in entries.iter().filter(|entry| is_in_ca_container(&entry.dn)) {
        for value in entry.attributes.get("cacertificate").into_iter().flatten() {
            let one = CertificateDer::from(value.clone());
            let is_unexpired = probe::certificate_expiry(&one).is_some_and(|end| end > now);
            if is_unexpired && trust::is_ca(&one) && !all.contains(&one) {
                all.push(one);
            }
        }
    }
    Ok(all)
}

/// Why no published CA validates the certificate, and the remedy if one is known.
type NoIssuerReason = (String, Option<&'static str>);

/// Returns the published CAs that validate the chain, together with the renewed certificates of the
/// same CAs.
fn find_issuers(
    published: &[CertificateDer<'static>],
    chain: &[CertificateDer<'static>],
    host: &str,
) -> Result<Vec<CertificateDer<'static>>, NoIssuerReason> {
    // Not every server sends its intermediate certificates, but the directory publishes them.
    let extended_chain = [chain, published].concat();
    let mut errors = Vec::new();
    let mut names = Vec::new();
    for one in published {
        match trust::verify_chain(std::slice::from_ref(one), &extended_chain, host) {
            Ok(()) => names.extend(subject(one)),
            Err(reason) => errors.push(reason),
        }
    }
    let has_issuer_subject =
        |one: &&CertificateDer<'_>| subject(one).is_some_and(|s| names.contains(&s));
    let found: Vec<_> =
        published.iter().filter(has_issuer_subject).take(MAX_CAS).cloned().collect();
    // Verify the chain against only the CAs that will be stored. A root CA is not sufficient if the
    // intermediate is neither sent by the server nor among them.
    let stored = trust::verify_chain(&found, chain, host);
    match (found.is_empty(), stored) {
        (false, Ok(())) => Ok(found),
        (false, Err(reason)) => Err((format!("the certificate {reason}"), Some(reason.remedy()))),
        (true, _) => Err(errors
            .into_iter()
            .find(|reason| !matches!(reason, ServerCertError::Untrusted(_)))
            .map_or_else(
                || ("the directory publishes no CA that signed the certificate".to_owned(), None),
                |reason| (format!("the certificate {reason}"), Some(reason.remedy())),
            )),
    }
}

fn subject(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(parsed.subject().as_raw().to_vec())
}

#[cfg(test)]
mod tests;
