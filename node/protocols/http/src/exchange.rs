//! Serves Exchange ActiveSync and Exchange Web Services (EWS) on the same listener. This module
//! authenticates requests and keeps their connections open, and the router of each protocol
//! authorises them.
//!
//! Both endpoints are outside the body limit and the response timeout of the other routes. A request
//! reaches their router with the client's [`std::net::IpAddr`] as an extension. It also carries an
//! [`Identity`] if it is authenticated, and its response is then [deferred](crate::resolve_deferred).

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, Uri, header},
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

/// The first segment of the path of ActiveSync (MS-ASHTTP §2.2.1.1.1).
pub(crate) const ACTIVESYNC_SEGMENT: &str = "Microsoft-Server-ActiveSync";
pub(crate) const EWS_SEGMENT: &str = "EWS";
pub(crate) const EWS_PATH: &str = "/EWS/Exchange.asmx";

/// Describes the requests that belong to one protocol.
#[derive(Clone, Copy)]
struct Endpoint {
    service: Service,
    /// The first segment of the path, which clients send in any letter case.
    first_segment: &'static str,
    /// Returns the path that the router sees, or `None` if the requested one does not exist.
    canonical_path: fn(&str) -> Option<String>,
    /// Returns whether a page of another site can send these headers only after a CORS preflight,
    /// which the server never approves.
    needs_preflight: fn(&HeaderMap) -> bool,
}

/// Adds the ActiveSync endpoint to `others`. A request reaches `activesync` with the path
/// `/Microsoft-Server-ActiveSync`, although some clients append a slash or `/default.eas`.
pub fn with_activesync(
    others: Router,
    activesync: Router,
    auth: Authenticator,
    directory: Directory,
) -> Router {
    let endpoint = Endpoint {
        service: Service::ActiveSync,
        first_segment: ACTIVESYNC_SEGMENT,
        canonical_path: |_| Some(format!("/{ACTIVESYNC_SEGMENT}")),
        needs_preflight: |headers| headers.contains_key("ms-asprotocolversion"),
    };
    endpoint.mount(others, activesync, auth, directory)
}

/// Adds the EWS endpoint to `others`. A request reaches `ews` with the path `/EWS/Exchange.asmx`,
/// followed by any further segments as the client has sent them.
///
/// A response with the header `X-Accel-Buffering: no` is not compressed, so each part of a stream
/// is sent at once. A stream must send something every two minutes, and end when the node stops.
pub fn with_ews(others: Router, ews: Router, auth: Authenticator, directory: Directory) -> Router {
    let endpoint = Endpoint {
        service: Service::Ews,
        first_segment: EWS_SEGMENT,
        canonical_path: canonical_ews_path,
        needs_preflight: has_xml_body,
    };
    endpoint.mount(others, ews, auth, directory)
}

fn canonical_ews_path(path: &str) -> Option<String> {
    let (start, rest) = path.trim_end_matches('/').split_at_checked(EWS_PATH.len())?;
    let exists = start.eq_ignore_ascii_case(EWS_PATH) && (rest.is_empty() || rest.starts_with('/'));
    exists.then(|| format!("{EWS_PATH}{rest}"))
}

fn has_xml_body(headers: &HeaderMap) -> bool {
    let value = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = value.and_then(|value| value.split(';').next()).unwrap_or_default().trim();
    ["text/xml", "application/xml"].iter().any(|xml| xml.eq_ignore_ascii_case(media_type))
}

impl Endpoint {
    fn mount(
        self,
        others: Router,
        router: Router,
        auth: Authenticator,
        directory: Directory,
    ) -> Router {
        let service = self.service;
        let protocol = ProtocolAuth { auth, directory, service, audit_name: service.title() };
        let router = Router::new().fallback(run).with_state(with_compression(router));
        let router = with_response_layers(protocol.protect(router));
        others.layer(from_fn_with_state((self, router), dispatch))
    }
}

/// Passes requests for the endpoint to its router.
async fn dispatch(
    State((endpoint, router)): State<(Endpoint, Router)>,
    mut request: Request,
    next: Next,
) -> Response {
    let first_segment = request.uri().path().split('/').nth(1).unwrap_or_default();
    if !first_segment.eq_ignore_ascii_case(endpoint.first_segment) {
        return next.run(request).await;
    }
    // A browser adds cached Basic credentials to a POST that another site triggers. Thunderbird and
    // its add-ons send the headers of a browser too, but also one that such a site cannot add.
    if headers::has_foreign_origin(request.uri(), request.headers())
        && !(endpoint.needs_preflight)(request.headers())
        && request.method() != "OPTIONS"
    {
        return (StatusCode::FORBIDDEN, "cross-origin requests are not allowed\n").into_response();
    }
    let path = (endpoint.canonical_path)(request.uri().path());
    let Some(uri) = path.and_then(|path| with_path(request.uri(), &path)) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    *request.uri_mut() = uri;
    router.oneshot(request).await.into_response()
}

fn with_path(uri: &Uri, path: &str) -> Option<Uri> {
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{path}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// Runs an authenticated request without its middleware and without the idle timeout, because a
/// Ping is silent for up to 59 minutes.
async fn run(State(router): State<Router>, peer: Peer, mut request: Request) -> Response {
    request.extensions_mut().insert(peer.address());
    if request.extensions().get::<Identity>().is_none() {
        return router.oneshot(request).await.into_response();
    }
    let (poll, actor) = (peer.long_polls.start(), Actor::current());
    defer(async move {
        let _poll = poll;
        actor.scope(router.oneshot(request)).await.into_response()
    })
}
