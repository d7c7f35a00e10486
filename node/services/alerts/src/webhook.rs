//! Sends the HTTP requests of webhooks and heartbeats. The URL is a secret, so no error contains
//! any part of it or of the response, which may echo it.

use std::time::Duration;

use hyper::{Request, Response, Uri, body::Incoming, header};
use posthouse_cluster::Timestamp;
use posthouse_mime::Date;
use posthouse_net::fetch::{self, FetchError};
use serde_json::Value;
use tokio::time::timeout;

use crate::SigningKey;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_URL_LEN: usize = 2048;
/// A longer `Retry-After` is shortened, so that a faulty server cannot disable a channel.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// The reason why a message was not accepted.
#[derive(Debug)]
pub(crate) struct SendError {
    pub(crate) reason: String,
    /// The minimum delay before the next attempt.
    pub(crate) retry_after: Duration,
}

impl From<String> for SendError {
    fn from(reason: String) -> Self {
        Self { reason, retry_after: Duration::ZERO }
    }
}

/// Checks the URL of a webhook or heartbeat. The error does not quote it.
pub fn validate_url(text: &str) -> Result<(), &'static str> {
    let url = text.parse::<Uri>().ok().filter(|_| text.len() <= MAX_URL_LEN);
    let url = url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
    let authority = url.as_ref().and_then(Uri::authority).filter(|it| !it.host().is_empty());
    match authority {
        Some(it) if it.as_str().contains('@') => Err("the URL must not contain a user name"),
        Some(it) if it.as_str() == it.host() || it.port_u16().is_some() => Ok(()),
        _ => Err("enter a valid URL that begins with https:// or http://"),
    }
}

/// Posts `body` or, if there is none, sends a GET request. `signer` has the id of the message.
pub(crate) async fn send(
    url: &str,
    body: Option<Value>,
    signer: Option<(&SigningKey, &str)>,
    now: Timestamp,
) -> Result<(), SendError> {
    let url: Uri = url.parse().map_err(|_| "the stored URL is invalid".to_owned())?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let response = match timeout(REQUEST_TIMEOUT, request(&url, body, signer, now)).await {
        Ok(Ok(response)) => response,
        // A certificate error names the host.
        Ok(Err(error)) => {
            let cause = error.to_string().replace(host, "[host]");
            return Err(format!("the request failed: {cause}").into());
        }
        Err(_) => return Err("the request timed out".to_owned().into()),
    };
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let mut reason = format!("the server responded with {status}");
    if status.is_redirection() {
        reason += ", and redirects are refused: enter the final URL";
    }
    let retry_after = response.headers().get(header::RETRY_AFTER);
    let retry_after = retry_after.and_then(|value| parse_retry_after(value.to_str().ok()?, now));
    Err(SendError { reason, retry_after: retry_after.unwrap_or_default() })
}

async fn request(
    url: &Uri,
    body: Option<Value>,
    signer: Option<(&SigningKey, &str)>,
    now: Timestamp,
) -> Result<Response<Incoming>, FetchError> {
    let request = match body {
        Some(body) => {
            let body = body.to_string();
            let mut request = Request::post(url).header(header::CONTENT_TYPE, "application/json");
            let signature = signer.map(|(key, id)| key.headers(id, now, &body));
            for (name, value) in signature.into_iter().flatten() {
                request = request.header(name, value);
            }
            request.body(body)?
        }
        None => Request::get(url).body(String::new())?,
    };
    fetch::send(request, "").await
}

/// Converts a number of seconds or a date (RFC 9110 §10.2.3) to a delay.
fn parse_retry_after(value: &str, now: Timestamp) -> Option<Duration> {
    let until_date =
        || u64::try_from(Date::parse(value)?.seconds()).ok()?.checked_sub(now.seconds());
    let seconds = value.trim().parse().ok().or_else(until_date)?;
    Some(Duration::from_secs(seconds).min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_bounded_delay_or_a_date() {
        for (value, seconds) in [
            ("120", Some(120)),
            ("999999999", Some(3600)),
            ("Thu, 01 Jan 1970 00:02:00 GMT", Some(60)),
            ("Thu, 01 Jan 1970 00:00:01 GMT", None),
            ("soon", None),
        ] {
            let expected = seconds.map(Duration::from_secs);
            assert_eq!(parse_retry_after(value, Timestamp(60_000)), expected, "{value}");
        }
    }

    #[test]
    fn only_http_urls_without_a_user_name_are_valid() {
        for url in ["https://a.test/b?c=d", "http://a.test:8080", "https://[2001:db8::1]:8443/"] {
            assert_eq!(validate_url(url), Ok(()), "{url}");
        }
        for url in ["", "a.test/b", "ftp://a.test/", "https://u:p@a.test/", "https://a.test:99999/"]
        {
            assert!(validate_url(url).is_err(), "{url}");
        }
    }
}
