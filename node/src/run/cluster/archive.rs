//! Archive maintenance: applies retention, seals volumes and moves volumes out of retired stores.
//! Only the leader of the domain group runs it.

use std::{sync::Arc, time::Duration};

use posthouse_archive::{Archive, SealState};
use posthouse_directory::Directory;
use posthouse_jobs::Job;

use super::Cluster;

/// The interval at which retired stores are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Retention uses the earlier of two clock readings taken this far apart, so a clock that is wrong
/// for a shorter time erases nothing.
const CLOCK_CONFIRMATION_DELAY: Duration = Duration::from_secs(10 * 60);
/// The interval between retention and sealing runs.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(6 * 3600);
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Runs archive maintenance until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let (parts, clock) = (&cluster.parts, &cluster.parts.env.clock);
    let (directory, stores, env) =
        (parts.directory.clone(), parts.stores.clone(), parts.env.clone());
    let archive = Archive { directory, stores, env };
    let (mut next, mut previous_time) = (clock.monotonic(), None);
    let mut job = Job::every(POLL_INTERVAL, &parts.env);
    while job.next_run().await {
        if !cluster.is_controller() {
            previous_time = None;
            continue;
        }
        let work = async {
            if clock.monotonic() >= next {
                let now = cluster.median_time();
                next = clock.monotonic() + CLOCK_CONFIRMATION_DELAY;
                if let Some(before) = previous_time.replace(now)
                    && archive.run_maintenance(now.min(before)).await.inspect_err(warn).is_ok()
                {
                    (next, previous_time) =
                        (clock.monotonic() + MAINTENANCE_INTERVAL - CLOCK_CONFIRMATION_DELAY, None);
                }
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
}
