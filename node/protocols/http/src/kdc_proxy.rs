//! The KDC proxy (MS-KKDCP), which lets computers outside the network get Kerberos tickets over
//! HTTPS. It is disabled by default.
//!
//! The proxy does not authenticate clients, because the domain controller does. It therefore
//! forwards only ticket requests and password changes, only to the realms of configured sources,
//! and at a limited rate.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Extension, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::post,
};
use parking_lot::Mutex;
use posthouse_auth::{
    ConnectionLimiter, KdcRequest, KdcService, MAX_KDC_MESSAGE, client_network, encode_kdc_reply,
};
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{Directory, SourceSpec, key};
use posthouse_sources::{SourceOptions, send_to_kdc};

use crate::Peer;

/// The path of the proxy (MS-KKDCP §2.1).
const PATH: &str = "/KdcProxy";
/// The timeout for a reply, across all controllers that are tried.
const KDC_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum number of requests in flight, in total and per client address.
const MAX_CONCURRENT_REQUESTS: (u64, u64) = (64, 8);
/// The length of the rate limit window.
const RATE_WINDOW_MILLIS: u64 = 60_000;
/// The maximum number of requests per address and window. A login takes three or four, and many
/// computers can share one address.
const MAX_REQUESTS_PER_WINDOW: u32 = 600;
/// The maximum number of addresses that the rate limit tracks.
const MAX_ADDRESSES: usize = 20_000;

struct KdcProxy {
    directory: Directory,
    env: Environment,
    limiter: ConnectionLimiter,
    senders: Mutex<HashMap<IpAddr, (Timestamp, u32)>>,
}

/// Builds the route, which returns 404 while the proxy is disabled.
pub fn kdc_proxy_router(directory: Directory, env: Environment) -> Router {
    let (limiter, senders) = (ConnectionLimiter::new(), Mutex::default());
    Router::new()
        .route(PATH, post(handle_request))
        .layer(DefaultBodyLimit::max(MAX_KDC_MESSAGE + 1024))
        .with_state(Arc::new(KdcProxy { directory, env, limiter, senders }))
}

async fn handle_request(
    State(proxy): State<Arc<KdcProxy>>,
    peer: Option<Extension<Peer>>,
    body: Bytes,
) -> Response {
    let address = peer.map_or_else(|| Peer::unknown().address(), |Extension(peer)| peer.address());
    match proxy.forward(address, &body).await {
        Ok(reply) => ([(header::CONTENT_TYPE, "application/kerberos")], reply).into_response(),
        Err(status) => status.into_response(),
    }
}

impl KdcProxy {
    async fn forward(&self, address: IpAddr, body: &[u8]) -> Result<Vec<u8>, StatusCode> {
        let directory = &self.directory;
        if directory.setting(key::KDC_PROXY).as_deref() != Some("true") {
            return Err(StatusCode::NOT_FOUND);
        }
        if !self.within_rate_limit(client_network(address), self.env.clock.now()) {
            return Err(StatusCode::TOO_MANY_REQUESTS);
        }
        let request = KdcRequest::decode(body).map_err(|error| {
            tracing::warn!(target: "security", %address, %error, "KDC proxy: malformed request \
                rejected");
            StatusCode::BAD_REQUEST
        })?;
        let source = self.source(request.realm.as_deref()).ok_or_else(|| {
            let realm = request.realm.as_deref().unwrap_or_default();
            tracing::warn!(target: "security", %address, realm, "KDC proxy: request for an \
                unknown realm rejected");
            StatusCode::FORBIDDEN
        })?;
        let (total, per_address) = MAX_CONCURRENT_REQUESTS;
        let permit = self.limiter.try_acquire(address, total, per_address);
        let _permit = permit.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
        let port = match request.service {
            KdcService::Kerberos => 88,
            KdcService::ChangePassword => 464,
        };
        let exchange = send_to_kdc(&source, port, &request.message, MAX_KDC_MESSAGE);
        let Ok(result) = tokio::time::timeout(KDC_TIMEOUT, exchange).await else {
            tracing::warn!(target: "warning", source = source.name, "KDC proxy: request to the \
                domain controllers timed out");
            return Err(StatusCode::GATEWAY_TIMEOUT);
        };
        match result {
            Ok(reply) => {
                metrics::counter!("posthouse_kdc_proxy_total", "outcome" => "answered")
                    .increment(1);
                Ok(encode_kdc_reply(&reply))
            }
            Err(error) => {
                metrics::counter!("posthouse_kdc_proxy_total", "outcome" => "no answer")
                    .increment(1);
                tracing::warn!(target: "warning", source = source.name, %error, "KDC proxy: cannot reach any domain controller");
                Err(StatusCode::GATEWAY_TIMEOUT)
            }
        }
    }

    fn within_rate_limit(&self, address: IpAddr, now: Timestamp) -> bool {
        let mut senders = self.senders.lock();
        let has_elapsed =
            |window_start: Timestamp| now.0.saturating_sub(window_start.0) >= RATE_WINDOW_MILLIS;
        if senders.len() >= MAX_ADDRESSES && !senders.contains_key(&address) {
            senders.retain(|_, (window_start, _)| !has_elapsed(*window_start));
            if senders.len() >= MAX_ADDRESSES {
                return false;
            }
        }
        let (window_start, count) = senders.entry(address).or_insert((now, 0));
        if has_elapsed(*window_start) {
            (*window_start, *count) = (now, 0);
        }
        *count += 1;
        if *count == MAX_REQUESTS_PER_WINDOW + 1 {
            // Log only once per window, so that a client cannot flood the log.
            tracing::warn!(target: "security", %address, "KDC proxy: rate limit exceeded");
        }
        *count <= MAX_REQUESTS_PER_WINDOW
    }

    /// Returns the enabled directory source that has this Kerberos realm. If no realm is given,
    /// returns the enabled source if there is exactly one.
    fn source(&self, realm: Option<&str>) -> Option<Arc<SourceSpec>> {
        let sources = self.directory.ldap_sources();
        let mut enabled = sources.iter().filter(|source| source.enabled);
        match realm {
            Some(realm) => {
                enabled.find(|source| self.realm(source).eq_ignore_ascii_case(realm)).cloned()
            }
            None => enabled.next().filter(|_| enabled.next().is_none()).cloned(),
        }
    }

    /// Returns the realm configured for a source, or else its domain name.
    fn realm(&self, source: &SourceSpec) -> String {
        let given = self.directory.get::<SourceOptions>(source.id).ok().flatten();
        match given.map(|options| options.realm.trim().to_owned()) {
            Some(realm) if !realm.is_empty() => realm,
            _ => source.directory_domain.trim_end_matches('.').to_owned(),
        }
    }
}
