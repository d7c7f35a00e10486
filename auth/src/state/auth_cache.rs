//! A cache of recently verified names and passwords. HTTP clients send them with every request, and
//! each verification costs an Argon2id hash or a query to an external directory.
//!
//! Like a web session, an entry records the account's state at login and is revalidated on every
//! use. A disabled account, a changed password, a lockout or an access rule therefore takes effect
//! immediately. The password itself is not stored.

use std::time::Duration;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_directory::AccountId;
use rand::Rng;
use ring::hmac;

use crate::grant::SessionGrant;

/// The lifetime of an entry, which use does not extend. An external directory is therefore
/// consulted at least this often.
const TTL: Duration = Duration::from_secs(60);
/// The maximum number of entries.
pub(crate) const MAX_ENTRIES: usize = 10_000;

pub(crate) type CacheKey = [u8; 32];

pub(crate) struct CachedLogin {
    grant: SessionGrant,
    /// The expiry time on the monotonic clock.
    until: Duration,
}

/// This node's cache of verified credentials. Its HMAC key is generated at startup and never leaves
/// memory.
pub(crate) struct AuthCache {
    key: hmac::Key,
    pub(crate) entries: Mutex<Cache<CacheKey, CachedLogin, MAX_ENTRIES>>,
}

impl Default for AuthCache {
    fn default() -> Self {
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        Self { key: hmac::Key::new(hmac::HMAC_SHA256, &secret), entries: Mutex::default() }
    }
}

impl AuthCache {
    /// Computes the cache key for a name and password. The length prefix makes their boundary
    /// unambiguous.
    pub(crate) fn cache_key(&self, name: &str, password: &str) -> CacheKey {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(&(name.len() as u64).to_be_bytes());
        context.update(name.as_bytes());
        context.update(password.as_bytes());
        let mut tag = [0; 32];
        tag.copy_from_slice(context.sign().as_ref());
        tag
    }

    pub(crate) fn insert(&self, tag: CacheKey, grant: SessionGrant, now: Duration) {
        self.entries.lock().insert(tag, CachedLogin { grant, until: now + TTL });
    }

    pub(crate) fn get(&self, tag: &CacheKey, now: Duration) -> Option<SessionGrant> {
        let entries = self.entries.lock();
        entries.get(tag).filter(|login| login.until > now).map(|login| login.grant.clone())
    }

    pub(crate) fn remove(&self, tag: &CacheKey) {
        self.entries.lock().remove(tag);
    }

    /// Removes an account's entries after its external directory has rejected it or its password
    /// has changed there.
    pub(crate) fn remove_account(&self, account: AccountId) {
        self.entries.lock().retain(|_, login| login.grant.account != account);
    }
}
