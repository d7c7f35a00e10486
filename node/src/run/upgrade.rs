//! Brings the data of earlier releases up to date before the node serves.

use std::{fs, time::Duration};

use posthouse_datadir::{DataDirectory, notice::publish_not_ready};
use posthouse_jobs::{Leadership, NodeState};

use super::signals;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Returns once the cluster has the level that all services rely on. That needs a quorum, and every
/// member must support the level, so the wait has no limit.
pub(super) async fn raise_level(layout: &DataDirectory, parts: &NodeState) {
    let directory = &parts.directory;
    let mut reported = String::new();
    while directory.needs_upgrade() {
        let Err(blocker) = directory.upgrade(parts.node).await else { continue };
        let reason = format!("waiting to upgrade the data of an earlier release: {blocker}");
        if reason != reported {
            report(layout, &reason);
            reported = reason;
        }
        parts.env.clock.sleep(RETRY_DELAY).await;
    }
    if !reported.is_empty() {
        tracing::info!(target: "operation", "upgraded the data of an earlier release");
        publish_not_ready(None);
    }
}

/// Moves the documents of mailboxes from the directory to their stores.
pub(super) async fn migrate_documents(parts: &NodeState, was_old: bool) {
    let NodeState { directory, stores, .. } = parts;
    if (was_old || Leadership::WithQuorum.is_held(directory, parts.node))
        && let Err(error) = posthouse_documents::migrate(directory, stores).await
    {
        // A store that is down must not keep the other mailboxes out of service.
        tracing::warn!(target: "warning", %error,
            "the settings of some mailboxes will be moved to their stores later");
    }
}

/// Tells the log, systemd, the appliance console and the command line why the node does not serve.
fn report(layout: &DataDirectory, reason: &str) {
    tracing::warn!(target: "warning", "{reason}");
    signals::notify_ready(reason);
    publish_not_ready(Some(reason));
    // The reason is already in the log.
    let _ = fs::write(layout.waiting(), reason);
}
