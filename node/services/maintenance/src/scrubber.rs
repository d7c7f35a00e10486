//! Scrubs stored message bodies in the background, so that corruption is found before a body is
//! needed.

use std::time::Duration;

use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_store::Store;

/// The delay before the first scrub, which lets the node finish starting up.
const INITIAL_DELAY: Duration = Duration::from_secs(10 * 60);
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The rate limit of a scrub, which leaves disk bandwidth for other work.
const SCRUB_BYTES_PER_SECOND: u64 = 8 << 20;

/// Scrubs bodies until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let mut job = Job::every(SCRUB_INTERVAL, &parts.env).start_after(INITIAL_DELAY);
    while job.next_run().await {
        for store in least_recently_scrubbed_first(&parts).await {
            // A replica with a corrupt database is about to be replaced.
            if store.damage().is_none() {
                scrub(&store).await;
            }
        }
    }
}

/// In this order, the store whose scrub a restart has interrupted does not wait for the others.
async fn least_recently_scrubbed_first(parts: &NodeState) -> Vec<Store> {
    let mut stores = Vec::new();
    for store in parts.stores.local() {
        stores.push((store.last_scrub().await, store));
    }
    stores.sort_by_key(|(completed, store)| (*completed, store.id().0));
    stores.into_iter().map(|(_, store)| store).collect()
}

async fn scrub(store: &Store) {
    match store.scrub(Some(SCRUB_BYTES_PER_SECOND)).await {
        Ok(scrub) => {
            let store = store.id().0.to_string();
            metrics::gauge!("posthouse_bodies_damaged", "store" => store.clone())
                .set(scrub.damaged.len() as f64);
            metrics::gauge!("posthouse_bodies_missing", "store" => store)
                .set(scrub.missing.len() as f64);
            for (body, reason) in &scrub.damaged {
                tracing::error!(target: "error", ?body, reason,
                    "a message body is damaged on this disk; other replicas are used if available");
            }
            for body in &scrub.missing {
                tracing::error!(target: "error", ?body,
                    "a message body is missing from this disk; other replicas are used if \
                     available");
            }
            tracing::info!(target: "operation", sound = scrub.intact, damaged = scrub.damaged.len(), missing = scrub.missing.len(),
                "message bodies verified");
        }
        Err(error) => {
            tracing::warn!(target: "warning", %error, "cannot verify the message bodies");
            fail_run(error);
        }
    }
}
