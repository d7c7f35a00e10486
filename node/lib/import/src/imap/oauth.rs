//! Obtains an OAuth access token with the client credentials grant (RFC 6749 §4.4). Each connection
//! requests its own token, because a token lasts an hour and a run may last longer.

use bytes::Bytes;
use posthouse_net::percent::{NON_ALPHANUMERIC, utf8_percent_encode};
use posthouse_remote_storage::http::{HttpClient, Request, header};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::to_source_error;
use crate::SourceError;

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    access_token: Zeroizing<String>,
    error: String,
}

pub(super) async fn request_token(
    url: &str,
    [client, scope, secret]: [&str; 3],
) -> Result<Zeroizing<String>, SourceError> {
    let [client, scope, secret] =
        [client, scope, secret].map(|text| utf8_percent_encode(text, NON_ALPHANUMERIC));
    let form = format!(
        "grant_type=client_credentials&client_id={client}&scope={scope}&client_secret={secret}"
    );
    let request = Request::post(url)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Bytes::from(form))
        .map_err(|error| SourceError::Permanent(format!("{url}: {error}")))?;
    let response =
        HttpClient::new(url, None).map_err(to_source_error)?.send(request, 1 << 20).await;
    let response = response.map_err(to_source_error)?;
    let granted: TokenResponse = serde_json::from_slice(response.body()).unwrap_or_default();
    let (status, error) = (response.status(), granted.error.chars().take(60).collect::<String>());
    match status.as_u16() {
        200 if !granted.access_token.is_empty() => Ok(granted.access_token),
        429 | 500.. => Err(SourceError::Transient(format!("{url} responded with {status}"))),
        _ => Err(SourceError::Permanent(format!(
            "{url} did not issue an access token ({status}, {error}): check the tenant ID, \
             application ID and client secret"
        ))),
    }
}
