//! Caches the passwords of mapped users for use while their directory is unreachable. Each entry is
//! an Argon2id verifier of the last password that the directory accepted. It is encrypted and
//! replicated, and expires automatically.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, PasswordVerifier, key};
use rand::Rng;
use ring::{
    digest::{SHA256, digest},
    hmac,
};

use crate::{
    context::AuthContext,
    state::auth_cache::AuthCache,
    verify::password::{Argon2Hasher, account_source, source_options, text::Password},
};

const SPACE: &str = "cached-password";
/// How long a login waits for a verifier to be removed on all nodes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of accounts whose password tags this node remembers.
const MAX_ENTRIES: usize = 65_536;

/// The verifier cache. To avoid storing a verifier at every login, it remembers an HMAC tag of each
/// password that this node has stored recently. The HMAC key is generated at startup and never
/// leaves memory, so the tags are useless once the process has exited.
pub(crate) struct VerifierCache {
    ctx: Arc<AuthContext>,
    hasher: Arc<Argon2Hasher>,
    auth_cache: Arc<AuthCache>,
    key: hmac::Key,
    fresh: Mutex<Cache<AccountId, ([u8; 16], Timestamp), MAX_ENTRIES>>,
    /// The hashes of invalidated verifiers that could not be removed on all nodes. None is
    /// evicted, because its verifier would then be accepted again.
    invalidated: Mutex<HashMap<AccountId, Vec<u8>>>,
}

impl VerifierCache {
    /// Creates the cache. Invalidating a verifier also removes the account from `auth_cache`.
    pub(crate) fn new(
        ctx: Arc<AuthContext>,
        hasher: Arc<Argon2Hasher>,
        auth_cache: Arc<AuthCache>,
    ) -> Self {
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let (fresh, invalidated) = (Mutex::default(), Mutex::default());
        Self { ctx, hasher, auth_cache, key, fresh, invalidated }
    }

    /// Returns the lifetime of this account's verifier, from its source's options or else the
    /// global setting. Zero disables caching.
    pub(crate) fn ttl(&self, account: &Account) -> Duration {
        let options = account_source(&self.ctx, account);
        let options = options.and_then(|source| source_options(&self.ctx, &source).ok());
        // Caching is disabled if the source is missing or its options are unreadable.
        let Some(options) = options else { return Duration::ZERO };
        let global_hours = || self.ctx.directory.integer(key::CACHED_PASSWORDS_HOURS);
        let hours = options.cached_passwords_hours.unwrap_or_else(global_hours);
        Duration::from_secs(hours.saturating_mul(3_600))
    }

    fn tag(&self, account: AccountId, password: &Password) -> [u8; 16] {
        let context = context(account, self.ctx.password_changes(account));
        let mut tag = hmac::Context::with_key(&self.key);
        [&context, "\n", password.as_sent()].iter().for_each(|part| tag.update(part.as_bytes()));
        tag.sign().as_ref().first_chunk().copied().unwrap_or_default()
    }

    /// Returns whether this node has recently stored a verifier of this password.
    pub(crate) fn is_fresh(&self, account: AccountId, password: &Password) -> bool {
        let (tag, now) = (self.tag(account, password), self.ctx.now());
        self.fresh.lock().get(&account).is_some_and(|(known, until)| *known == tag && *until > now)
    }

    /// Stores, in the background, a verifier for a password that the directory has accepted.
    pub(crate) fn store(self: &Arc<Self>, account: &Arc<Account>, password: &Password) {
        let ttl = self.ttl(account);
        if ttl.is_zero() || !self.ctx.directory.is_writable() {
            return;
        }
        let now = self.ctx.now();
        if self.is_fresh(account.id, password) {
            return;
        }
        let context = context(account.id, self.ctx.password_changes(account.id));
        let fresh = (self.tag(account.id, password), now.after(ttl / 4));
        self.fresh.lock().insert(account.id, fresh);
        let (cached, id, password) = (self.clone(), account.id, password.clone());
        tokio::spawn(async move {
            let verifier = cached.hasher.hash(password.as_sent()).await;
            let plaintext = format!("{} {}", now.0, verifier.0);
            let sealed = cached.ctx.vault.seal(&context, plaintext.as_bytes());
            let change = Change::PutEphemeral {
                space: SPACE.to_owned(),
                key: id.0.as_bytes().to_vec(),
                value: Some(sealed),
                expires: now.after(ttl),
                only_new: false,
            };
            let actor = Actor::System("authentication".to_owned());
            if let Err(error) = cached.ctx.directory.change(actor, change).await {
                cached.fresh.lock().remove(&id);
                tracing::debug!(target: "debug", %error, "cannot store cached credentials");
            }
        });
    }

    /// Returns whether a password matches the cached verifier, or `None` if there is no valid
    /// verifier.
    pub(crate) async fn verify(&self, account: &Account, password: &Password) -> Option<bool> {
        let ttl = self.ttl(account);
        if ttl.is_zero() || self.ctx.check_known_enabled(account.id).is_err() {
            return None;
        }
        let sealed = self.ctx.directory.ephemeral(SPACE, account.id.0.as_bytes())?;
        if self.invalidated.lock().get(&account.id) == Some(&hash(&sealed)) {
            return None;
        }
        let context = context(account.id, self.ctx.password_changes(account.id));
        let plaintext = self.ctx.vault.unseal(&context, &sealed)?;
        let (created, verifier) = std::str::from_utf8(&plaintext).ok()?.split_once(' ')?;
        // The configured lifetime may have been reduced since the verifier was stored.
        if Timestamp(created.parse().ok()?).after(ttl) <= self.ctx.now() {
            return None;
        }
        let verifier = PasswordVerifier(verifier.to_owned());
        self.hasher.verify(Some(&verifier), password).await.ok()
    }

    /// Invalidates the verifier after the password has changed or the directory has rejected the
    /// password or the account. This takes effect on this node immediately, even if it cannot be
    /// replicated.
    pub(crate) async fn invalidate(&self, account: AccountId) {
        self.fresh.lock().remove(&account);
        self.auth_cache.remove_account(account);
        let key = account.0.as_bytes().to_vec();
        let Some(sealed) = self.ctx.directory.ephemeral(SPACE, &key) else { return };
        self.invalidated.lock().insert(account, hash(&sealed));
        let change = removal(account, self.ctx.now());
        let removed = self.ctx.directory.change(Actor::System("authentication".to_owned()), change);
        match tokio::time::timeout(WRITE_TIMEOUT, removed).await {
            Ok(Ok(())) => drop(self.invalidated.lock().remove(&account)),
            Ok(Err(error)) => {
                tracing::warn!(target: "warning", %error,
                    "cannot remove cached credentials from other nodes");
            }
            Err(_) => {
                tracing::warn!(target: "warning",
                    "timed out removing cached credentials from other nodes");
            }
        }
    }
}

/// Returns the change that removes the verifier of an account on all nodes.
pub(crate) fn removal(account: AccountId, now: Timestamp) -> Change {
    let (space, key) = (SPACE.to_owned(), account.0.as_bytes().to_vec());
    Change::PutEphemeral { space, key, value: None, expires: now, only_new: false }
}

fn hash(sealed: &[u8]) -> Vec<u8> {
    digest(&SHA256, sealed).as_ref().to_vec()
}

/// Returns the encryption context. It names the number of password changes in the source, so that
/// no node can use a verifier after the next change.
pub(crate) fn context(account: AccountId, changes: u64) -> String {
    match changes {
        0 => format!("cached password {}", account.0),
        _ => format!("cached password {} after {changes} changes", account.0),
    }
}
