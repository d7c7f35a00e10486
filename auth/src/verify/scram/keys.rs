//! The stored SCRAM-SHA-256 credential (RFC 5802 §3): salt, iteration count, StoredKey and
//! ServerKey. The keys are encrypted in a document of the account.
//!
//! The document identifies the password verifier from which it was derived, so any password change
//! invalidates it.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Account, AccountId, Change};
use rand::Rng;
use ring::{
    digest::{SHA256, digest},
    hmac, pbkdf2,
};
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use super::{message::HASH_LEN, mode::ScramMode};
use crate::{
    context::AuthContext,
    credential::{fixed, put_credential, verifier_hash_base64},
    verify::password::text::Password,
};

/// The iteration count for new keys. RFC 7677 §4 requires at least 4096, and the client bears the
/// cost at every login. Unknown names also receive this count, so changing it would make existing
/// keys distinguishable from unknown names until they are regenerated.
pub(crate) const ITERATIONS: u32 = 16_384;
/// The accepted iteration counts. Fewer are insecure, and more would occupy a client for minutes.
const VALID_ITERATIONS: std::ops::RangeInclusive<u32> = 4_096..=1_000_000;
pub(crate) const SALT_LEN: usize = 16;

/// The stored form of the SCRAM keys.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StoredScramKeys {
    salt: String,
    iterations: u32,
    /// The encrypted StoredKey and ServerKey.
    sealed: String,
    /// The hash of the password verifier.
    verifier: String,
}

/// The SCRAM keys of a user, or dummy keys for a name that has none.
pub(crate) struct ScramKeys {
    pub(crate) salt: Vec<u8>,
    pub(crate) iterations: u32,
    pub(crate) stored: [u8; HASH_LEN],
    pub(crate) server: [u8; HASH_LEN],
}

impl Drop for ScramKeys {
    fn drop(&mut self) {
        self.stored.zeroize();
        self.server.zeroize();
    }
}

impl ScramKeys {
    /// Derives SaltedPassword, ClientKey, StoredKey and ServerKey (§3).
    pub(crate) fn derive(password: &Password, salt: &[u8], iterations: u32) -> Option<Self> {
        let text = saslprep(password);
        let mut salted = Zeroizing::new([0; HASH_LEN]);
        let rounds = iterations.try_into().ok()?;
        let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(algorithm, rounds, salt, text.as_bytes(), &mut *salted);
        let client = hmac(&*salted, b"Client Key");
        let (stored, server) = (hash(&client), hmac(&*salted, b"Server Key"));
        Some(Self { salt: salt.to_vec(), iterations, stored, server })
    }

    /// Loads the keys of the account's current password, if there are any.
    pub(crate) fn load(ctx: &AuthContext, account: &Account) -> Option<Self> {
        let document: StoredScramKeys = ctx.credential(account.id, fixed::SCRAM_SHA_256)?;
        if document.verifier != verifier_hash_base64(account)?
            || !VALID_ITERATIONS.contains(&document.iterations)
        {
            return None;
        }
        let salt = STANDARD.decode(&document.salt).ok().filter(|salt| !salt.is_empty())?;
        let sealed = STANDARD.decode(&document.sealed).ok()?;
        let keys = ctx.vault.unseal(&context(account.id), &sealed)?;
        let (stored, server) = keys.split_first_chunk::<HASH_LEN>()?;
        let server = server.try_into().ok()?;
        Some(Self { salt, iterations: document.iterations, stored: *stored, server })
    }

    /// Verifies the client proof, which is ClientKey XOR HMAC(StoredKey, AuthMessage) (§3), in
    /// constant time.
    pub(crate) fn verify_proof(&self, proof: &[u8; HASH_LEN], auth_message: &[u8]) -> bool {
        let mut client = hmac(&self.stored, auth_message);
        client.iter_mut().zip(proof).for_each(|(key, proof)| *key ^= proof);
        subtle::ConstantTimeEq::ct_eq(&hash(&client)[..], &self.stored[..]).into()
    }

    /// Computes the ServerSignature, which proves to the client that the server knows its keys.
    pub(crate) fn server_signature(&self, auth_message: &[u8]) -> [u8; HASH_LEN] {
        hmac(&self.server, auth_message)
    }
}

/// Derives the keys for a new local password, unless SCRAM is disabled.
pub(crate) fn local_keys(ctx: &AuthContext, password: &Password) -> Option<ScramKeys> {
    if ScramMode::from_settings(ctx) == ScramMode::Never {
        return None;
    }
    let mut salt = [0; SALT_LEN];
    rand::rng().fill_bytes(&mut salt);
    ScramKeys::derive(password, &salt, ITERATIONS)
}

/// Returns the change that stores the keys of the account's current password. If `keys` is `None`,
/// the change removes the previous keys.
pub(crate) fn store(
    ctx: &AuthContext,
    account: &Account,
    keys: Option<&ScramKeys>,
) -> Option<Change> {
    let Some(keys) = keys else {
        let document: Option<StoredScramKeys> = ctx.credential(account.id, fixed::SCRAM_SHA_256);
        return document.and_then(|_| {
            put_credential::<StoredScramKeys>(account.id, fixed::SCRAM_SHA_256, None)
        });
    };
    let both = Zeroizing::new([keys.stored, keys.server].concat());
    let document = StoredScramKeys {
        salt: STANDARD.encode(&keys.salt),
        iterations: keys.iterations,
        sealed: STANDARD.encode(ctx.vault.seal(&context(account.id), &both)),
        verifier: verifier_hash_base64(account)?,
    };
    put_credential(account.id, fixed::SCRAM_SHA_256, Some(&document))
}

/// Returns the change that brings the stored keys in line with the setting after a password was
/// verified, or `None` if no change is needed.
pub(crate) fn backfill(
    ctx: &AuthContext,
    account: &Account,
    password: &Password,
) -> Option<Change> {
    if ScramMode::from_settings(ctx) != ScramMode::Never && has_keys(ctx, account) {
        return None;
    }
    store(ctx, account, local_keys(ctx, password).as_ref())
}

/// Returns whether keys are stored for the current password, without decrypting them.
pub(crate) fn has_keys(ctx: &AuthContext, account: &Account) -> bool {
    let document: Option<StoredScramKeys> = ctx.credential(account.id, fixed::SCRAM_SHA_256);
    document.is_some_and(|document| {
        verifier_hash_base64(account).is_some_and(|verifier| verifier == document.verifier)
    })
}

/// Applies SASLprep (RFC 4013), as RFC 7677 requires. SASLprep covers only Unicode 3.2, so a
/// password that it rejects is used unchanged, as clients do.
fn saslprep(password: &Password) -> Zeroizing<String> {
    let text = password.as_sent();
    Zeroizing::new(stringprep::saslprep(text).map_or_else(|_| text.to_owned(), |t| t.into_owned()))
}

/// Returns the encryption context, which binds the keys to one account.
fn context(account: AccountId) -> String {
    format!("scram-sha-256:{}", account.0)
}

pub(crate) fn hmac(key: &[u8], message: &[u8]) -> [u8; HASH_LEN] {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message);
    fixed_len(tag.as_ref())
}

fn hash(bytes: &[u8]) -> [u8; HASH_LEN] {
    fixed_len(digest(&SHA256, bytes).as_ref())
}

fn fixed_len(bytes: &[u8]) -> [u8; HASH_LEN] {
    let mut out = [0; HASH_LEN];
    out.copy_from_slice(bytes);
    out
}
