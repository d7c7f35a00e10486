//! Serves CalDAV and CardDAV on the same listener. This module authenticates requests, and the DAV
//! router authorises them.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, Uri, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{Identity, LoginOrigin, Service, Step};
use posthouse_directory::key;
use tower::ServiceExt;
use tower_http::{compression::CompressionLayer, timeout::RequestBodyTimeoutLayer};
use zeroize::Zeroizing;

use crate::{HttpContext, Peer, headers};

/// The maximum time between two reads of a request body. Phones upload photos over poor
/// connections.
pub(crate) const BODY_READ_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);
/// The path to which DAV requests for the root are rewritten.
const DAV_ROOT: &str = "/dav/";
/// The `WWW-Authenticate` challenge for Basic authentication.
pub(crate) const BASIC_CHALLENGE: &str = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";

/// Merges the DAV routes with the web UI. A request to `dav` carries an [`Identity`] if it has
/// valid Basic credentials, and none if it has no credentials.
pub fn with_dav(web_ui: Router, dav: Router, context: Arc<HttpContext>) -> Router {
    let dav = dav
        .layer(from_fn_with_state(context, authenticate))
        .layer(RequestBodyTimeoutLayer::new(BODY_READ_TIMEOUT))
        .layer(CompressionLayer::new())
        .layer(from_fn(headers::add));
    web_ui.merge(dav.clone()).layer(from_fn_with_state(dav, rewrite_root_requests))
}

/// Routes DAV methods on `/` and `/principals/` to `/dav/`. Some clients send them there, and the
/// web UI does not support those methods.
async fn rewrite_root_requests(
    State(dav): State<Router>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_dav_method = matches!(request.method().as_str(), "PROPFIND" | "OPTIONS" | "REPORT");
    let is_root = matches!(request.uri().path(), "/" | "/principals" | "/principals/");
    if !is_dav_method || !is_root {
        return next.run(request).await;
    }
    // Keep the original URI, because clients expect the response to contain the path that they
    // requested.
    let original_uri = std::mem::replace(request.uri_mut(), Uri::from_static(DAV_ROOT));
    request.extensions_mut().insert(original_uri);
    dav.oneshot(request).await.into_response()
}

async fn authenticate(
    State(context): State<Arc<HttpContext>>,
    mut request: Request,
    next: Next,
) -> Response {
    if let Some(token) = basic_credentials(request.headers()) {
        let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
        let Some(identity) = verify_basic(&context, peer.origin_for(Service::Dav), &token).await
        else {
            return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, BASIC_CHALLENGE)])
                .into_response();
        };
        let limit = context.directory.integer(key::SESSIONS_PER_ADDRESS);
        peer.mark_authenticated(identity.account.id, limit);
        let person = identity.proxy_user.as_ref().unwrap_or(&identity.account);
        let from = (Some(&peer), request.headers());
        let actor = crate::access::audit_actor(&context, Some(person), "DAV", from);
        request.extensions_mut().insert(identity);
        return actor.scope(next.run(request)).await;
    }
    next.run(request).await
}

/// Returns the encoded Basic credentials of a request, if any.
pub(crate) fn basic_credentials(headers: &HeaderMap) -> Option<String> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then(|| token.trim().to_owned())
}

/// Decodes Basic credentials. iPhones encode the `@` in a user name as `%40`.
fn decode_credentials(token: &str) -> Zeroizing<Vec<u8>> {
    let decoded = Zeroizing::new(STANDARD.decode(token).unwrap_or_default());
    let end = decoded.iter().position(|byte| *byte == b':').unwrap_or(0);
    let (name, rest) = decoded.split_at(end);
    match std::str::from_utf8(name) {
        Ok(name) if name.contains("%40") && !name.contains('@') => {
            let name = name.replace("%40", "@");
            Zeroizing::new([name.as_bytes(), rest].concat())
        }
        _ => decoded,
    }
}

pub(crate) async fn verify_basic(
    context: &HttpContext,
    origin: LoginOrigin,
    token: &str,
) -> Option<Identity> {
    let mut exchange = context.auth.start("Basic", origin).ok()?;
    match exchange.step(&decode_credentials(token)).await {
        Step::Done { identity, .. } => Some(identity),
        _ => None,
    }
}
