//! Applies retention policies, removes messages from all mailboxes and scans for mailboxes without
//! a user, on the leader of the domain group only. Every node also purges the expired recoverable
//! items of the stores that it leads.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{DirectoryUpdate, DocumentSpace};
use posthouse_jobs::{Job, Leadership, fail_run};
use posthouse_retention::{catch_up, expiry::ExpiryRunner, removal::RemovalRunner, retained};

use super::Cluster;

/// The interval at which the leader checks whether a job is due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between checks of the schedule.
const CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The delay until the next scan for mailboxes without a user, after a successful scan and after a
/// failed one.
const ORPHAN_SCAN_DELAYS: (Duration, Duration) =
    (Duration::from_secs(6 * 3600), Duration::from_secs(60));
/// The minimum interval between purges. With checks every [`CHECK_INTERVAL`], a purge
/// runs once an hour.
const MIN_PURGE_INTERVAL: Duration = Duration::from_secs(55 * 60);
/// The interval at which an unfinished message removal is continued.
const REMOVAL_INTERVAL: Duration = Duration::from_secs(5);

/// Carries out message removals until the future is dropped.
pub(super) async fn remove_messages(cluster: Arc<Cluster>) {
    let directory = &cluster.parts.directory;
    let mut runner = RemovalRunner::new(directory.clone(), &cluster.parts.stores);
    let is_request = |update: &DirectoryUpdate| {
        matches!(update, DirectoryUpdate::Document(DocumentSpace::MessageRemoval))
    };
    let mut job = Job::every(REMOVAL_INTERVAL, &cluster.parts.env)
        .wake_on(directory.updates(), is_request)
        .only_on_leader(Leadership::WithQuorum, directory, cluster.parts.node);
    while job.next_run().await {
        match runner.run().await {
            Ok(true) => {}
            Ok(false) => job.keep_last_result(),
            Err(error) => fail_run(error),
        }
    }
}

/// Purges expired recoverable items and mailbox audit entries until the future is dropped. Purging
/// is irreversible, so it first waits until the local directory is current.
pub(super) async fn purge_recoverable_items(cluster: Arc<Cluster>) {
    let (directory, stores) = (&cluster.parts.directory, &cluster.parts.stores);
    let clock = &cluster.parts.env.clock;
    let mut next = Duration::ZERO;
    let mut job = Job::every(CHECK_INTERVAL, &cluster.parts.env);
    while job.next_run().await {
        if clock.monotonic() >= next
            && catch_up(directory).await.is_ok()
            && let Some(now) = directory.clock_status().expiry_time()
        {
            stores.maintain_recoverable_items(now).await;
            next = clock.monotonic() + MIN_PURGE_INTERVAL;
        } else {
            job.keep_last_result();
        }
    }
}

/// Applies retention policies and scans for mailboxes without a user until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let (directory, stores) = (&cluster.parts.directory, &cluster.parts.stores);
    let clock = &cluster.parts.env.clock;
    let (mut next_scan, mut next_check) = (Duration::ZERO, clock.monotonic() + CHECK_INTERVAL);
    let job = Job::every(POLL_INTERVAL, &cluster.parts.env);
    let mut job = job.only_on_leader(Leadership::WithQuorum, directory, cluster.parts.node);
    while job.next_run().await {
        let scan_due = clock.monotonic() >= next_scan;
        if scan_due {
            let found = retained::find_orphans(directory, stores).await;
            next_scan = clock.monotonic()
                + if found.is_ok() { ORPHAN_SCAN_DELAYS.0 } else { ORPHAN_SCAN_DELAYS.1 };
            if let Err(error) = found {
                tracing::debug!(target: "debug", %error,
                    "not all stores have reported their mailboxes");
                fail_run(error);
            }
        }
        let Some(now) = directory.clock_status().expiry_time() else {
            if !scan_due {
                job.keep_last_result();
            }
            continue;
        };
        let cleaner = ExpiryRunner { directory, stores, now };
        let check_due = clock.monotonic() >= next_check;
        if check_due {
            next_check = clock.monotonic() + CHECK_INTERVAL;
        }
        let run_due = cleaner.last_run().asked || (check_due && cleaner.is_due());
        if !scan_due && !run_due {
            job.keep_last_result();
        }
        if run_due && let Err(error) = cleaner.run(&|| cluster.is_controller()).await {
            tracing::warn!(target: "warning", %error,
                "cannot record a retention run; it will be repeated");
            fail_run(error);
        }
    }
}
