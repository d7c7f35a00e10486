//! Hourly counters for each client IP address. They limit unknown recipients (directory harvesting)
//! and messages.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;

/// The counting window, which is also the longest duration of a block.
const WINDOW: Duration = Duration::from_secs(3600);
/// Maximum number of tracked IP addresses.
const MAX_ADDRESSES: usize = 100_000;

/// For each address, the count and the start of its window on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct HourlyCounter(Mutex<HashMap<IpAddr, (u64, Duration)>>);

impl HourlyCounter {
    pub(super) fn increment(&self, address: IpAddr, now: Duration) {
        let mut counts = self.0.lock();
        if counts.len() >= MAX_ADDRESSES {
            counts.retain(|_, (_, start)| now.saturating_sub(*start) < WINDOW);
        }
        if counts.len() >= MAX_ADDRESSES {
            counts.clear();
        }
        let entry = counts.entry(address).or_insert((0, now));
        if now.saturating_sub(entry.1) >= WINDOW {
            *entry = (0, now);
        }
        entry.0 = entry.0.saturating_add(1);
    }

    pub(super) fn reset(&self, address: IpAddr) {
        self.0.lock().remove(&address);
    }

    /// Returns the count in the current window.
    pub(super) fn count(&self, address: IpAddr, now: Duration) -> u64 {
        match self.0.lock().get(&address) {
            Some((count, start)) if now.saturating_sub(*start) < WINDOW => *count,
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_is_counted_for_an_hour() {
        let counter = HourlyCounter::default();
        let (first, second) = ([192, 0, 2, 1].into(), [192, 0, 2, 2].into());
        let start = Duration::from_secs(10);
        for _ in 0..3 {
            counter.reset(second);
            counter.increment(first, start);
            counter.increment(second, start);
        }
        assert_eq!((counter.count(first, start), counter.count(second, start)), (3, 1));
        assert_eq!(counter.count(first, start + WINDOW), 0);
        counter.increment(first, start + WINDOW);
        assert_eq!(counter.count(first, start + WINDOW), 1);
    }
}
