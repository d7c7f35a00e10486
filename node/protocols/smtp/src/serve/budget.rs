//! The memory budget for messages that are being received, shared by all connections.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// Maximum total size of incomplete messages in bytes. A message that would exceed it gets a 452
/// reply.
pub(crate) const MAX_HELD: usize = 512 << 20;

/// The number of bytes buffered by all connections.
#[derive(Debug, Default)]
pub(super) struct Budget(AtomicUsize);

/// The bytes buffered by one connection, released on drop.
#[derive(Debug)]
pub(super) struct Share {
    budget: Arc<Budget>,
    held: usize,
}

impl Share {
    pub(super) fn new(budget: Arc<Budget>) -> Self {
        Self { budget, held: 0 }
    }

    /// Sets the number of bytes that the connection has buffered. Returns `false` if the budget is
    /// exceeded.
    pub(super) fn set(&mut self, held: usize) -> bool {
        let before = self.held;
        self.held = held;
        if held >= before {
            let total = self.budget.0.fetch_add(held - before, Ordering::Relaxed) + held - before;
            total <= MAX_HELD
        } else {
            self.budget.0.fetch_sub(before - held, Ordering::Relaxed);
            true
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.held, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_connection_held_is_free_when_it_ends() {
        let budget = Arc::new(Budget::default());
        let mut first = Share::new(budget.clone());
        assert!(first.set(MAX_HELD));
        assert!(!Share::new(budget.clone()).set(1));
        assert!(first.set(10));
        assert!(Share::new(budget.clone()).set(1));
        drop(first);
        assert_eq!(budget.0.load(Ordering::Relaxed), 0);
    }
}
