//! Limits the wrong passwords that are sent to a domain controller, so that an attacker cannot lock
//! an account in the external directory through Posthouse. The same wrong password is never sent
//! twice.
//!
//! Each account has a fixed number of replicated *slots*, one for each failure that is allowed
//! within a time window. A wrong password occupies a slot, which holds its keyed hash, until the
//! window ends. An account's first failure is recorded only after the controller has responded.
//! From then on, a slot is reserved with a random value before the controller is contacted, and
//! receives the hash only after the response. An attempt that gets no response also keeps a slot. A
//! node without a quorum uses half of the slots.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Actor, Change, ChangeError, key};
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout_at},
};

use crate::{
    AuthError,
    connection_limiter::client_network,
    context::AuthContext,
    verify::password::{ldap, verify_error::VerifyError},
};

const SPACE: &str = "upstream-failure";
const HASH_PURPOSE: &str = "wrong password";
/// How long a login waits in the queue that serialises the attempts of one account.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a login waits for a failure to be replicated.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of credits that a node remembers.
const MAX_CREDITS: usize = 65_536;

/// The number of semaphores that serialise attempts. Each account is assigned to one of them by a
/// hash.
const QUEUE_COUNT: usize = 1_024;

type Hash = [u8; 8];

/// How long a credit stays valid. A credit is earned by a successful login, and allows one extra
/// attempt from the same address when all slots are occupied.
const CREDIT_LIFETIME: Duration = Duration::from_secs(12 * 3_600);

pub(crate) struct UpstreamThrottle {
    ctx: Arc<AuthContext>,
    queues: Vec<Semaphore>,
    fallback_queue: Semaphore,
    random: RandomState,
    /// Failures that could not be replicated, as hash and expiry time.
    failures: Mutex<HashMap<AccountId, Vec<(Hash, Timestamp)>>>,
    /// The expiry time of the extra attempt for each account and network with a successful login.
    credits: Mutex<Cache<(AccountId, IpAddr), Timestamp, MAX_CREDITS>>,
}

fn slot_key(account: AccountId, slot: u64) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), &slot.to_be_bytes()].concat()
}

fn put(key: Vec<u8>, value: Option<Vec<u8>>, expires: Timestamp, only_new: bool) -> Change {
    Change::PutEphemeral { space: SPACE.to_owned(), key, value, expires, only_new }
}

fn throttled() -> AuthError {
    let text = "several password attempts failed or timed out in the directory; further attempts \
         are blocked to prevent a lockout there";
    AuthError::LockedOut(text.to_owned())
}

impl UpstreamThrottle {
    pub(crate) fn new(ctx: Arc<AuthContext>) -> Self {
        Self {
            ctx,
            queues: (0..QUEUE_COUNT).map(|_| Semaphore::new(1)).collect(),
            fallback_queue: Semaphore::new(1),
            random: RandomState::new(),
            failures: Mutex::default(),
            credits: Mutex::default(),
        }
    }

    /// Verifies a secret with the account's external directory, unless that could lock the account
    /// there.
    ///
    /// Queueing, reserving a slot and verification together take at most [`ldap::TIMEOUT`], and
    /// recording the result takes up to one more second. `likely_correct` reports whether the
    /// secret is probably correct. `verify` receives the deadline.
    pub(crate) async fn attempt<T, A: Future<Output = Result<T, VerifyError>>>(
        &self,
        account: &Account,
        secret: &[u8],
        likely_correct: impl Future<Output = bool>,
        verify: impl FnOnce(Instant) -> A,
    ) -> Result<T, VerifyError> {
        let started = Instant::now();
        let semaphore = self.account_queue(account.id);
        let _permit = match timeout_at(started + QUEUE_TIMEOUT, semaphore.acquire()).await {
            Ok(Ok(semaphore)) => semaphore,
            _ => return Err(VerifyError::NotSent(AuthError::Busy)),
        };
        let hash = self.secret_hash(account.id, secret);
        let taken = self.recent_failures(account.id);
        if taken.contains(&hash) {
            metrics::counter!("posthouse_auth_known_wrong_total").increment(1);
            return Err(VerifyError::NotSent(AuthError::WrongPassword));
        }
        let limit = self.upstream_limit();
        let reserved = if taken.is_empty() {
            None
        } else {
            let reserved = match taken.len() as u64 >= limit {
                true => Err(throttled()),
                false => self.reserve_slot(account.id, rand::random(), limit).await,
            };
            match reserved {
                Ok(reserved) => reserved,
                // No slot is free, but a secret that is probably correct is sent anyway, so that an
                // attacker's guesses do not lock out the account's owner.
                Err(_) if likely_correct.await => None,
                Err(reason) => return Err(VerifyError::NotSent(reason)),
            }
        };
        let result = verify(started + ldap::TIMEOUT).await;
        match &result {
            Ok(_) if !taken.is_empty() || reserved.is_some() => self.reset(account.id).await,
            Ok(_) => {}
            Err(VerifyError::Rejected(AuthError::WrongPassword)) => match reserved {
                Some(slot) => self.mark_slot_wrong(account.id, slot, hash).await,
                None => self.record_failure(account.id, hash, limit).await,
            },
            Err(VerifyError::NoResponse(_)) if reserved.is_some() => {}
            Err(VerifyError::NoResponse(_)) => {
                self.record_failure(account.id, rand::random(), limit).await
            }
            // The attempt failed for a reason other than a wrong password, so the slot is released.
            Err(_) => {
                if let Some(slot) = reserved {
                    self.release_slots(account.id, &[slot]).await;
                }
            }
        }
        result
    }

    /// Returns the semaphore that serialises an account's attempts against its directory.
    pub(crate) fn account_queue(&self, account: AccountId) -> &Semaphore {
        let at = self.random.hash_one(account) as usize % QUEUE_COUNT;
        // The index is always in range, so the fallback is never used.
        self.queues.get(at).unwrap_or(&self.fallback_queue)
    }

    fn secret_hash(&self, account: AccountId, secret: &[u8]) -> Hash {
        let parts = [account.0.as_bytes().as_slice(), secret];
        let hash = self.ctx.keyed_hash(HASH_PURPOSE, &parts);
        let mut short = Hash::default();
        short.copy_from_slice(hash.get(..8).unwrap_or(&[0; 8]));
        short
    }

    /// Grants a credit, which allows one extra attempt from this address when all slots are
    /// occupied. It is called after the directory has accepted a secret that cannot be recognised
    /// as correct next time, such as an NTLM response, which differs at every login.
    pub(crate) fn grant_credit(&self, account: AccountId, address: IpAddr) {
        let until = self.ctx.now().after(CREDIT_LIFETIME);
        self.credits.lock().insert((account, client_network(address)), until);
    }

    /// Consumes the credit for this account and address, and returns whether it was valid. Each
    /// successful login grants one credit, and a wrong attempt from the same address also consumes
    /// it.
    pub(crate) fn take_credit(&self, account: AccountId, address: IpAddr) -> bool {
        let credit = self.credits.lock().remove(&(account, client_network(address)));
        credit.is_some_and(|(_, until)| until > self.ctx.now())
    }

    fn upstream_limit(&self) -> u64 {
        let limit = self.ctx.directory.integer(key::UPSTREAM_FAILURES).max(1);
        if self.ctx.directory.is_writable() { limit } else { (limit / 2).max(1) }
    }

    fn window_end(&self) -> Timestamp {
        self.ctx.now().after(Duration::from_secs(self.ctx.directory.integer(key::UPSTREAM_SECONDS)))
    }

    /// Returns the hashes of the failed attempts in the current window.
    fn recent_failures(&self, account: AccountId) -> Vec<Hash> {
        let now = self.ctx.now();
        let slots = 0..self.ctx.directory.integer(key::UPSTREAM_FAILURES).max(1);
        let replicated = slots
            .filter_map(|slot| self.ctx.directory.ephemeral(SPACE, &slot_key(account, slot)))
            .filter_map(|value| Hash::try_from(value.as_slice()).ok());
        let mut taken: Vec<Hash> = replicated.collect();
        let local = self.failures.lock();
        let own = local.get(&account).into_iter().flatten();
        taken.extend(own.filter(|(_, until)| *until > now).map(|(hash, _)| *hash));
        taken
    }

    /// Reserves a slot for a password that is or may be wrong. Returns `None` if the reservation
    /// cannot be replicated now.
    async fn reserve_slot(
        &self,
        account: AccountId,
        hash: Hash,
        limit: u64,
    ) -> Result<Option<u64>, AuthError> {
        if !self.ctx.directory.is_writable() {
            return Ok(None);
        }
        for slot in 0..limit {
            let key = slot_key(account, slot);
            if self.ctx.directory.ephemeral(SPACE, &key).is_some() {
                continue;
            }
            let change = put(key, Some(hash.to_vec()), self.window_end(), true);
            match tokio::time::timeout(WRITE_TIMEOUT, self.ctx.directory.change(actor(), change))
                .await
            {
                Ok(Ok(())) => return Ok(Some(slot)),
                Ok(Err(ChangeError::Refused(_))) => {}
                Ok(Err(_)) | Err(_) => return Ok(None),
            }
        }
        Err(throttled())
    }

    /// Records an attempt that the directory may have counted as a failure.
    async fn record_failure(&self, account: AccountId, hash: Hash, limit: u64) {
        if self.reserve_slot(account, hash, limit).await.ok().flatten().is_none() {
            self.record_locally(account, hash);
        }
    }

    /// Stores the hash of a rejected password in its reserved slot, so that the password is
    /// recognised from now on.
    async fn mark_slot_wrong(&self, account: AccountId, slot: u64, hash: Hash) {
        let change = put(slot_key(account, slot), Some(hash.to_vec()), self.window_end(), false);
        let written = self.ctx.directory.change(actor(), change);
        if !matches!(tokio::time::timeout(WRITE_TIMEOUT, written).await, Ok(Ok(()))) {
            self.record_locally(account, hash);
        }
    }

    fn record_locally(&self, account: AccountId, hash: Hash) {
        let until = self.window_end();
        let mut local = self.failures.lock();
        let own = local.entry(account).or_default();
        own.retain(|(_, until)| *until > self.ctx.now());
        own.push((hash, until));
    }

    async fn release_slots(&self, account: AccountId, slots: &[u64]) {
        let now = self.ctx.now();
        let free = slots.iter().map(|slot| put(slot_key(account, *slot), None, now, false));
        let change = self.ctx.directory.change(actor(), Change::All(free.collect()));
        let _ = tokio::time::timeout(WRITE_TIMEOUT, change).await;
    }

    /// Releases all slots of an account after a successful login or an unlock. A successful login
    /// also resets the external directory's own failure counter.
    pub(crate) async fn reset(&self, account: AccountId) {
        self.failures.lock().remove(&account);
        let present =
            |slot: &u64| self.ctx.directory.ephemeral(SPACE, &slot_key(account, *slot)).is_some();
        let slots = 0..self.ctx.directory.integer(key::UPSTREAM_FAILURES).max(1);
        let slots: Vec<u64> = slots.filter(present).collect();
        if !slots.is_empty() && self.ctx.directory.is_writable() {
            self.release_slots(account, &slots).await;
        }
    }
}

fn actor() -> Actor {
    Actor::System("authentication".to_owned())
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{SourceId, new_id};

    use super::*;
    use crate::fake::{MemoryDirectory, authenticator, joined_authenticator, mapped};

    type VerifyResult = Result<(), VerifyError>;

    async fn try_password(
        upstream: &UpstreamThrottle,
        anna: &Account,
        secret: &[u8],
        response: VerifyResult,
    ) -> VerifyResult {
        upstream.attempt(anna, secret, async { false }, |_| async { response }).await
    }

    #[tokio::test]
    async fn password_is_cached_as_wrong_only_after_rejection() {
        let fake = MemoryDirectory::new();
        let (first, _folder) = authenticator(fake.clone()).await;
        let (second, _other) = joined_authenticator(fake.clone(), &first).await;
        let [first, second] = [&first.inner.upstream, &second.inner.upstream];
        let anna = mapped("anna", SourceId(new_id()), "anna@R");
        let wrong = || Err(VerifyError::Rejected(AuthError::WrongPassword));
        let known = Err(VerifyError::NotSent(AuthError::WrongPassword));
        assert_eq!(try_password(first, &anna, b"old", wrong()).await, wrong());
        assert_eq!(try_password(second, &anna, b"old", Ok(())).await, known);
        // Two devices log in concurrently on two nodes.
        let both = first.attempt(&anna, b"right", async { false }, |_| async {
            try_password(second, &anna, b"right", Ok(())).await
        });
        assert_eq!(both.await, Ok(()));
        // The second failure is recorded in the slot that was reserved for it.
        for secret in [b"one", b"two"] {
            assert_eq!(try_password(first, &anna, secret, wrong()).await, wrong());
            assert_eq!(try_password(second, &anna, secret, Ok(())).await, known);
        }
    }

    #[tokio::test]
    async fn unanswered_attempt_consumes_slot() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let anna = mapped("anna", SourceId(new_id()), "anna@R");
        let upstream = &auth.inner.upstream;
        let never_sent = || Err(VerifyError::Unreachable("away".into()));
        let no_response = || Err(VerifyError::NoResponse("slow".into()));
        for number in 0..10_u8 {
            assert_eq!(try_password(upstream, &anna, &[number], never_sent()).await, never_sent());
        }
        for number in 0..3_u8 {
            assert_eq!(
                try_password(upstream, &anna, &[number], no_response()).await,
                no_response()
            );
        }
        let paused = try_password(upstream, &anna, b"a fourth", Ok(())).await;
        assert!(matches!(paused, Err(VerifyError::NotSent(AuthError::LockedOut(_)))), "{paused:?}");
    }
}
