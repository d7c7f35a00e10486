//! The middleware that wraps the admin API, the web UI and the routes beside them.

use std::time::Duration;

use axum::{
    Router,
    extract::{DefaultBodyLimit, Request},
    http::{Extensions, HeaderMap, StatusCode, Version},
    middleware,
    response::Response,
};
use tower_http::{
    compression::{
        CompressionLayer,
        predicate::{DefaultPredicate, NotForContentType, Predicate},
    },
    timeout::{RequestBodyTimeoutLayer, TimeoutLayer},
};

use crate::{deferred, headers};

/// The maximum time until a response starts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum time between two reads of a request body.
const BODY_READ_TIMEOUT: Duration = Duration::from_secs(20);

/// The maximum time between two reads of a DAV or JMAP request body. Phones upload photos over poor
/// connections.
pub const UPLOAD_READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Limits request bodies to `max_body` bytes, and applies the request and response timeouts.
pub fn with_request_limits(router: Router, max_body: usize) -> Router {
    router
        .layer(DefaultBodyLimit::max(max_body))
        .layer(RequestBodyTimeoutLayer::new(BODY_READ_TIMEOUT))
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, RESPONSE_TIMEOUT))
}

/// Compresses responses, adds the security headers to them and counts them.
pub fn with_response_layers(router: Router) -> Router {
    with_compression(router)
        .layer(middleware::from_fn(headers::add))
        .layer(middleware::from_fn(count_responses))
}

pub(crate) fn with_compression(router: Router) -> Router {
    let compress =
        DefaultPredicate::new().and(NotForContentType::const_new("application/x-ndjson"));
    router.layer(CompressionLayer::new().compress_when(compress.and(may_be_buffered)))
}

/// Excludes a stream whose parts must arrive at once. Its header also tells nginx not to buffer it.
fn may_be_buffered(_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions) -> bool {
    headers.get("x-accel-buffering").is_none_or(|value| value != "no")
}

async fn count_responses(request: Request, next: middleware::Next) -> Response {
    let response = next.run(request).await;
    if !deferred::is_placeholder(&response) {
        count(&response);
    }
    response
}

pub(crate) fn count(response: &Response) {
    let class = match response.status().as_u16() {
        ..300 => "2xx",
        300..400 => "3xx",
        400..500 => "4xx",
        _ => "5xx",
    };
    metrics::counter!("posthouse_http_responses_total", "class" => class).increment(1);
}
