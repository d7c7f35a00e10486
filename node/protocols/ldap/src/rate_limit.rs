//! Per-user rate limits, which prevent a stolen password from being used to download the whole
//! address book.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, key};

/// The number of tracked users at which expired windows are removed.
const PRUNE_THRESHOLD: usize = 10_000;
/// The average cost allowed per search. A single search may cost more, as long as the user's total
/// for the window stays within the limit.
const AVERAGE_SEARCH_COST: u64 = 100_000;

/// The limits for one user in one window. 0 means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RateLimits {
    pub(crate) window: Duration,
    pub(crate) searches: u64,
    pub(crate) entries: u64,
    /// The total search cost, in the units of [`crate::cost`].
    pub(crate) cost: u64,
}

impl RateLimits {
    pub(crate) fn from_settings(directory: &Directory) -> Self {
        let searches = directory.integer(key::LDAP_USER_SEARCHES);
        Self {
            window: Duration::from_secs(directory.integer(key::LDAP_USER_WINDOW)),
            searches,
            entries: directory.integer(key::LDAP_USER_ENTRIES),
            cost: searches.saturating_mul(AVERAGE_SEARCH_COST),
        }
    }
}

/// A user has reached a rate limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RateLimitError {
    /// The diagnostic message for the client.
    pub(crate) message: String,
    /// Whether this is the first rejection in the window. Only the first is logged.
    pub(crate) first_in_window: bool,
}

struct UsageWindow {
    since: Instant,
    searches: u64,
    entries: u64,
    cost: u64,
    logged: bool,
}

/// The usage of every user who searches on this node.
#[derive(Default)]
pub(crate) struct RateLimiter(Mutex<HashMap<AccountId, UsageWindow>>);

fn remaining(limit: u64, used: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit.saturating_sub(used) }
}

impl RateLimiter {
    fn with_window<T>(
        &self,
        account: AccountId,
        limits: &RateLimits,
        now: Instant,
        update: impl FnOnce(&mut UsageWindow) -> T,
    ) -> T {
        let mut windows = self.0.lock();
        let is_expired =
            |window: &UsageWindow| now.saturating_duration_since(window.since) >= limits.window;
        if windows.len() >= PRUNE_THRESHOLD && !windows.contains_key(&account) {
            windows.retain(|_, window| !is_expired(window));
        }
        let new = || UsageWindow { since: now, searches: 0, entries: 0, cost: 0, logged: false };
        let window = windows.entry(account).or_insert_with(new);
        if is_expired(window) {
            *window = new();
        }
        update(window)
    }

    pub(crate) fn charge_search(
        &self,
        account: AccountId,
        limits: &RateLimits,
        now: Instant,
    ) -> Result<(), RateLimitError> {
        self.with_window(account, limits, now, |window| {
            if remaining(limits.searches, window.searches) == 0 {
                return Err(window.limit_error(limits.searches, "searches", limits));
            }
            if remaining(limits.entries, window.entries) == 0 {
                return Err(window.limit_error(limits.entries, "entries", limits));
            }
            window.check_cost(limits)?;
            window.searches += 1;
            Ok(())
        })
    }

    /// Adds the cost of completed work. Returns an error if the user's allowance is used up.
    pub(crate) fn charge_cost(
        &self,
        account: AccountId,
        amount: u64,
        limits: &RateLimits,
        now: Instant,
    ) -> Result<(), RateLimitError> {
        self.with_window(account, limits, now, |window| {
            window.cost = window.cost.saturating_add(amount);
            window.check_cost(limits)
        })
    }

    /// Charges the entries that are about to be sent. Returns how many may be sent, and an error if
    /// that is fewer than requested.
    pub(crate) fn charge_entries(
        &self,
        account: AccountId,
        requested: usize,
        limits: &RateLimits,
        now: Instant,
    ) -> (usize, Option<RateLimitError>) {
        self.with_window(account, limits, now, |window| {
            let left = usize::try_from(remaining(limits.entries, window.entries));
            let granted = left.unwrap_or(usize::MAX).min(requested);
            window.entries += granted as u64;
            let error = (granted < requested)
                .then(|| window.limit_error(limits.entries, "entries", limits));
            (granted, error)
        })
    }
}

impl UsageWindow {
    fn check_cost(&mut self, limits: &RateLimits) -> Result<(), RateLimitError> {
        match remaining(limits.cost, self.cost) {
            0 => Err(self.limit_error(limits.cost, "value comparisons", limits)),
            _ => Ok(()),
        }
    }

    fn limit_error(&mut self, limit: u64, what: &str, limits: &RateLimits) -> RateLimitError {
        let seconds = limits.window.as_secs();
        let first_in_window = !std::mem::replace(&mut self.logged, true);
        let message =
            format!("rate limit exceeded: at most {limit} {what} per user in {seconds} seconds");
        RateLimitError { message, first_in_window }
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::new_id;

    use super::*;

    #[test]
    fn limits_apply_per_user_and_window() {
        let limiter = RateLimiter::default();
        let limits =
            RateLimits { window: Duration::from_secs(60), searches: 3, entries: 10, cost: 500 };
        let [anna, bob] = [AccountId(new_id()), AccountId(new_id())];
        let now = Instant::now();
        for _ in 0..3 {
            assert_eq!(limiter.charge_search(anna, &limits, now), Ok(()));
        }
        let error = limiter.charge_search(anna, &limits, now).unwrap_err();
        assert!(error.first_in_window && error.message.contains("3 searches"), "{error:?}");
        assert!(
            !limiter.charge_search(anna, &limits, now).unwrap_err().first_in_window,
            "told once"
        );
        assert_eq!(limiter.charge_search(bob, &limits, now), Ok(()), "others are not affected");

        assert_eq!(limiter.charge_entries(bob, 8, &limits, now), (8, None));
        let (granted, error) = limiter.charge_entries(bob, 8, &limits, now);
        assert_eq!((granted, error.map(|error| error.first_in_window)), (2, Some(true)));
        assert!(
            limiter.charge_search(bob, &limits, now).unwrap_err().message.contains("10 entries")
        );

        let carl = AccountId(new_id());
        assert_eq!(limiter.charge_cost(carl, 499, &limits, now), Ok(()));
        assert!(limiter.charge_cost(carl, 1, &limits, now).unwrap_err().first_in_window);
        let error = limiter.charge_search(carl, &limits, now).unwrap_err();
        assert!(error.message.contains("500 value comparisons"), "{error:?}");

        let later = now + Duration::from_secs(60);
        assert_eq!(limiter.charge_search(anna, &limits, later), Ok(()));
        assert_eq!(limiter.charge_search(bob, &limits, later), Ok(()));
        assert_eq!(limiter.charge_search(carl, &limits, later), Ok(()));
    }

    #[test]
    fn zero_means_unlimited_and_expired_windows_are_pruned() {
        let limiter = RateLimiter::default();
        let limits =
            RateLimits { window: Duration::from_secs(60), searches: 0, entries: 0, cost: 0 };
        let now = Instant::now();
        for _ in 0..PRUNE_THRESHOLD {
            let account = AccountId(new_id());
            assert_eq!(limiter.charge_search(account, &limits, now), Ok(()));
            assert_eq!(limiter.charge_entries(account, 1 << 40, &limits, now), (1 << 40, None));
            assert_eq!(limiter.charge_cost(account, u64::MAX, &limits, now), Ok(()));
        }
        limiter.charge_search(AccountId(new_id()), &limits, now + Duration::from_secs(60)).unwrap();
        assert_eq!(limiter.0.lock().len(), 1);
    }
}
