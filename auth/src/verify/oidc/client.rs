//! The requests to the identity provider: discovery, keys and the exchange of a code.

use std::{sync::Arc, time::Duration};

use posthouse_net::egress::read_only;
use posthouse_net::fetch;
use serde::{Deserialize, de::DeserializeOwned};

use super::{OidcProvider, jwt::Jwk, rejected};
use crate::{AuthError, error::escaped};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the metadata and the keys are used before they are fetched again.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(3600);
/// The minimum interval between fetches, which anybody can trigger with a forged token.
pub(crate) const MIN_AGE: Duration = Duration::from_secs(10);

/// The provider's metadata (OpenID Connect Discovery §3) and its keys.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    issuer: String,
    /// AD FS uses a different issuer for access tokens.
    pub(crate) access_token_issuer: Option<String>,
    pub(crate) authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    #[serde(skip)]
    pub(crate) keys: Vec<Jwk>,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Jwk>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    id_token: String,
    error: String,
}

impl Metadata {
    /// Fetches and validates the metadata and the keys. The error is meant for an administrator.
    pub(crate) async fn fetch(provider: &OidcProvider) -> Result<Self, String> {
        let mut metadata: Self = get(&provider.discovery_url(), &provider.ca).await?;
        if metadata.issuer != provider.issuer {
            return Err(format!(
                "the provider calls its issuer {}; enter exactly that, with your tenant ID if it \
                 contains a placeholder",
                escaped(&metadata.issuer)
            ));
        }
        let Self { authorization_endpoint, token_endpoint, jwks_uri, .. } = &metadata;
        let endpoints = [authorization_endpoint, token_endpoint, jwks_uri];
        if !endpoints.iter().all(|url| url.starts_with("https://")) {
            return Err("an endpoint of the provider is missing or does not use HTTPS".to_owned());
        }
        metadata.keys = get::<KeySet>(jwks_uri, &provider.ca).await?.keys;
        Ok(metadata)
    }

    /// Exchanges an authorization code for an ID token (RFC 6749 §4.1.3).
    pub(crate) async fn redeem(
        &self,
        form: &[(&str, &str)],
        ca: &str,
    ) -> Result<String, AuthError> {
        let url = &self.token_endpoint;
        let response = read_only(fetch::read(url, form, ca, REQUEST_TIMEOUT)).await;
        let response =
            response.map_err(|error| AuthError::DirectoryDown(format!("{url}: {error}")))?;
        let granted: TokenResponse = serde_json::from_slice(response.body()).unwrap_or_default();
        if response.status().is_success() && !granted.id_token.is_empty() {
            return Ok(granted.id_token);
        }
        // The error description is not quoted, because it may repeat the request.
        let hint = match granted.error.as_str() {
            "invalid_client" => "the client secret is wrong or has expired",
            "invalid_grant" => "the code has expired or was already used",
            _ => "check the client's registration",
        };
        Err(rejected(format!("the provider issued no ID token ({}): {hint}", response.status())))
    }
}

async fn get<T: DeserializeOwned>(url: &str, ca: &str) -> Result<T, String> {
    let response = read_only(fetch::read(url, &[], ca, REQUEST_TIMEOUT)).await;
    let response = response.map_err(|error| format!("the request to {url} failed: {error}"))?;
    if !response.status().is_success() {
        return Err(format!("{url} responded with {}", response.status()));
    }
    serde_json::from_slice(response.body()).map_err(|_| format!("{url} sent an invalid document"))
}

struct CacheEntry {
    provider: OidcProvider,
    /// The monotonic time of the last fetch.
    fetched: Duration,
    result: Result<Arc<Metadata>, String>,
}

/// The metadata that this node fetched last. Concurrent logins share one fetch.
#[derive(Default)]
pub(crate) struct MetadataCache(tokio::sync::Mutex<Option<CacheEntry>>);

impl MetadataCache {
    /// Returns the metadata, which is fetched again if it is older than `max_age`. If that fails,
    /// the old metadata stays in use.
    pub(crate) async fn get(
        &self,
        provider: &OidcProvider,
        max_age: Duration,
        now: Duration,
    ) -> Result<Arc<Metadata>, AuthError> {
        let mut cached = self.0.lock().await;
        let old = cached.as_ref().filter(|entry| entry.provider == *provider);
        let is_fresh = |entry: &&CacheEntry| {
            now < entry.fetched + if entry.result.is_ok() { max_age } else { MIN_AGE }
        };
        if let Some(entry) = old.filter(is_fresh) {
            return entry.result.clone().map_err(AuthError::DirectoryDown);
        }
        let fallback = old.and_then(|entry| entry.result.clone().ok());
        let result = Metadata::fetch(provider).await.map(Arc::new).or_else(|error| {
            tracing::warn!(target: "warning", "cannot query the identity provider: {error}");
            fallback.ok_or(error)
        });
        *cached =
            Some(CacheEntry { provider: provider.clone(), fetched: now, result: result.clone() });
        result.map_err(AuthError::DirectoryDown)
    }

    /// Fills the cache without a request.
    #[cfg(test)]
    pub(crate) async fn preload(&self, provider: &OidcProvider, keys: Vec<Jwk>) {
        let result = Ok(Arc::new(Metadata { keys, ..Metadata::default() }));
        let fetched = Duration::MAX / 2;
        *self.0.lock().await = Some(CacheEntry { provider: provider.clone(), fetched, result });
    }
}
