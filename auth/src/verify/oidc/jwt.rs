//! Verifies the signature of a JSON Web Token (RFC 7515) with a provider's keys (RFC 7517).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde::{Deserialize, de::IgnoredAny};

use super::{Claims, rejected};
use crate::{AuthError, error::escaped};

/// Tokens in large organisations reach several KiB.
const MAX_TOKEN_LEN: usize = 32 * 1024;

/// A public key of the provider.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Jwk {
    kty: String,
    kid: Option<String>,
    r#use: Option<String>,
    n: String,
    e: String,
    x: String,
    y: String,
}

impl Jwk {
    fn verify(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> Option<()> {
        match (algorithm, self.kty.as_str()) {
            ("RS256", "RSA") => {
                // Some providers encode the modulus with a sign byte, which ring rejects.
                let n: Vec<u8> = decode(&self.n)?.into_iter().skip_while(|b| *b == 0).collect();
                let key = RsaPublicKeyComponents { n, e: decode(&self.e)? };
                key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature).ok()
            }
            ("ES256", "EC") => {
                let point = [vec![4], decode(&self.x)?, decode(&self.y)?].concat();
                let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point);
                key.verify(message, signature).ok()
            }
            _ => None,
        }
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

/// A token whose signature has not been verified yet.
pub(crate) struct Jwt<'a> {
    header: Header,
    signed: &'a str,
    claims: Claims,
    signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    pub(crate) fn parse(token: &'a str) -> Result<Self, AuthError> {
        let jwt = Self::split(token).ok_or_else(|| rejected("it is not a JSON Web Token"))?;
        match jwt.header.alg.as_str() {
            _ if jwt.header.crit.is_some() => Err(rejected("it requires an unknown extension")),
            "RS256" | "ES256" => Ok(jwt),
            "none" => Err(rejected("it is not signed")),
            other => Err(rejected(format!(
                "it is signed with {}; give the provider a signing key for RS256 or ES256",
                escaped(other)
            ))),
        }
    }

    fn split(token: &'a str) -> Option<Self> {
        let (signed, signature) =
            token.rsplit_once('.').filter(|_| token.len() <= MAX_TOKEN_LEN)?;
        let (header, claims) = signed.split_once('.')?;
        Some(Self {
            header: serde_json::from_slice(&decode(header)?).ok()?,
            signed,
            claims: serde_json::from_slice(&decode(claims)?).ok()?,
            signature: decode(signature)?,
        })
    }

    /// Returns whether one of `keys` has signed the token.
    pub(crate) fn is_signed_by(&self, keys: &[Jwk]) -> bool {
        let Header { alg, kid, .. } = &self.header;
        keys.iter()
            .filter(|key| key.r#use.as_deref().is_none_or(|purpose| purpose == "sig"))
            .filter(|key| kid.is_none() || key.kid == *kid)
            .any(|key| key.verify(alg, self.signed.as_bytes(), &self.signature).is_some())
    }

    pub(crate) fn verify(self, keys: &[Jwk]) -> Result<Claims, AuthError> {
        match self.is_signed_by(keys) {
            true => Ok(self.claims),
            false => Err(rejected("no key of the provider has signed it")),
        }
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}
