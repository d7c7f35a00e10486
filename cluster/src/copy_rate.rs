//! Rate limiting for the data that is copied to replicas.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;

use crate::env::Clock;

const DEFAULT_BYTES_PER_SECOND: u64 = 64 << 20;
/// The longest sleep before a waiter checks whether the rate has changed.
const RATE_RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Limits the combined bandwidth of a node's replica copies, both sent and fetched, regardless of
/// which node started them. Cheap to clone.
#[derive(Clone)]
pub struct CopyRateLimiter {
    clock: Arc<dyn Clock>,
    rate: Arc<AtomicU64>,
    /// The monotonic time at which the next bytes may be transferred.
    next: Arc<Mutex<Duration>>,
}

impl CopyRateLimiter {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            rate: Arc::new(AtomicU64::new(DEFAULT_BYTES_PER_SECOND)),
            next: Arc::default(),
        }
    }

    /// Sets the rate in bytes per second.
    pub(crate) fn set(&self, rate: u64) {
        if self.rate.swap(rate.max(1), Ordering::Relaxed) != rate.max(1) {
            *self.next.lock() = Duration::ZERO;
        }
    }

    /// Waits until the limit permits transferring `bytes` more bytes.
    pub async fn acquire(&self, bytes: u64) {
        let rate = self.rate.load(Ordering::Relaxed);
        let cost = Duration::from_secs_f64(bytes as f64 / rate as f64);
        let at = {
            let mut next = self.next.lock();
            let at = self.clock.monotonic().max(*next);
            *next = at.saturating_add(cost);
            at
        };
        loop {
            let left = at.saturating_sub(self.clock.monotonic());
            if left.is_zero() || self.rate.load(Ordering::Relaxed) != rate {
                return;
            }
            self.clock.sleep(left.min(RATE_RECHECK_INTERVAL)).await;
        }
    }
}
