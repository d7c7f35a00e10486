//! NT hashes of local users: optional, and sealed, because a hash is as good as the password.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Account, AccountId, Change, key};
use serde::{Deserialize, Serialize};

use super::crypto::{self, Key};
use crate::{
    credential::{fixed, put, verifier_of},
    ground::Ground,
    prove::password::text::Password,
};

/// The credential.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NtHash {
    /// MD4 of the password in UTF-16, sealed for its account; base64.
    sealed: String,
    /// Names the verifier of the password: with another one, the hash counts no longer.
    verifier: String,
}

fn context(account: AccountId) -> String {
    format!("nt_hash.{}", account.0)
}

/// The hash of a local password, if the setting says that hashes are kept.
pub(crate) fn make(ground: &Ground, password: &Password) -> Option<Key> {
    ground.people.flag(key::NTLM_LOCAL_HASHES).then(|| crypto::nt_hash(password.as_sent()))
}

/// Keeps the hash of an account's present password; without one, that of the password before goes.
pub(crate) fn keep(ground: &Ground, account: &Account, hash: Option<&Key>) -> Option<Change> {
    let Some(hash) = hash else {
        let kept = ground.credential::<NtHash>(account.id, fixed::NT_HASH);
        return kept.and_then(|_| put::<NtHash>(account.id, fixed::NT_HASH, None));
    };
    let sealed = ground.vault.seal(&context(account.id), hash.as_slice());
    let hash = NtHash { sealed: STANDARD.encode(sealed), verifier: verifier_of(account)? };
    put(account.id, fixed::NT_HASH, Some(&hash))
}

/// As the setting says, after a password was proven; `None` if nothing is missing.
pub(crate) fn complete(ground: &Ground, account: &Account, password: &Password) -> Option<Change> {
    let kept = ground.credential::<NtHash>(account.id, fixed::NT_HASH);
    let present = kept.is_some_and(|kept| Some(kept.verifier) == verifier_of(account));
    match make(ground, password) {
        Some(_) if present => None,
        hash => keep(ground, account, hash.as_ref()),
    }
}

/// The hash of a local user's password, if one is kept and may be used.
pub(crate) fn hash_of(ground: &Ground, account: &Account) -> Option<Key> {
    if !ground.people.flag(key::NTLM_LOCAL_HASHES) {
        return None;
    }
    let kept = ground.credential::<NtHash>(account.id, fixed::NT_HASH)?;
    if kept.verifier != verifier_of(account)? {
        return None;
    }
    let sealed = STANDARD.decode(&kept.sealed).ok()?;
    let hash = ground.vault.unseal(&context(account.id), &sealed)?;
    Some(Key::new(<[u8; 16]>::try_from(hash.as_slice()).ok()?))
}
