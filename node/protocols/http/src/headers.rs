//! Security headers and CSRF protection.

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header, uri::Authority},
    middleware::Next,
    response::Response,
};
use posthouse_api_types::CSRF_HEADER;

use crate::Problem;

/// The content security policy for everything other than pages. It allows nothing.
const API_POLICY: &str =
    "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

/// The content security policy for the service worker, which runs under the policy of its own
/// script and must fetch what it caches.
pub(crate) const WORKER_POLICY: &str =
    "default-src 'none'; connect-src 'self'; frame-ancestors 'none'";

/// The headers of every response. HSTS excludes subdomains, because they may be operated by others.
const SECURITY_HEADERS: [(HeaderName, &str); 7] = [
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::STRICT_TRANSPORT_SECURITY, "max-age=31536000"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    (
        HeaderName::from_static("permissions-policy"),
        "camera=(), microphone=(), geolocation=(), payment=(), usb=()",
    ),
];

/// Returns the content security policy of the web UI. Only the styles that the component library
/// generates at run time carry the nonce.
pub(crate) fn page_policy(nonce: &str) -> String {
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-{nonce}'; \
         img-src 'self' data:; font-src 'self'; connect-src 'self'; frame-src 'self'; worker-src 'self'; \
         manifest-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'"
    )
}

/// Adds the security headers that a response does not already have.
pub(crate) async fn add(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in SECURITY_HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static(API_POLICY));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

/// Returns the requested host name without its port. The client controls this value.
pub(crate) fn host(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let named = || headers.get(header::HOST)?.to_str().ok()?.parse::<Authority>().ok();
    uri.authority().cloned().or_else(named).map(|authority| authority.host().to_owned())
}

/// Rejects requests that a page of another origin made the browser send (CSRF).
pub(crate) fn check_same_origin(
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(), Problem> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("\0"));
    let site = text("sec-fetch-site");
    let host = uri.authority().map(|a| a.as_str()).or_else(|| text("host")).unwrap_or_default();
    let foreign_origin = text("origin").is_some_and(|origin| {
        origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://")) != Some(host)
    });
    let changes = !matches!(*method, Method::GET | Method::HEAD);
    let refused = matches!(site, Some("cross-site" | "same-site"))
        || (changes && (foreign_origin || text(CSRF_HEADER).is_none()));
    if refused {
        tracing::warn!(target: "security", %method, path = ?uri.path(), "request of another origin refused");
        return Err(Problem::forbidden("the request does not come from these pages")
            .remedy("Requests that change something carry the header X-Posthouse-Request: 1."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cross_origin_requests_are_rejected() {
        let ok = &[("x-posthouse-request", "1"), ("origin", "https://mail.example.test")][..];
        for (method, extra, allowed) in [
            ("GET", &[][..], true),
            ("GET", &[("sec-fetch-site", "none")], true),
            ("GET", &[("sec-fetch-site", "same-origin")], true),
            ("GET", &[("sec-fetch-site", "cross-site")], false),
            ("GET", &[("sec-fetch-site", "same-site")], false),
            ("POST", &[], false),
            ("POST", &[("origin", "https://mail.example.test")], false),
            ("POST", &[("x-posthouse-request", "1")], true),
            ("POST", ok, true),
            ("DELETE", ok, true),
            ("POST", &[("x-posthouse-request", "1"), ("origin", "https://evil.example")], false),
            ("POST", &[("x-posthouse-request", "1"), ("origin", "null")], false),
            (
                "POST",
                &[
                    ("x-posthouse-request", "1"),
                    ("origin", "https://mail.example.test.evil.example"),
                ],
                false,
            ),
            ("POST", &[("x-posthouse-request", "1"), ("sec-fetch-site", "cross-site")], false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("host", HeaderValue::from_static("mail.example.test"));
            for (name, value) in extra {
                headers.insert(*name, HeaderValue::from_static(value));
            }
            let uri = Uri::from_static("/api/v1/users");
            let result = check_same_origin(&method.parse().unwrap(), &uri, &headers);
            assert_eq!(result.is_ok(), allowed, "{method} {extra:?}");
        }
    }
}
