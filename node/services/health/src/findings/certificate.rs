//! The finding about a certificate that clients do not trust.

use posthouse_alerts::{Finding, kind};
use posthouse_directory::{key, parse_hosts};
use posthouse_net::tls::{system_roots_and, verify_chain};

use crate::Health;

const REMEDY: &str = "Under System › TLS certificate, enable ACME or install a certificate with its \
    whole chain. If your clients trust a CA of your own or the built-in one, enter it there \
    (tls.trusted_cas).";

pub(super) fn untrusted(health: &Health) -> Option<Finding> {
    let message = distrust(health)?;
    Some(Finding::new(kind::CERTIFICATE_UNTRUSTED, "", message, REMEDY))
}

fn distrust(health: &Health) -> Option<&'static str> {
    let Some(presented) = health.tls.certificate_info() else {
        return Some("the TLS certificate cannot be read");
    };
    let ordered = parse_hosts(&health.directory.text(key::ACME_NAMES)).unwrap_or_default();
    let names = [vec![health.host.clone()], health.directory.shared_certificate_names(), ordered];
    if !names.iter().flatten().any(|name| presented.matches_host(name)) {
        return Some("the TLS certificate covers no name of this server");
    }
    // The validity period has findings of its own.
    let now = health.env.clock.now().seconds() as i64;
    let at = now.max(presented.validity.0).min(presented.validity.1).unsigned_abs();
    let roots = system_roots_and(&health.directory.text(key::TLS_TRUSTED_CAS));
    let is_trusted = match (health.tls.keys().first(), roots) {
        (Some(preferred), Ok(roots)) => verify_chain(&preferred.cert, &roots, at).is_ok(),
        _ => false,
    };
    (!is_trusted).then_some("the TLS certificate does not come from a CA that clients trust")
}
