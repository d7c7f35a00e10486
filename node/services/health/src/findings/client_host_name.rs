//! The findings about the client host name. The health check of the directory connections reports
//! missing Kerberos keys for it.

use posthouse_alerts::{Finding, kind};
use posthouse_directory::key;

use crate::Health;
use crate::checklist::internal_ca_name;

pub(super) fn finding(health: &Health) -> Option<Finding> {
    match health.directory.client_host_name() {
        Some(name) => missing_from_certificate(health, &name),
        None => missing_in_cluster(health),
    }
}

fn missing_in_cluster(health: &Health) -> Option<Finding> {
    let members = health.directory.nodes().iter().filter(|node| node.is_member()).count();
    let message = "the cluster has no client host name, so automatically configured clients depend on one node";
    let remedy = "Create a DNS name that reaches the cluster, and enter it under System › Services \
        (clients.host_name).";
    (members > 1).then(|| Finding::new(kind::CLIENT_NAME_MISSING, "", message, remedy))
}

fn missing_from_certificate(health: &Health, name: &str) -> Option<Finding> {
    let presented = health.tls.certificate_info().filter(|found| !found.matches_host(name))?;
    // The node reissues a certificate of the built-in CA by itself within seconds.
    if internal_ca_name(health).is_some_and(|issuer| issuer == presented.issuer) {
        return None;
    }
    let remedy = if health.directory.flag(key::ACME) {
        "The next ACME order adds the name if it is in public DNS. If tls.acme.names is set, add \
         the name to it under System › TLS certificate."
    } else {
        "Install a certificate that includes this name under System › TLS certificate."
    };
    let message = format!(
        "the TLS certificate does not cover the client host name {name}, so clients show a \
         certificate warning"
    );
    Some(Finding::new(kind::CERTIFICATE_NAME, name, message, remedy))
}
