//! Per-user rate limits, which prevent a stolen password from being used to download the whole
//! address book.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, key};

/// The number of tracked users at which expired windows are removed.
const TIDY: usize = 10_000;
/// The average cost allowed per search. A single search may cost more, but not repeatedly.
const STEPS_OF_ONE: u64 = 100_000;

/// The limits for one user in one window. 0 means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Allowance {
    pub(crate) window: Duration,
    pub(crate) searches: u64,
    pub(crate) entries: u64,
    /// The total search cost, in the units of [`crate::steps`].
    pub(crate) steps: u64,
}

impl Allowance {
    pub(crate) fn of(directory: &Directory) -> Self {
        let searches = directory.integer(key::LDAP_USER_SEARCHES);
        Self {
            window: Duration::from_secs(directory.integer(key::LDAP_USER_WINDOW)),
            searches,
            entries: directory.integer(key::LDAP_USER_ENTRIES),
            steps: searches.saturating_mul(STEPS_OF_ONE),
        }
    }
}

/// A user has reached a rate limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spent {
    /// The diagnostic message for the client.
    pub(crate) text: String,
    /// Whether this is the first rejection in the window. Only the first is logged.
    pub(crate) first: bool,
}

struct Window {
    since: Instant,
    searches: u64,
    entries: u64,
    steps: u64,
    told: bool,
}

/// The usage of every user who searches on this node.
#[derive(Default)]
pub(crate) struct Budget(Mutex<HashMap<AccountId, Window>>);

fn left(limit: u64, used: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit.saturating_sub(used) }
}

impl Budget {
    fn with<T>(
        &self,
        account: AccountId,
        allowance: &Allowance,
        now: Instant,
        look: impl FnOnce(&mut Window) -> T,
    ) -> T {
        let mut windows = self.0.lock();
        let over =
            |window: &Window| now.saturating_duration_since(window.since) >= allowance.window;
        if windows.len() >= TIDY && !windows.contains_key(&account) {
            windows.retain(|_, window| !over(window));
        }
        let new = || Window { since: now, searches: 0, entries: 0, steps: 0, told: false };
        let window = windows.entry(account).or_insert_with(new);
        if over(window) {
            *window = new();
        }
        look(window)
    }

    pub(crate) fn search(
        &self,
        account: AccountId,
        allowance: &Allowance,
        now: Instant,
    ) -> Result<(), Spent> {
        self.with(account, allowance, now, |window| {
            if left(allowance.searches, window.searches) == 0 {
                return Err(window.spent(allowance.searches, "searches", allowance));
            }
            if left(allowance.entries, window.entries) == 0 {
                return Err(window.spent(allowance.entries, "entries", allowance));
            }
            window.has_steps(allowance)?;
            window.searches += 1;
            Ok(())
        })
    }

    /// Adds the cost of completed work. Returns an error if the user's allowance is used up.
    pub(crate) fn steps(
        &self,
        account: AccountId,
        taken: u64,
        allowance: &Allowance,
        now: Instant,
    ) -> Result<(), Spent> {
        self.with(account, allowance, now, |window| {
            window.steps = window.steps.saturating_add(taken);
            window.has_steps(allowance)
        })
    }

    /// Charges the entries that are about to be sent. Returns how many may be sent, and an error if
    /// that is fewer than requested.
    pub(crate) fn entries(
        &self,
        account: AccountId,
        wanted: usize,
        allowance: &Allowance,
        now: Instant,
    ) -> (usize, Option<Spent>) {
        self.with(account, allowance, now, |window| {
            let left = usize::try_from(left(allowance.entries, window.entries));
            let given = left.unwrap_or(usize::MAX).min(wanted);
            window.entries += given as u64;
            let spent =
                (given < wanted).then(|| window.spent(allowance.entries, "entries", allowance));
            (given, spent)
        })
    }
}

impl Window {
    fn has_steps(&mut self, allowance: &Allowance) -> Result<(), Spent> {
        match left(allowance.steps, self.steps) {
            0 => Err(self.spent(allowance.steps, "looks at values", allowance)),
            _ => Ok(()),
        }
    }

    fn spent(&mut self, limit: u64, what: &str, allowance: &Allowance) -> Spent {
        let seconds = allowance.window.as_secs();
        let first = !std::mem::replace(&mut self.told, true);
        let text =
            format!("a user may have {limit} {what} of the address book in {seconds} seconds");
        Spent { text, first }
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::fresh_id;

    use super::*;

    #[test]
    fn each_user_has_so_many_searches_and_entries_in_a_window() {
        let budget = Budget::default();
        let allowance =
            Allowance { window: Duration::from_secs(60), searches: 3, entries: 10, steps: 500 };
        let [anna, bob] = [AccountId(fresh_id()), AccountId(fresh_id())];
        let now = Instant::now();
        for _ in 0..3 {
            assert_eq!(budget.search(anna, &allowance, now), Ok(()));
        }
        let spent = budget.search(anna, &allowance, now).unwrap_err();
        assert!(spent.first && spent.text.contains("3 searches"), "{spent:?}");
        assert!(!budget.search(anna, &allowance, now).unwrap_err().first, "told once");
        assert_eq!(budget.search(bob, &allowance, now), Ok(()), "others are not affected");

        assert_eq!(budget.entries(bob, 8, &allowance, now), (8, None));
        let (given, spent) = budget.entries(bob, 8, &allowance, now);
        assert_eq!((given, spent.map(|spent| spent.first)), (2, Some(true)));
        assert!(budget.search(bob, &allowance, now).unwrap_err().text.contains("10 entries"));

        let carl = AccountId(fresh_id());
        assert_eq!(budget.steps(carl, 499, &allowance, now), Ok(()));
        assert!(budget.steps(carl, 1, &allowance, now).unwrap_err().first);
        let spent = budget.search(carl, &allowance, now).unwrap_err();
        assert!(spent.text.contains("500 looks at values"), "{spent:?}");

        let later = now + Duration::from_secs(60);
        assert_eq!(budget.search(anna, &allowance, later), Ok(()));
        assert_eq!(budget.search(bob, &allowance, later), Ok(()));
        assert_eq!(budget.search(carl, &allowance, later), Ok(()));
    }

    #[test]
    fn nothing_is_counted_down_without_a_limit_and_the_table_is_tidied() {
        let budget = Budget::default();
        let allowance =
            Allowance { window: Duration::from_secs(60), searches: 0, entries: 0, steps: 0 };
        let now = Instant::now();
        for _ in 0..TIDY {
            let account = AccountId(fresh_id());
            assert_eq!(budget.search(account, &allowance, now), Ok(()));
            assert_eq!(budget.entries(account, 1 << 40, &allowance, now), (1 << 40, None));
            assert_eq!(budget.steps(account, u64::MAX, &allowance, now), Ok(()));
        }
        budget.search(AccountId(fresh_id()), &allowance, now + Duration::from_secs(60)).unwrap();
        assert_eq!(budget.0.lock().len(), 1);
    }
}
