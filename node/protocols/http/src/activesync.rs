//! Serves Exchange ActiveSync on the same listener. This module authenticates requests and keeps
//! their connections open, and the ActiveSync router authorises them.

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, Uri},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Authenticator, Identity, Service};
use posthouse_directory::Directory;
use posthouse_store::Actor;
use tower::ServiceExt;

use crate::{
    Peer, deferred::defer, headers, layers::with_compression, protocol_auth::ProtocolAuth,
    with_response_layers,
};

/// The first segment of the endpoint's path (MS-ASHTTP §2.2.1.1.1).
pub(crate) const PATH_SEGMENT: &str = "Microsoft-Server-ActiveSync";

/// Adds the ActiveSync endpoint to `others`, outside their body limit and response timeout.
///
/// A request reaches `activesync` with the path `/Microsoft-Server-ActiveSync` and with the client's
/// [`std::net::IpAddr`] as an extension. It also carries an [`Identity`] if it is authenticated,
/// and its response is then [deferred](crate::resolve_deferred).
pub fn with_activesync(
    others: Router,
    activesync: Router,
    auth: Authenticator,
    directory: Directory,
) -> Router {
    let protocol =
        ProtocolAuth { auth, directory, service: Service::ActiveSync, audit_name: "ActiveSync" };
    let endpoint = Router::new().fallback(run).with_state(with_compression(activesync));
    others.layer(from_fn_with_state(with_response_layers(protocol.protect(endpoint)), dispatch))
}

/// Passes requests for the endpoint to its router. Clients vary the letter case of the path, and
/// some append a slash or `/default.eas`.
async fn dispatch(State(activesync): State<Router>, mut request: Request, next: Next) -> Response {
    let first_segment = request.uri().path().split('/').nth(1).unwrap_or_default();
    if !first_segment.eq_ignore_ascii_case(PATH_SEGMENT) {
        return next.run(request).await;
    }
    // A browser adds cached Basic credentials to a POST that another site triggers. That site cannot
    // add the version header, which distinguishes the requests of a Thunderbird add-on.
    if headers::has_foreign_origin(request.uri(), request.headers())
        && !request.headers().contains_key("ms-asprotocolversion")
        && request.method() != "OPTIONS"
    {
        return (StatusCode::FORBIDDEN, "cross-origin requests are not allowed\n").into_response();
    }
    let Some(uri) = with_canonical_path(request.uri()) else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    *request.uri_mut() = uri;
    activesync.oneshot(request).await.into_response()
}

fn with_canonical_path(uri: &Uri) -> Option<Uri> {
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("/{PATH_SEGMENT}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// Runs an authenticated request without its middleware and without the idle timeout, because a
/// Ping is silent for up to 59 minutes.
async fn run(State(activesync): State<Router>, peer: Peer, mut request: Request) -> Response {
    request.extensions_mut().insert(peer.address());
    if request.extensions().get::<Identity>().is_none() {
        return activesync.oneshot(request).await.into_response();
    }
    let (poll, actor) = (peer.long_polls.start(), Actor::current());
    defer(async move {
        let _poll = poll;
        actor.scope(activesync.oneshot(request)).await.into_response()
    })
}
