//! A software passkey and an issuer of access tokens and ID tokens.

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_tests::{
    load::ApiClient,
    node::{PASSWORD, TestNode},
    sasl::{TlsChannel, http_request},
};
use ring::{
    digest::{SHA256, digest},
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair},
};
use serde_json::{Value, json};

use super::extract_json;
use crate::node::compatibility::identity_provider;

/// The DER encoding of an Ed25519 public key, up to the key itself (RFC 8410).
const ED25519_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) struct TokenIssuer {
    url: String,
    key: EcdsaKeyPair,
}

impl TokenIssuer {
    /// Starts the issuer and makes it the node's identity provider.
    pub(super) fn start(node: &TestNode) -> Result<Self> {
        let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let certificate = node.scratch().join("issuer.pem");
        let tls_key = node.scratch().join("issuer.key");
        std::fs::write(&certificate, tls.cert.pem())?;
        std::fs::write(&tls_key, tls.signing_key.serialize_pem())?;
        let pkcs8 = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_der();
        let key = EcdsaKeyPair::from_pkcs8(
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            &pkcs8,
            &SystemRandom::new(),
        )
        .unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let public = json!({ "kty": "EC", "kid": "1", "x": encode(x), "y": encode(y) });
        let url = identity_provider::start(&certificate, &tls_key, &[public])?;
        let command = format!(
            "auth oidc set --name Issuer --issuer {url} --client-id web --ca-file {} \
             --subject-claim sub --mail-audience posthouse --mail-scope mail --enabled true",
            certificate.display()
        );
        node.json(command.split(' '))?;
        Ok(Self { url, key })
    }

    pub(super) fn token(&self, subject: &str) -> String {
        self.sign(json!({ "aud": "posthouse", "scp": "mail", "sub": subject }))
    }

    /// Returns whether a web sign-in with OpenID Connect succeeds.
    pub(super) fn try_sign_in(&self, mut channel: TlsChannel, subject: &str) -> Result<bool> {
        let mut headers = vec!["X-Posthouse-Request: 1", "Content-Type: application/json"];
        let start = http_request(&mut channel, "POST /api/v1/session/oidc", &headers, "{}")?;
        ensure!(start.status == 200, "{start:?}");
        let redirect: Value = serde_json::from_str(&start.body)?;
        let url = redirect["url"].as_str().context("no URL")?;
        let parameter = |name: &str| url.split('&').find_map(|pair| pair.strip_prefix(name));
        let cookies = start.header("set-cookie");
        let flow = cookies.first().and_then(|value| value.split(';').next());
        let cookie = format!("Cookie: {}", flow.context("no cookie")?);
        headers.push(&cookie);
        let code = self.sign(json!({ "aud": "web", "nonce": parameter("nonce="), "sub": subject }));
        let body = json!({ "state": parameter("state="), "code": code }).to_string();
        Ok(http_request(&mut channel, "PUT /api/v1/session/oidc", &headers, &body)?.status == 200)
    }

    fn sign(&self, mut claims: Value) -> String {
        claims["iss"] = json!(self.url);
        claims["exp"] = json!(jiff::Timestamp::now().as_second() + 3600);
        let signed =
            format!("{}.{}", encode(r#"{"alg":"ES256","kid":"1"}"#), encode(claims.to_string()));
        format!(
            "{signed}.{}",
            encode(self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap())
        )
    }
}

pub(super) struct Passkey {
    key: Ed25519KeyPair,
    user_handle: Value,
}

fn post(web: &ApiClient, path: &str, body: &Value) -> Result<Value> {
    let (status, _, text) = web.request("POST", &format!("/api/v1/session/{path}"), Some(body))?;
    ensure!(status < 300, "{path}: {status} {text}");
    Ok(serde_json::from_str(extract_json(&text)?)?)
}

impl Passkey {
    pub(super) fn register(web: &ApiClient) -> Result<Self> {
        let request = post(web, "passkeys/challenge", &json!({ "password": PASSWORD }))?;
        let pkcs8 = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        let key = Ed25519KeyPair::from_pkcs8(pkcs8.as_ref()).unwrap();
        let public_key = encode([ED25519_PREFIX, key.public_key().as_ref()].concat());
        let passkey = Self { key, user_handle: request["user_handle"].clone() };
        let response = passkey.respond("webauthn.create", &request)["response"].take();
        let body = json!({ "name": "Key", "algorithm": -8, "public_key": public_key, "response": response });
        post(web, "passkeys", &body)?;
        Ok(passkey)
    }

    /// Returns the body of a sign-in request. `web` may be anybody's session.
    pub(super) fn assertion(&self, web: &ApiClient) -> Result<Value> {
        Ok(self.respond("webauthn.get", &post(web, "passkey", &json!({}))?))
    }

    fn respond(&self, kind: &str, request: &Value) -> Value {
        let host = request["host"].as_str().unwrap();
        let origin = format!("https://{host}");
        let client = json!({ "type": kind, "challenge": request["challenge"], "origin": origin })
            .to_string();
        // The user is present and verified, and there is no signature counter.
        let data = [digest(&SHA256, host.as_bytes()).as_ref(), &[5, 0, 0, 0, 0]].concat();
        let signed = [data.as_slice(), digest(&SHA256, client.as_bytes()).as_ref()].concat();
        json!({
            "response": {
                "credential_id": encode(self.key.public_key()),
                "client_data": encode(client),
                "authenticator_data": encode(data),
            },
            "user_handle": self.user_handle,
            "signature": encode(self.key.sign(&signed)),
        })
    }
}
