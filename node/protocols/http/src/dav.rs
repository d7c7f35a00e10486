//! Serves CalDAV and CardDAV on the same listener. This module authenticates requests, and the DAV
//! router authorises them.

use axum::{
    Router,
    extract::{Request, State},
    http::Uri,
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Authenticator, Service};
use posthouse_directory::Directory;
use tower::ServiceExt;
use tower_http::compression::CompressionLayer;

use crate::{headers, protocol_auth::ProtocolAuth};

/// The path to which DAV requests for the root are rewritten.
const DAV_ROOT: &str = "/dav/";

/// Merges the DAV routes with the web UI. A request to `dav` carries a
/// [`posthouse_auth::Identity`] if Basic, Negotiate or NTLM has authenticated it.
pub fn with_dav(web_ui: Router, dav: Router, auth: Authenticator, directory: Directory) -> Router {
    let dav = ProtocolAuth { auth, directory, service: Service::Dav, audit_name: "DAV" }
        .protect(dav)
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
