//! How much one search may cost. Steps are counted, not time: a search ends at the same place on every machine.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// Values that one search may read, make or compare, in whatever it asks for: filter, order, attributes, values of them.
pub(crate) const MAX_STEPS: u64 = 20_000_000;
/// Steps for each entry that is looked up because another one names it, such as a group its members.
const LOOK_UP: usize = 4;
/// Ids of members that are compared in the time of one step.
const IDS: usize = 64;

/// The steps of one search. Clones count together.
#[derive(Clone, Debug)]
pub(crate) struct Steps {
    limit: u64,
    taken: Arc<AtomicU64>,
}

impl Steps {
    /// None taken yet.
    pub(crate) fn new(limit: u64) -> Self {
        Self { limit, taken: Arc::default() }
    }

    pub(crate) fn count(&self, steps: usize) {
        self.taken.fetch_add(steps as u64, Ordering::Relaxed);
    }

    /// Counts entries that are looked up by their ids.
    pub(crate) fn count_entries(&self, entries: usize) {
        self.count(entries * LOOK_UP);
    }

    /// Counts ids that are only compared.
    pub(crate) fn count_ids(&self, ids: usize) {
        self.count(1 + ids / IDS);
    }

    pub(crate) fn taken(&self) -> u64 {
        self.taken.load(Ordering::Relaxed)
    }

    /// Whether the search has to end.
    pub(crate) fn is_spent(&self) -> bool {
        self.taken() >= self.limit
    }
}

#[cfg(test)]
mod tests;
