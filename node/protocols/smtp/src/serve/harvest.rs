//! Protection against directory harvesting: clients that try too many unknown recipients without
//! delivering a message are blocked temporarily.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;

/// The number of unknown recipients from one IP address within [`WINDOW`] at which it is blocked.
pub(crate) const MAX_UNKNOWN: u32 = 100;
/// The counting window, which is also the longest duration of a block.
const WINDOW: Duration = Duration::from_secs(3600);
/// Maximum number of tracked IP addresses.
const MAX_ADDRESSES: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct Harvest(Mutex<HashMap<IpAddr, (u32, Duration)>>);

impl Harvest {
    /// Counts an unknown recipient. `now` is the monotonic clock.
    pub(super) fn note(&self, address: IpAddr, now: Duration) {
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
    pub(super) fn forgive(&self, address: IpAddr) {
        self.0.lock().remove(&address);
    }

    /// Returns whether the IP address is currently blocked.
    pub(super) fn is_blocked(&self, address: IpAddr, now: Duration) -> bool {
        let counts = self.0.lock();
        counts.get(&address).is_some_and(|(count, start)| {
            *count >= MAX_UNKNOWN && now.saturating_sub(*start) < WINDOW
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stranger_who_tries_names_is_turned_away_for_an_hour() {
        let harvest = Harvest::default();
        let [stranger, server]: [IpAddr; 2] =
            ["192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap()];
        let start = Duration::from_secs(10);
        for round in 0..MAX_UNKNOWN {
            assert!(!harvest.is_blocked(stranger, start));
            harvest.note(stranger, start);
            harvest.note(server, start);
            if round == MAX_UNKNOWN / 2 {
                harvest.forgive(server);
            }
        }
        assert!(harvest.is_blocked(stranger, start));
        assert!(!harvest.is_blocked(server, start), "it brings mail, too");
        assert!(!harvest.is_blocked(stranger, start + WINDOW));
    }
}
