//! What is kept for SCRAM-SHA-256 (RFC 5802 §3): salt, iterations, StoredKey, ServerKey. Sealed, in a document of the account.
//!
//! It belongs to one verifier of the password, which it names: however the password is changed, what was derived from the one
//! before is worth nothing from then on.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Account, AccountId, Change};
use rand::RngCore;
use ring::{
    digest::{SHA256, digest},
    hmac, pbkdf2,
};
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use super::{message::HASH_LEN, wanted::Wanted};
use crate::{
    credential::{fixed, put, verifier_of},
    ground::Ground,
    prove::password::text::Password,
};

/// What new keys are made with; RFC 7677 §4 asks for 4096 at least. The client pays for it at every sign-on. Names that nobody
/// has are answered with this number: with another one, keys made before would be told apart from them until they are made anew.
pub(crate) const ITERATIONS: u32 = 16_384;
/// Less is not believed, and more would keep a client busy for minutes.
const ITERATIONS_TAKEN: std::ops::RangeInclusive<u32> = 4_096..=1_000_000;
pub(crate) const SALT_LEN: usize = 16;

/// As it stands in the document.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Kept {
    salt: String,
    iterations: u32,
    /// StoredKey and ServerKey.
    sealed: String,
    /// Hash of the password's verifier.
    verifier: String,
}

/// Keys of somebody, or of nobody.
pub(crate) struct Keys {
    pub(crate) salt: Vec<u8>,
    pub(crate) iterations: u32,
    pub(crate) stored: [u8; HASH_LEN],
    pub(crate) server: [u8; HASH_LEN],
}

impl Drop for Keys {
    fn drop(&mut self) {
        self.stored.zeroize();
        self.server.zeroize();
    }
}

impl Keys {
    /// §3: SaltedPassword, ClientKey, StoredKey, ServerKey.
    pub(crate) fn derive(password: &Password, salt: &[u8], iterations: u32) -> Option<Self> {
        let text = prepared(password);
        let mut salted = Zeroizing::new([0; HASH_LEN]);
        let rounds = iterations.try_into().ok()?;
        let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(algorithm, rounds, salt, text.as_bytes(), &mut *salted);
        let client = hmac(&*salted, b"Client Key");
        let (stored, server) = (hash(&client), hmac(&*salted, b"Server Key"));
        Some(Self { salt: salt.to_vec(), iterations, stored, server })
    }

    /// Those of an account, if its present password has some.
    pub(crate) fn of(ground: &Ground, account: &Account) -> Option<Self> {
        let kept: Kept = ground.credential(account.id, fixed::SCRAM_SHA_256)?;
        if kept.verifier != verifier_of(account)? || !ITERATIONS_TAKEN.contains(&kept.iterations) {
            return None;
        }
        let salt = STANDARD.decode(&kept.salt).ok().filter(|salt| !salt.is_empty())?;
        let sealed = STANDARD.decode(&kept.sealed).ok()?;
        let keys = ground.vault.unseal(&context(account.id), &sealed)?;
        let (stored, server) = keys.split_first_chunk::<HASH_LEN>()?;
        let server = server.try_into().ok()?;
        Some(Self { salt, iterations: kept.iterations, stored: *stored, server })
    }

    /// §3: the proof is ClientKey XOR HMAC(StoredKey, AuthMessage). Constant time.
    pub(crate) fn accept(&self, proof: &[u8; HASH_LEN], auth_message: &[u8]) -> bool {
        let mut client = hmac(&self.stored, auth_message);
        client.iter_mut().zip(proof).for_each(|(key, proof)| *key ^= proof);
        subtle::ConstantTimeEq::ct_eq(&hash(&client)[..], &self.stored[..]).into()
    }

    /// What proves to the client that we know its keys.
    pub(crate) fn signature(&self, auth_message: &[u8]) -> [u8; HASH_LEN] {
        hmac(&self.server, auth_message)
    }
}

/// Keys for a new local password, unless settings say that there is no SCRAM.
pub(crate) fn local_keys(ground: &Ground, password: &Password) -> Option<Keys> {
    if Wanted::of(ground) == Wanted::Never {
        return None;
    }
    let mut salt = [0; SALT_LEN];
    rand::rng().fill_bytes(&mut salt);
    Keys::derive(password, &salt, ITERATIONS)
}

/// Keeps the keys of an account's present password; without any, those of the password before go.
pub(crate) fn keep(ground: &Ground, account: &Account, keys: Option<&Keys>) -> Option<Change> {
    let Some(keys) = keys else {
        let kept: Option<Kept> = ground.credential(account.id, fixed::SCRAM_SHA_256);
        return kept.and_then(|_| put::<Kept>(account.id, fixed::SCRAM_SHA_256, None));
    };
    let both = Zeroizing::new([keys.stored, keys.server].concat());
    let kept = Kept {
        salt: STANDARD.encode(&keys.salt),
        iterations: keys.iterations,
        sealed: STANDARD.encode(ground.vault.seal(&context(account.id), &both)),
        verifier: verifier_of(account)?,
    };
    put(account.id, fixed::SCRAM_SHA_256, Some(&kept))
}

/// As settings say, after a password was proven; `None` if nothing is missing.
pub(crate) fn complete(ground: &Ground, account: &Account, password: &Password) -> Option<Change> {
    if Wanted::of(ground) != Wanted::Never && has_keys(ground, account) {
        return None;
    }
    keep(ground, account, local_keys(ground, password).as_ref())
}

/// Whether there are keys of the present password; they are not opened.
pub(crate) fn has_keys(ground: &Ground, account: &Account) -> bool {
    let kept: Option<Kept> = ground.credential(account.id, fixed::SCRAM_SHA_256);
    kept.is_some_and(|kept| verifier_of(account).is_some_and(|verifier| verifier == kept.verifier))
}

/// RFC 7677 asks for SASLprep (RFC 4013). It knows no letters newer than Unicode 3.2: what it cannot prepare goes as it is, as
/// clients send it then.
fn prepared(password: &Password) -> Zeroizing<String> {
    let text = password.as_sent();
    Zeroizing::new(stringprep::saslprep(text).map_or_else(|_| text.to_owned(), |t| t.into_owned()))
}

/// Keys of one account are of no use in a document of another.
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
