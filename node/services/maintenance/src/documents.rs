//! Moves the documents of mailboxes out of the directory, and their audit entries into it.

use std::time::Duration;

use posthouse_documents::{forward_pending_audit, migrate};
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};

const INTERVAL: Duration = Duration::from_secs(15);

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let NodeState { directory, stores, .. } = &parts;
    let mut job = Job::every(INTERVAL, &parts.env);
    while job.next_run().await {
        if !directory.has_quorum() {
            continue;
        }
        for store in stores.led_stores() {
            if let Err(error) = forward_pending_audit(directory, stores, store).await {
                fail_run(error);
            }
        }
        if Leadership::WithQuorum.is_held(directory, parts.node) {
            match migrate(directory, stores).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(target: "operation", count,
                    "moved settings and client state from the configuration database to mailboxes"),
                Err(error) => fail_run(error),
            }
        }
    }
}
