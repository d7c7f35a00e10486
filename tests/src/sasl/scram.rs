//! A client for SCRAM-SHA-256 and SCRAM-SHA-256-PLUS (RFC 5802, RFC 7677).

use std::num::NonZeroU32;

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use ring::{digest, hmac, pbkdf2};

use super::SaslClient;

/// The client side of one exchange.
pub struct Scram {
    /// The gs2-header, including the authorization identity, such as `n,,` or
    /// `p=tls-exporter,a=boss,`.
    pub header: String,
    /// The channel binding data, which is empty if none is used.
    pub binding: Vec<u8>,
    /// The user name. It must not contain characters that need escaping.
    pub name: String,
    /// The password, in ASCII.
    pub password: String,
    /// The client nonce. It must not contain a comma.
    pub nonce: String,
    /// The expected server signature.
    pub signature: Option<Vec<u8>>,
}

impl Scram {
    pub fn new(header: &str, binding: Vec<u8>, name: &str, password: &str) -> Self {
        let nonce = format!("nonce-{:?}", std::time::Instant::now()).replace([',', ' '], "");
        let (name, password, header) = (name.to_owned(), password.to_owned(), header.to_owned());
        Self { header, binding, name, password, nonce, signature: None }
    }

    fn client_first_bare(&self) -> String {
        format!("n={},r={}", self.name, self.nonce)
    }

    fn client_final(&mut self, challenge: &str) -> Result<Vec<u8>> {
        let field = |key: &str| {
            let found = challenge.split(',').find_map(|part| part.strip_prefix(key));
            found.with_context(|| format!("no {key} in {challenge}"))
        };
        let (nonce, salt) = (field("r=")?, STANDARD.decode(field("s=")?)?);
        let rounds: NonZeroU32 = field("i=")?.parse()?;
        ensure!(nonce.starts_with(&self.nonce) && nonce.len() > self.nonce.len(), "{challenge}");
        let mut salted = [0; 32];
        let password = self.password.as_bytes();
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password, &mut salted);
        let sign = |key: &[u8], text: &[u8]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, key);
            hmac::sign(&key, text).as_ref().to_vec()
        };
        let client_key = sign(&salted, b"Client Key");
        let stored = digest::digest(&digest::SHA256, &client_key);
        let bound = STANDARD.encode([self.header.as_bytes(), &self.binding].concat());
        let message = format!("c={bound},r={nonce}");
        let signed = format!("{},{challenge},{message}", self.client_first_bare());
        let signature = sign(stored.as_ref(), signed.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        self.signature = Some(sign(&sign(&salted, b"Server Key"), signed.as_bytes()));
        Ok(format!("{message},p={}", STANDARD.encode(proof)).into_bytes())
    }
}

impl SaslClient for Scram {
    fn initial_response(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(format!("{}{}", self.header, self.client_first_bare()).into_bytes()))
    }

    fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        let text = std::str::from_utf8(challenge)?;
        match (&self.signature, text.strip_prefix("v=")) {
            (None, None) => self.client_final(text),
            (Some(expected), Some(got)) => {
                ensure!(
                    STANDARD.decode(got)? == *expected,
                    "the server does not know the password"
                );
                Ok(Vec::new())
            }
            _ => bail!("SCRAM came to {text}"),
        }
    }
}
