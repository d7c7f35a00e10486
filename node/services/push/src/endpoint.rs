//! Validates the URL that a client supplies, and posts messages to it (RFC 8030 §5).

use std::{net::SocketAddr, time::Duration};

use hyper::{Request, Response, Uri, header};
use posthouse_filter::{
    addresses::is_public,
    public_host::{ip_literal, public_addresses},
};
use serde::{Deserialize, Serialize};

use crate::{ClientKeys, PushError, PushService};

const HTTPS_PORT: u16 = 443;
const MAX_URL_LEN: usize = 2048;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RETRY_AFTER_SECONDS: u64 = 86_400;

/// The destination of a subscription. The URL allows its holder to send to the device, so this type
/// must not implement `Debug`.
#[derive(Serialize, Deserialize)]
pub struct Endpoint {
    pub url: String,
    /// Without keys, messages are protected only by TLS.
    pub keys: Option<ClientKeys>,
}

/// The reason why a subscription could not be served.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The subscription has ended and must be removed.
    Gone,
    /// The attempt is repeated, but not before `retry_after`.
    Temporary { reason: String, retry_after: Duration },
    /// This message can never be delivered, but later ones may be.
    Rejected(String),
}

impl Failure {
    pub(crate) fn temporary(reason: impl std::fmt::Display) -> Self {
        Self::Temporary { reason: reason.to_string(), retry_after: Duration::ZERO }
    }
}

impl Endpoint {
    pub(crate) fn validate(&self) -> Result<(), PushError> {
        if self.host().is_none() {
            let reason = "the URL must use HTTPS on port 443 of a public host, without a user name";
            return Err(PushError::Invalid("url", reason));
        }
        if self.keys.as_ref().is_some_and(|keys| keys.encrypt(b"").is_none()) {
            let reason = "the keys must be a P-256 public key and a 16-byte secret in base64url";
            return Err(PushError::Invalid("keys", reason));
        }
        Ok(())
    }

    /// Returns the host if the URL is allowed. A name is checked each time it is resolved.
    fn host(&self) -> Option<String> {
        let uri: Uri = self.url.parse().ok()?;
        let authority = uri.authority()?;
        let is_allowed = self.url.len() <= MAX_URL_LEN
            && uri.scheme_str() == Some("https")
            && authority.port_u16().is_none_or(|port| port == HTTPS_PORT)
            && !authority.as_str().contains('@')
            && ip_literal(authority.host()).is_none_or(is_public);
        is_allowed.then(|| authority.host().to_owned())
    }
}

impl PushService {
    /// Posts a message, which the push service stores for `ttl` seconds if the device is offline.
    pub(crate) async fn post(
        &self,
        endpoint: &Endpoint,
        message: String,
        ttl: i64,
        urgency: &str,
    ) -> Result<(), Failure> {
        let host = endpoint.host().ok_or(Failure::Gone)?;
        let request = self.request(endpoint, &host, message, (ttl, urgency))?;
        let response = tokio::time::timeout(REQUEST_TIMEOUT, self.exchange(&host, request)).await;
        let response = response.unwrap_or_else(|_| Err("the request timed out".to_owned()));
        classify(&host, &response.map_err(|error| Failure::temporary(format!("{host}: {error}")))?)
    }

    fn request(
        &self,
        endpoint: &Endpoint,
        host: &str,
        message: String,
        (ttl, urgency): (i64, &str),
    ) -> Result<Request<Vec<u8>>, Failure> {
        let authorization = self.authorization(host);
        let authorization =
            authorization.ok_or_else(|| Failure::temporary("no VAPID key exists"))?;
        let request = Request::post(endpoint.url.as_str())
            .header(header::AUTHORIZATION, authorization)
            .header(header::CONTENT_TYPE, "application/json")
            .header("ttl", ttl.to_string())
            .header("urgency", urgency);
        let request = match &endpoint.keys {
            None => request.body(message.into_bytes()),
            Some(keys) => {
                let body = keys.encrypt(message.as_bytes());
                let body = body.ok_or_else(|| Failure::Rejected("it is too large".to_owned()))?;
                request.header(header::CONTENT_ENCODING, "aes128gcm").body(body)
            }
        };
        request.map_err(|error| Failure::Rejected(error.to_string()))
    }

    async fn exchange(
        &self,
        host: &str,
        request: Request<Vec<u8>>,
    ) -> Result<Response<()>, String> {
        let resolve = |name: String| self.client.resolve(name);
        let addresses = public_addresses(&self.directory, &self.calendar.host, host, resolve).await;
        if addresses.is_empty() {
            return Err("the host has no public address outside the cluster".to_owned());
        }
        // The setting may have changed since the watcher was woken.
        if !self.is_enabled() {
            return Err("Web Push is disabled".to_owned());
        }
        let addresses: Vec<SocketAddr> =
            addresses.into_iter().map(|address| SocketAddr::new(address, HTTPS_PORT)).collect();
        self.client.send(addresses, request).await
    }
}

fn classify(host: &str, response: &Response<()>) -> Result<(), Failure> {
    let reason = format!("{host} responded with {}", response.status());
    match response.status().as_u16() {
        200..=299 => Ok(()),
        404 | 410 => Err(Failure::Gone),
        408 | 429 | 500.. => {
            let value = response.headers().get(header::RETRY_AFTER);
            let seconds = value.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
            let retry_after =
                Duration::from_secs(seconds.unwrap_or(0).min(MAX_RETRY_AFTER_SECONDS));
            Err(Failure::Temporary { reason, retry_after })
        }
        _ => Err(Failure::Rejected(reason)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_decides_between_removal_retry_and_dropping_the_message() {
        let outcome = |status: u16| {
            let response = Response::builder().status(status).header("retry-after", "120");
            classify("push.example", &response.body(()).unwrap())
        };
        assert_eq!(outcome(201), Ok(()));
        assert_eq!([outcome(404), outcome(410)], [Err(Failure::Gone), Err(Failure::Gone)]);
        for status in [429, 503] {
            let Err(Failure::Temporary { retry_after, .. }) = outcome(status) else {
                panic!("{status} is not retried")
            };
            assert_eq!(retry_after.as_secs(), 120);
        }
        for status in [302, 413] {
            assert!(matches!(outcome(status), Err(Failure::Rejected(_))), "{status}");
        }
    }
}
