//! Writes the WAL of each store to disk in small amounts.
//!
//! Transactions are not synced, so a busy store would otherwise collect up to 64 MiB in the page
//! cache. Writing all of that at once delays the syncs of all deliveries on the same disk.

use std::{collections::HashMap, time::Duration};

use posthouse_jobs::{Job, NodeState, fail_run};

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let (mut job, mut written) = (Job::every(INTERVAL, &parts.env), HashMap::new());
    while job.next_run().await {
        for store in parts.stores.local() {
            let applied = store.state().applied;
            if written.insert(store.id(), applied) != Some(applied)
                && let Err(error) = store.write_back().await
            {
                tracing::warn!(target: "warning", store = store.id().0, %error,
                    "cannot write the WAL to disk");
                fail_run(error);
            }
        }
    }
}
