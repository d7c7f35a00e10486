//! Limits a recurring write to once an hour, so that a busy client does not cause a write for every
//! login.

use std::{hash::Hash, time::Duration};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;

use crate::Service;

/// The minimum interval between two writes for the same key.
const INTERVAL: Duration = Duration::from_secs(3_600);
/// The interval for clients that synchronise in the background, whose requests say little about the
/// user's activity.
const SYNC_INTERVAL: Duration = Duration::from_hours(24);
/// The maximum number of keys that a node tracks.
const MAX_ENTRIES: usize = 65_536;

/// The time of the last write for each key that this node knows of.
pub(crate) struct HourlyThrottle<K>(Mutex<Cache<K, Timestamp, MAX_ENTRIES>>);

impl<K: Eq + Hash> Default for HourlyThrottle<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash> HourlyThrottle<K> {
    /// Returns whether a write is due. `stored` returns the time of the last write by any node, and
    /// is called only if this node has no recent record.
    pub(crate) fn is_due(
        &self,
        key: K,
        now: Timestamp,
        stored: impl FnOnce() -> Option<Timestamp>,
    ) -> bool {
        self.is_due_after(INTERVAL, key, now, stored)
    }

    /// Works like [`Self::is_due`] for the record of a login, which a client that authenticates each
    /// of its background requests renews only once a day.
    pub(crate) fn is_login_due(
        &self,
        key: K,
        service: Service,
        now: Timestamp,
        stored: impl FnOnce() -> Option<Timestamp>,
    ) -> bool {
        let is_sync =
            matches!(service, Service::ActiveSync | Service::Ews | Service::Dav | Service::Jmap);
        self.is_due_after(if is_sync { SYNC_INTERVAL } else { INTERVAL }, key, now, stored)
    }

    /// Works like [`Self::is_due`] with an interval of a day.
    pub(crate) fn is_due_daily(
        &self,
        key: K,
        now: Timestamp,
        stored: impl FnOnce() -> Option<Timestamp>,
    ) -> bool {
        self.is_due_after(SYNC_INTERVAL, key, now, stored)
    }

    /// Returns the time of the last write that this node knows of.
    pub(crate) fn last_write(&self, key: &K) -> Option<Timestamp> {
        self.0.lock().get(key).copied()
    }

    fn is_due_after(
        &self,
        interval: Duration,
        key: K,
        now: Timestamp,
        stored: impl FnOnce() -> Option<Timestamp>,
    ) -> bool {
        // A time far in the future comes from a wrong clock and must not suppress writes.
        let is_recent = |at: &Timestamp| now < at.after(interval) && *at < now.after(interval);
        let mut written = self.0.lock();
        if written.get(&key).is_some_and(is_recent) {
            return false;
        }
        let recent = stored().filter(is_recent);
        written.insert(key, recent.unwrap_or(now));
        recent.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn future_timestamp_does_not_suppress_writes() {
        let minutes = |minutes: u64| Timestamp(1_000_000_000 + minutes * 60_000);
        for (known, now, due) in
            [(0, 59, false), (0, 60, true), (30, 0, false), (60, 0, true), (500_000, 0, true)]
        {
            let hourly = HourlyThrottle::default();
            assert_eq!(
                hourly.is_due(1, minutes(now), || Some(minutes(known))),
                due,
                "{known} {now}"
            );
            assert!(!hourly.is_due(1, minutes(now), || None), "it was looked at just now");
            assert!(hourly.is_due(2, minutes(now), || None));
        }
    }
}
