//! The memory budget for messages that are being received, shared by all connections.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// Maximum total size of incomplete messages in bytes. A message that would exceed it gets a 452
/// reply.
pub(crate) const MAX_BUFFERED_BYTES: usize = 512 << 20;

/// The number of bytes buffered by all connections.
#[derive(Debug, Default)]
pub(super) struct MemoryBudget(AtomicUsize);

/// The bytes buffered by one connection, released on drop.
#[derive(Debug)]
pub(super) struct MemoryReservation {
    budget: Arc<MemoryBudget>,
    bytes: usize,
}

impl MemoryReservation {
    pub(super) fn new(budget: Arc<MemoryBudget>) -> Self {
        Self { budget, bytes: 0 }
    }

    /// Sets the number of bytes that the connection has buffered. Returns `false` if the budget is
    /// exceeded.
    pub(super) fn set(&mut self, bytes: usize) -> bool {
        let before = self.bytes;
        self.bytes = bytes;
        if bytes >= before {
            let total = self.budget.0.fetch_add(bytes - before, Ordering::Relaxed) + bytes - before;
            total <= MAX_BUFFERED_BYTES
        } else {
            self.budget.0.fetch_sub(before - bytes, Ordering::Relaxed);
            true
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_is_released_on_drop() {
        let budget = Arc::new(MemoryBudget::default());
        let mut first = MemoryReservation::new(budget.clone());
        assert!(first.set(MAX_BUFFERED_BYTES));
        assert!(!MemoryReservation::new(budget.clone()).set(1));
        assert!(first.set(10));
        assert!(MemoryReservation::new(budget.clone()).set(1));
        drop(first);
        assert_eq!(budget.0.load(Ordering::Relaxed), 0);
    }
}
