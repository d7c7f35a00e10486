//! The TLS policies that an administrator has set for partner domains.

use std::{fmt, iter::successors};

use posthouse_directory::{Directory, Document, DocumentSpace, UnreadableDocument, name};
use serde::{Deserialize, Serialize};

/// The TLS requirement for the mail of a partner domain. Its key is the domain name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartnerTls {
    /// The certificate must be trusted and must name the host. Otherwise any is accepted.
    pub verify: bool,
    /// The CA certificates in PEM format that replace the public CAs. Empty means the public CAs.
    pub ca: String,
    /// The policy also covers the subdomains that have no policy of their own.
    pub subdomains: bool,
    /// Mail from the domain is rejected unless it arrives over TLS.
    pub inbound: bool,
}

impl Document for PartnerTls {
    const SPACE: DocumentSpace = DocumentSpace::TlsPolicy;
    type Key = String;
}

/// A policy, and the domain for which it was set.
pub(crate) struct PartnerPolicy {
    domain: String,
    pub(crate) tls: PartnerTls,
}

impl PartnerPolicy {
    /// Returns the most specific policy that covers `domain`.
    pub(crate) fn find(
        directory: &Directory,
        domain: &str,
    ) -> Result<Option<Self>, UnreadableDocument> {
        let domain = name::domain(domain).unwrap_or_else(|| domain.to_lowercase());
        for parent in successors(Some(domain.as_str()), |name| Some(name.split_once('.')?.1)) {
            let tls = directory.get::<PartnerTls>(parent.to_owned())?;
            if let Some(tls) = tls.filter(|tls| tls.subdomains || parent == domain) {
                return Ok(Some(Self { domain: parent.to_owned(), tls }));
            }
        }
        Ok(None)
    }
}

impl fmt::Display for PartnerPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requirement = if self.tls.verify { "a trusted certificate" } else { "encryption" };
        write!(f, "the TLS policy for {} requires {requirement}", self.domain)
    }
}
