//! Lockout after repeated failures, per account and per address.
//!
//! Each node counts failures in memory and publishes them to the other nodes in increments
//! ([`shared`]). Locks are replicated immediately, in batches. A flood of failures therefore does
//! not cause a flood of writes. Unknown names are not counted, because their logins fail anyway.
//!
//! A lock applies to passwords only. Kerberos tickets cannot be guessed, so an attacker cannot lock
//! out a user who has a ticket.

mod shared;

use std::{collections::HashMap, hash::Hash, net::IpAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, key};
use tokio::sync::mpsc;

use crate::people::People;
use shared::Shared;

/// The ephemeral space that holds the replicated locks.
const SPACE: &str = "lockout";
/// The maximum number of subjects with failure counters. Beyond it, stale counters and then those
/// with the fewest failures are evicted.
const MAX_COUNTED: usize = 65_536;
/// The maximum number of locks queued for replication. Further locks apply on this node only.
const MAX_WAITING: usize = 1_024;
/// The maximum number of locks in one write.
const BATCH: usize = 64;

/// The subject of a failure counter or lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    Account(AccountId),
    /// The account's second factor. An attacker who guesses codes already knows the password, so
    /// only a correct code resets this counter.
    SecondFactor(AccountId),
    /// A client address. An IPv6 /64 counts as one address.
    Network(IpAddr),
}

impl Subject {
    pub(crate) fn network(address: IpAddr) -> Self {
        Self::Network(crate::gate::network(address))
    }

    fn key(self) -> Vec<u8> {
        match self {
            Self::SecondFactor(id) => [b"c", id.0.as_bytes().as_slice()].concat(),
            Self::Account(id) => [b"a", id.0.as_bytes().as_slice()].concat(),
            Self::Network(IpAddr::V4(v4)) => [b"4", v4.octets().as_slice()].concat(),
            Self::Network(IpAddr::V6(v6)) => [b"6", v6.octets().as_slice()].concat(),
        }
    }
}

/// The failure counts of the current and previous windows, which approximate a sliding window in
/// constant space.
#[derive(Clone, Copy, Debug)]
struct Count {
    window: u64,
    now: u32,
    before: u32,
}

struct Counters<K>(HashMap<K, Count>);

impl<K> Default for Counters<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Copy + Eq + Hash> Counters<K> {
    /// Counts a failure and returns the number of failures in the sliding window.
    fn fail(&mut self, subject: K, at: Timestamp, length: Duration) -> u64 {
        let length = (length.as_millis() as u64).max(1);
        let window = at.0 / length;
        if self.0.len() >= MAX_COUNTED && !self.0.contains_key(&subject) {
            self.forget(window);
        }
        let count = self.0.entry(subject).or_insert(Count { window, now: 0, before: 0 });
        if count.window != window {
            let before = if count.window + 1 == window { count.now } else { 0 };
            *count = Count { window, now: 0, before };
        }
        count.now = count.now.saturating_add(1);
        let rest = length - at.0 % length;
        let slid = u64::from(count.before) * rest / length;
        u64::from(count.now) + slid
    }

    /// Evicts counters older than the previous window. If that frees no space, evicts the half with
    /// the fewest failures.
    fn forget(&mut self, window: u64) {
        self.0.retain(|_, count| count.window + 1 >= window);
        if self.0.len() < MAX_COUNTED {
            return;
        }
        let mut loudness: Vec<_> = self.0.values().map(|count| count.now).collect();
        let middle = loudness.len() / 2;
        let median = *loudness.select_nth_unstable(middle).1;
        let louder = self.0.values().filter(|count| count.now > median).count();
        let mut room = (MAX_COUNTED / 2).saturating_sub(louder);
        self.0.retain(|_, count| {
            let fills = count.now == median && room > 0;
            room -= usize::from(fills);
            fills || count.now > median
        });
    }
}

#[derive(Default)]
struct State {
    /// Failures that have not been published to other nodes yet.
    accounts: Counters<Subject>,
    networks: Counters<IpAddr>,
    /// Locks that are not replicated yet, with their expiry times.
    pending: HashMap<Subject, Timestamp>,
}

/// Counts failures and tracks which subjects are locked out.
pub(crate) struct Lockout {
    people: Arc<dyn People>,
    state: Arc<Mutex<State>>,
    queue: mpsc::Sender<(Subject, Timestamp)>,
    shared: Shared,
}

impl State {
    /// Counts a failure and returns the number of local failures that have not been published.
    fn fail(&mut self, subject: Subject, at: Timestamp, length: Duration) -> u64 {
        match subject {
            Subject::Account(_) | Subject::SecondFactor(_) => {
                self.accounts.fail(subject, at, length)
            }
            Subject::Network(address) => self.networks.fail(address, at, length),
        }
    }

    fn forget(&mut self, subject: Subject) {
        match subject {
            Subject::Account(_) | Subject::SecondFactor(_) => self.accounts.0.remove(&subject),
            Subject::Network(address) => self.networks.0.remove(&address),
        };
    }
}

impl Lockout {
    /// Spawns the task that replicates locks. The task ends when this value is dropped.
    pub(crate) fn new(people: Arc<dyn People>) -> Self {
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        let state = Arc::new(Mutex::new(State::default()));
        tokio::spawn(replicate(people.clone(), state.clone(), waiting));
        let shared = Shared::new(people.clone());
        Self { people, state, queue, shared }
    }

    pub(crate) fn is_locked(&self, subject: Subject, now: Timestamp) -> bool {
        let pending = self.state.lock().pending.get(&subject).is_some_and(|until| *until > now);
        pending || self.people.ephemeral(SPACE, &subject.key()).is_some()
    }

    /// Counts a failure and returns `true` if it locks the subject.
    pub(crate) fn fail(&self, subject: Subject, now: Timestamp) -> bool {
        let length = Duration::from_secs(self.people.integer(key::LOCKOUT_SECONDS));
        let limit = self.people.integer(match subject {
            Subject::Account(_) | Subject::SecondFactor(_) => key::LOCKOUT_ACCOUNT,
            Subject::Network(_) => key::LOCKOUT_ADDRESS,
        });
        let told = self.shared.count(subject, now);
        let mut state = self.state.lock();
        let here = state.fail(subject, now, length);
        let until = now.after(length);
        if here + told < limit {
            if here >= shared::step(limit) && self.shared.tell(subject, here, until) {
                state.forget(subject);
            }
            return false;
        }
        state.forget(subject);
        if state.pending.len() >= MAX_WAITING {
            state.pending.retain(|_, until| *until > now);
        }
        state.pending.insert(subject, until);
        drop(state);
        let _ = self.queue.try_send((subject, until));
        true
    }

    /// Resets the account's failure count after a successful login.
    pub(crate) fn succeed(&self, account: AccountId) {
        self.forgive(Subject::Account(account));
    }

    /// Resets the count of wrong codes after a correct second factor code.
    pub(crate) fn code_fits(&self, account: AccountId) {
        self.forgive(Subject::SecondFactor(account));
    }

    fn forgive(&self, subject: Subject) {
        self.state.lock().forget(subject);
        let Some(change) = self.shared.forgive(subject) else { return };
        let told = self.people.change(Actor::System("lock-out".to_owned()), change);
        tokio::spawn(async move {
            if let Err(error) = told.await {
                tracing::debug!(target: "debug", %error, "failures still count on other nodes");
            }
        });
    }

    /// Returns whether all queued increments have been processed.
    #[cfg(test)]
    pub(crate) fn is_settled(&self) -> bool {
        self.shared.is_settled()
    }

    /// Removes a lock on all nodes.
    pub(crate) async fn unlock(&self, subject: Subject, actor: Actor, now: Timestamp) {
        {
            let mut state = self.state.lock();
            state.pending.remove(&subject);
            state.forget(subject);
        }
        if let Some(change) = self.shared.forgive(subject)
            && let Err(error) = self.people.change(actor.clone(), change).await
        {
            tracing::warn!(target: "warning", %error, "failures still count on other nodes");
        }
        if self.people.ephemeral(SPACE, &subject.key()).is_none() {
            return;
        }
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: subject.key(),
            value: None,
            expires: now,
            only_new: false,
        };
        if let Err(error) = self.people.change(actor, change).await {
            tracing::warn!(target: "error", %error, "a lock-out could not be ended");
        }
    }
}

async fn replicate(
    people: Arc<dyn People>,
    state: Arc<Mutex<State>>,
    mut waiting: mpsc::Receiver<(Subject, Timestamp)>,
) {
    let mut batch = Vec::new();
    while waiting.recv_many(&mut batch, BATCH).await > 0 {
        let put = |(subject, until): &(Subject, Timestamp)| Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: subject.key(),
            value: Some(Vec::new()),
            expires: *until,
            only_new: false,
        };
        let changes = batch.iter().map(put).collect();
        let actor = Actor::System("lock-out".to_owned());
        match people.change(actor, Change::All(changes)).await {
            Ok(()) => {
                let mut state = state.lock();
                for (subject, until) in &batch {
                    if state.pending.get(subject) == Some(until) {
                        state.pending.remove(subject);
                    }
                }
            }
            // The lock applies on this node until it expires. Other nodes keep their own counts.
            Err(error) => {
                tracing::warn!(target: "warning", %error, "a lock-out holds on this node only");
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
    fn the_limit_is_reached_by_failures_within_the_window_only() {
        // Each case holds the failure times in seconds, the limit, and whether the last failure
        // locks.
        for (seconds, limit, locks) in [
            (&[0, 1, 2][..], 3, true),
            (&[0, 1], 3, false),
            (&[0, 1, 299], 3, true),
            (&[0, 1, 601], 3, false),
            (&[0, 0, 0, 0, 301], 5, false), // The first four failures decay gradually: 3.98 + 1 < 5.
            (&[299, 299, 299, 299, 300], 5, true),
            (&[0, 400, 800, 1200], 3, false),
        ] {
            let mut counters = Counters::default();
            let mut fail = |s: &u64| counters.fail(1, Timestamp(s * 1000), WINDOW) >= limit;
            let reached: Vec<_> = seconds.iter().map(&mut fail).collect();
            assert_eq!(reached.last(), Some(&locks), "{seconds:?}");
            assert!(reached[..reached.len() - 1].iter().all(|r| !r), "{seconds:?}");
        }
    }

    #[tokio::test]
    async fn failures_that_cannot_be_written_to_a_full_disk_still_lock_the_account() {
        let fake = crate::fake::Fake::new();
        fake.disk_full.store(true, std::sync::atomic::Ordering::SeqCst);
        let lockout = Lockout::new(fake);
        let subject = Subject::Account(crate::fake::user("anna", None).id);
        let fail = async |seconds: u64| {
            let locked = lockout.fail(subject, Timestamp(seconds * 1000));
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
    fn counting_many_subjects_costs_bounded_memory_and_keeps_the_loud_ones() {
        let mut counters = Counters::default();
        for _ in 0..5 {
            counters.fail(u64::MAX, Timestamp(0), WINDOW);
        }
        for subject in 0..(MAX_COUNTED as u64 * 3) {
            counters.fail(subject, Timestamp(0), WINDOW);
        }
        assert!(counters.0.len() <= MAX_COUNTED);
        assert_eq!(counters.0[&u64::MAX].now, 5);
    }
}
