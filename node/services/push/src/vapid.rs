//! The key with which the cluster identifies itself to push services (VAPID, RFC 8292).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_directory::{Actor, ChangeError};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use serde_json::json;

use crate::PushService;

const SECRET_NAME: &str = "push.vapid";
/// The lifetime of a token in seconds. Push services accept at most 24 hours.
const TOKEN_LIFETIME: u64 = 12 * 3600;

pub(crate) struct VapidKey(EcdsaKeyPair);

impl VapidKey {
    fn public_key(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0.public_key())
    }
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
        let contact = self.directory.client_host_name();
        let claims = json!({
            "aud": format!("https://{}", host.to_ascii_lowercase()),
            "exp": self.now().seconds() + TOKEN_LIFETIME,
            "sub": format!("https://{}", contact.as_ref().unwrap_or(&self.calendar.host)),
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
