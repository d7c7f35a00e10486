//! Obtains OAuth access tokens with the client credentials grant (RFC 6749 §4.4).

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::fetch;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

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
    let form = [
        ("grant_type", "client_credentials"),
        ("client_id", client_id),
        ("scope", scope),
        ("client_secret", secret),
    ];
    let response = fetch::read(url, &form, "", REQUEST_TIMEOUT)
        .await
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
