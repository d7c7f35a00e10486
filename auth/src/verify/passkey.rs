//! Passkeys (Web Authentication Level 2, §7). Attestation is not requested, so the web UI extracts
//! the public key and the server parses no CBOR.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Document, DocumentSpace};
use ring::{
    digest::{SHA256, digest},
    signature::{self, UnparsedPublicKey, VerificationAlgorithm},
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use x509_parser::{prelude::FromDer, x509::SubjectPublicKeyInfo};
use zeroize::Zeroizing;

use crate::{AuthError, credential::PasswordGeneration};

/// The supported COSE algorithms in order of preference: ES256, EdDSA and RS256.
pub const PASSKEY_ALGORITHMS: [i32; 3] = [-7, -8, -257];
/// The flags "user present" and "user verified". The latter makes a passkey two factors.
const REQUIRED_FLAGS: u8 = 0b101;
const MAX_CREDENTIAL_ID_LEN: usize = 1023;
const MAX_PUBLIC_KEY_LEN: usize = 2048;

/// A registered passkey.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Passkey {
    pub name: String,
    /// The host name for which the passkey works, which is the relying party ID.
    pub host: String,
    pub credential_id: Vec<u8>,
    pub created: Timestamp,
    algorithm: i32,
    /// A SubjectPublicKeyInfo in DER.
    public_key: Vec<u8>,
    /// It advances when the passkey is used together with a later password.
    #[serde(default, skip_serializing_if = "PasswordGeneration::is_first")]
    pub(crate) password_generation: PasswordGeneration,
    /// Whether the local password has been reset since the passkey was last used with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) needs_password: bool,
}

impl Document for Passkey {
    const SPACE: DocumentSpace = DocumentSpace::Passkey;
    /// The account and the id of the passkey.
    type Key = (Uuid, Uuid);
}

/// The fields that every response of an authenticator has.
pub struct AuthenticatorResponse {
    pub credential_id: Vec<u8>,
    pub client_data: Vec<u8>,
    pub authenticator_data: Vec<u8>,
}

/// The response to the creation of a passkey.
pub struct PasskeyRegistration {
    pub response: AuthenticatorResponse,
    pub algorithm: i32,
    /// A SubjectPublicKeyInfo in DER.
    pub public_key: Vec<u8>,
}

/// The response to a sign-in with a passkey.
pub struct PasskeyAssertion {
    pub response: AuthenticatorResponse,
    /// The id of the account, as the authenticator has stored it.
    pub user_handle: Vec<u8>,
    pub signature: Vec<u8>,
    /// The account password, if the user has entered it. A passkey needs it once after each reset,
    /// and after each change in an external directory.
    pub password: Zeroizing<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClientData {
    r#type: String,
    challenge: String,
    origin: String,
    #[serde(default)]
    cross_origin: bool,
}

pub(crate) fn rejected(reason: &str) -> AuthError {
    AuthError::Passkey(reason.to_owned())
}

impl AuthenticatorResponse {
    /// Checks that a verified user has performed `ceremony` for `host`, and returns the challenge.
    /// Any port is accepted, because the admin console has one of its own.
    pub(crate) fn challenge(&self, ceremony: &str, host: &str) -> Result<String, AuthError> {
        let client = serde_json::from_slice::<ClientData>(&self.client_data).ok();
        let client = client.filter(|client| client.r#type == ceremony);
        let client = client.ok_or_else(|| rejected("the client data is invalid"))?;
        let origin_host =
            client.origin.strip_prefix("https://").and_then(|it| it.split(':').next());
        let host_hash = digest(&SHA256, host.as_bytes());
        let rest = self.authenticator_data.strip_prefix(host_hash.as_ref());
        match rest.filter(|_| origin_host == Some(host) && !client.cross_origin) {
            Some([flags, ..]) if flags & REQUIRED_FLAGS == REQUIRED_FLAGS => Ok(client.challenge),
            Some(_) => Err(rejected("the authenticator did not verify the user")),
            None => Err(rejected("it was used on another site")),
        }
    }
}

/// Returns the key in a SubjectPublicKeyInfo, if the algorithm is supported.
fn public_key(algorithm: i32, der: &[u8]) -> Option<UnparsedPublicKey<Vec<u8>>> {
    let algorithm: &'static dyn VerificationAlgorithm = match algorithm {
        -7 => &signature::ECDSA_P256_SHA256_ASN1,
        -8 => &signature::ED25519,
        -257 => &signature::RSA_PKCS1_2048_8192_SHA256,
        _ => return None,
    };
    let (_, info) = SubjectPublicKeyInfo::from_der(der).ok()?;
    Some(UnparsedPublicKey::new(algorithm, info.subject_public_key.data.to_vec()))
}

impl Passkey {
    pub(crate) fn new(
        name: &str,
        host: &str,
        registration: PasskeyRegistration,
        created: Timestamp,
    ) -> Result<Self, AuthError> {
        let PasskeyRegistration { response, algorithm, public_key: der } = registration;
        let credential_id = response.credential_id;
        if credential_id.len() > MAX_CREDENTIAL_ID_LEN
            || der.len() > MAX_PUBLIC_KEY_LEN
            || public_key(algorithm, &der).is_none()
        {
            return Err(rejected("its type of key is not supported"));
        }
        let (name, host) = (name.to_owned(), host.to_owned());
        let password_generation = PasswordGeneration::default();
        Ok(Self {
            name,
            host,
            credential_id,
            created,
            algorithm,
            public_key: der,
            password_generation,
            needs_password: false,
        })
    }

    /// Verifies the signature. The signature counter is ignored, because synchronised passkeys do
    /// not maintain it.
    pub(crate) fn verify(&self, assertion: &PasskeyAssertion) -> Result<(), AuthError> {
        let AuthenticatorResponse { client_data, authenticator_data, .. } = &assertion.response;
        let message = [authenticator_data, digest(&SHA256, client_data).as_ref()].concat();
        public_key(self.algorithm, &self.public_key)
            .and_then(|key| key.verify(&message, &assertion.signature).ok())
            .ok_or_else(|| rejected("the signature is invalid"))
    }
}
