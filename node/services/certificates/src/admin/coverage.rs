//! What an installed certificate lacks: host names and issuers.

use posthouse_alerts::{Finding, kind};
use posthouse_auth::CertificateInfo;
use posthouse_directory::{NodeInfo, key, name::is_public};
use posthouse_net::tls::system_roots_and;

use super::{CertificateContext, secret};
use crate::{KeyPair, SERVER_CERTIFICATE_SECRET, chain};

fn uploaded(context: &CertificateContext) -> Option<KeyPair> {
    secret(context, SERVER_CERTIFICATE_SECRET).filter(|pair| pair.ordered.is_none())
}

/// Returns the names of the nodes and the shared names that a certificate does not cover.
pub(super) fn missing_names(context: &CertificateContext, info: &CertificateInfo) -> Vec<String> {
    let nodes = context.directory.nodes().into_iter().filter(NodeInfo::is_member);
    let wanted = nodes.map(|node| node.host).chain(context.directory.shared_certificate_names());
    wanted.filter(|name| !info.matches_host(name)).collect()
}

/// Reports the names that an uploaded certificate lacks. The client host name has its own finding.
/// Once it is set, clients do not need internal names, which a public CA cannot certify.
pub(super) fn uncovered_names(context: &CertificateContext) -> Option<Finding> {
    let info = CertificateInfo::from_pem(uploaded(context)?.certificate.as_bytes()).ok()?;
    let mut names = missing_names(context, &info);
    if let Some(client_name) = context.directory.client_host_name() {
        names.retain(|name| *name != client_name && is_public(name));
    }
    let message = format!(
        "the TLS certificate does not cover {}, so clients that use these names show a warning",
        names.join(", ")
    );
    let remedy = "Install a certificate that includes these names under System › TLS certificate.";
    (!names.is_empty()).then(|| Finding::new(kind::CERTIFICATE_NAME, "", message, remedy))
}

/// Returns a warning if the chain of an uploaded certificate reaches no root CA.
pub(super) fn incomplete_chain(context: &CertificateContext) -> Option<String> {
    let first = uploaded(context)?;
    let roots = system_roots_and(&context.directory.text(key::TLS_TRUSTED_CAS)).ok()?;
    let mut pairs = std::iter::once(&first).chain(first.second.as_deref());
    let issuer = pairs.find_map(|pair| chain::missing_issuer(&pair.certificate, &roots))?;
    Some(format!(
        "the chain lacks the certificate of the issuer {issuer}, so clients may not be able to \
         verify the server: install the whole chain, or add your own root CA to {}",
        key::TLS_TRUSTED_CAS
    ))
}
