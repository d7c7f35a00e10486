//! Purges expired entries from the directory, using a time that no single wrong clock can distort.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_jobs::Job;

use super::Cluster;

/// The interval at which the leader of the domain group purges expired entries. An entry is purged
/// only if it had already expired at the previous check. A clock that is wrong for less than this
/// interval, as is common just after boot, therefore purges nothing.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Purges expired entries periodically until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let mut before = None;
    let mut job = Job::every(EXPIRY_INTERVAL, &cluster.parts.env);
    while job.next_run().await {
        let time = cluster.is_controller().then(|| cluster.median_time());
        if let (Some(last), Some(time)) = (before, time)
            && let Err(error) = cluster.parts.directory.purge_expired(time.min(last)).await
        {
            tracing::debug!(target: "debug", %error, "cleanup of expired sign-in state deferred");
        }
        before = time;
    }
}

impl Cluster {
    /// Returns the median of the clocks of all responding nodes.
    pub(in crate::run) fn median_time(&self) -> Timestamp {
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
