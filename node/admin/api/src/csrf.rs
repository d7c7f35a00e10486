//! Protects cookie-authenticated requests against cross-site request forgery (CSRF).

use axum::http::{HeaderMap, Method, Uri};
use posthouse_api_types::CSRF_HEADER;
use posthouse_http::headers::{has_foreign_origin, is_cross_site};

use crate::Problem;

/// Rejects requests that a page of another origin made the browser send (CSRF).
pub(crate) fn check_same_origin(
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<(), Problem> {
    let changes = !matches!(*method, Method::GET | Method::HEAD);
    let refused = is_cross_site(headers)
        || (changes && (has_foreign_origin(uri, headers) || !headers.contains_key(CSRF_HEADER)));
    if refused {
        tracing::warn!(target: "security", %method, path = ?uri.path(), "cross-origin request rejected");
        return Err(Problem::forbidden(
            "the request did not come from the admin console or webmail of this server",
        )
        .remedy("Requests that make changes must include the header X-Posthouse-Request: 1."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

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
