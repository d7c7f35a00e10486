//! Archive maintenance: applies retention, seals volumes and moves volumes out of retired stores.
//! Only the leader of the domain group runs it.

use std::{sync::Arc, time::Duration};

use posthouse_archive::{Archive, Sealing};
use posthouse_directory::Directory;

use super::Cluster;

/// The interval at which retired stores are checked.
const LOOK: Duration = Duration::from_secs(2);
/// Retention uses the earlier of two clock readings taken this far apart, so a clock that is wrong
/// for a shorter time erases nothing.
const SETTLING: Duration = Duration::from_secs(10 * 60);
/// The interval between retention and sealing runs.
const ROUND: Duration = Duration::from_secs(6 * 3600);
const AGAIN: Duration = Duration::from_secs(30);

/// Runs until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let (parts, clock) = (&cluster.parts, &cluster.parts.env.clock);
    let (directory, stores, env) =
        (parts.directory.clone(), parts.stores.clone(), parts.env.clone());
    let archive = Archive { directory, stores, env };
    let (mut next, mut said) = (clock.monotonic(), None);
    loop {
        clock.sleep(LOOK).await;
        if !cluster.governs() {
            said = None;
            continue;
        }
        let work = async {
            if clock.monotonic() >= next {
                let now = cluster.common_time();
                next = clock.monotonic() + SETTLING;
                if let Some(before) = said.replace(now)
                    && archive.keep_up(now.min(before)).await.inspect_err(warn).is_ok()
                {
                    (next, said) = (clock.monotonic() + ROUND - SETTLING, None);
                }
            }
            if archive.leave_retired_stores().await.inspect_err(warn).is_err() {
                clock.sleep(AGAIN).await;
            }
        };
        let deposed = async {
            while cluster.governs() {
                clock.sleep(LOOK).await;
            }
        };
        tokio::select! { () = work => {}, () = deposed => {} }
    }
}

/// Describes the archive data that could be lost with a node. A store without users can still hold
/// volumes, and an offline store cannot be queried.
pub(super) fn lost_with(directory: &Directory, node: u64) -> Vec<String> {
    let is_used = posthouse_archive::archives(directory) || !Sealing::all(directory).is_empty();
    let alone = directory.stores().into_iter().filter(|store| is_used && store.replicas == [node]);
    alone
        .map(|store| {
            format!(
                "what store {} has of the archive would be lost: it has no other replica",
                store.id.0
            )
        })
        .collect()
}

fn warn(error: &posthouse_archive::ArchiveError) {
    tracing::warn!(target: "warning", %error, "the upkeep of the archive is put off");
}
