//! Archive maintenance: applies retention, seals volumes and moves volumes out of retired stores.
//! Only the leader of the domain group runs it.

use std::{sync::Arc, time::Duration};

use posthouse_archive::{Archive, SealState};
use posthouse_directory::Directory;
use posthouse_jobs::{Job, fail_run};

use super::Cluster;

/// The interval at which retired stores are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the first run of a new leader, and after a failed run.
const MAINTENANCE_DELAY: Duration = Duration::from_secs(10 * 60);
/// The interval between retention and sealing runs.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(6 * 3600);
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Runs archive maintenance until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let (parts, clock) = (&cluster.parts, &cluster.parts.env.clock);
    let (directory, stores, env) =
        (parts.directory.clone(), parts.stores.clone(), parts.env.clone());
    let archive = Archive { directory, stores, env };
    let mut next = clock.monotonic() + MAINTENANCE_DELAY;
    let mut was_paused = parts.directory.clock_status().is_paused();
    let mut maintenance = Ok(());
    let mut job = Job::every(POLL_INTERVAL, &parts.env);
    while job.next_run().await {
        let is_paused = parts.directory.clock_status().is_paused();
        let has_resumed = std::mem::replace(&mut was_paused, is_paused) && !is_paused;
        if !cluster.is_controller() {
            next = next.max(clock.monotonic() + MAINTENANCE_DELAY);
            maintenance = Ok(());
            job.stand_by();
            continue;
        }
        let work = async {
            if (has_resumed || clock.monotonic() >= next)
                && parts.directory.catch_up().await.is_ok()
            {
                next = clock.monotonic() + MAINTENANCE_DELAY;
                maintenance = archive.run_periodic_maintenance().await.map(drop);
                if maintenance.as_ref().inspect_err(|error| warn(error)).is_ok() {
                    next = clock.monotonic() + MAINTENANCE_INTERVAL;
                }
            }
            // The job counts as failed until the maintenance is repeated successfully.
            if let Err(error) = &maintenance {
                fail_run(error);
            }
            if archive.drain_retired_stores().await.inspect_err(warn).is_err() {
                clock.sleep(RETRY_DELAY).await;
            }
        };
        let leadership_lost = async {
            while cluster.is_controller() {
                clock.sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! { () = work => {}, () = leadership_lost => {} }
    }
}

/// Returns a warning for each store whose only replica is on `node`, if the archive is in use. The
/// stores are not asked whether they hold volumes, because an offline store cannot answer, and even
/// a store without users can hold some.
pub(super) fn data_loss_warnings(directory: &Directory, node: u64) -> Vec<String> {
    let is_used =
        posthouse_archive::is_enabled(directory) || !SealState::volumes(directory).is_empty();
    let unreplicated =
        directory.stores().into_iter().filter(|store| is_used && store.replicas == [node]);
    unreplicated
        .map(|store| {
            format!(
                "the archive data in store {} would be lost: the store has no other replica",
                store.id.0
            )
        })
        .collect()
}

fn warn(error: &posthouse_archive::ArchiveError) {
    tracing::warn!(target: "warning", %error, "archive maintenance deferred");
    fail_run(error);
}
