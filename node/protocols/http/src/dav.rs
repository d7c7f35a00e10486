//! Serves CalDAV and CardDAV on the same listener. This module authenticates requests, and the DAV
//! router authorises them.

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, Uri, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Authenticator, Identity, Service};
use posthouse_directory::{Directory, key};
use tower::ServiceExt;
use tower_http::{compression::CompressionLayer, timeout::RequestBodyTimeoutLayer};

use crate::{
    Peer, UPLOAD_READ_TIMEOUT, headers,
    login::{BASIC_CHALLENGE, audit_actor, basic_credentials, verify_basic},
    negotiate::with_negotiate,
};

/// The path to which DAV requests for the root are rewritten.
const DAV_ROOT: &str = "/dav/";

/// Merges the DAV routes with the web UI. A request to `dav` carries a
/// [`Identity`] if Basic, Negotiate or NTLM has authenticated it.
pub fn with_dav(web_ui: Router, dav: Router, auth: Authenticator, directory: Directory) -> Router {
    let dav = dav.layer(from_fn_with_state((auth.clone(), directory), authenticate));
    // Browsers are not excluded, because Thunderbird sends the same headers as a browser.
    let dav = with_negotiate(dav, auth, Service::Dav, |_| true)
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
    peer: Peer,
    mut request: Request,
    next: Next,
) -> Response {
    if let Some(token) = basic_credentials(request.headers()) {
        let Some(identity) = verify_basic(&auth, peer.origin_for(Service::Dav), &token).await
        else {
            return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, BASIC_CHALLENGE)])
                .into_response();
        };
        request.extensions_mut().insert(identity);
    }
    let Some(identity) = request.extensions().get::<Identity>() else {
        return next.run(request).await;
    };
    peer.mark_authenticated(identity.account.id, directory.integer(key::SESSIONS_PER_ADDRESS));
    let person = identity.proxy_user.as_ref().unwrap_or(&identity.account);
    let actor = audit_actor(&directory, Some(person), "DAV", (Some(&peer), request.headers()));
    actor.scope(next.run(request)).await
}
