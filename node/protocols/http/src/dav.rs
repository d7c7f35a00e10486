//! Serves CalDAV and CardDAV on the same listener. This module authenticates requests, and the DAV
//! router authorises them.

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, Uri, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Authenticator, Service};
use posthouse_directory::{Directory, key};
use tower::ServiceExt;
use tower_http::{compression::CompressionLayer, timeout::RequestBodyTimeoutLayer};

use crate::{
    Peer, UPLOAD_READ_TIMEOUT, headers,
    login::{BASIC_CHALLENGE, audit_actor, basic_credentials, verify_basic},
};

/// The path to which DAV requests for the root are rewritten.
const DAV_ROOT: &str = "/dav/";

/// Merges the DAV routes with the web UI. A request to `dav` carries a
/// [`posthouse_auth::Identity`] if it has valid Basic credentials, and none if it has no
/// credentials.
pub fn with_dav(web_ui: Router, dav: Router, auth: Authenticator, directory: Directory) -> Router {
    let dav = dav
        .layer(from_fn_with_state((auth, directory), authenticate))
        .layer(RequestBodyTimeoutLayer::new(UPLOAD_READ_TIMEOUT))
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
    State((auth, directory)): State<(Authenticator, Directory)>,
    mut request: Request,
    next: Next,
) -> Response {
    if let Some(token) = basic_credentials(request.headers()) {
        let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
        let Some(identity) = verify_basic(&auth, peer.origin_for(Service::Dav), &token).await
        else {
            return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, BASIC_CHALLENGE)])
                .into_response();
        };
        let limit = directory.integer(key::SESSIONS_PER_ADDRESS);
        peer.mark_authenticated(identity.account.id, limit);
        let person = identity.proxy_user.as_ref().unwrap_or(&identity.account);
        let from = (Some(&peer), request.headers());
        let actor = audit_actor(&directory, Some(person), "DAV", from);
        request.extensions_mut().insert(identity);
        return actor.scope(next.run(request)).await;
    }
    next.run(request).await
}
