//! Limits the rate at which moves copy message bodies.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::context::MoveContext;

/// The limit on the copy rate of moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MoveRateLimit {
    /// The limit in body bytes per second. `None` means unlimited.
    pub bytes_per_second: Option<u64>,
}

impl MoveRateLimit {
    /// Sleeps until `bytes` more bytes are within the limit. Moves that share a `schedule` share
    /// the limit, and a limit that was set on the schedule replaces this one.
    pub(super) async fn wait(self, context: &MoveContext, schedule: &RateSchedule, bytes: u64) {
        let delay = schedule.reserve(self, context.now(), bytes);
        if !delay.is_zero() {
            context.env.clock.sleep(delay).await;
        }
    }
}

/// The state that concurrent moves share.
#[derive(Clone, Default)]
pub(super) struct RateSchedule {
    /// The earliest time at which the next bytes may be copied.
    due: Arc<Mutex<Duration>>,
    limit: Arc<Mutex<Option<MoveRateLimit>>>,
}

impl RateSchedule {
    /// Changes the limit of running and future moves.
    pub(super) fn set_limit(&self, limit: MoveRateLimit) {
        *self.limit.lock() = Some(limit);
    }

    /// Accounts for copied bytes, and returns the time to wait.
    fn reserve(&self, initial: MoveRateLimit, now: Duration, bytes: u64) -> Duration {
        let limit = self.limit.lock().unwrap_or(initial);
        let Some(rate) = limit.bytes_per_second.filter(|rate| *rate > 0) else {
            return Duration::ZERO;
        };
        let mut due = self.due.lock();
        *due = (*due).max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        due.saturating_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_limit_applies_to_a_running_move() {
        let limit = |bytes_per_second| MoveRateLimit { bytes_per_second };
        for (changed, seconds) in [(None, 2), (Some(Some(10)), 20), (Some(None), 0)] {
            let schedule = RateSchedule::default();
            let of_move = schedule.clone();
            if let Some(rate) = changed {
                schedule.set_limit(limit(rate));
            }
            let delay = of_move.reserve(limit(Some(100)), Duration::from_secs(7), 200);
            assert_eq!(delay, Duration::from_secs(seconds), "{changed:?}");
        }
    }
}
