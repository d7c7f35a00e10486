//! Advances the guarded time, and purges expired entries from the directory.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_jobs::{Job, fail_run};

use super::Cluster;

/// The interval at which the leader of the domain group purges expired entries.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The interval at which the clock is compared with the guarded time.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Purges expired entries periodically until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let directory = &cluster.parts.directory;
    let mut job = Job::every(EXPIRY_INTERVAL, &cluster.parts.env);
    while job.next_run().await {
        if cluster.is_controller()
            && let Some(now) = directory.clock_status().expiry_time()
            && let Err(error) = directory.purge_expired(now).await
        {
            tracing::debug!(target: "debug", %error, "cleanup of expired sign-in state deferred");
            fail_run(error);
        }
    }
}

/// Stores the guarded time on the leader until the future is dropped. Every node reads it regularly,
/// because a node counts the elapsed time from when it first sees a stored value.
pub(super) async fn guard_time(cluster: Arc<Cluster>) {
    let directory = &cluster.parts.directory;
    let mut was_paused = false;
    let mut job = Job::every(CLOCK_CHECK_INTERVAL, &cluster.parts.env).start_immediately();
    while job.next_run().await {
        let is_paused = directory.clock_status().is_paused();
        match (std::mem::replace(&mut was_paused, is_paused), is_paused) {
            (false, true) => {
                tracing::warn!(target: "warning", "expiry is paused after a clock jump or a long shutdown")
            }
            (true, false) => tracing::info!(target: "operation", "expiry has resumed"),
            _ => {}
        }
        if cluster.is_controller()
            && let Err(error) = directory.advance_guarded_time(cluster.median_time()).await
        {
            fail_run(error);
        }
    }
}

impl Cluster {
    /// Returns the median of the clocks of all responding nodes.
    pub fn median_time(&self) -> Timestamp {
        let nodes = self.parts.directory.nodes().into_iter().filter(|node| node.is_member());
        let times = nodes.filter_map(|node| self.peer_status(node.id)).map(|status| status.now);
        median(times.collect(), self.parts.env.clock.now())
    }
}

/// Returns the median time. For an even count, returns the earlier of the two middle values,
/// because purging late is harmless.
fn median(mut others: Vec<Timestamp>, own: Timestamp) -> Timestamp {
    others.push(own);
    others.sort_unstable();
    others.get((others.len() - 1) / 2).copied().unwrap_or(own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_time_ignores_a_wrong_clock() {
        const YEAR: u64 = 31_536_000_000;
        for (others, own, common) in [
            (vec![], 50, 50),
            (vec![51], 50 + YEAR, 51),
            (vec![50 + YEAR], 51, 51),
            (vec![52, 51], 50 + YEAR, 52),
            (vec![0, 51], 50, 50),
            (vec![0, YEAR, 51], 50, 50),
        ] {
            let others = others.into_iter().map(Timestamp).collect();
            assert_eq!(median(others, Timestamp(own)), Timestamp(common), "{own}");
        }
    }
}
