//! Scrubs stored message bodies in the background, so that corruption is found before a body is
//! needed, and garbage-collects unreferenced bodies.

use std::time::Duration;

use posthouse_provisioning::Parts;
use posthouse_store::Store;
use tokio_util::sync::CancellationToken;

/// The delay before the first scrub, which lets the node finish starting up.
const FIRST: Duration = Duration::from_secs(10 * 60);
const PAUSE: Duration = Duration::from_secs(24 * 3600);
/// The rate limit of a scrub, which leaves disk bandwidth for other work.
const RATE: u64 = 8 << 20;

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: Parts, stop: CancellationToken) {
    let mut pause = FIRST;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(pause) => {}
        }
        pause = PAUSE;
        tokio::select! {
            () = stop.cancelled() => return,
            () = look_after_all(&parts) => {}
        }
    }
}

async fn look_after_all(parts: &Parts) {
    for store in parts.stores.local() {
        look_after(&store).await;
    }
}

async fn look_after(store: &Store) {
    match store.scrub(Some(RATE)).await {
        Ok(scrub) => {
            let store = store.id().0.to_string();
            metrics::gauge!("posthouse_bodies_damaged", "store" => store.clone())
                .set(scrub.damaged.len() as f64);
            metrics::gauge!("posthouse_bodies_missing", "store" => store)
                .set(scrub.missing.len() as f64);
            for (body, reason) in &scrub.damaged {
                tracing::error!(target: "error", ?body, reason, "a stored body is damaged on this disk; other copies are used where there are any");
            }
            for body in &scrub.missing {
                tracing::error!(target: "error", ?body, "a stored body is missing on this disk; other copies are used where there are any");
            }
            tracing::info!(target: "operation", sound = scrub.sound, damaged = scrub.damaged.len(), missing = scrub.missing.len(), "stored bodies were verified");
        }
        Err(error) => {
            tracing::warn!(target: "warning", %error, "stored bodies could not be verified")
        }
    }
    match store.collect().await {
        Ok(collection) => {
            tracing::info!(target: "operation", bodies = collection.bodies, bytes = collection.bytes, "space was given back");
        }
        Err(error) => tracing::warn!(target: "warning", %error, "no space could be given back"),
    }
}
