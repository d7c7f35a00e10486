//! NT hashes of local users. They are optional and stored encrypted, because an NT hash is
//! equivalent to the password.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Account, AccountId, Change, key};
use serde::{Deserialize, Serialize};

use super::crypto::{self, Key};
use crate::{
    context::AuthContext,
    credential::{fixed, put_credential, verifier_hash_base64},
    verify::password::text::Password,
};

/// The stored form of an NT hash.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NtHash {
    /// The MD4 hash of the UTF-16 password, encrypted for its account and encoded in base64.
    sealed: String,
    /// The hash of the password verifier. The NT hash is invalid once the verifier changes.
    verifier: String,
}

fn context(account: AccountId) -> String {
    format!("nt_hash.{}", account.0)
}

/// Computes the NT hash of a local password if the setting enables storing hashes.
pub(crate) fn derive(ctx: &AuthContext, password: &Password) -> Option<Key> {
    ctx.directory.flag(key::NTLM_LOCAL_HASHES).then(|| crypto::nt_hash(password.as_sent()))
}

/// Returns the change that stores the hash of the account's current password. If `hash` is `None`,
/// the change removes the previous hash.
pub(crate) fn store(ctx: &AuthContext, account: &Account, hash: Option<&Key>) -> Option<Change> {
    let Some(hash) = hash else {
        let stored = ctx.credential::<NtHash>(account.id, fixed::NT_HASH);
        return stored.and_then(|_| put_credential::<NtHash>(account.id, fixed::NT_HASH, None));
    };
    let sealed = ctx.vault.seal(&context(account.id), hash.as_slice());
    let hash = NtHash { sealed: STANDARD.encode(sealed), verifier: verifier_hash_base64(account)? };
    put_credential(account.id, fixed::NT_HASH, Some(&hash))
}

/// Returns the change that brings the stored hash in line with the setting after a password was
/// verified, or `None` if no change is needed.
pub(crate) fn backfill(
    ctx: &AuthContext,
    account: &Account,
    password: &Password,
) -> Option<Change> {
    let stored = ctx.credential::<NtHash>(account.id, fixed::NT_HASH);
    let is_current =
        stored.is_some_and(|stored| Some(stored.verifier) == verifier_hash_base64(account));
    match derive(ctx, password) {
        Some(_) if is_current => None,
        hash => store(ctx, account, hash.as_ref()),
    }
}

/// Returns the NT hash of a local user's password if one is stored and may be used.
pub(crate) fn stored_hash(ctx: &AuthContext, account: &Account) -> Option<Key> {
    if !ctx.directory.flag(key::NTLM_LOCAL_HASHES) {
        return None;
    }
    let stored = ctx.credential::<NtHash>(account.id, fixed::NT_HASH)?;
    if stored.verifier != verifier_hash_base64(account)? {
        return None;
    }
    let sealed = STANDARD.decode(&stored.sealed).ok()?;
    let hash = ctx.vault.unseal(&context(account.id), &sealed)?;
    Some(Key::new(<[u8; 16]>::try_from(hash.as_slice()).ok()?))
}
