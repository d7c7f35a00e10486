//! The key with which the cluster identifies itself to push services (VAPID, RFC 8292).

use std::iter::once;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_directory::{Actor, ChangeError, name::is_public};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use serde_json::json;

use crate::PushService;

const SECRET_NAME: &str = "push.vapid";
/// The lifetime of a token in seconds. Push services accept at most 24 hours.
const TOKEN_LIFETIME: u64 = 12 * 3600;
/// How long a token is reused, in seconds. Apple asks for at most one new token an hour.
const TOKEN_REUSE: u64 = 2 * 3600;
/// The maximum number of cached tokens. Clients can name any host as their push service.
const MAX_CACHED_TOKENS: usize = 1_024;

pub(crate) struct VapidKey(EcdsaKeyPair);

impl VapidKey {
    fn public_key(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0.public_key())
    }
}

struct CachedToken {
    /// The time of signing, in seconds since the Unix epoch.
    issued: u64,
    header: String,
}

/// The current `Authorization` header for each push service.
#[derive(Default)]
pub(crate) struct TokenCache(Mutex<Cache<String, CachedToken, MAX_CACHED_TOKENS>>);

impl TokenCache {
    fn get_or_sign(
        &self,
        host: &str,
        now: u64,
        sign: impl FnOnce() -> Option<String>,
    ) -> Option<String> {
        let mut tokens = self.0.lock();
        // A token from the future was signed under a wrong clock, and may expire too late.
        let is_current =
            |token: &&CachedToken| (token.issued..token.issued + TOKEN_REUSE).contains(&now);
        if let Some(token) = tokens.get(host).filter(is_current) {
            return Some(token.header.clone());
        }
        let header = sign()?;
        tokens.insert(host.to_owned(), CachedToken { issued: now, header: header.clone() });
        Some(header)
    }
}

/// Returns the postmaster's URI, in a public domain if there is one. Apple rejects a contact in a
/// domain such as `corp.local`.
fn contact<'a>(primary: &str, mut domains: impl Iterator<Item = &'a str>) -> String {
    let other = if is_public(primary) { None } else { domains.find(|name| is_public(name)) };
    format!("mailto:postmaster@{}", other.unwrap_or(primary))
}

impl PushService {
    /// Returns the public VAPID key in base64url, or `None` while Web Push is disabled.
    pub fn application_server_key(&self) -> Option<String> {
        if self.is_enabled() { self.key().map(VapidKey::public_key) } else { None }
    }

    /// Generates the key unless it exists. It is never replaced, because push services bind each
    /// subscription to it.
    pub(crate) async fn ensure_key(&self) -> Result<(), ChangeError> {
        if self.key().is_some() {
            return Ok(());
        }
        let key =
            EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new())
                .map_err(|_| ChangeError::Unavailable("cannot generate a VAPID key".to_owned()))?;
        let actor = Actor::System("VAPID key generation".to_owned());
        self.auth.put_secret_if_absent(actor, SECRET_NAME, key.as_ref()).await
    }

    /// Returns the `Authorization` header for a request to the push service at `host`.
    pub(crate) fn authorization(&self, host: &str) -> Option<String> {
        let host = host.to_ascii_lowercase();
        let now = self.now().seconds();
        self.vapid_tokens.get_or_sign(&host, now, || self.sign(&host, now))
    }

    fn sign(&self, host: &str, now: u64) -> Option<String> {
        let domains = self.directory.domains();
        let names = domains.iter().flat_map(|domain| once(&domain.name).chain(&domain.aliases));
        let claims = json!({
            "aud": format!("https://{host}"),
            "exp": now + TOKEN_LIFETIME,
            "sub": contact(&self.directory.cluster_name(), names.map(String::as_str)),
        });
        let header = URL_SAFE_NO_PAD.encode(r#"{"typ":"JWT","alg":"ES256"}"#);
        let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let key = self.key()?;
        let signature = key.0.sign(&SystemRandom::new(), signed.as_bytes()).ok()?;
        Some(format!(
            "vapid t={signed}.{}, k={}",
            URL_SAFE_NO_PAD.encode(signature),
            key.public_key()
        ))
    }

    fn key(&self) -> Option<&VapidKey> {
        if let Some(key) = self.vapid_key.get() {
            return Some(key);
        }
        let (pkcs8, random) = (self.auth.secret(SECRET_NAME)?, SystemRandom::new());
        let pair =
            EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &pkcs8, &random).ok()?;
        Some(self.vapid_key.get_or_init(|| VapidKey(pair)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_reused_for_its_host_until_it_is_old_or_the_clock_goes_back() {
        let cache = TokenCache::default();
        for (host, now, issued) in [
            ("a.test", 100, 100),
            ("a.test", 3_700, 100),
            ("b.test", 3_700, 3_700),
            ("a.test", 7_300, 7_300),
            ("a.test", 50, 50),
        ] {
            let header = cache.get_or_sign(host, now, || Some(now.to_string()));
            assert_eq!(header, Some(issued.to_string()), "{host} at {now}");
        }
    }

    #[test]
    fn contact_prefers_a_public_domain() {
        for (primary, domains, expected) in [
            ("example.com", ["example.org", "example.com"], "example.com"),
            ("corp.local", ["corp.local", "example.org"], "example.org"),
            ("corp.local", ["corp.lan", "corp.local"], "corp.local"),
        ] {
            let uri = contact(primary, domains.into_iter());
            assert_eq!(uri, format!("mailto:postmaster@{expected}"));
        }
    }
}
