//! The findings about failing jobs and panics.

use std::time::{Duration, Instant};

use posthouse_alerts::{Finding, PANICS, kind};
use posthouse_api_types::{UPDATE_CHECK_JOB, UPDATE_WINDOW_JOB};
use posthouse_cluster::env::JobStatus;

use super::own;
use crate::Health;

/// Shorter series of failures are normal while a leader changes or a node restarts.
const LASTING_FAILURE: Duration = Duration::from_secs(5 * 60);
/// The failures of these jobs have their own findings, with more specific remedies.
const JOBS_WITH_OWN_FINDING: [&str; 2] = [UPDATE_CHECK_JOB, UPDATE_WINDOW_JOB];
const JOB_REMEDY: &str = "See the error under System › Background jobs, or with posthouse job \
    list, and remove its cause. The job is retried automatically.";
const PANIC_REMEDY: &str = "This is a fault in Posthouse. Create a support bundle and report it. \
    The finding ends when the node has run for 24 hours without this error.";

/// The findings omit the error of a job, which may name a user, because alerts leave the server.
pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let host = &health.host;
    let mut all = Vec::new();
    for JobStatus { name, failure, .. } in health.env.jobs.statuses() {
        if failure.is_some_and(|failure| failure.duration >= LASTING_FAILURE)
            && !JOBS_WITH_OWN_FINDING.contains(&name.as_str())
        {
            let message = format!("the background job {name} keeps failing on {host}");
            all.push(own(health, kind::JOB_FAILED, &name, message, JOB_REMEDY));
        }
    }
    for location in PANICS.recent(Instant::now()) {
        let message = format!("an internal error (panic) occurred on {host} at {location}");
        all.push(own(health, kind::PANIC, &location, message, PANIC_REMEDY));
    }
    all
}
