//! Entries that are put off for longer than anybody does that: the clock of the node that put them off was wrong, or ours is.
//! Another node may be sending one of them just now, and it would say so again within [`HOLD`]. So one is taken once its time
//! has stayed the same for that long, by a clock that only counts.

use std::{collections::HashMap, time::Duration};

use posthouse_cluster::Timestamp;

use super::{in_flight::EntryId, work::HOLD};

/// Most entries that are watched; others have their turn afterwards.
const MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Misdated {
    /// When each is said to be due, and since when it is known to be.
    seen: HashMap<EntryId, (Timestamp, Duration)>,
    /// When it was last looked for those that did not come again.
    cleaned: Duration,
}

impl Misdated {
    /// Whether nobody can be sending the entry, which is said to be due at `due`. `now` only counts.
    pub(super) fn is_free(&mut self, id: EntryId, due: Timestamp, now: Duration) -> bool {
        if self.seen.len() >= MAX && now.saturating_sub(self.cleaned) >= HOLD {
            // those that are long free and did not come again are gone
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
            (half * 2, 1, 901, false), // somebody holds it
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
