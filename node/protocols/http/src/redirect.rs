//! Redirects requests on port 80 to HTTPS.

use axum::{
    Router,
    extract::Request,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

/// Builds a router that redirects every request to the same path over HTTPS, at the host name and
/// port that `target` returns. The request's own host name is never used, because the client
/// controls it. The port is omitted if it is 443.
pub fn redirect_to_https(
    target: impl Fn() -> (String, u16) + Clone + Send + Sync + 'static,
) -> Router {
    Router::new().fallback(move |request: Request| {
        let (host, port) = target();
        let base =
            if port == 443 { format!("https://{host}") } else { format!("https://{host}:{port}") };
        async move { redirect(&base, &request) }
    })
}

fn redirect(base: &str, request: &Request) -> Response {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let location = format!("{base}{path}").into_bytes();
    (StatusCode::PERMANENT_REDIRECT, [(header::LOCATION, location)]).into_response()
}
