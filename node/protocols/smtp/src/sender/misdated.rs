//! Recovers entries whose due time lies further ahead than any retry delay, because the clock of
//! this node or of the deferring node was wrong. Another node may be sending such an entry, but it
//! would renew its lease within [`LEASE_DURATION`]. An entry is therefore taken once its due time
//! has been unchanged for that long on the monotonic clock.

use std::{collections::HashMap, time::Duration};

use posthouse_cluster::Timestamp;

use super::{in_flight::EntryId, work::HOLD};

/// Maximum number of tracked entries. Further entries are tracked when there is room.
const MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Misdated {
    /// The due time of each entry, and the monotonic time at which that value was first seen.
    seen: HashMap<EntryId, (Timestamp, Duration)>,
    /// The monotonic time at which stale entries were last removed.
    cleaned: Duration,
}

impl Misdated {
    /// Returns whether no node can be sending the entry, whose stored due time is `due`. `now` is
    /// the monotonic clock.
    pub(super) fn is_free(&mut self, id: EntryId, due: Timestamp, now: Duration) -> bool {
        if self.seen.len() >= MAX && now.saturating_sub(self.cleaned) >= HOLD {
            // Entries that have long been unclaimed and have not reappeared have left the spool.
            self.seen.retain(|_, (_, since)| now.saturating_sub(*since) < 2 * HOLD);
            self.cleaned = now;
        }
        if self.seen.len() >= MAX && !self.seen.contains_key(&id) {
            return false;
        }
        let seen = self.seen.entry(id).or_insert((due, now));
        if seen.0 != due {
            *seen = (due, now);
        }
        now.saturating_sub(seen.1) >= HOLD
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::GroupId;
    use posthouse_store::SpoolId;

    use super::*;

    #[test]
    fn who_is_still_sending_is_left_alone() {
        let mut misdated = Misdated::default();
        let (half, id) = (HOLD / 2, |id| (GroupId(1), SpoolId(id)));
        for (at, entry, due, free) in [
            (half, 1, 900, false),
            (half * 2, 1, 900, false),
            (half * 2, 1, 901, false), // Another node has renewed the lease.
            (half * 3, 2, 900, false),
            (half * 3, 1, 901, false),
            (half * 4, 1, 901, true),
            (half * 5, 2, 900, true),
        ] {
            assert_eq!(misdated.is_free(id(entry), Timestamp(due), at), free, "{entry} {at:?}");
        }
    }

    #[test]
    fn a_flood_of_them_is_watched_in_turns() {
        let mut misdated = Misdated::default();
        let mut ask = |entry: usize, at| {
            let id = (GroupId(1), SpoolId(entry as u64));
            misdated.is_free(id, Timestamp(9), at)
        };
        assert!((0..=MAX).all(|entry| !ask(entry, Duration::ZERO)));
        assert!(ask(0, HOLD) && ask(MAX - 1, HOLD) && !ask(MAX, HOLD));
        assert!(!ask(MAX, 2 * HOLD) && ask(MAX, 3 * HOLD));
    }
}
