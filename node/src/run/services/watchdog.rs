//! The watchdog of a running node. It reloads certificates, reports changes of readiness and
//! decides when the process must restart.

use std::{path::Path, time::Duration};

use posthouse_auth::ServerTls;
use posthouse_cluster::{GroupStatus, failpoint, placement::PlacementRules};
use posthouse_datadir::notice::publish_not_ready;
use posthouse_jobs::NodeState;
use tokio::task::{JoinHandle, spawn_blocking};

use super::{
    NodeResources,
    readiness::{groups, ready},
};
use crate::{
    certificates, replica_removal,
    run::{certificate_sync::CertificateSync, signals},
};

/// The interval at which the certificate files and the state of the groups are checked.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// The interval at which the node's own certificate is checked for renewal.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The delay after startup before the RSA key is generated, which takes seconds of CPU time and is
/// not urgent.
const RSA_KEYGEN_DELAY: Duration = Duration::from_secs(60);

/// Returns whether a group was stopped by a full disk that now has free space again. A failed sync
/// is never retried automatically, because the state that it left on disk is unknown.
fn has_disk_space_again(node: &NodeResources<'_>, parts: &NodeState) -> bool {
    let was_full = |status: GroupStatus| status.stopped_by_full_disk;
    let free = || parts.env.disk.free_space(&node.layout.data).unwrap_or(0);
    groups(parts)().into_iter().any(was_full) && free() >= PlacementRules::default().enough_disk
}

/// Generates the RSA key for certificates of the built-in CA. This is CPU-intensive, so it waits
/// for `RSA_KEYGEN_DELAY` or for a failed TLS handshake.
#[derive(Default)]
struct RsaKeygen {
    task: Option<JoinHandle<()>>,
    /// Whether generation has succeeded or failed.
    finished: bool,
}

impl RsaKeygen {
    /// Starts key generation when it is due. Returns true once, when generation has finished and
    /// the key is not in use yet.
    fn poll_new_key(&mut self, folder: &Path, tls: &ServerTls, delay_elapsed: bool) -> bool {
        if self.finished || tls.key_types().contains(&"RSA") {
            return false;
        }
        if let Some(task) = &self.task {
            self.finished = task.is_finished();
            return self.finished;
        }
        if delay_elapsed || !tls.handshake_failures().is_empty() {
            let folder = folder.to_owned();
            self.task = Some(spawn_blocking(move || {
                if let Err(error) = certificates::ensure_rsa_key(&folder) {
                    tracing::error!(target: "error", "{error:#}");
                }
            }));
        }
        false
    }
}

/// Monitors the certificate files and the health of the groups. Returns when the node should
/// restart.
pub(super) async fn watch(node: &NodeResources<'_>, parts: &NodeState) {
    assert!(!failpoint::is_set(failpoint::JOB_PANIC, "watchdog"), "fail point");
    let Ok(mut hangup) = signals::reload_signal() else { return std::future::pending().await };
    let folder = node.layout.tls();
    let mut last_modified = certificates::custom_files_modified(&folder);
    let mut certificate = CertificateSync::new(parts.clone(), folder.clone());
    let groups = groups(parts);
    let ready = ready(parts, groups);
    let mut healthy = true;
    // The initial value forces the first check to update the console, which may still show the
    // status from before the restart.
    let mut last_reported = Err(String::new());
    let (started, mut rsa) = (parts.env.clock.monotonic(), RsaKeygen::default());
    let mut last_reload = started;
    let mut checked_at = parts.env.clock.now();
    loop {
        let got_sighup = tokio::select! {
            _ = hangup.recv() => true,
            () = parts.env.clock.sleep(WATCH_INTERVAL) => false,
        };
        let now = certificates::custom_files_modified(&folder);
        // A correction of the clock can invalidate the certificate. A doubtful jump is not followed,
        // because the clocks of the clients have probably not jumped.
        let status = parts.directory.clock_status();
        let is_corrected = !status.is_paused()
            && !(checked_at..checked_at.after(RENEWAL_CHECK_INTERVAL)).contains(&status.clock);
        let due = is_corrected
            || parts.env.clock.monotonic().saturating_sub(last_reload) >= RENEWAL_CHECK_INTERVAL;
        let delay_elapsed = parts.env.clock.monotonic().saturating_sub(started) >= RSA_KEYGEN_DELAY;
        let has_new_key = rsa.poll_new_key(&folder, &node.tls, delay_elapsed);
        if certificate.sync().await || got_sighup || due || has_new_key || now != last_modified {
            (last_modified, last_reload) = (now, parts.env.clock.monotonic());
            checked_at = status.clock;
            let names = certificate.names();
            match certificates::reload(&folder, &node.config.host, &names, &node.tls) {
                Ok(()) => tracing::info!(target: "config", "certificate reloaded"),
                Err(error) => tracing::error!(target: "error", "{error:#}"),
            }
        }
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
        if !healthy && has_disk_space_again(node, parts) {
            tracing::warn!(target: "warning",
                "the disk was full and has free space again: restarting");
            return;
        }
    }
}
