//! Serves the MTA-STS policy (RFC 8461 §3.2), which tells senders to use TLS and only these MX
//! hosts.

use std::sync::Arc;

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::{Directory, key};

/// How long senders cache the policy, in seconds.
const MAX_AGE: u64 = 7 * 24 * 3600;

/// Returns the MX hosts of a domain, or `None` if the lookup fails.
type MxLookup = Arc<dyn Fn(String) -> BoxFuture<Option<Vec<String>>> + Send + Sync>;

/// Builds the route of the policy. `host` is the MX host while the directory lists no nodes.
pub fn mta_sts_router(
    directory: Directory,
    host: String,
    lookup_mx: impl Fn(String) -> BoxFuture<Option<Vec<String>>> + Send + Sync + 'static,
) -> Router {
    let state: (Directory, String, MxLookup) = (directory, host, Arc::new(lookup_mx));
    Router::new().route("/.well-known/mta-sts.txt", get(policy)).with_state(state)
}

async fn policy(
    State((directory, own_host, lookup_mx)): State<(Directory, String, MxLookup)>,
    headers: HeaderMap,
) -> Response {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let host = host.rsplit_once(':').map_or(host, |(name, _)| name).to_ascii_lowercase();
    let domain = host.strip_prefix("mta-sts.");
    let mode = directory.text(key::MTA_STS);
    let is_served = |name: &&str| mode != "none" && directory.domain_by_name(name).is_some();
    let Some(domain) = domain.filter(is_served) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let nodes = directory.nodes().into_iter().filter(|node| node.is_member());
    let mut hosts: Vec<String> = nodes.map(|node| node.host).collect();
    if hosts.is_empty() {
        hosts.push(own_host);
    }
    match policy_text(&mode, hosts, lookup_mx(domain.to_owned()).await) {
        Some(text) => ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response(),
        None => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

/// Builds a policy that lists the nodes and the other MX hosts. An enforced policy is withheld while
/// the MX hosts are unknown, because senders would cache it and refuse the hosts that it lacks.
fn policy_text(mode: &str, nodes: Vec<String>, mx: Option<Vec<String>>) -> Option<String> {
    if mx.is_none() && mode == "enforce" {
        return None;
    }
    let others = mx.iter().flatten().filter(|host| !nodes.contains(host));
    let mx: String = nodes.iter().chain(others).map(|host| format!("mx: {host}\r\n")).collect();
    Some(format!("version: STSv1\r\nmode: {mode}\r\n{mx}max_age: {MAX_AGE}\r\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_lists_every_mx_host() {
        let names = |text: &str| text.split_whitespace().map(String::from).collect::<Vec<_>>();
        for (mode, mx, listed) in [
            ("enforce", Some("node.test"), Some("node.test")),
            ("enforce", Some("filter.test node.test"), Some("node.test filter.test")),
            ("enforce", None, None),
            ("testing", None, Some("node.test")),
        ] {
            let found = policy_text(mode, names("node.test"), mx.map(names)).map(|text| {
                text.lines()
                    .filter_map(|line| line.strip_prefix("mx: "))
                    .map(String::from)
                    .collect()
            });
            assert_eq!(found, listed.map(names), "{mode} {mx:?}");
        }
    }
}
