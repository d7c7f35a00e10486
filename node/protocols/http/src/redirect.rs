//! Redirects requests on port 80 to HTTPS.

use axum::{
    Router,
    extract::Request,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// Builds a router that redirects every request to the same path over HTTPS at `host`. The
/// request's own host name is never used, because the client controls it. `port` is omitted if it
/// is 443.
pub fn redirect_to_https(host: &str, port: u16) -> Router {
    let base =
        if port == 443 { format!("https://{host}") } else { format!("https://{host}:{port}") };
    Router::new().fallback(move |request: Request| {
        let base = base.clone();
        async move { redirect(&base, &request) }
    })
}

fn redirect(base: &str, request: &Request) -> Response {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    (StatusCode::PERMANENT_REDIRECT, [(header::LOCATION, format!("{base}{path}"))]).into_response()
}
