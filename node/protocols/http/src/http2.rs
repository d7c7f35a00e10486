//! Hides the differences between HTTP/2 and HTTP/1.1 from the routers.

use axum::{
    extract::Request,
    http::{
        HeaderMap, HeaderValue,
        header::{COOKIE, HOST},
    },
    response::Response,
};

use crate::unread_body::discard_when_dropped;

/// The response extension that makes the listener reset the stream with `HTTP_1_1_REQUIRED`
/// (RFC 9113 §7). The client then repeats the request over HTTP/1.1.
#[derive(Clone, Copy)]
pub(crate) struct Http1Required;

/// Gives an HTTP/2 request the target and the header fields that it would have in HTTP/1.1.
pub(crate) fn normalise(request: Request) -> Request {
    let (mut parts, body) = request.into_parts();
    // `:authority` takes precedence over `Host` (RFC 9113 §8.3.1).
    if let Some(authority) = parts.uri.authority()
        && let Ok(host) = HeaderValue::from_str(authority.as_str())
    {
        parts.headers.insert(HOST, host);
    }
    if let Some(target) = parts.uri.path_and_query().cloned() {
        parts.uri = target.into();
    }
    join_cookies(&mut parts.headers);
    Request::from_parts(parts, discard_when_dropped(body))
}

/// Browsers send each cookie in a field of its own (RFC 9113 §8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let cookies: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if cookies.len() > 1
        && let Ok(joined) = HeaderValue::from_bytes(&cookies.join(&b"; "[..]))
    {
        headers.insert(COOKIE, joined);
    }
}

/// Converts a response with [`Http1Required`] to the error that resets its stream.
pub(crate) fn reset_if_required(response: Response) -> Result<Response, h2::Error> {
    match response.extensions().get::<Http1Required>() {
        Some(_) => Err(h2::Reason::HTTP_1_1_REQUIRED.into()),
        None => Ok(response),
    }
}
