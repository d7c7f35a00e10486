//! Applies the settings `log.retention_days` and `log.max_bytes` to this node's log.

use std::time::Duration;

use posthouse_directory::{Directory, key};
use posthouse_jobs::{Job, NodeState};
use posthouse_logging::{LOG_BUFFER, LogRetention};

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let mut job = Job::every(CHECK_INTERVAL, &parts.env);
    let mut applied = None;
    while job.next_run().await {
        let wanted = retention(&parts.directory);
        if applied != Some(wanted) && LOG_BUFFER.retain(wanted) {
            applied = Some(wanted);
        }
    }
}

fn retention(directory: &Directory) -> LogRetention {
    let period_ms = directory.integer(key::LOG_RETENTION_DAYS) * 24 * HOUR_MS;
    let now = directory.clock_status().expiry_time_for(Duration::from_millis(period_ms));
    let expired_before = if period_ms == 0 { 0 } else { now.0.saturating_sub(period_ms) };
    LogRetention {
        max_bytes: directory.integer(key::LOG_MAX_BYTES),
        // Expiry rewrites the oldest file, so it advances only once an hour.
        expired_before: expired_before - expired_before % HOUR_MS,
    }
}
