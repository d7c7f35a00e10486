//! The symmetric signatures of the Standard Webhooks specification.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_cluster::{Timestamp, env::Random};
use ring::hmac;
use zeroize::Zeroizing;

const PREFIX: &str = "whsec_";

/// The key with which the requests of one channel are signed.
pub struct SigningKey(hmac::Key);

impl SigningKey {
    /// Returns a new secret in the form that [`Self::parse`] and the receivers' libraries read.
    pub fn generate_secret(random: &dyn Random) -> String {
        let mut key = Zeroizing::new([0; 32]);
        random.fill(key.as_mut_slice());
        format!("{PREFIX}{}", STANDARD.encode(key.as_slice()))
    }

    /// Reads a secret. The error does not quote it.
    pub fn parse(secret: &str) -> Result<Self, &'static str> {
        let key = secret.strip_prefix(PREFIX).and_then(|key| STANDARD.decode(key).ok());
        match key.map(Zeroizing::new) {
            Some(key) if (24..=64).contains(&key.len()) => {
                Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &key)))
            }
            _ => Err("a signing secret is whsec_ followed by 24 to 64 random bytes in Base64"),
        }
    }

    /// Returns the header fields for an attempt to send the message `id`.
    pub(crate) fn headers(
        &self,
        id: &str,
        now: Timestamp,
        body: &str,
    ) -> [(&'static str, String); 3] {
        let seconds = now.seconds();
        let signature = hmac::sign(&self.0, format!("{id}.{seconds}.{body}").as_bytes());
        [
            ("webhook-id", id.to_owned()),
            ("webhook-timestamp", seconds.to_string()),
            ("webhook-signature", format!("v1,{}", STANDARD.encode(signature))),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are the test vector of the specification's Rust library.
    #[test]
    fn signature_matches_the_reference_implementation() {
        let key = SigningKey::parse(&format!("{PREFIX}C2FVsBQIhrscChlQIMV+b5sSYspob7oD")).unwrap();
        let body = r#"{"email":"test@example.com","username":"test_user"}"#;
        let [_, (_, timestamp), (_, signature)] =
            key.headers("msg_27UH4WbU6Z5A5EzD8u03UvzRbpk", Timestamp(1_649_367_553_999), body);
        assert_eq!(timestamp, "1649367553");
        assert_eq!(signature, "v1,tZ1I4/hDygAJgO5TYxiSd6Sd0kDW6hPenDe+bTa3Kkw=");
    }

    #[test]
    fn secret_has_the_prefix_and_24_to_64_bytes() {
        for (prefix, bytes, is_valid) in [
            (PREFIX, 23, false),
            (PREFIX, 24, true),
            (PREFIX, 64, true),
            (PREFIX, 65, false),
            ("", 32, false),
            ("whsec_!", 32, false),
        ] {
            let secret = format!("{prefix}{}", STANDARD.encode(vec![7_u8; bytes]));
            assert_eq!(SigningKey::parse(&secret).is_ok(), is_valid, "{secret}");
        }
    }
}
