//! Limits the cost of a search. Cost is counted in units of work rather than time, so a search
//! stops at the same point on every machine.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// The number of values that one search may read, build or compare for filtering, sorting and
/// selecting attributes and values.
pub(crate) const MAX_STEPS: u64 = 20_000_000;
/// The cost of looking up an entry that another entry refers to, such as a group member.
const LOOK_UP: usize = 4;
/// The number of member ids that can be compared for one unit of cost.
const IDS: usize = 64;

/// The accumulated cost of one search. Clones share the counter.
#[derive(Clone, Debug)]
pub(crate) struct Steps {
    limit: u64,
    taken: Arc<AtomicU64>,
}

impl Steps {
    pub(crate) fn new(limit: u64) -> Self {
        Self { limit, taken: Arc::default() }
    }

    pub(crate) fn count(&self, steps: usize) {
        self.taken.fetch_add(steps as u64, Ordering::Relaxed);
    }

    /// Charges for looking up entries by id.
    pub(crate) fn count_entries(&self, entries: usize) {
        self.count(entries * LOOK_UP);
    }

    /// Charges for comparing ids without looking them up.
    pub(crate) fn count_ids(&self, ids: usize) {
        self.count(1 + ids / IDS);
    }

    pub(crate) fn taken(&self) -> u64 {
        self.taken.load(Ordering::Relaxed)
    }

    /// Returns whether the search has reached its limit and must stop.
    pub(crate) fn is_spent(&self) -> bool {
        self.taken() >= self.limit
    }
}

#[cfg(test)]
mod tests;
