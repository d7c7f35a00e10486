//! The watchdog of a running node. It reloads certificates, reports changes of readiness and
//! decides when the process must restart.

use std::time::Duration;

use posthouse_certificates::CertificateReloader;
use posthouse_cluster::{GroupStatus, failpoint, placement::PlacementRules};
use posthouse_control::replica_removal;
use posthouse_datadir::notice::publish_not_ready;
use posthouse_jobs::NodeState;
use posthouse_net::descriptors;

use super::{
    NodeResources,
    readiness::{groups, ready},
};
use crate::run::signals;

/// The interval at which the certificate files and the state of the groups are checked.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);

/// Returns whether a group was stopped by a full disk that now has free space again. A failed sync
/// is never retried automatically, because the state that it left on disk is unknown.
fn has_disk_space_again(node: &NodeResources<'_>, parts: &NodeState) -> bool {
    let was_full = |status: GroupStatus| status.stopped_by_full_disk;
    let free = || parts.env.disk.free_space(&node.layout.data).unwrap_or(0);
    groups(parts)().into_iter().any(was_full) && free() >= PlacementRules::default().enough_disk
}

/// Returns whether a group was stopped by a shortage of file descriptors that has ended. No write
/// had begun, so a restart continues from the Raft log.
fn has_descriptors_again(parts: &NodeState) -> bool {
    let lacked_one =
        |status: GroupStatus| status.failed.is_some_and(|it| descriptors::is_shortage(&it));
    groups(parts)().into_iter().any(lacked_one) && descriptors::are_available()
}

/// Monitors the certificate files and the health of the groups. Returns when the node should
/// restart.
pub(super) async fn watch(node: &NodeResources<'_>, parts: &NodeState) {
    assert!(!failpoint::is_set(failpoint::JOB_PANIC, "watchdog"), "fail point");
    let Ok(mut hangup) = signals::reload_signal() else { return std::future::pending().await };
    let host = node.config.host.clone();
    let mut certificates =
        CertificateReloader::new(parts.clone(), node.layout.tls(), host, node.tls.clone());
    let groups = groups(parts);
    let ready = ready(parts, groups);
    let mut healthy = true;
    // The initial value forces the first check to update the console, which may still show the
    // status from before the restart.
    let mut last_reported = Err(String::new());
    loop {
        let got_sighup = tokio::select! {
            _ = hangup.recv() => true,
            () = parts.env.clock.sleep(WATCH_INTERVAL) => false,
        };
        certificates.poll(got_sighup).await;
        let state = ready().and_then(|()| match node.open.unbound.first_essential() {
            Some(port) => Err(port.to_string()),
            None => Ok(()),
        });
        match &state {
            Ok(()) if !healthy => tracing::info!(target: "operation", "the node is ready again"),
            Err(reason) if healthy => {
                tracing::error!(target: "error", reason, "the node is not ready")
            }
            _ => {}
        }
        healthy = state.is_ok();
        if state != last_reported {
            publish_not_ready(state.as_ref().err().map(String::as_str));
            last_reported = state;
        }
        if parts.directory.group().has_diverged() {
            match replica_removal::mark_for_reset(&node.open.node, node.layout.domain()).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::error!(target: "error",
                        "cannot rebuild the configuration database: {error:#}");
                }
            }
        }
        if node.open.node.needs_restart() {
            tracing::warn!(target: "warning", "restarting to continue after a failed log entry");
            return;
        }
        if has_descriptors_again(parts) {
            tracing::warn!(target: "warning", "files can be opened again: restarting");
            return;
        }
        if !healthy && has_disk_space_again(node, parts) {
            tracing::warn!(target: "warning",
                "the disk was full and has free space again: restarting");
            return;
        }
    }
}
