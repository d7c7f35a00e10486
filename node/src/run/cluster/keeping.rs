//! Clean-out by age, and the look for mailboxes without a user. Only the leader of the domain group does them; every node empties
//! the bins of the stores that it leads.

use std::{sync::Arc, time::Duration};

use posthouse_directory::Keeping;
use posthouse_retention::{catch_up, clean::Cleaner, kept};

use super::Cluster;

/// Pause between looks at whether something is due.
const INTERVAL: Duration = Duration::from_secs(2);
/// Nothing is cleaned out unasked so soon after a start: the clock may still be wrong. Nor again so soon after a look.
const SETTLED: Duration = Duration::from_secs(10 * 60);
/// From one look for mailboxes to the next, and after one that failed.
const SEARCH: (Duration, Duration) = (Duration::from_secs(6 * 3600), Duration::from_secs(60));
/// Least time from one look at the bins to the next; with [`SETTLED`] that is an hour.
const BINS: Duration = Duration::from_secs(55 * 60);

/// Erases from bins and trails what has had its time, until it is dropped. That cannot be undone, so no single wrong clock counts, none
/// that is wrong for a short while, and no directory that is behind.
pub(super) async fn tend_bins(cluster: Arc<Cluster>) {
    let (directory, stores) = (&cluster.parts.directory, &cluster.parts.stores);
    let clock = &cluster.parts.env.clock;
    let (mut next, mut said) = (Duration::ZERO, None);
    loop {
        clock.sleep(SETTLED).await;
        let now = cluster.common_time();
        if let Some(before) = said.replace(now)
            && clock.monotonic() >= next
            && catch_up(directory).await.is_ok()
        {
            stores.tend_bins(now.min(before)).await;
            next = clock.monotonic() + BINS;
        }
    }
}

/// Runs until it is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let (directory, stores) = (&cluster.parts.directory, &cluster.parts.stores);
    let clock = &cluster.parts.env.clock;
    let (mut search_at, mut clean_at) = (Duration::ZERO, clock.monotonic() + SETTLED);
    loop {
        clock.sleep(INTERVAL).await;
        if !cluster.governs() || directory.level() < Keeping::LEVEL {
            continue;
        }
        if clock.monotonic() >= search_at {
            let found = kept::find(directory, stores).await;
            search_at = clock.monotonic() + if found.is_ok() { SEARCH.0 } else { SEARCH.1 };
            if let Err(error) = found {
                tracing::debug!(target: "debug", %error, "not all stores have told their mailboxes");
            }
        }
        let cleaner = Cleaner { directory, stores, now: cluster.common_time() };
        let looks = clock.monotonic() >= clean_at;
        if looks {
            clean_at = clock.monotonic() + SETTLED;
        }
        if (cleaner.last().asked || (looks && cleaner.is_due()))
            && let Err(error) = cleaner.run(&|| cluster.governs()).await
        {
            tracing::warn!(target: "warning", %error, "a clean-out by age is not noted; it is made again");
        }
    }
}
