//! Applies retention policies and scans for mailboxes without a user, both on the leader of the
//! domain group only. Every node also purges the expired recoverable items of the stores that it
//! leads.

use std::{sync::Arc, time::Duration};

use posthouse_directory::Keeping;
use posthouse_retention::{catch_up, clean::Cleaner, kept};

use super::Cluster;

/// The interval at which the leader checks whether a job is due.
const INTERVAL: Duration = Duration::from_secs(2);
/// The delay after startup before retention runs automatically, because the clock may still be
/// wrong. It is also the interval between checks of the schedule.
const SETTLED: Duration = Duration::from_secs(10 * 60);
/// The delay until the next scan for mailboxes without a user, after a successful scan and after a
/// failed one.
const SEARCH: (Duration, Duration) = (Duration::from_secs(6 * 3600), Duration::from_secs(60));
/// The minimum interval between purges. With checks every [`CLOCK_CONFIRMATION_DELAY`], a purge
/// runs once an hour.
const BINS: Duration = Duration::from_secs(55 * 60);

/// Purges expired recoverable items and mailbox audit entries until the future is dropped. Purging
/// is irreversible, so it guards against a single wrong clock, a briefly wrong clock and a stale
/// directory.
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

/// Runs until the future is dropped.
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
