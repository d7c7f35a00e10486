//! Serves the responses to ACME http-01 challenges (RFC 8555 §8.3).

use std::future::ready;

use axum::{Router, extract::Path, http::StatusCode, routing::get};

/// Builds the route of the challenges. `lookup` returns the key authorization of a pending token.
pub fn acme_challenge_router(
    lookup: impl Fn(&str) -> Option<String> + Clone + Send + Sync + 'static,
) -> Router {
    let respond =
        move |Path(token): Path<String>| ready(lookup(&token).ok_or(StatusCode::NOT_FOUND));
    Router::new().route("/.well-known/acme-challenge/{token}", get(respond))
}
