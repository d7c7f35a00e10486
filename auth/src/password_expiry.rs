//! Finds out when a user's password expires, so that webmail can warn in time. This is no part of a
//! login, so it works for every way of signing in and delays none.

use std::{collections::HashMap, time::Duration};

use futures_util::FutureExt;
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, AccountOrigin};
use posthouse_sources::PasswordTimes;
use tokio::{sync::Semaphore, time::timeout};

use crate::{Authenticator, auth_state::AuthState, grant::SessionEpoch};

/// How long before the expiry a user is warned.
const WARNING_PERIOD: Duration = Duration::from_hours(14 * 24);
/// How long an answer is used that causes no warning.
const MAX_AGE: Duration = Duration::from_hours(6);
/// How long a warning or a failure is remembered. The user may change the password elsewhere.
const SHORT_MAX_AGE: Duration = Duration::from_secs(5 * 60);
/// The time allowed for a lookup, including the wait for its turn.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONCURRENT_LOOKUPS: usize = 2;

/// The expiry of a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PasswordExpiry {
    pub at: Timestamp,
    /// Whether the time is so near, or past, that the user should be warned.
    pub is_near: bool,
}

#[derive(Clone, Copy)]
struct Answer {
    times: PasswordTimes,
    /// The epoch of the account's sessions, which a password change advances.
    epoch: SessionEpoch,
    /// The monotonic time of the request.
    asked: Duration,
    /// Whether the request failed, so that `times` are those of an earlier one.
    has_failed: bool,
}

/// The answers of the external directories to this node.
pub(crate) struct ExpiryCache {
    answers: Mutex<HashMap<AccountId, Answer>>,
    lookups: Semaphore,
}

impl Default for ExpiryCache {
    fn default() -> Self {
        Self { answers: Mutex::default(), lookups: Semaphore::new(MAX_CONCURRENT_LOOKUPS) }
    }
}

impl Authenticator {
    /// Returns the expiry of a local or directory password. Returns `None` if it never expires, or
    /// if the directory does not say when.
    pub async fn password_expiry(&self, account: &Account) -> Option<PasswordExpiry> {
        let at = match account.origin {
            AccountOrigin::Local => self.inner.password_state(account).expires,
            AccountOrigin::Mapped { .. } => self.inner.cached_expiry(account).await,
        };
        at.map(|at| PasswordExpiry { at, is_near: self.inner.is_near(at) })
    }
}

impl AuthState {
    fn is_near(&self, expiry: Timestamp) -> bool {
        expiry <= self.now().after(WARNING_PERIOD)
    }

    async fn cached_expiry(&self, account: &Account) -> Option<Timestamp> {
        let (epoch, now) = (self.session_epoch(account.id).ok()?, self.clock.monotonic());
        let known = self.expiries.answers.lock().get(&account.id).copied();
        let known = known.filter(|answer| answer.epoch == epoch);
        let expiry = |PasswordTimes { changed, expires }| {
            expires.or_else(|| self.directories.expiry_warnings.expiry(account.id, epoch, changed))
        };
        let is_fresh = |answer: &Answer| {
            let warns = expiry(answer.times).is_some_and(|at| self.is_near(at));
            now < answer.asked + if warns || answer.has_failed { SHORT_MAX_AGE } else { MAX_AGE }
        };
        if let Some(answer) = known.filter(is_fresh) {
            return expiry(answer.times);
        }
        let read = timeout(TIMEOUT, self.read_times(account).boxed()).await;
        let read = read.unwrap_or_else(|_| Err("it timed out".to_owned()));
        let has_failed = read.is_err();
        let times = read.unwrap_or_else(|error| {
            tracing::debug!(target: "debug", account = account.name, error,
                "cannot read the expiry of a directory password");
            known.map(|answer| answer.times).unwrap_or_default()
        });
        let answer = Answer { times, epoch, asked: now, has_failed };
        self.expiries.answers.lock().insert(account.id, answer);
        expiry(times)
    }

    async fn read_times(&self, account: &Account) -> Result<PasswordTimes, String> {
        let AccountOrigin::Mapped { source, key, dn } = &account.origin else {
            return Ok(PasswordTimes::default());
        };
        let mut sources = self.directory.sources().into_iter();
        let spec = sources.find(|spec| spec.id == *source && spec.enabled && spec.kind.uses_ldap());
        let Some(spec) = spec else { return Ok(PasswordTimes::default()) };
        let _turn = self.expiries.lookups.acquire().await;
        let times = self.open_lookup(&spec).await?.password_times(key, dn).await;
        times.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{Actor, SourceId, key, new_id};

    use super::*;
    use crate::fake::{MemoryDirectory, authenticator, mapped, user};

    #[tokio::test]
    async fn local_password_is_near_its_expiry_for_two_weeks() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let anna = user("anna", None);
        fake.put(anna.clone());
        let password = auth.new_password("correct horse").await;
        let anna = auth.put_password(Actor::Account(anna.id), &anna, &password).await.unwrap();
        for (days, is_near) in [(0, None), (15, Some(false)), (13, Some(true))] {
            fake.set(key::PASSWORD_MAX_AGE, days);
            assert_eq!(auth.password_expiry(&anna).await.map(|it| it.is_near), is_near, "{days}");
        }
    }

    #[tokio::test]
    async fn warning_of_a_bind_lasts_until_the_password_is_changed() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let alice = mapped("alice", SourceId(new_id()), "alice@LDAP.TEST");
        fake.put(alice.clone());
        let warnings = &auth.inner.directories.expiry_warnings;
        let bind = |left| warnings.record(&auth.inner, alice.id, left);
        let warns = async || auth.password_expiry(&alice).await.is_some_and(|it| it.is_near);
        let day = Duration::from_hours(24);
        assert!(!warns().await);
        bind(Some(day));
        assert!(warns().await, "an earlier answer does not hide it");
        let changed = Some(auth.inner.now().after(day));
        assert_eq!(warnings.expiry(alice.id, SessionEpoch::default(), changed), None);
        bind(None);
        assert!(!warns().await);
        bind(Some(day));
        auth.sign_out(Actor::Account(alice.id), alice.id).await.unwrap();
        assert!(!warns().await);
    }
}
