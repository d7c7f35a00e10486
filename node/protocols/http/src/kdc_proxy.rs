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
use posthouse_auth::{Gate, KdcRequest, KdcService, MAX_KDC_MESSAGE, encode_kdc_reply, network};
use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceSpec, Space, key};
use posthouse_sources::{SourceOptions, ask_kdc};

use crate::{Context, Peer};

/// The path of the proxy (MS-KKDCP §2.1).
const PATH: &str = "/KdcProxy";
/// The timeout for a reply, across all controllers that are tried.
const PATIENCE: Duration = Duration::from_secs(8);
/// The maximum number of requests in flight, in total and per client address.
const AT_ONCE: (u64, u64) = (64, 8);
/// The length of the rate limit window.
const WINDOW: u64 = 60_000;
/// The maximum number of requests per address and window. A login takes three or four, and many
/// computers can share one address.
const PER_WINDOW: u32 = 600;
/// The maximum number of addresses that the rate limit tracks.
const MAX_ADDRESSES: usize = 20_000;

struct Proxy {
    context: Arc<Context>,
    places: Gate,
    senders: Mutex<HashMap<IpAddr, (Timestamp, u32)>>,
}

/// Builds the route, which returns 404 while the proxy is disabled.
pub(crate) fn router(context: Arc<Context>) -> Router {
    let (places, senders) = (Gate::new(), Mutex::default());
    Router::new()
        .route(PATH, post(pass_on))
        .layer(DefaultBodyLimit::max(MAX_KDC_MESSAGE + 1024))
        .with_state(Arc::new(Proxy { context, places, senders }))
}

async fn pass_on(
    State(proxy): State<Arc<Proxy>>,
    peer: Option<Extension<Peer>>,
    body: Bytes,
) -> Response {
    let address = peer.map_or_else(|| Peer::unknown().address(), |Extension(peer)| peer.address());
    match proxy.answer(address, &body).await {
        Ok(reply) => ([(header::CONTENT_TYPE, "application/kerberos")], reply).into_response(),
        Err(status) => status.into_response(),
    }
}

impl Proxy {
    async fn answer(&self, address: IpAddr, body: &[u8]) -> Result<Vec<u8>, StatusCode> {
        let directory = &self.context.directory;
        if directory.setting(key::KDC_PROXY).as_deref() != Some("true") {
            return Err(StatusCode::NOT_FOUND);
        }
        if !self.may_send(network(address), self.context.env.clock.now()) {
            return Err(StatusCode::TOO_MANY_REQUESTS);
        }
        let request = KdcRequest::decode(body).map_err(|error| {
            tracing::warn!(target: "security", %address, %error, "refused by the KDC proxy");
            StatusCode::BAD_REQUEST
        })?;
        let source = self.source(request.realm.as_deref()).ok_or_else(|| {
            let realm = request.realm.as_deref().unwrap_or_default();
            tracing::warn!(target: "security", %address, realm, "the KDC proxy knows no such realm");
            StatusCode::FORBIDDEN
        })?;
        let (total, each) = AT_ONCE;
        let place = self.places.enter(address, total, each);
        let _place = place.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
        let port = match request.service {
            KdcService::Kerberos => 88,
            KdcService::ChangePassword => 464,
        };
        let asked = ask_kdc(&source, port, &request.message, MAX_KDC_MESSAGE);
        let Ok(answer) = tokio::time::timeout(PATIENCE, asked).await else {
            tracing::warn!(target: "warning", source = source.name, "no controller answers the KDC proxy in time");
            return Err(StatusCode::GATEWAY_TIMEOUT);
        };
        match answer {
            Ok(reply) => {
                metrics::counter!("posthouse_kdc_proxy_total", "outcome" => "answered")
                    .increment(1);
                Ok(encode_kdc_reply(&reply))
            }
            Err(error) => {
                metrics::counter!("posthouse_kdc_proxy_total", "outcome" => "no answer")
                    .increment(1);
                tracing::warn!(target: "warning", source = source.name, %error, "the KDC proxy reaches no controller");
                Err(StatusCode::GATEWAY_TIMEOUT)
            }
        }
    }

    fn may_send(&self, address: IpAddr, now: Timestamp) -> bool {
        let mut senders = self.senders.lock();
        let over = |begun: Timestamp| now.0.saturating_sub(begun.0) >= WINDOW;
        if senders.len() >= MAX_ADDRESSES && !senders.contains_key(&address) {
            senders.retain(|_, (begun, _)| !over(*begun));
            if senders.len() >= MAX_ADDRESSES {
                return false;
            }
        }
        let (begun, count) = senders.entry(address).or_insert((now, 0));
        if over(*begun) {
            (*begun, *count) = (now, 0);
        }
        *count += 1;
        if *count == PER_WINDOW + 1 {
            // Log only once per window, so that a client cannot flood the log.
            tracing::warn!(target: "security", %address, "too many messages for the KDC proxy");
        }
        *count <= PER_WINDOW
    }

    /// Returns the enabled source with this realm or, without a realm, the only enabled source.
    fn source(&self, realm: Option<&str>) -> Option<Arc<SourceSpec>> {
        let sources = self.context.directory.sources();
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
        let given = self.context.directory.document(Space::SourceOptions, source.id.0.as_bytes());
        let given: Option<SourceOptions> = given.and_then(|text| serde_json::from_str(&text).ok());
        match given.map(|options| options.realm.trim().to_owned()) {
            Some(realm) if !realm.is_empty() => realm,
            _ => source.directory_domain.trim_end_matches('.').to_owned(),
        }
    }
}
