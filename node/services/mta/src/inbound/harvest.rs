//! Protection against directory harvesting: clients that try too many unknown recipients without
//! delivering a message are blocked temporarily.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;

/// The number of unknown recipients from one IP address within [`WINDOW`] at which it is blocked.
pub const MAX_UNKNOWN_RECIPIENTS: u32 = 100;
/// The counting window, which is also the longest duration of a block.
const WINDOW: Duration = Duration::from_secs(3600);
/// Maximum number of tracked IP addresses.
const MAX_ADDRESSES: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct HarvestGuard(Mutex<HashMap<IpAddr, (u32, Duration)>>);

impl HarvestGuard {
    /// Counts an unknown recipient. `now` is the monotonic clock.
    pub(super) fn record_unknown(&self, address: IpAddr, now: Duration) {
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

    /// Resets the count of a client that has delivered a message, which shows that it is a real
    /// mail server.
    pub(super) fn reset(&self, address: IpAddr) {
        self.0.lock().remove(&address);
    }

    /// Returns whether the IP address is currently blocked.
    pub(super) fn is_blocked(&self, address: IpAddr, now: Duration) -> bool {
        let counts = self.0.lock();
        counts.get(&address).is_some_and(|(count, start)| {
            *count >= MAX_UNKNOWN_RECIPIENTS && now.saturating_sub(*start) < WINDOW
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn harvesting_client_is_blocked_for_an_hour() {
        let harvest = HarvestGuard::default();
        let [attacker, server]: [IpAddr; 2] =
            ["192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap()];
        let start = Duration::from_secs(10);
        for round in 0..MAX_UNKNOWN_RECIPIENTS {
            assert!(!harvest.is_blocked(attacker, start));
            harvest.record_unknown(attacker, start);
            harvest.record_unknown(server, start);
            if round == MAX_UNKNOWN_RECIPIENTS / 2 {
                harvest.reset(server);
            }
        }
        assert!(harvest.is_blocked(attacker, start));
        assert!(!harvest.is_blocked(server, start), "it brings mail, too");
        assert!(!harvest.is_blocked(attacker, start + WINDOW));
    }
}
