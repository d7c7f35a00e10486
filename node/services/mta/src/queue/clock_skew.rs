//! Recovers entries whose due time lies further ahead than any retry delay, because the clock of
//! this node or of the deferring node was wrong. Another node may be sending such an entry, but it
//! would renew its lease within [`LEASE_DURATION`]. An entry is therefore taken once its due time
//! has been unchanged for that long on the monotonic clock.

use std::{collections::HashMap, time::Duration};

use posthouse_cluster::Timestamp;

use super::{active::LEASE_DURATION, in_flight::EntryId};

/// Maximum number of tracked entries. Further entries are tracked when there is room.
const MAX_TRACKED: usize = 10_000;

#[derive(Default)]
pub(super) struct ClockSkewTracker {
    /// The due time of each entry, and the monotonic time at which that value was first seen.
    seen: HashMap<EntryId, (Timestamp, Duration)>,
    /// The monotonic time at which stale entries were last removed.
    last_pruned: Duration,
}

impl ClockSkewTracker {
    /// Returns whether no node can be sending the entry, whose stored due time is `due`. `now` is
    /// the monotonic clock.
    pub(super) fn is_unclaimed(&mut self, id: EntryId, due: Timestamp, now: Duration) -> bool {
        if self.seen.len() >= MAX_TRACKED && now.saturating_sub(self.last_pruned) >= LEASE_DURATION
        {
            // Entries first seen more than two lease periods ago are dropped to make room, on the
            // assumption that they have left the spool.
            self.seen.retain(|_, (_, since)| now.saturating_sub(*since) < 2 * LEASE_DURATION);
            self.last_pruned = now;
        }
        if self.seen.len() >= MAX_TRACKED && !self.seen.contains_key(&id) {
            return false;
        }
        let seen = self.seen.entry(id).or_insert((due, now));
        if seen.0 != due {
            *seen = (due, now);
        }
        now.saturating_sub(seen.1) >= LEASE_DURATION
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::GroupId;
    use posthouse_store::SpoolId;

    use super::*;

    #[test]
    fn entry_with_renewed_lease_is_not_taken() {
        let mut tracker = ClockSkewTracker::default();
        let (half, id) = (LEASE_DURATION / 2, |id| (GroupId(1), SpoolId(id)));
        for (at, entry, due, free) in [
            (half, 1, 900, false),
            (half * 2, 1, 900, false),
            (half * 2, 1, 901, false), // Another node has renewed the lease.
            (half * 3, 2, 900, false),
            (half * 3, 1, 901, false),
            (half * 4, 1, 901, true),
            (half * 5, 2, 900, true),
        ] {
            assert_eq!(tracker.is_unclaimed(id(entry), Timestamp(due), at), free, "{entry} {at:?}");
        }
    }

    #[test]
    fn entries_beyond_the_limit_are_tracked_later() {
        let mut tracker = ClockSkewTracker::default();
        let mut check = |entry: usize, at| {
            let id = (GroupId(1), SpoolId(entry as u64));
            tracker.is_unclaimed(id, Timestamp(9), at)
        };
        assert!((0..=MAX_TRACKED).all(|entry| !check(entry, Duration::ZERO)));
        assert!(
            check(0, LEASE_DURATION)
                && check(MAX_TRACKED - 1, LEASE_DURATION)
                && !check(MAX_TRACKED, LEASE_DURATION)
        );
        assert!(!check(MAX_TRACKED, 2 * LEASE_DURATION) && check(MAX_TRACKED, 3 * LEASE_DURATION));
    }
}
