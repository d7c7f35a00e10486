//! Hourly counters for each client IP address. They limit unknown recipients (directory harvesting)
//! and messages.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};

use parking_lot::Mutex;

/// The counting window, which is also the longest duration of a block.
const WINDOW: Duration = Duration::from_secs(3600);
/// Maximum number of tracked IP addresses.
const MAX_ADDRESSES: usize = 100_000;

/// For each client, the count and the start of its window on the monotonic clock.
type Counts = HashMap<IpAddr, (u64, Duration)>;

#[derive(Debug, Default)]
pub(super) struct HourlyCounter(Mutex<Counts>);

/// An IPv6 client can use any address of its /64 network.
fn client(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
        v4 @ IpAddr::V4(_) => v4,
    }
}

/// Frees a tenth of a full table. The lowest counts go, so that a flood of new addresses cannot lift
/// a block.
fn make_room(counts: &mut Counts, now: Duration) {
    counts.retain(|_, (_, start)| now.saturating_sub(*start) < WINDOW);
    let excess = counts.len().saturating_sub(MAX_ADDRESSES / 10 * 9);
    let mut by_count: Vec<_> = counts.iter().map(|(address, entry)| (*entry, *address)).collect();
    by_count.sort_unstable();
    for (_, address) in by_count.into_iter().take(excess) {
        counts.remove(&address);
    }
}

impl HourlyCounter {
    pub(super) fn increment(&self, address: IpAddr, now: Duration) {
        let mut counts = self.0.lock();
        if counts.len() >= MAX_ADDRESSES {
            make_room(&mut counts, now);
        }
        let entry = counts.entry(client(address)).or_insert((0, now));
        if now.saturating_sub(entry.1) >= WINDOW {
            *entry = (0, now);
        }
        entry.0 = entry.0.saturating_add(1);
    }

    pub(super) fn reset(&self, address: IpAddr) {
        self.0.lock().remove(&client(address));
    }

    /// Returns the count in the current window.
    pub(super) fn count(&self, address: IpAddr, now: Duration) -> u64 {
        match self.0.lock().get(&client(address)) {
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

    #[test]
    fn other_addresses_do_not_lift_a_block() {
        let (counter, now) = (HourlyCounter::default(), Duration::ZERO);
        for host in 1..=3 {
            counter.increment(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, host).into(), now);
        }
        for number in 0..=MAX_ADDRESSES as u32 {
            counter.increment(number.to_be_bytes().into(), now);
        }
        assert_eq!(counter.count("2001:db8::99".parse().unwrap(), now), 3);
        assert_eq!(counter.count("2001:db8:0:1::1".parse().unwrap(), now), 0);
        assert!(counter.0.lock().len() < MAX_ADDRESSES);
    }
}
