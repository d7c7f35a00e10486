//! Caches the passwords of mapped users for use while their directory is unreachable. Each entry is
//! an Argon2id verifier of the last password that the directory accepted. It is encrypted and
//! replicated, and expires automatically.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, PasswordVerifier, key};
use rand::RngCore;
use ring::{
    digest::{SHA256, digest},
    hmac,
};

use crate::{
    ground::Ground,
    prove::password::{Local, options_of, source_of, text::Password},
    remember::proofs::Proofs,
};

const SPACE: &str = "cached-password";
/// How long a login waits for a verifier to be removed on all nodes.
const PATIENCE: Duration = Duration::from_secs(1);
/// The maximum number of accounts in each of this node's in-memory maps.
const MAX_REMEMBERED: usize = 65_536;

/// The verifier cache. It tracks which verifiers this node has stored recently by an HMAC tag. The
/// HMAC key is generated at startup and never leaves memory, so the tags are useless afterwards.
pub(crate) struct Cached {
    ground: Arc<Ground>,
    local: Arc<Local>,
    proofs: Arc<Proofs>,
    key: hmac::Key,
    fresh: Mutex<HashMap<AccountId, ([u8; 16], Timestamp)>>,
    /// The hashes of invalidated verifiers that could not be removed on all nodes.
    wrong: Mutex<HashMap<AccountId, Vec<u8>>>,
}

impl Cached {
    /// Creates the cache. Invalidating a verifier also removes the account from `auth_cache`.
    pub(crate) fn new(ground: Arc<Ground>, local: Arc<Local>, proofs: Arc<Proofs>) -> Self {
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let (fresh, wrong) = (Mutex::default(), Mutex::default());
        Self { ground, local, proofs, key, fresh, wrong }
    }

    /// Returns the lifetime of this account's verifier, from its source's options or else the
    /// global setting. Zero disables caching.
    fn age(&self, account: &Account) -> Duration {
        let options = source_of(&self.ground, account);
        let options = options.and_then(|source| options_of(&self.ground, &source).ok());
        // Caching is disabled if the source is missing or its options are unreadable.
        let Some(options) = options else { return Duration::ZERO };
        let of_all = || self.ground.people.integer(key::CACHED_PASSWORDS_HOURS);
        let hours = options.cached_passwords_hours.unwrap_or_else(of_all);
        Duration::from_secs(hours.saturating_mul(3_600))
    }

    /// Stores, in the background, a verifier for a password that the directory has accepted.
    pub(crate) fn keep(self: &Arc<Self>, account: &Arc<Account>, password: &Password) {
        let age = self.age(account);
        if age.is_zero() || !self.ground.people.can_change() {
            return;
        }
        let now = self.ground.now();
        let tag = hmac::sign(&self.key, password.as_sent().as_bytes());
        let mut short = [0; 16];
        short.copy_from_slice(tag.as_ref().get(..16).unwrap_or(&[0; 16]));
        {
            let mut fresh = self.fresh.lock();
            let known = fresh.get(&account.id);
            if known.is_some_and(|(tag, until)| *tag == short && *until > now) {
                return;
            }
            if fresh.len() >= MAX_REMEMBERED {
                fresh.clear();
            }
            fresh.insert(account.id, (short, now.after(age / 4)));
        }
        let (cached, id, password) = (self.clone(), account.id, password.clone());
        tokio::spawn(async move {
            let verifier = cached.local.hash(password.as_sent()).await;
            let kept = format!("{} {}", now.0, verifier.0);
            let sealed = cached.ground.vault.seal(&context(id), kept.as_bytes());
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: id.0.as_bytes().to_vec(),
                value: Some(sealed),
                expires: now.after(age),
                only_new: false,
            };
            let actor = Actor::System("sign-on".to_owned());
            if let Err(error) = cached.ground.people.change(actor, change).await {
                cached.fresh.lock().remove(&id);
                tracing::debug!(target: "debug", %error, "a verifier was not kept");
            }
        });
    }

    /// Returns whether a password matches the cached verifier, or `None` if there is no valid
    /// verifier.
    pub(crate) async fn fits(&self, account: &Account, password: &Password) -> Option<bool> {
        let age = self.age(account);
        if age.is_zero() {
            return None;
        }
        let sealed = self.ground.people.ephemeral(SPACE, account.id.0.as_bytes())?;
        if self.wrong.lock().get(&account.id) == Some(&hash(&sealed)) {
            return None;
        }
        let kept = self.ground.vault.unseal(&context(account.id), &sealed)?;
        let (made, verifier) = std::str::from_utf8(&kept).ok()?.split_once(' ')?;
        // The configured lifetime may have been reduced since the verifier was stored.
        if Timestamp(made.parse().ok()?).after(age) <= self.ground.now() {
            return None;
        }
        let verifier = PasswordVerifier(verifier.to_owned());
        self.local.verify(Some(&verifier), password).await.ok()
    }

    /// Invalidates the verifier after the password has changed or the directory has rejected the
    /// password or the account. This takes effect on this node immediately, even if it cannot be
    /// replicated.
    pub(crate) async fn forget(&self, account: AccountId) {
        self.fresh.lock().remove(&account);
        self.proofs.forget(account);
        let key = account.0.as_bytes().to_vec();
        let Some(sealed) = self.ground.people.ephemeral(SPACE, &key) else { return };
        {
            let mut wrong = self.wrong.lock();
            if wrong.len() >= MAX_REMEMBERED {
                wrong.clear();
            }
            wrong.insert(account, hash(&sealed));
        }
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key,
            value: None,
            expires: self.ground.now(),
            only_new: false,
        };
        let removed = self.ground.people.change(Actor::System("sign-on".to_owned()), change);
        match tokio::time::timeout(PATIENCE, removed).await {
            Ok(Ok(())) => drop(self.wrong.lock().remove(&account)),
            Ok(Err(error)) => {
                tracing::warn!(target: "warning", %error, "an old verifier is forgotten on this node only");
            }
            Err(_) => {
                tracing::warn!(target: "warning", "an old verifier is forgotten on this node only");
            }
        }
    }
}

fn hash(sealed: &[u8]) -> Vec<u8> {
    digest(&SHA256, sealed).as_ref().to_vec()
}

pub(crate) fn context(account: AccountId) -> String {
    format!("cached password {}", account.0)
}
