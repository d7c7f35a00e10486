//! Obtains OAuth access tokens with the client credentials grant (RFC 6749 §4.4).

use std::{
    error::Error,
    sync::{Arc, LazyLock},
    time::Duration,
};

use hyper::{Request, Response, Uri, body::Bytes, header};
use serde::Deserialize;
use serde_json::Value;
use tokio::{net::lookup_host, time::timeout};
use zeroize::Zeroizing;

use crate::{
    http::{self, HttpEndpoint},
    percent::{NON_ALPHANUMERIC, utf8_percent_encode},
    tls,
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RESPONSE_SIZE: usize = 1 << 20;

/// A bearer token.
pub struct AccessToken {
    pub value: Zeroizing<String>,
    /// The lifetime of the token, which is zero if the server does not state it.
    pub lifetime: Duration,
}

/// The reason why no token was issued. The message contains no secret.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// A later request may succeed.
    #[error("{0}")]
    Transient(String),
    /// The server rejected the client.
    #[error("{0}")]
    Permanent(String),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    access_token: Zeroizing<String>,
    /// RFC 6749 specifies a number, but Microsoft's v1 endpoint sends a string.
    expires_in: Value,
    error: String,
}

/// Requests a token from the token endpoint `url`, which is verified with the system's CAs.
pub async fn request_token(
    url: &str,
    [client_id, scope, secret]: [&str; 3],
) -> Result<AccessToken, TokenError> {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let form = format!(
        "grant_type=client_credentials&client_id={}&scope={}&client_secret={}",
        encode(client_id),
        encode(scope),
        encode(secret)
    );
    let response = timeout(REQUEST_TIMEOUT, post(url, form))
        .await
        .unwrap_or_else(|elapsed| Err(elapsed.into()))
        .map_err(|error| TokenError::Transient(format!("the request to {url} failed: {error}")))?;
    let granted: TokenResponse = serde_json::from_slice(response.body()).unwrap_or_default();
    let status = response.status();
    match status.as_u16() {
        200 if !granted.access_token.is_empty() => {
            let seconds = &granted.expires_in;
            let seconds = seconds.as_u64().or_else(|| seconds.as_str()?.parse().ok());
            let lifetime = Duration::from_secs(seconds.unwrap_or(0));
            Ok(AccessToken { value: granted.access_token, lifetime })
        }
        429 | 500.. => Err(TokenError::Transient(format!("{url} responded with {status}"))),
        _ => {
            // The error description is not quoted, because it may repeat the request.
            let code = granted.error.chars().take_while(|c| c.is_ascii_lowercase() || *c == '_');
            let code: String = code.take(60).collect();
            Err(TokenError::Permanent(format!(
                "{url} did not issue an access token ({status}, {code}): check the tenant ID, \
                 application ID and client secret"
            )))
        }
    }
}

async fn post(url: &str, form: String) -> Result<Response<Bytes>, Box<dyn Error + Send + Sync>> {
    // The configuration is built once, because loading the system's CAs is slow.
    static TLS: LazyLock<Result<Arc<rustls::ClientConfig>, String>> =
        LazyLock::new(|| tls::verifying(""));
    let url: Uri = url.parse()?;
    let authority = url.authority().ok_or("the URL has no host")?;
    let (tls, default_port) = match url.scheme_str() {
        Some("http") => (None, 80),
        _ => (Some((*TLS).clone()?), 443),
    };
    let server_name = authority.host().trim_matches(['[', ']']);
    let port = authority.port_u16().unwrap_or(default_port);
    let addresses: Vec<_> = lookup_host((server_name, port)).await?.collect();
    let mut request = Request::post(&url)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(form)?;
    http::set_origin_form(&mut request, authority.as_str().parse()?);
    let endpoint = HttpEndpoint { addresses: &addresses, connect_timeout: None, server_name, tls };
    let response = endpoint.send(request).await?;
    Ok(http::read_body(response, MAX_RESPONSE_SIZE, None).await?)
}
