//! Hosts with which TLS does not work. One handshake that fails says little, and clear text is for the next attempt.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;

/// For how long handshakes must have failed before a host gets clear text. Shorter than the first pause of a message.
const LASTING: Duration = Duration::from_secs(40);
/// A failure that nothing followed for so long counts no more. Longer than the longest pause of a message.
const FORGOTTEN: Duration = Duration::from_secs(6 * 3600);
/// Hosts remembered before old ones are forgotten.
const MAX_HOSTS: usize = 10_000;

/// When handshakes with each host failed first and last, by a clock that only counts.
#[derive(Default)]
pub(super) struct Handshakes(Mutex<HashMap<String, (Duration, Duration)>>);

impl Handshakes {
    /// Whether the failure of just now is one of many.
    pub(super) fn failed(&self, host: &str, now: Duration) -> bool {
        let mut hosts = self.0.lock();
        let fresh = |last: Duration| now.saturating_sub(last) < FORGOTTEN;
        if hosts.len() >= MAX_HOSTS {
            hosts.retain(|_, (_, last)| fresh(*last));
        }
        if hosts.len() >= MAX_HOSTS {
            hosts.clear();
        }
        let (first, last) = hosts.entry(host.to_owned()).or_insert((now, now));
        if !fresh(*last) {
            *first = now;
        }
        *last = now;
        now.saturating_sub(*first) >= LASTING
    }

    pub(super) fn worked(&self, host: &str) {
        self.0.lock().remove(host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_goes_on_failing_counts() {
        let handshakes = Handshakes::default();
        let failed = |host, at| handshakes.failed(host, Duration::from_secs(at));
        assert!(!failed("a", 100) && !failed("a", 101) && !failed("b", 150));
        assert!(failed("a", 150) && failed("a", 151));
        handshakes.worked("a");
        assert!(!failed("a", 152));
        assert!(!failed("a", 152 + 6 * 3600), "long ago");
        assert!(failed("a", 200 + 6 * 3600));
    }
}
