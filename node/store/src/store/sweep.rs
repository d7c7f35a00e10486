//! Erases discarded and expired data in batches, on the leader of the store.

use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::future::select;
use posthouse_cluster::{Timestamp, supervisor};

use super::{Inner, Store};
use crate::{
    Call, EmailChange, Request, RequestId,
    machine::{has_expired_uploads, has_expired_versions, is_swept},
};

/// The interval between checks for work left by another leader, or by this node before a crash.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Starts the sweep task. It exits when the last handle to the store is dropped.
pub(super) fn start(store: &Store) {
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawn_group_job("store-sweep", store.id(), weak, run);
}

async fn run(store: Weak<Inner>) {
    loop {
        let Some(inner) = store.upgrade() else { return };
        let (timer, discarded) = (inner.env.clock.sleep(POLL_INTERVAL), inner.discarded.clone());
        drop(inner);
        select(timer, pin!(discarded.notified())).await;
        let Some(inner) = store.upgrade() else { return };
        Store { inner }.sweep().await;
        supervisor::finish_run();
    }
}

impl Store {
    /// Sweeps until nothing remains. Each batch is a separate request with its own id, so the
    /// remaining work is read from the database and not from responses.
    async fn sweep(&self) {
        let clock = &self.inner.env.clock;
        while self.has_lease() {
            // Without a locator, the clock cannot be checked, so no upload expires.
            let now = self.locator().map_or(Timestamp(0), |locator| {
                locator.expiry_time(clock.now(), EmailChange::UPLOAD_RETENTION)
            });
            let is_done = self.inner.readers.read(move |db| {
                Ok(is_swept(db)?
                    && !has_expired_uploads(db, now)?
                    && !has_expired_versions(db, now)?)
            });
            match is_done.await {
                Ok(false) => {}
                Ok(true) => return,
                Err(error) => return supervisor::fail_run(error),
            }
            let started = clock.monotonic();
            let id = RequestId(self.inner.env.random.u128());
            if let Err(error) = self.call(Call { id, at: now, request: Request::Sweep }).await {
                tracing::debug!(target: "debug", store = self.inner.id.0, %error,
                    "purge of deleted folders deferred");
                return supervisor::fail_run(error);
            }
            // Pause for as long as the batch took, to leave time for other requests.
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
        }
    }
}
