//! Limits the cost of a search. Cost is counted in units of work rather than time, so a search
//! stops at the same point on every machine.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// The number of values that one search may read, build or compare for filtering, sorting and
/// selecting attributes and values.
pub(crate) const MAX_SEARCH_COST: u64 = 20_000_000;
/// The cost of looking up an entry that another entry refers to, such as a group member.
const LOOKUP_COST: usize = 4;
/// The number of member ids that can be compared for one unit of cost.
const IDS_PER_COST_UNIT: usize = 64;

/// The accumulated cost of one search. Clones share the counter.
#[derive(Clone, Debug)]
pub(crate) struct CostCounter {
    limit: u64,
    used: Arc<AtomicU64>,
}

impl CostCounter {
    pub(crate) fn new(limit: u64) -> Self {
        Self { limit, used: Arc::default() }
    }

    pub(crate) fn charge(&self, cost: usize) {
        self.used.fetch_add(cost as u64, Ordering::Relaxed);
    }

    /// Charges for looking up entries by id.
    pub(crate) fn charge_lookups(&self, entries: usize) {
        self.charge(entries * LOOKUP_COST);
    }

    /// Charges for comparing ids without looking them up.
    pub(crate) fn charge_id_comparisons(&self, ids: usize) {
        self.charge(1 + ids / IDS_PER_COST_UNIT);
    }

    pub(crate) fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// Returns whether the search has reached its limit and must stop.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.used() >= self.limit
    }
}

#[cfg(test)]
mod tests;
