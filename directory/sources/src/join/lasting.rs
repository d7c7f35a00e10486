//! Replaces a pinned server certificate with the CAs that the directory publishes. A source that
//! pins one domain controller's certificate stops working when that certificate is renewed, and
//! cannot use the other controllers. If a published CA signed the pinned certificate, that CA is
//! trusted instead.

use ldap3::Scope;
use rustls_pki_types::{CertificateDer, UnixTime, pem::PemObject};
use x509_parser::parse_x509_certificate;

use super::{JoinError, Target, look, pem, session::Session};
use crate::{Flaw, dn, trust};

/// The containers below Public Key Services from which domain members take their CAs
/// (MS-WCCE §3.2.1.4.3.1). Only the organisation's PKI administrators may write to them.
const PUBLISHED: [&str; 3] = ["CN=Certification Authorities", "CN=NTAuthCertificates", "CN=AIA"];
/// The maximum number of CA certificates that are stored.
const MAX_AUTHORITIES: usize = 12;

/// The result of looking for the CAs that issued a pinned certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lasting {
    /// These CAs (PEM) signed the pinned certificate. Trusting them covers all domain controllers
    /// and renewed certificates.
    Authorities(String),
    /// Only the pinned certificate is trusted.
    Until {
        /// The domain controller that presents the certificate.
        host: String,
        /// The certificate's expiry, in seconds since the Unix epoch.
        end: i64,
        /// Why no CA was found.
        cause: String,
        /// The remedy, if configuring the CA is not sufficient.
        remedy: Option<&'static str>,
    },
}

/// Returns whether `ca` contains only server certificates and no CA.
pub fn is_pinned(ca: &str) -> bool {
    trust::pinned(ca).is_some()
}

/// Returns the latest expiry among the trusted certificates, in seconds since the Unix epoch, or
/// `None` if the source uses the system's CAs.
pub fn trust_ends(ca: &str) -> Option<i64> {
    let all = CertificateDer::pem_slice_iter(ca.as_bytes()).filter_map(Result::ok);
    all.filter_map(|one| look::end(&one)).max()
}

/// Reads the directory's published CAs over a connection with a pinned certificate, and determines
/// what the source should trust instead. Returns `None` if the source already trusts a CA.
///
/// # Errors
/// See [`JoinError`].
pub async fn lasting(
    target: &Target,
    user: &str,
    password: &str,
) -> Result<Option<Lasting>, JoinError> {
    let Some(pinned) = trust::pinned(&target.ca) else { return Ok(None) };
    let mut session = Session::open(target, user, password).await?;
    let chain = look::chain(target, &session.controller).await?;
    // The chain comes from a second connection, which may have reached another host with this name.
    let own = chain.first().filter(|own| pinned.contains(own));
    let Some(own) = own else {
        return Err(JoinError::Source(crate::SourceError::Certificate {
            host: session.controller.to_string(),
            flaw: Flaw::Untrusted("it is not the one that was agreed to".to_owned()),
        }));
    };
    let published = published(&mut session).await?;
    let host = session.controller.host.clone();
    Ok(Some(match signers(&published, &chain, &host) {
        Ok(found) => {
            // The pinned certificates of other servers are retained.
            let others = pinned.iter().filter(|one| *one != own);
            Lasting::Authorities(found.iter().chain(others).map(|one| pem(one)).collect())
        }
        Err((cause, remedy)) => {
            Lasting::Until { host, end: look::end(own).unwrap_or_default(), cause, remedy }
        }
    }))
}

/// Reads the unexpired CA certificates that the directory publishes.
async fn published(session: &mut Session) -> Result<Vec<CertificateDer<'static>>, JoinError> {
    let services = format!("CN=Public Key Services,CN=Services,{}", session.root.configuration);
    let found =
        session.search(&services, Scope::Subtree, "(cACertificate=*)", &["cACertificate"]).await;
    let entries = match found {
        Err(JoinError::Source(crate::SourceError::NoSuchBase(_))) => Vec::new(),
        found => found?,
    };
    let containers = PUBLISHED.map(|name| format!("{name},{services}"));
    let is_there = |name: &str| containers.iter().any(|container| dn::is_below(name, container));
    let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
    let mut all: Vec<CertificateDer<'static>> = Vec::new();
    for entry in entries.iter().filter(|entry| is_there(&entry.dn)) {
        for value in entry.attributes.get("cacertificate").into_iter().flatten() {
            let one = CertificateDer::from(value.clone());
            let is_good = look::end(&one).is_some_and(|end| end > now);
            if is_good && trust::is_authority(&one) && !all.contains(&one) {
                all.push(one);
            }
        }
    }
    Ok(all)
}

/// Why no published CA validates the certificate, and the remedy if one is known.
type NoSigner = (String, Option<&'static str>);

/// Returns the published CAs that validate the chain, together with the renewed certificates of the
/// same CAs.
fn signers(
    published: &[CertificateDer<'static>],
    chain: &[CertificateDer<'static>],
    host: &str,
) -> Result<Vec<CertificateDer<'static>>, NoSigner> {
    // Not every server sends its intermediate certificates, but the directory publishes them.
    let whole = [chain, published].concat();
    let mut flaws = Vec::new();
    let mut names = Vec::new();
    for one in published {
        match trust::vouch(std::slice::from_ref(one), &whole, host) {
            Ok(()) => names.extend(subject(one)),
            Err(flaw) => flaws.push(flaw),
        }
    }
    let is_of_them = |one: &&CertificateDer<'_>| subject(one).is_some_and(|s| names.contains(&s));
    let found: Vec<_> =
        published.iter().filter(is_of_them).take(MAX_AUTHORITIES).cloned().collect();
    // A root is not sufficient if the intermediate is neither sent by the server nor stored.
    let stored = trust::vouch(&found, chain, host);
    match (found.is_empty(), stored) {
        (false, Ok(())) => Ok(found),
        (false, Err(flaw)) => Err((format!("the certificate {flaw}"), Some(flaw.remedy()))),
        (true, _) => {
            Err(flaws.into_iter().find(|flaw| !matches!(flaw, Flaw::Untrusted(_))).map_or_else(
                || ("the directory publishes no authority that signed it".to_owned(), None),
                |flaw| (format!("the certificate {flaw}"), Some(flaw.remedy())),
            ))
        }
    }
}

fn subject(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(parsed.subject().as_raw().to_vec())
}

#[cfg(test)]
mod tests;
