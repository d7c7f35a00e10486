//! Serves the MTA-STS policy (RFC 8461 §3.2), which tells senders to use TLS and only these MX
//! hosts.

use axum::{
    Router,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use posthouse_directory::{Directory, key};

/// How long senders cache the policy, in seconds.
const MAX_AGE: u64 = 7 * 24 * 3600;

/// Builds the route of the policy. `host` is the MX host while the directory lists no nodes.
pub fn mta_sts_router(directory: Directory, host: String) -> Router {
    Router::new().route("/.well-known/mta-sts.txt", get(policy)).with_state((directory, host))
}

async fn policy(
    State((directory, own_host)): State<(Directory, String)>,
    headers: HeaderMap,
) -> Response {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let host = host.rsplit_once(':').map_or(host, |(name, _)| name).to_ascii_lowercase();
    let domain = host.strip_prefix("mta-sts.").and_then(|name| directory.domain_by_name(name));
    let mode = directory.text(key::MTA_STS);
    if domain.is_none() || mode == "none" {
        return StatusCode::NOT_FOUND.into_response();
    }
    let nodes = directory.nodes().into_iter().filter(|node| node.is_member());
    let mut hosts: Vec<String> = nodes.map(|node| node.host).collect();
    if hosts.is_empty() {
        hosts.push(own_host);
    }
    let mx: String = hosts.iter().map(|host| format!("mx: {host}\r\n")).collect();
    let text = format!("version: STSv1\r\nmode: {mode}\r\n{mx}max_age: {MAX_AGE}\r\n");
    ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response()
}
