//! Tracks hosts whose TLS handshakes fail. A single failure means little, so the fallback to
//! plaintext is left to a later attempt.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;

/// How long handshakes must have been failing before plaintext is used. This is shorter than the
/// first retry delay.
const FALLBACK_AFTER: Duration = Duration::from_secs(40);
/// A failure expires if no other follows within this time. This is longer than the longest retry
/// delay.
const FAILURE_TTL: Duration = Duration::from_secs(6 * 3600);
/// The number of tracked hosts at which old ones are evicted.
const MAX_HOSTS: usize = 10_000;

/// The monotonic times of the first and last handshake failure for each host.
#[derive(Default)]
pub(super) struct HandshakeFailures(Mutex<HashMap<String, (Duration, Duration)>>);

impl HandshakeFailures {
    /// Records a failed handshake and returns whether the failures have persisted long enough for
    /// the fallback.
    pub(super) fn record_failure(&self, host: &str, now: Duration) -> bool {
        let mut hosts = self.0.lock();
        let fresh = |last: Duration| now.saturating_sub(last) < FAILURE_TTL;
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
        now.saturating_sub(*first) >= FALLBACK_AFTER
    }

    pub(super) fn record_success(&self, host: &str) {
        self.0.lock().remove(host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_persistent_failures_allow_fallback() {
        let handshakes = HandshakeFailures::default();
        let failed = |host, at| handshakes.record_failure(host, Duration::from_secs(at));
        assert!(!failed("a", 100) && !failed("a", 101) && !failed("b", 150));
        assert!(failed("a", 150) && failed("a", 151));
        handshakes.record_success("a");
        assert!(!failed("a", 152));
        assert!(!failed("a", 152 + 6 * 3600), "long ago");
        assert!(failed("a", 200 + 6 * 3600));
    }
}
