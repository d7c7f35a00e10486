//! Lockout after repeated failures, per account and per address.
//!
//! Each node counts failures in memory and publishes them to the other nodes in increments
//! ([`cluster_counts`]). Locks are replicated immediately, in batches. A flood of failures
//! therefore does not cause a flood of writes. A name that matches no account has no counter of its
//! own, because its logins fail anyway.
//!
//! An account has one counter for the addresses from which its user has signed in, and one for all
//! others, so that guesses from the Internet do not lock the user out of the office. Its locks apply
//! to the account password only, because tickets and app passwords cannot be guessed.

mod cluster_counts;

use std::{collections::HashMap, hash::Hash, net::IpAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, key};
use tokio::sync::mpsc;

use crate::{
    directory_access::DirectoryAccess,
    jobs::{JobReceiver, spawn_consumer},
};
use cluster_counts::SharedFailures;

/// The ephemeral space that holds the replicated locks, each with the time at which it ends.
const SPACE: &str = "lockout";
/// The maximum number of subjects with failure counters. Beyond it, stale counters and then those
/// with the fewest failures are evicted.
const MAX_TRACKED_SUBJECTS: usize = 65_536;
/// The maximum number of locks queued for replication. Further locks apply on this node only.
const MAX_PENDING_LOCKS: usize = 1_024;
/// The maximum number of locks in one write.
const BATCH_SIZE: usize = 64;

/// The account, second factor or client address to which a failure counter or lock applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LockoutSubject {
    /// The account's password, at addresses from which its user has not signed in.
    Account(AccountId),
    /// The account's password, at addresses from which its user has signed in.
    KnownAddresses(AccountId),
    /// The account's second factor. An attacker who guesses codes already knows the password, so
    /// only a correct code resets this counter.
    SecondFactor(AccountId),
    /// A client address. An IPv6 /64 counts as one address.
    Network(IpAddr),
}

impl LockoutSubject {
    pub(crate) fn network(address: IpAddr) -> Self {
        Self::Network(crate::connection_limiter::client_network(address))
    }

    /// Returns all subjects that belong to an account.
    pub(crate) fn all_of(account: AccountId) -> [Self; 3] {
        [Self::Account(account), Self::KnownAddresses(account), Self::SecondFactor(account)]
    }

    fn key(self) -> Vec<u8> {
        match self {
            Self::SecondFactor(id) => [b"c", id.0.as_bytes().as_slice()].concat(),
            Self::Account(id) => [b"a", id.0.as_bytes().as_slice()].concat(),
            Self::KnownAddresses(id) => [b"k", id.0.as_bytes().as_slice()].concat(),
            Self::Network(IpAddr::V4(v4)) => [b"4", v4.octets().as_slice()].concat(),
            Self::Network(IpAddr::V6(v6)) => [b"6", v6.octets().as_slice()].concat(),
        }
    }
}

/// The failure counts of the current and previous windows, which approximate a sliding window in
/// constant space. The first window starts at the first failure, so that a burst is counted exactly.
#[derive(Clone, Copy, Debug)]
struct WindowCount {
    start: Timestamp,
    current: u32,
    previous: u32,
}

impl WindowCount {
    /// Returns the milliseconds since the start of the current window.
    fn age(&self, now: Timestamp) -> u64 {
        now.0.saturating_sub(self.start.0)
    }
}

struct FailureCounters<K>(HashMap<K, WindowCount>);

impl<K> Default for FailureCounters<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Copy + Eq + Hash> FailureCounters<K> {
    /// Counts a failure and returns the number of failures in the sliding window.
    fn record_failure(&mut self, subject: K, at: Timestamp, length: Duration) -> u64 {
        let length = (length.as_millis() as u64).max(1);
        if self.0.len() >= MAX_TRACKED_SUBJECTS && !self.0.contains_key(&subject) {
            self.evict(at, length);
        }
        let empty = WindowCount { start: at, current: 0, previous: 0 };
        let count = self.0.entry(subject).or_insert(empty);
        *count = match count.age(at) / length {
            // The window must not lie in the future after the clock has been set back.
            0 => WindowCount { start: count.start.min(at), ..*count },
            1 => WindowCount {
                start: Timestamp(count.start.0 + length),
                current: 0,
                previous: count.current,
            },
            _ => empty,
        };
        count.current = count.current.saturating_add(1);
        let rest = length - count.age(at);
        let slid = u64::from(count.previous) * rest / length;
        u64::from(count.current) + slid
    }

    /// Evicts counters older than the previous window. If that frees no space, evicts the half with
    /// the fewest failures.
    fn evict(&mut self, now: Timestamp, length: u64) {
        self.0.retain(|_, count| count.age(now) < 2 * length);
        if self.0.len() < MAX_TRACKED_SUBJECTS {
            return;
        }
        let mut counts: Vec<_> = self.0.values().map(|count| count.current).collect();
        let middle = counts.len() / 2;
        let median = *counts.select_nth_unstable(middle).1;
        let above_median = self.0.values().filter(|count| count.current > median).count();
        let mut room = (MAX_TRACKED_SUBJECTS / 2).saturating_sub(above_median);
        self.0.retain(|_, count| {
            let fills = count.current == median && room > 0;
            room -= usize::from(fills);
            fills || count.current > median
        });
    }
}

#[derive(Default)]
struct LockoutState {
    /// Failures that have not been published to other nodes yet.
    accounts: FailureCounters<LockoutSubject>,
    networks: FailureCounters<IpAddr>,
    /// Locks that are not replicated yet, with their expiry times.
    pending: HashMap<LockoutSubject, Timestamp>,
    /// The keyed hash of each account's last wrong password, from [`Lockout::is_repetition`].
    last_wrong: HashMap<AccountId, [u8; 32]>,
}

/// Counts failures and tracks which subjects are locked out.
pub(crate) struct Lockout {
    directory: Arc<dyn DirectoryAccess>,
    state: Arc<Mutex<LockoutState>>,
    queue: mpsc::Sender<(LockoutSubject, Timestamp)>,
    shared: SharedFailures,
}

impl LockoutState {
    /// Counts a failure and returns the number of local failures that have not been published.
    fn record_failure(&mut self, subject: LockoutSubject, at: Timestamp, length: Duration) -> u64 {
        match subject {
            LockoutSubject::Network(address) => self.networks.record_failure(address, at, length),
            _ => self.accounts.record_failure(subject, at, length),
        }
    }

    fn reset(&mut self, subject: LockoutSubject) {
        match subject {
            LockoutSubject::Network(address) => self.networks.0.remove(&address),
            _ => self.accounts.0.remove(&subject),
        };
    }
}

impl Lockout {
    /// Spawns the task that replicates locks. The task ends when this value is dropped.
    pub(crate) fn new(directory: Arc<dyn DirectoryAccess>) -> Self {
        let (queue, receiver) = mpsc::channel(MAX_PENDING_LOCKS);
        let state = Arc::new(Mutex::new(LockoutState::default()));
        let job_state = (directory.clone(), state.clone());
        spawn_consumer(&*directory, "lockouts", job_state, receiver, replicate);
        let shared = SharedFailures::new(directory.clone());
        Self { directory, state, queue, shared }
    }

    pub(crate) fn is_locked(&self, subject: LockoutSubject, now: Timestamp) -> bool {
        let pending = self.state.lock().pending.get(&subject).is_some_and(|until| *until > now);
        pending || self.directory.ephemeral(SPACE, &subject.key()).is_some()
    }

    /// Returns the end of the subject's lock. A lock that an earlier release replicated has no
    /// recorded end, and is assumed to have just begun.
    pub(crate) fn locked_until(
        &self,
        subject: LockoutSubject,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let pending = self.state.lock().pending.get(&subject).copied();
        let replicated =
            self.directory.ephemeral(SPACE, &subject.key()).map(|value| match <[u8; 8]>::try_from(
                value.as_slice(),
            ) {
                Ok(until) => Timestamp(u64::from_be_bytes(until)),
                Err(_) => {
                    now.after(Duration::from_secs(self.directory.integer(key::LOCKOUT_SECONDS)))
                }
            });
        pending.filter(|until| *until > now).max(replicated)
    }

    /// Counts a failure and returns `true` if it locks the subject.
    pub(crate) fn record_failure(&self, subject: LockoutSubject, now: Timestamp) -> bool {
        let length = Duration::from_secs(self.directory.integer(key::LOCKOUT_SECONDS));
        let limit = self.directory.integer(match subject {
            LockoutSubject::Network(_) => key::LOCKOUT_ADDRESS,
            _ => key::LOCKOUT_ACCOUNT,
        });
        let published = self.shared.count(subject, now);
        let mut state = self.state.lock();
        let local_count = state.record_failure(subject, now, length);
        let until = now.after(length);
        if local_count + published < limit {
            if local_count >= cluster_counts::increment_size(limit)
                && self.shared.publish(subject, local_count, until)
            {
                state.reset(subject);
            }
            return false;
        }
        state.reset(subject);
        if state.pending.len() >= MAX_PENDING_LOCKS {
            state.pending.retain(|_, until| *until > now);
        }
        state.pending.insert(subject, until);
        drop(state);
        let _ = self.queue.try_send((subject, until));
        true
    }

    /// Returns whether the previous call for an account had the same hash of a wrong password.
    pub(crate) fn is_repetition(&self, account: AccountId, hash: [u8; 32]) -> bool {
        self.state.lock().last_wrong.insert(account, hash) == Some(hash)
    }

    /// Resets the failure count after a correct password or code.
    pub(crate) fn record_success(&self, subject: LockoutSubject) {
        self.state.lock().reset(subject);
        let Some(change) = self.shared.reset(subject) else { return };
        let published = self.directory.change(Actor::System("lockout".to_owned()), change);
        tokio::spawn(async move {
            if let Err(error) = published.await {
                tracing::debug!(target: "debug", %error,
                    "cannot reset the failed login count on other nodes");
            }
        });
    }

    /// Returns whether all queued increments have been processed.
    #[cfg(test)]
    pub(crate) fn is_settled(&self) -> bool {
        self.shared.is_settled()
    }

    /// Removes a lock on all nodes.
    pub(crate) async fn unlock(&self, subject: LockoutSubject, actor: Actor, now: Timestamp) {
        {
            let mut state = self.state.lock();
            state.pending.remove(&subject);
            state.reset(subject);
        }
        if let Some(change) = self.shared.reset(subject)
            && let Err(error) = self.directory.change(actor.clone(), change).await
        {
            tracing::warn!(target: "warning", %error,
                "cannot reset the failed login count on other nodes");
        }
        if self.directory.ephemeral(SPACE, &subject.key()).is_none() {
            return;
        }
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: subject.key(),
            value: None,
            expires: now,
            only_new: false,
        };
        if let Err(error) = self.directory.change(actor, change).await {
            tracing::warn!(target: "error", %error, "cannot clear a lockout");
        }
    }
}

async fn replicate(
    (directory, state): (Arc<dyn DirectoryAccess>, Arc<Mutex<LockoutState>>),
    mut receiver: JobReceiver<mpsc::Receiver<(LockoutSubject, Timestamp)>>,
) {
    let mut batch = Vec::new();
    while receiver.recv_many(&mut batch, BATCH_SIZE).await > 0 {
        let put = |(subject, until): &(LockoutSubject, Timestamp)| Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: subject.key(),
            value: Some(until.0.to_be_bytes().to_vec()),
            expires: *until,
            only_new: false,
        };
        let changes = batch.iter().map(put).collect();
        let actor = Actor::System("lockout".to_owned());
        match directory.change(actor, Change::All(changes)).await {
            Ok(()) => {
                let mut state = state.lock();
                for (subject, until) in &batch {
                    if state.pending.get(subject) == Some(until) {
                        state.pending.remove(subject);
                    }
                }
            }
            // The locks could not be replicated, so they apply on this node only, until they
            // expire. Other nodes keep their own counts.
            Err(error) => {
                tracing::warn!(target: "warning", %error,
                    "cannot replicate a lockout; it applies on this node only");
            }
        }
        batch.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(300);

    #[test]
    fn only_failures_within_window_count_towards_limit() {
        // Each case holds the failure times in seconds, the limit, and whether the last failure
        // locks.
        for (seconds, limit, locks) in [
            (&[0, 1, 2][..], 3, true),
            (&[0, 1], 3, false),
            (&[0, 1, 299], 3, true),
            (&[0, 1, 601], 3, false),
            (&[0, 0, 0, 0, 301], 5, false), // The first four failures decay gradually: 3.98 + 1 < 5.
            (&[299, 299, 299, 299, 300], 5, true),
            (&[299, 299, 301], 3, true),
            (&[0, 899, 899, 901], 3, true),
            (&[0, 400, 800, 1200], 3, false),
            (&[9000, 0, 700], 3, false),
        ] {
            let mut counters = FailureCounters::default();
            let mut fail =
                |s: &u64| counters.record_failure(1, Timestamp(s * 1000), WINDOW) >= limit;
            let reached: Vec<_> = seconds.iter().map(&mut fail).collect();
            assert_eq!(reached.last(), Some(&locks), "{seconds:?}");
            assert!(reached[..reached.len() - 1].iter().all(|r| !r), "{seconds:?}");
        }
    }

    #[tokio::test]
    async fn lockout_works_on_full_disk() {
        let fake = crate::fake::MemoryDirectory::new();
        fake.disk_full.store(true, std::sync::atomic::Ordering::SeqCst);
        let lockout = Lockout::new(fake);
        let subject = LockoutSubject::Account(crate::fake::user("anna", None).id);
        let fail = async |seconds: u64| {
            let locked = lockout.record_failure(subject, Timestamp(seconds * 1000));
            while !lockout.is_settled() {
                tokio::task::yield_now().await;
            }
            locked
        };
        // These failures expire before the next ten, which reach the limit.
        for _ in 0..2 {
            assert!(!fail(0).await);
        }
        for attempt in 1..=10 {
            assert_eq!(fail(1_000).await, attempt == 10, "attempt {attempt}");
        }
        assert!(lockout.is_locked(subject, Timestamp(1_001_000)));
    }

    #[test]
    fn counters_are_bounded_and_keep_highest_counts() {
        let mut counters = FailureCounters::default();
        for _ in 0..5 {
            counters.record_failure(u64::MAX, Timestamp(0), WINDOW);
        }
        for subject in 0..(MAX_TRACKED_SUBJECTS as u64 * 3) {
            counters.record_failure(subject, Timestamp(0), WINDOW);
        }
        assert!(counters.0.len() <= MAX_TRACKED_SUBJECTS);
        assert_eq!(counters.0[&u64::MAX].current, 5);
    }
}
