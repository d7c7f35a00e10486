//! Locates the servers of a source, orders them by site and resolves their addresses.

mod discovery;
pub(crate) mod ldap_ping;
mod site;
mod srv;

use std::net::SocketAddr;

use posthouse_directory::{SourceSpec, SourceTls};
use tokio::time::timeout;

use self::srv::DNS_TIMEOUT;
use crate::SourceError;

/// The maximum number of servers that are tried.
const MAX_CONTROLLERS: usize = 16;
/// The maximum number of addresses that are tried per server.
const MAX_ADDRESSES: usize = 8;

/// A domain controller or other directory server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Controller {
    /// The DNS name, which the server's certificate must match.
    pub host: String,
    pub port: u16,
}

impl std::fmt::Display for Controller {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Controller {
    /// Returns another service on the same host.
    #[must_use]
    pub fn at_port(&self, port: u16) -> Self {
        Self { host: self.host.clone(), port }
    }

    /// Formats the server as a source's configuration lists it, with an IPv6 address in brackets.
    pub(crate) fn address(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => self.to_string(),
        }
    }

    /// Parses `host` or `host:port`. An IPv6 address with a port must be in brackets.
    pub(crate) fn parse(text: &str, tls: SourceTls) -> Self {
        let default = default_port(tls);
        let text = text.trim();
        if let Some((host, rest)) = text.strip_prefix('[').and_then(|t| t.split_once(']')) {
            let port = rest.strip_prefix(':').and_then(|p| p.parse().ok()).unwrap_or(default);
            return Self { host: host.to_owned(), port };
        }
        match text.split_once(':') {
            Some((host, port)) if !port.contains(':') => {
                Self { host: host.to_owned(), port: port.parse().unwrap_or(default) }
            }
            _ => Self { host: text.to_owned(), port: default },
        }
    }
}

pub(crate) fn default_port(tls: SourceTls) -> u16 {
    match tls {
        SourceTls::Ldaps => 636,
        SourceTls::StartTls | SourceTls::Kerberos => 389,
    }
}

/// Returns the configured servers in their order or, if there are none, those from DNS with the
/// nearest first. `last` is the server that responded most recently. Among configured servers it is
/// tried first. Among discovered servers it is tried before the others that are equally near.
pub(crate) async fn ordered_controllers(
    spec: &SourceSpec,
    last: Option<&Controller>,
) -> Result<Vec<Controller>, SourceError> {
    let configured = spec.controllers.iter().filter(|c| !c.trim().is_empty());
    let mut order: Vec<_> = configured.map(|c| Controller::parse(c, spec.tls)).collect();
    if order.is_empty() {
        let port = default_port(spec.tls);
        let found = discovery::discover(spec).await?.ordered(last.map(|last| last.host.as_str()));
        order = found.into_iter().map(|host| Controller { host, port }).collect();
    } else if let Some(at) = order.iter().position(|c| Some(c) == last) {
        order[..=at].rotate_right(1);
    }
    order.truncate(MAX_CONTROLLERS);
    Ok(order)
}

/// Returns the servers in order, without preferring one that responded before. DNS results are
/// cached for a minute and stay in use while DNS is unavailable.
pub async fn controllers(spec: &SourceSpec) -> Result<Vec<Controller>, SourceError> {
    ordered_controllers(spec, None).await
}

/// Records that a server failed. Other servers discovered through DNS are then preferred for a
/// while.
pub(crate) fn mark_failed(controller: &Controller) {
    discovery::mark_failed(&controller.host);
}

/// Returns the KDCs that DNS lists for a realm.
pub(crate) async fn kdc_hosts(realm: &str) -> Result<Vec<String>, String> {
    srv::lookup_hosts(&format!("_kerberos._tcp.{}", realm.to_lowercase())).await
}

/// Resolves a server's host name.
pub(crate) async fn resolve(controller: &Controller) -> Result<Vec<SocketAddr>, SourceError> {
    if let Ok(ip) = controller.host.parse() {
        return Ok(vec![SocketAddr::new(ip, controller.port)]);
    }
    let known = srv::static_addresses(&controller.host);
    if !known.is_empty() {
        let known = known.into_iter().take(MAX_ADDRESSES);
        return Ok(known.map(|ip| SocketAddr::new(ip, controller.port)).collect());
    }
    let unknown =
        |cause: String| SourceError::HostNotFound { host: controller.host.clone(), cause };
    let resolver = srv::resolver().map_err(unknown)?;
    let response = timeout(DNS_TIMEOUT, resolver.lookup_ip(controller.host.as_str()))
        .await
        .map_err(|_| unknown("the DNS query timed out".into()))?
        .map_err(|e| unknown(e.to_string()))?;
    let found = response.iter().take(MAX_ADDRESSES);
    Ok(found.map(|ip| SocketAddr::new(ip, controller.port)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controllers_are_parsed_with_or_without_port() {
        for (text, tls, host, port) in [
            ("dc1.ad.test", SourceTls::Ldaps, "dc1.ad.test", 636),
            ("dc1.ad.test", SourceTls::StartTls, "dc1.ad.test", 389),
            (" dc1.ad.test:1636 ", SourceTls::Ldaps, "dc1.ad.test", 1636),
            ("2001:db8::1", SourceTls::Ldaps, "2001:db8::1", 636),
            ("[2001:db8::1]:3269", SourceTls::Ldaps, "2001:db8::1", 3269),
            ("[2001:db8::1]", SourceTls::Ldaps, "2001:db8::1", 636),
        ] {
            let want = Controller { host: host.into(), port };
            assert_eq!(Controller::parse(text, tls), want, "{text}");
        }
    }

    #[tokio::test]
    async fn configured_order_is_kept_with_last_used_first() {
        let mut spec = crate::join::JoinTarget {
            domain: "ad.test".into(),
            controllers: ["dc1.ad.test", "dc2.ad.test:1636", "", "2001:db8::1"]
                .map(Into::into)
                .into(),
            tls: SourceTls::Ldaps,
            ca: String::new(),
        }
        .to_source_spec("");
        for (last, want) in [
            (None, "dc1.ad.test:636 dc2.ad.test:1636 [2001:db8::1]:636"),
            (Some("dc2.ad.test:1636"), "dc2.ad.test:1636 dc1.ad.test:636 [2001:db8::1]:636"),
            (Some("dc9.ad.test"), "dc1.ad.test:636 dc2.ad.test:1636 [2001:db8::1]:636"),
        ] {
            let last = last.map(|last| Controller::parse(last, spec.tls));
            let order = ordered_controllers(&spec, last.as_ref()).await.unwrap();
            assert_eq!(order.iter().map(Controller::address).collect::<Vec<_>>().join(" "), want);
        }
        spec.controllers.clear();
        spec.directory_domain = "invalid".into();
        assert!(controllers(&spec).await.is_err());
    }
}
