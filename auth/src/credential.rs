//! Credentials other than the password verifier (the stored password hash). Each is one document in
//! [`DocumentSpace::Credential`], keyed by the account id followed by the credential id.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Account, AccountId, DocumentSpace};
use ring::digest::{SHA256, digest};
use uuid::Uuid;

/// The id of a credential. A credential that exists at most once per account has a fixed id
/// ([`fixed`]).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct CredentialId(pub Uuid);

/// How often a mapped user's password had changed when a credential was created. Unlike a time, it
/// does not depend on any clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub(crate) struct PasswordGeneration(pub(crate) u64);

impl PasswordGeneration {
    pub(crate) fn is_first(&self) -> bool {
        self.0 == 0
    }
}

/// The ids of credentials that exist at most once per account. They must never be changed or
/// reused.
pub(crate) mod fixed {
    use uuid::Uuid;

    use super::CredentialId;

    const fn id(number: u128) -> CredentialId {
        CredentialId(Uuid::from_u128(number))
    }

    /// The encrypted NT hash of a local user's password.
    pub(crate) const NT_HASH: CredentialId = id(1);
    /// The encrypted SCRAM-SHA-256 keys.
    pub(crate) const SCRAM_SHA_256: CredentialId = id(2);
    /// The second factor for web logins.
    pub(crate) const TOTP: CredentialId = id(3);
    /// The account's session epoch, a counter that is incremented to end all its sessions.
    pub(crate) const SESSIONS: CredentialId = id(5);
    /// The metadata and history of a local password.
    pub(crate) const PASSWORD: CredentialId = id(6);
    /// The report that a mapped user's password was stolen.
    pub(crate) const REPORTED: CredentialId = id(7);
    /// The last password with which a user of Open Directory signed in.
    pub(crate) const OBSERVED: CredentialId = id(8);
    /// The highest fixed id. Random ids are greater.
    pub(crate) const MAX_FIXED: u128 = 255;
}

/// Returns the document key of a credential.
pub(crate) fn document_key(account: AccountId, id: CredentialId) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), id.0.as_bytes()].concat()
}

/// Extracts the credential id from a document key.
pub(crate) fn credential_id(key: &[u8]) -> Option<CredentialId> {
    let id: [u8; 16] = key.get(16..)?.try_into().ok()?;
    Some(CredentialId(Uuid::from_bytes(id)))
}

/// Splits a document key into account id and credential id. Returns `None` for a credential with a
/// fixed id.
pub(crate) fn parse_random_key(key: &[u8]) -> Option<(AccountId, CredentialId)> {
    let id = credential_id(key).filter(|id| id.0.as_u128() > fixed::MAX_FIXED)?;
    let account: [u8; 16] = key.get(..16)?.try_into().ok()?;
    Some((AccountId(Uuid::from_bytes(account)), id))
}

/// Returns the change that stores a credential, or removes it if `value` is `None`.
pub(crate) fn put_credential<T: serde::Serialize>(
    account: AccountId,
    id: CredentialId,
    value: Option<&T>,
) -> Option<posthouse_directory::Change> {
    let value = match value {
        Some(value) => Some(serde_json::to_string(value).ok()?),
        None => None,
    };
    let key = document_key(account, id);
    Some(posthouse_directory::Change::PutDocument { space: DocumentSpace::Credential, key, value })
}

/// Returns a hash that identifies the account's password verifier without revealing it. Everything
/// derived from a password becomes invalid when this hash changes.
pub(crate) fn verifier_hash(account: &Account) -> Option<Vec<u8>> {
    let verifier = account.user()?.password.as_ref()?;
    Some(digest(&SHA256, verifier.0.as_bytes()).as_ref().to_vec())
}

/// Returns [`verifier_hash`] in base64, for use in documents.
pub(crate) fn verifier_hash_base64(account: &Account) -> Option<String> {
    verifier_hash(account).map(|hash| STANDARD.encode(hash))
}
