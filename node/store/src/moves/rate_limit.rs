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
    /// the limit.
    pub(super) async fn wait(self, context: &MoveContext, schedule: &RateSchedule, bytes: u64) {
        let Some(rate) = self.bytes_per_second.filter(|rate| *rate > 0) else { return };
        let now = context.now();
        let due = {
            let mut schedule = schedule.0.lock();
            *schedule = (*schedule).max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            *schedule
        };
        if due > now {
            context.env.clock.sleep(due.saturating_sub(now)).await;
        }
    }
}

/// The earliest time at which the next bytes may be copied.
#[derive(Clone, Default)]
pub(super) struct RateSchedule(Arc<Mutex<Duration>>);
