//! The upkeep of the archive: retention, seals, and volumes in stores that are out of use. Only the leader of the domain group does it.

use std::{sync::Arc, time::Duration};

use posthouse_archive::{Archive, Sealing};
use posthouse_directory::Directory;

use super::Cluster;

/// Between two looks at stores that are out of use.
const LOOK: Duration = Duration::from_secs(2);
/// Retention goes by a time that was said so long ago already: a clock that is wrong for a shorter time erases nothing.
const SETTLING: Duration = Duration::from_secs(10 * 60);
/// Between two rounds of retention and seals.
const ROUND: Duration = Duration::from_secs(6 * 3600);
/// After something has failed.
const AGAIN: Duration = Duration::from_secs(30);

/// Runs until it is dropped.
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

/// What may be lost of the archive with a node: a store without users can have volumes, and nobody can ask one that is away.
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
