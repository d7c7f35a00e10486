//! The cache of OAuth access tokens for relay hosts. Providers throttle token requests, so
//! connections share a token.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::RelayOAuth;
use posthouse_net::oauth::request_token;
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

/// How long a failed request is not repeated, so that a full queue does not flood the endpoint.
const FAILURE_TTL: Duration = Duration::from_secs(30);
/// The maximum time for which a token is reused.
const MAX_TOKEN_TTL: Duration = Duration::from_secs(3600);

pub(super) type TokenResult = Result<Zeroizing<String>, String>;

/// The result of a token request and the monotonic time until which it is used. Concurrent
/// deliveries wait for the same request.
type SharedRequest = Arc<OnceCell<(TokenResult, Duration)>>;

/// The tokens by scope and encrypted client secret. The ciphertext is unique to a configured client.
#[derive(Default)]
pub(super) struct TokenCache(Mutex<HashMap<(String, Vec<u8>), SharedRequest>>);

impl TokenCache {
    pub(super) async fn get(
        &self,
        client: &RelayOAuth,
        secret: &str,
        now: Duration,
    ) -> TokenResult {
        let request = {
            let mut requests = self.0.lock();
            requests.retain(|_, request| request.get().is_none_or(|(_, until)| now < *until));
            let key = (client.scope.clone(), client.client_secret.clone());
            requests.entry(key).or_default().clone()
        };
        let fetch = || async {
            let form = [client.client_id.as_str(), client.scope.as_str(), secret];
            match request_token(&client.token_url, form).await {
                // The other half of the lifetime covers the wait for a free connection.
                Ok(token) => (Ok(token.value), now + (token.lifetime / 2).min(MAX_TOKEN_TTL)),
                Err(error) => (Err(error.to_string()), now + FAILURE_TTL),
            }
        };
        request.get_or_init(fetch).await.0.clone()
    }

    /// Removes a token that the relay host has rejected, so that the next attempt requests a new one.
    pub(super) fn remove(&self, rejected: &str) {
        self.0.lock().retain(|_, request| {
            !matches!(request.get(), Some((Ok(token), _)) if token.as_str() == rejected)
        });
    }
}
