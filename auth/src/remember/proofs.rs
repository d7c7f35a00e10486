//! A cache of recently verified names and passwords. HTTP clients send them with every request, and
//! each verification costs an Argon2id hash or a query to an external directory.
//!
//! An entry holds the same grant as a web session and is revalidated on every use. A disabled
//! account, a changed password, a lockout or an access rule therefore takes effect immediately. The
//! password itself is not stored.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use rand::RngCore;
use ring::hmac;

use crate::grant::Grant;

/// The lifetime of an entry, which use does not extend. An external directory is therefore
/// consulted at least this often.
const AGE: Duration = Duration::from_secs(60);
/// The maximum number of entries.
pub(crate) const MAX_KEPT: usize = 10_000;

pub(crate) type Tag = [u8; 32];

pub(crate) struct Proof {
    grant: Grant,
    /// The expiry time on the monotonic clock.
    until: Duration,
}

/// This node's cache of verified credentials. Its HMAC key is generated at startup and never leaves
/// memory.
pub(crate) struct Proofs {
    key: hmac::Key,
    pub(crate) kept: Mutex<HashMap<Tag, Proof>>,
}

impl Default for Proofs {
    fn default() -> Self {
        let mut secret = [0; 32];
        rand::rng().fill_bytes(&mut secret);
        Self { key: hmac::Key::new(hmac::HMAC_SHA256, &secret), kept: Mutex::default() }
    }
}

impl Proofs {
    /// Computes the cache key for a name and password. The length prefix makes their boundary
    /// unambiguous.
    pub(crate) fn tag(&self, name: &str, password: &str) -> Tag {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(&(name.len() as u64).to_be_bytes());
        context.update(name.as_bytes());
        context.update(password.as_bytes());
        let mut tag = [0; 32];
        tag.copy_from_slice(context.sign().as_ref());
        tag
    }

    pub(crate) fn keep(&self, tag: Tag, grant: Grant, now: Duration) {
        let mut kept = self.kept.lock();
        if kept.len() >= MAX_KEPT {
            kept.retain(|_, proof| proof.until > now);
        }
        if kept.len() >= MAX_KEPT {
            kept.clear();
        }
        kept.insert(tag, Proof { grant, until: now + AGE });
    }

    pub(crate) fn find(&self, tag: &Tag, now: Duration) -> Option<Grant> {
        let kept = self.kept.lock();
        kept.get(tag).filter(|proof| proof.until > now).map(|proof| proof.grant.clone())
    }

    pub(crate) fn drop_one(&self, tag: &Tag) {
        self.kept.lock().remove(tag);
    }

    /// Removes an account's entries after its external directory has rejected it or its password
    /// has changed there.
    pub(crate) fn forget(&self, account: AccountId) {
        self.kept.lock().retain(|_, proof| proof.grant.account != account);
    }
}
