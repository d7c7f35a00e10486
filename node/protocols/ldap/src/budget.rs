//! How much of the address book one user may read in a while, so that a stolen password does not bring the whole of it.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, key};

/// Users that are counted at a time before those whose time is over are forgotten.
const TIDY: usize = 10_000;
/// Steps that a search may take on average. One alone may take more, but not again and again.
const STEPS_OF_ONE: u64 = 100_000;

/// What one user may do; 0 is unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Allowance {
    pub(crate) window: Duration,
    pub(crate) searches: u64,
    pub(crate) entries: u64,
    /// As [`crate::steps`] counts them.
    pub(crate) steps: u64,
}

impl Allowance {
    /// As the settings have it.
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

/// A user has had all that the settings allow for now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spent {
    /// For the user.
    pub(crate) text: String,
    /// Whether it is the first time in this window: that is logged.
    pub(crate) first: bool,
}

struct Window {
    since: Instant,
    searches: u64,
    entries: u64,
    steps: u64,
    told: bool,
}

/// Counts of everybody who searches on this node.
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

    /// Counts one search.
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

    /// Counts steps that were taken; whether there are more.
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

    /// Counts entries that are to be sent: how many of them may be, and why not more.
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
